//! `/1.0/instances/NAME/usage` and `/1.0/cluster/members/NAME/usage`.

use axum::extract::State;
use shared_api::paths;
use shared_api::usage::Usage;

use crate::http::extract::{Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::Sync;
use crate::http::routing::{Router, Scope, get};
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_reports::usage;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let members = Router::new(Scope::Server)
        .route(paths::CLUSTER_MEMBER_USAGE, get(of_member).needs(Action::View).at(Owner::Member));
    Router::new(Scope::Project)
        .hosted()
        .route(paths::INSTANCE_USAGE, get(of_instance).needs(Action::View).at(Owner::Instance))
        .merge(members)
}

async fn of_instance(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Sync<Usage>> {
    usage::of_instance(&ctx, query.project(), &name).await.map(Sync)
}

/// Returns the usage of this member, to which the request was forwarded.
async fn of_member(State(ctx): State<Context>, Path(_): Path<String>) -> Sync<Usage> {
    Sync(usage::of_host(&ctx))
}
