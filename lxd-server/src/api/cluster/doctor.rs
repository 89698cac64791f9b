//! `/1.0/cluster/doctor` and `/1.0/cluster/selftest`: the problems of the cluster and their solutions.

use crate::http::extract::Body;
use crate::http::respond::{Accepted, Sync};
use crate::http::routing::{Router, Scope, get, post};
use axum::extract::State;
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_reports::{doctor, selftest};
use serde_json::Value;
use shared_api::cluster::SelftestPost;
use shared_api::health::Finding;
use shared_api::paths;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let test = post(test).recorded("selftest-requested").needs(Action::Administer);
    Router::new(Scope::Server)
        .route(paths::CLUSTER_DOCTOR, get(findings).needs(Action::Observe))
        .route(paths::CLUSTER_SELFTEST, test)
        .route(paths::CLUSTER_SELFTEST, get(report).needs(Action::Administer))
}

async fn findings(who: Caller, State(ctx): State<Context>) -> Result<Sync<Vec<Finding>>> {
    doctor::findings(&ctx, &who).await.map(Sync)
}

async fn report(State(ctx): State<Context>) -> Result<Sync<Option<Value>>> {
    selftest::latest(&ctx).await.map(Sync)
}

async fn test(State(ctx): State<Context>, Body(options): Body<SelftestPost>) -> Result<Accepted> {
    selftest::start(&ctx, options).map(Accepted)
}
