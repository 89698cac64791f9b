//! `/1.0/network-acls`.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use serde_json::Map;
use shared_api::networks::{NetworkAcl, NetworkAclPost, NetworkAclPut, NetworkAclsPost};
use shared_api::paths;

use crate::access::{Action, Caller};
use crate::app::model::policy::Policy;
use crate::app::model::projects;
use crate::app::networks::acls::{self, Patch};
use crate::context::Context;
use crate::error::Result;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Created, Empty, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, post, put};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(replace).patch(patch).post(rename).delete(delete);
    Router::new(Scope::Project)
        .hosted()
        .route(paths::NETWORK_ACLS, get(list).needs(Action::View))
        .route(paths::NETWORK_ACLS, post(create).needs(Action::Administer))
        .route(paths::NETWORK_ACL, get(show).needs(Action::View))
        .route(paths::NETWORK_ACL, change.needs(Action::Administer))
}

async fn list(who: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    projects::check(&ctx.db, query.project()).await?;
    let policy = Policy::for_networks(&ctx.db, &who, query.project()).await?;
    let mut acls = acls::list(&ctx).await?;
    acls.iter_mut().for_each(|acl| policy.hide_networks(&mut acl.used_by));
    if query.recursive() {
        return Ok(Sync(acls).into_response());
    }
    let urls = acls.iter().map(|acl| paths::network_acl(&acl.name));
    Ok(Sync(urls.collect::<Vec<_>>()).into_response())
}

async fn create(
    caller: Caller,
    State(ctx): State<Context>,
    query: Query,
    Body(request): Body<NetworkAclsPost>,
) -> Result<Created> {
    projects::check(&ctx.db, query.project()).await?;
    let location = paths::network_acl(&request.name);
    acls::create(&ctx, request).await?;
    ctx.events.lifecycle("network-acl-created", &location, &caller, None);
    Ok(Created { location })
}

async fn show(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Tagged<NetworkAcl>> {
    projects::check(&ctx.db, query.project()).await?;
    let policy = Policy::for_networks(&ctx.db, &who, query.project()).await?;
    let mut acl = acls::get(&ctx, &name).await?;
    policy.hide_networks(&mut acl.used_by);
    let tag = tag(&acl);
    Ok(Tagged(acl, tag))
}

async fn replace(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<NetworkAclPut>,
) -> Result<Empty> {
    projects::check(&ctx.db, query.project()).await?;
    let unchanged = |acl: &NetworkAcl| condition.check(&tag(acl));
    acls::replace(&ctx, &name, unchanged, request).await?;
    ctx.events.lifecycle("network-acl-updated", paths::network_acl(&name), &caller, None);
    Ok(Empty)
}

async fn patch(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<Patch>,
) -> Result<Empty> {
    projects::check(&ctx.db, query.project()).await?;
    let unchanged = |acl: &NetworkAcl| condition.check(&tag(acl));
    acls::patch(&ctx, &name, unchanged, request).await?;
    ctx.events.lifecycle("network-acl-updated", paths::network_acl(&name), &caller, None);
    Ok(Empty)
}

async fn rename(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<NetworkAclPost>,
) -> Result<Created> {
    projects::check(&ctx.db, query.project()).await?;
    acls::rename(&ctx, &name, &request.name).await?;
    let location = paths::network_acl(&request.name);
    let context = Map::from_iter([("old_name".to_owned(), name.into())]);
    ctx.events.lifecycle("network-acl-renamed", &location, &caller, Some(context));
    Ok(Created { location })
}

async fn delete(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Empty> {
    projects::check(&ctx.db, query.project()).await?;
    acls::delete(&ctx, &name).await?;
    ctx.events.lifecycle("network-acl-deleted", paths::network_acl(&name), &caller, None);
    Ok(Empty)
}

fn tag(acl: &NetworkAcl) -> ETag {
    let NetworkAcl { name, description, ingress, egress, config, .. } = acl;
    ETag::of(&(name, description, ingress, egress, config))
}
