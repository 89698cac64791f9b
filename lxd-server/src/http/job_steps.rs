//! Requests that are steps of another member's job, and therefore outlast a short loss of the quorum.

use std::time::Duration;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use lxd_member::access::Caller;
use lxd_member::db::quorum_wait;
use tokio::time::Instant;

/// Middleware: lets such a request wait for the quorum as its job does.
pub(crate) async fn join(request: Request, next: Next) -> Response {
    match begun(&request) {
        None => next.run(request).await,
        begun => quorum_wait::since(begun, next.run(request)).await,
    }
}

fn begun(request: &Request) -> Option<Instant> {
    let age = request.headers().get(quorum_wait::AGE)?.to_str().ok()?.parse().ok()?;
    request.extensions().get::<Caller>().filter(|who| who.is_admin())?;
    Instant::now().checked_sub(Duration::from_millis(age))
}
