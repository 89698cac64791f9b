//! Records the count and duration of requests for `/1.0/metrics`.

use std::time::Instant;

use axum::extract::{MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::Response;

use lxd_member::context::Context;

/// Middleware: records the outcome and duration of every request.
pub(crate) async fn count(State(ctx): State<Context>, request: Request, next: Next) -> Response {
    let begun = Instant::now();
    let method = request.method().clone();
    let route = request.extensions().get::<MatchedPath>().cloned();
    let response = next.run(request).await;
    let route = route.as_ref().map_or("", MatchedPath::as_str);
    ctx.requests.record(method.as_str(), route, response.status().as_u16(), begun.elapsed());
    response
}
