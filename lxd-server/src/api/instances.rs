//! `/1.0/instances`.

mod console;
mod exports;
mod files;
mod metadata;
mod moves;
mod rebuild;
mod snapshots;
mod uploads;

pub(super) use exports::{send_backup, send_export, send_file};
pub(super) use uploads::upload;

use axum::Extension;
use axum::extract::{FromRequest, Request, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use base::id::{InstanceId, VolumeId};
use shared_api::instances::InstanceKind;
use shared_api::instances::{
    InstanceExecPost, InstanceFull, InstancePost, InstancePut, InstanceState, InstanceStatePut,
    InstancesPost, InstancesPut,
};
use shared_api::{migration, paths};
use tokio_util::io::ReaderStream;

use crate::http::authorization::copy_out;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::filter;
use crate::http::owner::{Arrival, Choice, Owner};
use crate::http::respond::{Accepted, Empty, Sync, Tagged};
use crate::http::routing::{self, Router, Scope, get, post, put};
use crate::http::unsupported;
use lxd_control::protection::StrandedInstance;
use lxd_member::access::{Action, Caller, Object, Permit, authorize};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup::OtherMember;
use lxd_member::peers::streams::CHUNK_BYTES;
use lxd_resources::model::names;
use lxd_resources::model::projects::Place;
use lxd_resources::owned;
use lxd_workloads::data::transfer::{self, DataRequest};
use lxd_workloads::instances::{self, HostState, IfRunning, Patch, StateChanges};
use std::collections::HashMap;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let create = post(create)
        .needs(Action::Create)
        .rejects(&[unsupported::COPY_PROFILES, unsupported::IMAGE_REGISTRY])
        .at(Owner::ChosenBy(choose_member));
    let change = put(replace).patch(patch);
    let rename = post(rename)
        .needs(Action::Edit)
        .or(Action::ManageBackups)
        .rejects(&[unsupported::MOVE_PROFILES])
        .at(Owner::ChosenBy(choose_owner));
    let internal = Router::new(Scope::Server)
        .route(paths::INTERNAL_INSTANCES, get(states).post(change_states).needs(Action::Coordinate))
        .route(paths::INTERNAL_INSTANCE_DATA, post(send_data).needs(Action::Coordinate))
        .merge(moves::routes())
        .merge(snapshots::internal_routes());
    Router::new(Scope::Project)
        .hosted()
        .route(paths::INSTANCES, get(list).needs(Action::View).filtered().spans_projects())
        .route(paths::INSTANCES, create)
        .route(paths::INSTANCES, put(change_all).needs(Action::UpdateState))
        .route(paths::INSTANCE, get(show).needs(Action::View).at(Owner::InstanceIfUp))
        .route(
            paths::INSTANCE,
            routing::delete(delete).needs(Action::Delete).at(Owner::InstanceIfUp),
        )
        .route(paths::INSTANCE, rename)
        .at(Owner::Instance)
        .route(paths::INSTANCE, change.needs(Action::Edit))
        .route(paths::INSTANCE_STATE, get(state).needs(Action::View))
        .route(paths::INSTANCE_STATE, put(change_state).needs(Action::UpdateState))
        .route(paths::INSTANCE_EXEC, post(exec).needs(Action::Exec))
        .route(paths::INSTANCE_LOG, get(log).needs(Action::ViewSecrets).or(Action::Exec))
        .route(paths::INSTANCE_LOG, routing::delete(delete_log).needs(Action::Exec))
        .route(paths::INSTANCE_LOGS, get(logs).needs(Action::View))
        .route(paths::INSTANCE_OUTPUT, get(log).delete(delete_log).needs(Action::Exec))
        .route(paths::INSTANCE_OUTPUTS, get(outputs).needs(Action::Exec))
        .merge(internal)
        .merge(exports::routes())
        .merge(console::routes())
        .merge(files::routes())
        .merge(metadata::routes())
        .merge(rebuild::routes())
        .merge(snapshots::routes())
}

