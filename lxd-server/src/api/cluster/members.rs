//! `/1.0/cluster/members`: the members of the cluster, and join tokens for new ones.

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, EditBody, Path, Query};
use crate::http::owner::{Arrival, Choice, Owner};
use crate::http::respond::{Accepted, Empty, Sync, Tagged, listing};
use crate::http::routing::{Router, Scope, delete, get, post, put};
use axum::extract::State;
use axum::response::Response;
use lxd_control::cluster::{self, MemberPatch};
use lxd_control::maintenance::{self, plan};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::peers::lookup;
use lxd_resources::model::member;
use shared_api::cluster::{
    EvacuationStep, Member, MemberPost, MemberPut, MemberState, MemberStatePost, MembersPost,
};
use shared_api::paths;

pub(super) fn routes() -> Router {
    let remove = delete(remove).needs(Action::Administer).at(Owner::ChosenBy(choose_remover));
    Router::new(Scope::Server)
        .route(paths::CLUSTER_MEMBERS, get(list).needs(Action::View).shared())
        .route(paths::CLUSTER_MEMBERS, post(create).needs(Action::Administer))
        .route(paths::CLUSTER_MEMBER, get(show).needs(Action::View))
        .route(paths::CLUSTER_MEMBER, put(update).patch(update).needs(Action::Edit))
        .route(paths::CLUSTER_MEMBER, remove)
        .at(Owner::Member)
        .route(paths::CLUSTER_MEMBER, post(rename).needs(Action::Administer))
        .route(paths::CLUSTER_MEMBER_EVACUATION, get(plan_evacuation).needs(Action::Observe))
        .route(paths::CLUSTER_MEMBER_STATE, get(state).needs(Action::View))
        .route(paths::CLUSTER_MEMBER_STATE, post(change_state).needs(Action::Edit))
}

async fn list(State(ctx): State<Context>, query: Query) -> Result<Response> {
    let members = cluster::members(&ctx).await?;
    Ok(listing(&query, members, |member| paths::cluster_member(member.server_name)))
}

async fn create(
    caller: Caller,
    State(ctx): State<Context>,
    Body(request): Body<MembersPost>,
) -> Result<Accepted> {
    cluster::invite(&ctx, &caller, &request).await.map(Accepted)
}

async fn show(State(ctx): State<Context>, Path(name): Path<String>) -> Result<Tagged<Member>> {
    let member = cluster::member(&ctx, &name).await?;
    let tag = tag(&member);
    Ok(Tagged(member, tag))
}

async fn update(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    condition: IfMatch,
    EditBody(edit): EditBody<MemberPut, MemberPatch>,
) -> Result<Empty> {
    let unchanged = |member: &Member| condition.check(&tag(member));
    cluster::update_member(&ctx, &caller, &name, unchanged, edit).await?;
    Ok(Empty)
}

/// Returns the entity tag, which covers the writable fields.
fn tag(member: &Member) -> ETag {
    let Member { roles, failure_domain, description, config, groups, .. } = member.clone();
    ETag::of(&MemberPut { roles, failure_domain, description, config, groups })
}

/// Chooses the member on which [`remove`] runs, which must be one that remains.
fn choose_remover(request: &mut Arrival) -> Choice<'_> {
    Box::pin(async move {
        let name = request.name().await?;
        let ctx = &request.ctx;
        let is_own = member::is_clustered(ctx) && member::own(ctx).await?.name == name;
        if is_own { lookup::any(ctx).await } else { Ok(None) }
    })
}

async fn remove(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Empty> {
    cluster::remove(&ctx, &name, query.is_set("force"), &caller).await?;
    Ok(Empty)
}

/// Renames this member, to which the request was forwarded.
async fn rename(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    Body(request): Body<MemberPost>,
) -> Result<Empty> {
    cluster::rename_member(&ctx, &caller, &name, &request.server_name).await?;
    Ok(Empty)
}

/// Returns the state of this member, to which the request was forwarded.
async fn state(
    who: Caller,
    State(ctx): State<Context>,
    Path(_): Path<String>,
) -> Result<Sync<MemberState>> {
    cluster::state(&ctx, &who).await.map(Sync)
}

/// Returns the actions that an evacuation of this member, to which the request was forwarded, would take.
async fn plan_evacuation(
    State(ctx): State<Context>,
    Path(_): Path<String>,
    query: Query,
) -> Result<Sync<Vec<EvacuationStep>>> {
    let mode = query.get("mode").unwrap_or_default();
    plan::plan_evacuation(&ctx, mode).await.map(Sync)
}

async fn change_state(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    Body(request): Body<MemberStatePost>,
) -> Result<Accepted> {
    maintenance::change_state(&ctx, &caller, &name, &request).await.map(Accepted)
}
