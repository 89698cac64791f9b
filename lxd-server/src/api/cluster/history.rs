//! `/1.0/cluster/history`: the latest changes, selected by `?search=` and `?limit=`.

use crate::http::extract::Query;
use crate::http::respond::Sync;
use crate::http::routing::{Router, Scope, get};
use axum::extract::State;
use lxd_control::cluster::history::{self, Selection};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::history::Record;
use shared_api::events::History;
use shared_api::paths;

pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::CLUSTER_HISTORY, get(of_cluster).needs(Action::View))
        .route(paths::INTERNAL_CLUSTER_HISTORY, get(own).needs(Action::Coordinate))
}

async fn of_cluster(
    who: Caller,
    State(ctx): State<Context>,
    query: Query,
) -> Result<Sync<History>> {
    history::of_cluster(&ctx, &who, selection(&query)?).await.map(Sync)
}

async fn own(State(ctx): State<Context>, query: Query) -> Result<Sync<Vec<Record>>> {
    history::own(&ctx, selection(&query)?).await.map(Sync)
}

fn selection(query: &Query) -> Result<Selection<'_>> {
    let limit = query.get("limit").map_or(Ok(usize::MAX), str::parse);
    let limit = limit.map_err(|_| Error::invalid("The limit must be a number of changes"))?;
    Ok(Selection { search: query.get("search").unwrap_or_default(), limit })
}
