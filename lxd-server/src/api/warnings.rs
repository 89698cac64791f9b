//! `/1.0/warnings`: conditions that need the attention of an operator.

use axum::extract::State;
use axum::response::Response;
use shared_api::paths;
use shared_api::warnings::{Warning, WarningPut};

use crate::http::extract::{Body, Path, Query};
use crate::http::filter;
use crate::http::respond::{Empty, Sync, listing};
use crate::http::routing::{Router, Scope, get, put};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_reports::warnings;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(update).patch(update).delete(delete);
    Router::new(Scope::Server)
        .route(paths::WARNINGS, get(list).needs(Action::ViewWarnings))
        .route(paths::WARNING, get(show).needs(Action::ViewWarnings))
        .route(paths::WARNING, change.needs(Action::Edit))
}

async fn list(State(ctx): State<Context>, query: Query) -> Result<Response> {
    let mut found = filter::apply(warnings::list(&ctx).await?, query.get("filter"))?;
    if let Some(project) = query.get("project") {
        found.retain(|warning| warning.project.is_empty() || warning.project == project);
    }
    Ok(listing(&query, found, |warning| paths::warning(warning.uuid)))
}

async fn show(State(ctx): State<Context>, Path(uuid): Path<String>) -> Result<Sync<Warning>> {
    warnings::get(&ctx, &uuid).await.map(Sync)
}

async fn update(
    caller: Caller,
    State(ctx): State<Context>,
    Path(uuid): Path<String>,
    Body(request): Body<WarningPut>,
) -> Result<Empty> {
    warnings::set_status(&ctx, &caller, &uuid, &request.status).await?;
    Ok(Empty)
}

async fn delete(
    caller: Caller,
    State(ctx): State<Context>,
    Path(uuid): Path<String>,
) -> Result<Empty> {
    warnings::delete(&ctx, &caller, &uuid).await?;
    Ok(Empty)
}
