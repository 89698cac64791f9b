//! `/1.0/cluster/doctor`: the problems of the cluster and their solutions.

use crate::http::respond::Sync;
use crate::http::routing::{Router, Scope, get};
use axum::extract::State;
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_reports::doctor;
use shared_api::health::Finding;
use shared_api::paths;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server).route(paths::CLUSTER_DOCTOR, get(findings).needs(Action::Observe))
}

async fn findings(who: Caller, State(ctx): State<Context>) -> Result<Sync<Vec<Finding>>> {
    doctor::findings(&ctx, &who).await.map(Sync)
}
