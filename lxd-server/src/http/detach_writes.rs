//! Completes write requests even if the client disconnects.

use std::panic::resume_unwind;

use axum::extract::Request;
use axum::http::Method;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use lxd_member::error::Error;

/// Middleware: runs write requests in a separate task, which continues after the client has disconnected.
pub(crate) async fn detach(request: Request, next: Next) -> Response {
    if [Method::GET, Method::OPTIONS].contains(request.method()) {
        return next.run(request).await;
    }
    let response = tokio::spawn(next.run(request)).await;
    response.unwrap_or_else(|ended| match ended.try_into_panic() {
        Ok(panic) => resume_unwind(panic),
        Err(_) => Error::internal("The request was aborted").into_response(),
    })
}
