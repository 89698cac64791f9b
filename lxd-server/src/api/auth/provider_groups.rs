//! `/1.0/auth/identity-provider-groups`.

use axum::extract::State;
use axum::http::Method;
use axum::response::Response;
use shared_api::auth::{AuthGroupPost, IdentityProviderGroup, IdentityProviderGroupPut};
use shared_api::paths;

use super::listing;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Created, Empty, Tagged};
use crate::http::routing::{Router, Scope, get};
use lxd_control::auth::provider_groups;
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let group = get(show).put(change).patch(change).post(rename).delete(delete);
    Router::new(Scope::Server)
        .route(paths::PROVIDER_GROUPS, get(list).post(create).needs(Action::View))
        .route(paths::PROVIDER_GROUP, group.needs(Action::View))
}

async fn list(who: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    let all = provider_groups::list(&ctx, &who).await?;
    Ok(listing(&query, all, |group| paths::provider_group(group.name)))
}

async fn create(
    who: Caller,
    State(ctx): State<Context>,
    Body(request): Body<IdentityProviderGroup>,
) -> Result<Created> {
    provider_groups::create(&ctx, &who, &request).await?;
    Ok(Created { location: paths::provider_group(request.name) })
}

async fn show(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Tagged<IdentityProviderGroup>> {
    let group = provider_groups::get(&ctx, &who, &name).await?;
    let tag = ETag::of(&group);
    Ok(Tagged(group, tag))
}

/// Replaces the mapped groups. PATCH adds to them instead.
async fn change(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    method: Method,
    condition: IfMatch,
    Body(request): Body<IdentityProviderGroupPut>,
) -> Result<Empty> {
    let edit = |present: IdentityProviderGroup| {
        condition.check(&ETag::of(&present))?;

        let mut wanted = request.groups.clone();
        if method == Method::PATCH {
            wanted.extend(present.groups);
        }
        Ok(wanted)
    };
    provider_groups::change(&ctx, &who, &name, edit).await.map(|()| Empty)
}

async fn rename(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    Body(request): Body<AuthGroupPost>,
) -> Result<Created> {
    provider_groups::rename(&ctx, &who, &name, &request.name).await?;
    Ok(Created { location: paths::provider_group(request.name) })
}

async fn delete(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Empty> {
    provider_groups::delete(&ctx, &who, &name).await.map(|()| Empty)
}
