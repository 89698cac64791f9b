//! `/1.0/replicators`, and the replica modes and drills of projects.

use axum::extract::State;
use axum::response::Response;
use shared_api::paths;
use shared_api::sites::{
    NamePost, ProjectStatePut, Replicator, ReplicatorState, ReplicatorStatePut, ReplicatorsPost,
    SettingsPut,
};

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, EditBody, Path, Query};
use crate::http::respond::{Accepted, Created, Empty, Sync, Tagged, listing};
use crate::http::routing::{Router, Scope, get, post, put};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::everywhere::Patch;
use lxd_resources::model::projects::Place;
use lxd_workloads::sites::steps::{self, Order};
use lxd_workloads::sites::{modes, replicators};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(update).patch(update).post(rename).delete(delete);
    let of_projects = Router::new(Scope::Global)
        .route(paths::PROJECT_STATE, put(change_mode).needs(Action::Administer))
        .route(
            paths::PROJECT_DRILL,
            post(drill).recorded("project-drilled").needs(Action::Administer),
        );

    Router::new(Scope::Server)
        .merge(of_projects)
        .route(paths::REPLICATORS, get(list).needs(Action::Observe))
        .route(paths::REPLICATORS, post(create).needs(Action::Administer))
        .route(paths::REPLICATOR, get(show).needs(Action::Observe))
        .route(paths::REPLICATOR, change.needs(Action::Administer))
        .route(paths::REPLICATOR_STATE, get(state).needs(Action::Observe))
        .route(
            paths::REPLICATOR_STATE,
            put(run).recorded("replicator-run").needs(Action::Administer),
        )
        .route(paths::INTERNAL_DRILL, post(drill_own).needs(Action::Coordinate))
        .route(paths::INTERNAL_SITE_STEP, post(take_step).needs(Action::Coordinate))
}

async fn list(State(ctx): State<Context>, query: Query) -> Result<Response> {
    let all = replicators::list(&ctx.db, query.listed_project()).await?;
    Ok(listing(&query, all, |own| replicators::url(&own.project, &own.name)))
}

async fn create(
    who: Caller,
    State(ctx): State<Context>,
    query: Query,
    Body(request): Body<ReplicatorsPost>,
) -> Result<Created> {
    let project = query.project();
    let location = replicators::url(project, &request.name);
    replicators::create(&ctx, Place { project, who: &who }, request).await?;
    Ok(Created { location })
}

async fn show(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Tagged<Replicator>> {
    let found = replicators::get(&ctx.db, query.project(), &name).await?;
    let tag = ETag::of(&SettingsPut::from(found.clone()));
    Ok(Tagged(found, tag))
}

async fn update(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    condition: IfMatch,
    EditBody(edit): EditBody<SettingsPut, Patch>,
) -> Result<Empty> {
    let unchanged = |present: &SettingsPut| condition.check(&ETag::of(present));
    let place = Place { project: query.project(), who: &who };
    replicators::update(&ctx, place, &name, unchanged, edit).await?;
    Ok(Empty)
}

async fn rename(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<NamePost>,
) -> Result<Created> {
    let project = query.project();
    replicators::rename(&ctx, Place { project, who: &who }, &name, &request.name).await?;
    Ok(Created { location: replicators::url(project, &request.name) })
}

async fn delete(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Empty> {
    replicators::delete(&ctx, Place { project: query.project(), who: &who }, &name).await?;
    Ok(Empty)
}

async fn state(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Sync<ReplicatorState>> {
    let found = replicators::get(&ctx.db, query.project(), &name).await?;
    Ok(Sync(ReplicatorState { status: found.last_run_status }))
}

async fn run(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<ReplicatorStatePut>,
) -> Result<Accepted> {
    replicators::run(&ctx, query.project(), &name, &request).await.map(Accepted)
}

async fn change_mode(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<ProjectStatePut>,
) -> Result<Accepted> {
    modes::change(&ctx, &who, &name, request, query.is_set("force")).await.map(Accepted)
}

async fn drill(State(ctx): State<Context>, Path(name): Path<String>) -> Result<Accepted> {
    lxd_backups::drill(&ctx, name).await.map(Accepted)
}

async fn drill_own(
    State(ctx): State<Context>,
    Body(project): Body<String>,
) -> Result<Sync<Vec<String>>> {
    lxd_backups::drill_own(&ctx, &project).await.map(Sync)
}

async fn take_step(
    State(ctx): State<Context>,
    Body(order): Body<Order>,
) -> Result<Sync<Vec<String>>> {
    steps::serve(&ctx, order).await.map(Sync)
}
