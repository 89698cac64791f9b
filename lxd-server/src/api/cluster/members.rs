//! `/1.0/cluster/members`: the members of the cluster, and join tokens for new ones.

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::owner::{Arrival, Choice, Owner};
use crate::http::respond::{Accepted, Empty, Sync, Tagged, listing};
use crate::http::routing::{Router, Scope, delete, get, post, put};
use axum::extract::State;
use axum::response::Response;
use lxd_control::cluster::{self, MemberPatch};
use lxd_control::maintenance::{evacuate, plan, reboot, restore};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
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
        .route(paths::CLUSTER_MEMBER, put(replace).patch(patch).needs(Action::Edit))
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
    let token = cluster::invite(&ctx, &request).await?;
    let source = paths::cluster_member(&request.server_name);
    ctx.events.lifecycle("cluster-token-created", source, &caller, None);
    Ok(Accepted(token))
}

async fn show(State(ctx): State<Context>, Path(name): Path<String>) -> Result<Tagged<Member>> {
    let member = cluster::member(&ctx, &name).await?;
    let tag = tag(&member);
    Ok(Tagged(member, tag))
}

async fn replace(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    condition: IfMatch,
    Body(request): Body<MemberPut>,
) -> Result<Empty> {
    let unchanged = |member: &Member| condition.check(&tag(member));
    cluster::replace_member(&ctx, &name, unchanged, &request).await?;
    ctx.events.lifecycle("cluster-member-updated", paths::cluster_member(&name), &caller, None);
    Ok(Empty)
}

async fn patch(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    condition: IfMatch,
    Body(request): Body<MemberPatch>,
) -> Result<Empty> {
    let unchanged = |member: &Member| condition.check(&tag(member));
    cluster::patch_member(&ctx, &name, unchanged, &request).await?;
    ctx.events.lifecycle("cluster-member-updated", paths::cluster_member(&name), &caller, None);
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
    cluster::rename_member(&ctx, &request.server_name).await?;
    let old = [("old_name".to_owned(), name.into())].into_iter().collect();
    let source = paths::cluster_member(&request.server_name);
    ctx.events.lifecycle("cluster-member-renamed", source, &caller, Some(old));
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

/// Evacuates, reboots or restores this member, to which the request was forwarded.
async fn change_state(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    Body(request): Body<MemberStatePost>,
) -> Result<Accepted> {
    let started = match request.action.as_str() {
        "evacuate" => evacuate::evacuate(&ctx, &request.mode).await,
        "reboot" => reboot::reboot(&ctx).await,
        "restore" => restore::restore(&ctx).await,
        action => Err(Error::invalid(format_args!("Unknown action \"{action}\""))),
    }?;
    let action = format!("cluster-member-{}-requested", request.action);
    ctx.events.lifecycle(&action, paths::cluster_member(name), &caller, None);
    Ok(Accepted(started))
}
