//! `/internal/sql`: SQL statements of administrators, and dumps of the databases.

use axum::extract::State;
use shared_api::sql;

use crate::http::extract::{Body, Query};
use crate::http::respond::Sync;
use lxd_control::cluster;
use lxd_member::context::Context;
use lxd_member::db::sql::{self as db, DumpScope};
use lxd_member::error::{Error, Result};

/// Returns a dump of a database, or only its schema with `?schema=1`.
pub(super) async fn get(State(ctx): State<Context>, query: Query) -> Result<Sync<sql::Dump>> {
    let part = if query.is_set("schema") { DumpScope::Schema } else { DumpScope::All };
    let text = match query.get("database") {
        Some("local") => db::dump_local(&ctx.local, part).await?,
        Some("global") => db::dump_global(&ctx.db, part).await?,
        _ => return Err(unknown()),
    };
    Ok(Sync(sql::Dump { text }))
}

/// Runs statements in one transaction.
pub(super) async fn post(
    State(ctx): State<Context>,
    Body(request): Body<sql::Query>,
) -> Result<Sync<sql::Batch>> {
    let sql::Query { database, query } = request;
    if query.is_empty() {
        return Err(Error::invalid("No query provided"));
    }
    let results = match &*database {
        "local" => {
            let nodes = cluster::raft_nodes(&ctx).await?;
            db::execute_local(&ctx.local, &nodes, &query).await?
        }
        "global" => db::execute_global(&ctx.db, &query).await?,
        _ => return Err(unknown()),
    };
    Ok(Sync(sql::Batch { results }))
}

fn unknown() -> Error {
    Error::invalid("Invalid database")
}
