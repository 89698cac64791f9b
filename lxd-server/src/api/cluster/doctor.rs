//! `/1.0/cluster/doctor`: the problems of the cluster and their solutions.

use crate::access::{Action, Caller};
use crate::app::doctor;
use crate::context::Context;
use crate::error::Result;
use crate::http::respond::Sync;
use crate::http::routing::{Router, Scope, get};
use axum::extract::State;
use shared_api::finding::Finding;
use shared_api::paths;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server).route(paths::CLUSTER_DOCTOR, get(findings).needs(Action::Observe))
}

async fn findings(who: Caller, State(ctx): State<Context>) -> Result<Sync<Vec<Finding>>> {
    doctor::findings(&ctx, &who).await.map(Sync)
}
