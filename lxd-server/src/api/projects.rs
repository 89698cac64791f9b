//! `/1.0/projects`.

use axum::extract::State;
use axum::response::Response;
use shared_api::paths;
use shared_api::projects::{Project, ProjectPost, ProjectPut, ProjectState, ProjectsPost};

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, EditBody, Path, Query};
use crate::http::respond::{Accepted, Created, Empty, Sync, Tagged, listing};
use crate::http::routing::{self, Router, Scope, get, post, put};
use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::everywhere::Patch;
use lxd_workloads::{projects, sites};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(update).patch(update).post(rename);
    Router::new(Scope::Global)
        .route(paths::PROJECTS, get(list).needs(Action::Inspect).filtered().shared())
        .route(paths::PROJECTS, post(create).needs(Action::Create))
        .route(paths::PROJECT, get(show).needs(Action::View))
        .route(paths::PROJECT, change.needs(Action::Edit))
        .route(paths::PROJECT, routing::delete(delete).needs(Action::Delete))
        .route(paths::PROJECT_STATE, get(state).needs(Action::View))
}

async fn list(caller: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    let mut projects = projects::list(&ctx.db).await?;
    projects.retain(|project| caller.may(Action::Inspect, Entity::Project(&project.name)));
    projects.iter_mut().for_each(|project| caller.retain_urls(&mut project.used_by));
    Ok(listing(&query, projects, |project| paths::project(project.name)))
}

async fn create(
    caller: Caller,
    State(ctx): State<Context>,
    Body(request): Body<ProjectsPost>,
) -> Result<Created> {
    let location = paths::project(&request.name);
    projects::create(&ctx, &caller, request).await?;
    Ok(Created { location })
}

async fn show(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Tagged<Project>> {
    let mut project = projects::get(&ctx.db, &name).await?;
    caller.retain_urls(&mut project.used_by);
    let tag = tag(&project.description, &project.config);
    Ok(Tagged(project, tag))
}

async fn state(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Sync<ProjectState>> {
    let mut state = projects::state(&ctx.db, &name).await?;
    if caller.sees(&name) {
        state.replication = sites::status::get(&ctx, &name).await?;
    }
    Ok(Sync(state))
}

async fn update(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    condition: IfMatch,
    EditBody(edit): EditBody<ProjectPut, Patch>,
) -> Result<Empty> {
    let unchanged = |now: &ProjectPut| condition.check(&tag(&now.description, &now.config));
    projects::update(&ctx, &caller, &name, unchanged, edit).await?;
    Ok(Empty)
}

async fn rename(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    Body(request): Body<ProjectPost>,
) -> Result<Accepted> {
    projects::rename(&ctx, &caller, &name, &request.name).await.map(Accepted)
}

async fn delete(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Empty> {
    if query.is_set("force") {
        projects::delete_contents(&ctx, &caller, &name).await?;
    }
    projects::delete(&ctx, &caller, &name).await?;
    Ok(Empty)
}

fn tag(description: &str, config: &shared_api::config::Map) -> ETag {
    ETag::of(&(description, config))
}
