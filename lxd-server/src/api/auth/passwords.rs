//! `/1.0/auth/invitations`, `/1.0/auth/password`, `/1.0/auth/totp`, `/1.0/auth/recovery-codes` and the reset of an identity.

use axum::extract::State;
use axum::http::HeaderMap;
use shared_api::auth::{
    Invitation, InvitationCheckPost, InvitationsPost, PasswordPut, RecoveryCodes,
    RecoveryCodesPost, TotpPut,
};
use shared_api::paths;

use super::identities::Named;
use crate::http::bearer::visitor;
use crate::http::extract::Body;
use crate::http::respond::{Empty, Secret};
use crate::http::routing::{Router, Scope, post, put};
use lxd_control::auth::{account, invitations};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::INVITATIONS, post(invite).needs(Action::View))
        .route(paths::INVITATION_CHECK, post(check).needs(Action::Discover))
        .route(paths::IDENTITY_RESET, post(reset).needs(Action::View))
        .route(paths::PASSWORD, put(change_password).needs(Action::View))
        .route(paths::RECOVERY_CODES, post(renew_recovery_codes).needs(Action::View))
        .route(paths::TOTP, put(change_totp).needs(Action::View))
}

async fn invite(
    who: Caller,
    State(ctx): State<Context>,
    Body(request): Body<InvitationsPost>,
) -> Result<Secret<Invitation>> {
    invitations::create(&ctx, &who, &request).await.map(Secret)
}

async fn check(
    who: Caller,
    State(ctx): State<Context>,
    headers: HeaderMap,
    Body(request): Body<InvitationCheckPost>,
) -> Result<Secret<Invitation>> {
    invitations::check(&ctx, &visitor(who.address(), &headers), request.secret).await.map(Secret)
}

async fn reset(
    who: Caller,
    State(ctx): State<Context>,
    Named(name): Named,
) -> Result<Secret<Invitation>> {
    invitations::reset(&ctx, &who, &name).await.map(Secret)
}

async fn change_password(
    who: Caller,
    State(ctx): State<Context>,
    headers: HeaderMap,
    Body(request): Body<PasswordPut>,
) -> Result<Empty> {
    let visitor = visitor(who.address(), &headers);
    account::change_password(&ctx, &who, &visitor, &request).await.map(|()| Empty)
}

async fn change_totp(
    who: Caller,
    State(ctx): State<Context>,
    headers: HeaderMap,
    Body(request): Body<TotpPut>,
) -> Result<Secret<RecoveryCodes>> {
    let visitor = visitor(who.address(), &headers);
    account::change_totp(&ctx, &who, &visitor, &request).await.map(Secret)
}

async fn renew_recovery_codes(
    who: Caller,
    State(ctx): State<Context>,
    headers: HeaderMap,
    Body(request): Body<RecoveryCodesPost>,
) -> Result<Secret<RecoveryCodes>> {
    let visitor = visitor(who.address(), &headers);
    account::renew_recovery_codes(&ctx, &who, &visitor, &request).await.map(Secret)
}
