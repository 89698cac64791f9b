//! `/1.0/auth/groups` and `/1.0/auth/permissions`.

use axum::extract::State;
use axum::http::Method;
use axum::response::Response;
use shared_api::auth::{
    AuthGroup, AuthGroupPost, AuthGroupPut, AuthGroupsPost, Permission, PermissionInfo,
};
use shared_api::paths;

use super::listing;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Created, Empty, Tagged};
use crate::http::routing::{Router, Scope, get};
use lxd_control::auth::{groups, permissions};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let group = get(show).put(change).patch(change).post(rename).delete(delete);
    Router::new(Scope::Server)
        .route(paths::AUTH_GROUPS, get(list).post(create).needs(Action::View))
        .route(paths::AUTH_GROUP, group.needs(Action::View))
        .route(paths::PERMISSIONS, get(list_permissions).needs(Action::View))
}

async fn list(who: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    Ok(listing(&query, groups::list(&ctx, &who).await?, |group| paths::auth_group(group.name)))
}

async fn create(
    who: Caller,
    State(ctx): State<Context>,
    Body(request): Body<AuthGroupsPost>,
) -> Result<Created> {
    let location = paths::auth_group(&request.name);
    groups::create(&ctx, &who, request).await?;
    Ok(Created { location })
}

async fn show(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Tagged<AuthGroup>> {
    let group = groups::get(&ctx, &who, &name).await?;
    let tag = tag(&group.description, &group.permissions);
    Ok(Tagged(group, tag))
}

/// Replaces a group. PATCH adds permissions instead, and ignores an empty description.
async fn change(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    method: Method,
    condition: IfMatch,
    Body(request): Body<AuthGroupPut>,
) -> Result<Empty> {
    let edit = |present: AuthGroupPut| {
        condition.check(&tag(&present.description, &present.permissions))?;

        let mut wanted = request.clone();
        if method == Method::PATCH {
            wanted.permissions.extend(present.permissions);
            if wanted.description.is_empty() {
                wanted.description = present.description;
            }
        }
        Ok(wanted)
    };
    groups::change(&ctx, &who, &name, edit).await.map(|()| Empty)
}

async fn rename(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    Body(request): Body<AuthGroupPost>,
) -> Result<Created> {
    groups::rename(&ctx, &who, &name, &request.name).await?;
    Ok(Created { location: paths::auth_group(request.name) })
}

async fn delete(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Empty> {
    groups::delete(&ctx, &who, &name).await.map(|()| Empty)
}

async fn list_permissions(
    who: Caller,
    State(ctx): State<Context>,
    query: Query,
) -> Result<Response> {
    let kind = query.get("entity-type").or(query.get("entityType"));
    let kind = kind.map(str::parse).transpose().map_err(Error::invalid)?;

    let all = permissions::list(&ctx, &who, kind, query.get("project")).await?;
    Ok(listing(&query, all, |PermissionInfo { entity_type, url, entitlement, .. }| Permission {
        entity_type,
        url,
        entitlement,
    }))
}

fn tag(description: &str, permissions: &[Permission]) -> ETag {
    ETag::of(&(description, permissions))
}
