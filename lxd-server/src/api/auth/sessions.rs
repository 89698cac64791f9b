//! `/1.0/auth/login-links`, `/1.0/auth/sessions` and `/1.0/auth/oidc-sessions`.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use shared_api::auth::{LoginLink, LoginLinksPost, OidcSession, Session, SessionsPost};
use shared_api::paths;

use super::listing;
use crate::http::bearer;
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Empty, Secret, Sync};
use crate::http::routing::{self, Router, Scope, get, post};
use lxd_control::auth::{session_list, sessions};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::OIDC_SESSIONS, get(list).needs(Action::View))
        .route(paths::OIDC_SESSION, get(show).delete(delete).needs(Action::View))
        .for_sessions()
        .route(paths::LOGIN_LINKS, post(create_link).needs(Action::View))
        .route(paths::SESSIONS, post(open).needs(Action::Discover))
        .route(paths::CURRENT_SESSION, routing::delete(close).needs(Action::View))
}

async fn create_link(
    who: Caller,
    State(ctx): State<Context>,
    Body(request): Body<LoginLinksPost>,
) -> Result<Secret<LoginLink>> {
    sessions::create_link(&ctx, &who, &request.identity).await.map(Secret)
}

async fn open(
    who: Caller,
    State(ctx): State<Context>,
    headers: HeaderMap,
    Body(request): Body<SessionsPost>,
) -> Result<Secret<Session>> {
    sessions::open(&ctx, &bearer::visitor(who.address(), &headers), &request).await.map(Secret)
}

async fn close(who: Caller, State(ctx): State<Context>) -> Result<Empty> {
    sessions::log_out(&ctx, &who).await.map(|()| Empty)
}

async fn list(who: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    let all = session_list::list(&ctx, &who, query.get("email")).await?;
    Ok(listing(&query, all, |session| paths::oidc_session(session.uuid)))
}

async fn show(
    who: Caller,
    State(ctx): State<Context>,
    Path(id): Path<String>,
) -> Result<Sync<OidcSession>> {
    session_list::get(&ctx, &who, &id).await.map(Sync)
}

async fn delete(who: Caller, State(ctx): State<Context>, Path(id): Path<String>) -> Result<Empty> {
    session_list::delete(&ctx, &who, &id).await.map(|()| Empty)
}