async fn list(who: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    let kind = query.get("instance-type").map(str::parse::<InstanceKind>);
    let kind = kind.transpose().map_err(Error::invalid)?;
    let depth = query.get("recursion").and_then(|depth| depth.parse().ok()).unwrap_or(0u8);
    let mut found = instances::list(&ctx, query.listed_project(), depth > 1).await?;
    who.retain_visible(&mut found, |full| {
        Object::instance(&full.instance.project, &full.instance.name)
    });
    found.retain(|full| kind.is_none_or(|kind| full.instance.kind == kind.name()));
    // A filter could otherwise test the values of secrets.
    found.iter_mut().for_each(|full| who.hide_in_instance(full));
    let found = filter::apply(found, query.get("filter"))?;
    Ok(match depth {
        0 => {
            let url = |full: &InstanceFull| {
                names::instance_url(&full.instance.project, &full.instance.name)
            };
            Sync(found.iter().map(url).collect::<Vec<_>>()).into_response()
        }
        1 => Sync(found.into_iter().map(|full| full.instance).collect::<Vec<_>>()).into_response(),
        _ => Sync(found).into_response(),
    })
}

/// Chooses the member on which [`create`] runs.
fn choose_member(request: &mut Arrival) -> Choice<'_> {
    Box::pin(async move {
        let chosen = place_new(request).await;
        if chosen.is_err() {
            request.discard_body();
        }
        chosen
    })
}

async fn place_new(request: &mut Arrival) -> Result<Option<OtherMember>> {
    let mut new = match request.ctx.node.is_clustered() {
        true => request.peek().await?,
        false => InstancesPost::default(),
    };
    let Arrival { ctx, who, query, parts, reservation, .. } = request;
    let place = place(who, query);
    if ctx.node.is_clustered() && uploads::upload_type(&parts.headers).is_some() {
        new = uploads::settings(&parts.headers)?.machine(ctx, &place).await?;
    }

    add_kind(query, &mut new);
    instances::inherit(ctx, &place, &mut new).await?;
    let needs = instances::needs(ctx, place, &new).await;
    let placement = owned::place_request(ctx, place, query.target(), &new, &needs).await?;
    *reservation = placement.reservation;
    Ok(placement.member)
}

/// Creates an instance on this member, which [`choose_member`] has chosen.
async fn create(
    who: Caller,
    State(ctx): State<Context>,
    query: Query,
    request: Request,
) -> Result<Accepted> {
    let place = place(&who, &query);
    if uploads::is_upload(request.headers()) {
        return uploads::create(&ctx, place, request).await.map(Accepted);
    }
    let Body(mut request) = Body::<InstancesPost>::from_request(request, &()).await?;
    add_kind(&query, &mut request);
    if request.source.kind == migration::KIND {
        return instances::receive_migration(&ctx, place, request).map(Accepted);
    }
    instances::create(&ctx, place, request).await.map(Accepted)
}

/// Gives a request without a type that of its path, such as `/1.0/virtual-machines`.
fn add_kind(query: &Query, request: &mut InstancesPost) {
    if request.kind.is_empty() {
        query.get("instance-type").unwrap_or_default().clone_into(&mut request.kind);
    }
}

async fn change_all(
    who: Caller,
    State(ctx): State<Context>,
    query: Query,
    Body(request): Body<InstancesPut>,
) -> Result<Accepted> {
    let project = query.project();
    let state = request.state.ok_or_else(|| Error::invalid("Unknown action: ''"))?;
    instances::change_all(&ctx, &who, project, state).await.map(Accepted)
}

async fn show(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Response> {
    let mut found = instances::get(&ctx, query.project(), &name).await?;
    who.hide_in_instance(&mut found);
    let tag = tag(&instances::writable(&found.instance));
    if query.recursive() {
        return Ok(Tagged(found, tag).into_response());
    }
    Ok(Tagged(found.instance, tag).into_response())
}

async fn replace(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<InstancePut>,
) -> Result<Accepted> {
    let unchanged = |present: &InstancePut| condition.check(&tag(present));
    let place = place(&who, &query);
    instances::replace(&ctx, place, &name, unchanged, request).await.map(Accepted)
}

async fn patch(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<Patch>,
) -> Result<Empty> {
    let unchanged = |present: &InstancePut| condition.check(&tag(present));
    instances::patch(&ctx, place(&who, &query), &name, unchanged, request).await?;
    Ok(Empty)
}

/// Chooses the owner of the instance, unless the request moves the instance without it.
fn choose_owner(request: &mut Arrival) -> Choice<'_> {
    Box::pin(async move {
        let name = request.name().await?;
        let body = request.peek().await?;
        let Arrival { ctx, query, .. } = request;
        match stranded(ctx, query, &name, &body).await? {
            Some(_) => Ok(None),
            None => owned::instance_owner(ctx, query.project(), &name).await,
        }
    })
}

