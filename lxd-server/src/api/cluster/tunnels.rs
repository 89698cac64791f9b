//! `/1.0/cluster/tunnels`: the measurement of the tunnels between the members, and the requests for its steps.

use crate::http::extract::Body;
use crate::http::respond::Sync;
use crate::http::routing::{Router, Scope, get, post};
use axum::extract::State;
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_reports::doctor;
use lxd_resources::networks::probe::{self, Answer, Answers, Request};
use shared_api::health::TunnelReport;
use shared_api::paths;
use std::time::Duration;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::CLUSTER_TUNNELS, get(report).needs(Action::Observe))
        .route(paths::INTERNAL_CLUSTER_PROBE, post(step_everywhere).needs(Action::Join))
        .route(paths::INTERNAL_PROBE, post(step_here).needs(Action::Coordinate))
}

async fn report(State(ctx): State<Context>) -> Result<Sync<TunnelReport>> {
    Box::pin(doctor::tunnels(&ctx, Duration::ZERO)).await.map(Sync)
}

async fn step_everywhere(
    State(ctx): State<Context>,
    Body(request): Body<Request>,
) -> Result<Sync<Answers>> {
    probe::step_everywhere(&ctx, &request).await.map(Sync)
}

async fn step_here(State(ctx): State<Context>, Body(request): Body<Request>) -> Sync<Answer> {
    Sync(probe::step_here(&ctx, &request).await)
}
