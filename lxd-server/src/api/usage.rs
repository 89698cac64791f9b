//! `/1.0/instances/NAME/usage` and `/1.0/cluster/members/NAME/usage`.

use axum::extract::State;
use shared_api::paths;
use shared_api::usage::Usage;

use crate::http::extract::{Path, Query};
use crate::http::respond::Sync;
use crate::http::routing::{Router, Scope, get};
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_reports::usage::{self, Period};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let members = Router::new(Scope::Server)
        .route(paths::CLUSTER_MEMBER_USAGE, get(of_member).needs(Action::View));
    Router::new(Scope::Project)
        .hosted()
        .route(paths::INSTANCE_USAGE, get(of_instance).needs(Action::View))
        .merge(members)
}

async fn of_instance(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Sync<Usage>> {
    let period = Period::parse(query.get("period"))?;
    usage::of_instance(&ctx, query.project(), &name, period).await.map(Sync)
}

async fn of_member(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Sync<Usage>> {
    usage::of_member(&ctx, &name, Period::parse(query.get("period"))?).await.map(Sync)
}
