//! `/1.0/cluster/groups`: cluster groups.

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, EditBody, Path, Query};
use crate::http::respond::{Created, Empty, Tagged, listing};
use crate::http::routing::{Router, Scope, get, post, put};
use axum::extract::State;
use axum::response::Response;
use lxd_control::cluster::{self, GroupPatch};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use shared_api::cluster::{ClusterGroup, ClusterGroupPost, ClusterGroupPut, ClusterGroupsPost};
use shared_api::paths;

pub(super) fn routes() -> Router {
    let change = put(update).patch(update).post(rename).delete(delete);
    Router::new(Scope::Server)
        .route(paths::CLUSTER_GROUPS, get(list).needs(Action::View).shared())
        .route(paths::CLUSTER_GROUPS, post(create).needs(Action::Edit))
        .route(paths::CLUSTER_GROUP, get(show).needs(Action::View))
        .route(paths::CLUSTER_GROUP, change.needs(Action::Edit))
}

async fn list(State(ctx): State<Context>, query: Query) -> Result<Response> {
    let groups = cluster::groups(&ctx).await?;
    Ok(listing(&query, groups, |group| paths::cluster_group(group.name)))
}

async fn create(
    caller: Caller,
    State(ctx): State<Context>,
    Body(request): Body<ClusterGroupsPost>,
) -> Result<Created> {
    cluster::create_group(&ctx, &caller, &request).await?;
    Ok(Created { location: paths::cluster_group(&request.name) })
}

async fn show(
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Tagged<ClusterGroup>> {
    let group = cluster::group(&ctx, &name).await?;
    let tag = tag(&group);
    Ok(Tagged(group, tag))
}

async fn update(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    condition: IfMatch,
    EditBody(edit): EditBody<ClusterGroupPut, GroupPatch>,
) -> Result<Empty> {
    let unchanged = |group: &ClusterGroup| condition.check(&tag(group));
    cluster::update_group(&ctx, &caller, &name, unchanged, edit).await?;
    Ok(Empty)
}

async fn rename(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    Body(request): Body<ClusterGroupPost>,
) -> Result<Created> {
    cluster::rename_group(&ctx, &caller, &name, &request.name).await?;
    Ok(Created { location: paths::cluster_group(&request.name) })
}

async fn delete(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Empty> {
    cluster::delete_group(&ctx, &caller, &name).await?;
    Ok(Empty)
}

/// Returns the entity tag that LXD sends with a group. LXD itself compares `If-Match` with a different one, which
/// clients cannot know.
fn tag(group: &ClusterGroup) -> ETag {
    let ClusterGroup { description, members, .. } = group.clone();
    ETag::of(&ClusterGroupPut { description, members })
}