/// Returns the instance that a request moves to another member, if that needs a failover.
async fn stranded(
    ctx: &Context,
    query: &Query,
    name: &str,
    request: &InstancePost,
) -> Result<Option<StrandedInstance>> {
    match request.migration && request.target.is_none() && query.target().is_some() {
        true => StrandedInstance::find(ctx, query.project(), name).await,
        false => Ok(None),
    }
}

/// Renames an instance, or moves it to another member, pool or project.
async fn rename(
    Extension(permit): Extension<Permit>,
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<InstancePost>,
) -> Result<Accepted> {
    let place = place(&who, &query);
    if let Some(instance) = stranded(&ctx, &query, &name, &request).await? {
        return instance.relocate(&ctx, place, query.target(), request).await.map(Accepted);
    }

    let is_pushed = request.migration && request.target.is_some();
    if is_pushed || request.is_for_other_server() && query.target().is_none() {
        let start = instances::send_instance(&ctx, place, &name, request);
        return copy_out(permit, Box::pin(start)).await.map(Accepted);
    }

    authorize(&who, Action::Edit, &Object::instance(query.project(), &name))?;
    let accepted = match request.migration {
        true => instances::relocate(&ctx, place, &name, query.target(), request).await,
        false => {
            instances::rename(&ctx, place, &name, &request.name, instances::Restart::Forbidden)
                .await
        }
    };
    accepted.map(Accepted)
}

async fn delete(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Accepted> {
    let if_running = if query.is_set("force") { IfRunning::Kill } else { IfRunning::Reject };
    instances::delete(&ctx, &who, query.project(), &name, if_running).await.map(Accepted)
}

async fn state(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Sync<Option<InstanceState>>> {
    let found = instances::get(&ctx, query.project(), &name).await?;
    Ok(Sync(found.state))
}

async fn change_state(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<InstanceStatePut>,
) -> Result<Accepted> {
    let project = query.project();
    instances::change_state(&ctx, &who, project, &name, request).await.map(Accepted)
}

async fn exec(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<InstanceExecPost>,
) -> Result<Accepted> {
    let project = query.project();
    instances::exec(&ctx, &who, project, &name, request).await.map(Accepted)
}

async fn log(
    who: Caller,
    State(ctx): State<Context>,
    Path((name, file)): Path<(String, String)>,
    query: Query,
) -> Result<Response> {
    let log = instances::open_log(&ctx, &who, query.project(), &name, &file).await?;
    let data = log.map(|log| ReaderStream::with_capacity(log, CHUNK_BYTES));
    let body = data.map(axum::body::Body::from_stream).unwrap_or_default();
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], body).into_response())
}

async fn logs(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Sync<Vec<String>>> {
    instances::list_logs(&ctx, query.project(), &name).await.map(Sync)
}

async fn outputs(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Sync<Vec<String>>> {
    instances::list_outputs(&ctx, query.project(), &name).await.map(Sync)
}

async fn delete_log(
    State(ctx): State<Context>,
    Path((name, file)): Path<(String, String)>,
    query: Query,
) -> Result<Empty> {
    instances::delete_log(&ctx, query.project(), &name, &file).await?;
    Ok(Empty)
}

/// Returns the states of this member's instances, for lists of other members.
async fn states(
    State(ctx): State<Context>,
    query: Query,
) -> Result<Sync<HashMap<InstanceId, HostState>>> {
    instances::here(&ctx, query.get("recursion") == Some("2")).await.map(Sync)
}

/// Changes this member's share of all instances of a project, and returns the failures.
async fn change_states(
    who: Caller,
    State(ctx): State<Context>,
    Body(request): Body<StateChanges>,
) -> Result<Sync<Vec<String>>> {
    request.serve(&ctx, who).await.map(Sync)
}

/// Offers the data of a volume to another member.
async fn send_data(
    State(ctx): State<Context>,
    Path(id): Path<VolumeId>,
    Body(request): Body<DataRequest>,
) -> Result<Empty> {
    transfer::send_data(&ctx, id, request).await.map(|()| Empty)
}

/// Receives an instance that moves to this member.
fn place<'a>(who: &'a Caller, query: &'a Query) -> Place<'a> {
    Place { project: query.project(), who }
}

fn tag(instance: &InstancePut) -> ETag {
    ETag::of(instance)
}
