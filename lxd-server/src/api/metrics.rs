//! `/1.0/metrics`: metrics of this member in the OpenMetrics format.

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use shared_api::paths;

use crate::http::extract::Query;
use crate::http::owner::Owner;
use crate::http::routing::{Router, Scope, get};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_reports::metrics;

/// The default content type, as in LXD.
const PLAIN: &str = "text/plain";
/// The content type for clients that accept it.
const OPEN: &str = "application/openmetrics-text";

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    // The configuration decides whether metrics need a certificate, so the use case checks the caller.
    Router::new(Scope::Server)
        .route(paths::METRICS, get(show).needs(Action::Discover).at(Owner::MetricsTarget))
}

async fn show(
    caller: Caller,
    State(ctx): State<Context>,
    query: Query,
    headers: HeaderMap,
) -> Result<Response> {
    let accepts = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let selection = metrics::select(&ctx, &caller, query.get("project")).await?;
    let kind = match accepts.is_some_and(|accepts| accepts.contains(OPEN)) {
        true => format!("{OPEN}; version=1.0.0; charset=utf-8"),
        false => PLAIN.to_owned(),
    };
    Ok(([(header::CONTENT_TYPE, kind)], metrics::text(&ctx, &selection).await?).into_response())
}
