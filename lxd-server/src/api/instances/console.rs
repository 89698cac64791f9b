//! `/1.0/instances/NAME/console`.

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use shared_api::instances::InstanceConsolePost;
use shared_api::paths;

use crate::http::extract::{Body, Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Accepted, Empty};
use crate::http::routing::{Router, Scope, get, post};
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_workloads::instances;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Project)
        .hosted()
        .at(Owner::Instance)
        .route(paths::INSTANCE_CONSOLE, get(read).needs(Action::AccessConsole))
        .route(paths::INSTANCE_CONSOLE, post(open).delete(clear).needs(Action::AccessConsole))
}

async fn read(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Response> {
    let log = instances::read_console_log(&ctx, query.project(), &name).await?;
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "inline;filename="),
    ];
    Ok((headers, log).into_response())
}

async fn open(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<InstanceConsolePost>,
) -> Result<Accepted> {
    let project = query.project();
    instances::open_console(&ctx, project, &name, request).await.map(Accepted)
}

async fn clear(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Empty> {
    instances::clear_console_log(&ctx, query.project(), &name).await?;
    Ok(Empty)
}
