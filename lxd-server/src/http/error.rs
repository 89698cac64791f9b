//! Conversion of errors to responses, and logging of failed requests.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures::FutureExt;
use uuid::Uuid;

use lxd_member::error::{Error, Kind};
use lxd_member::listen::Peer;
use lxd_member::listen::conversions::error_response;

/// Middleware: logs each failed request once. Clients on the unix socket also receive the causes.
///
/// Only internal errors with a cause are logged at level ERROR, because rejected requests are part of normal operation.
pub async fn report(request: Request, next: Next) -> Response {
    let method = request.method().clone();
    let path = request.uri().path().to_owned();
    let on_socket = matches!(request.extensions().get(), Some(Peer::Unix { .. }));
    let result = AssertUnwindSafe(next.run(request)).catch_unwind().await;
    // The panic message is on standard error. The client gets a response anyway.
    let response = result
        .unwrap_or_else(|_| Error::internal("The request's handler panicked").into_response());
    let status = response.status();
    let Some(error) = response.extensions().get::<Arc<Error>>().cloned() else { return response };
    let chain = error.chain();
    let fault = std::error::Error::source(&*error).is_some();
    match error.kind {
        Kind::Internal if fault => {
            let request = Uuid::new_v4();
            tracing::error!(%request, %method, path, status = status.as_u16(), "{chain}");
        }
        Kind::Unavailable | Kind::Unreachable => {
            tracing::warn!(%method, path, status = status.as_u16(), "{chain}");
        }
        _ => tracing::debug!(%method, path, status = status.as_u16(), "{chain}"),
    }
    if on_socket && fault { error_response(status, &chain) } else { response }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::body::Body;
    use axum::routing::get;
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;
    use lxd_member::error::ErrorContext;

    #[tokio::test]
    async fn error_responses_have_the_format_of_lxd() {
        let response = Error::not_found("Storage pool not found").into_response();
        assert_eq!(response.status(), 404);
        assert_eq!(response.headers()["content-type"], "application/json");
        assert_eq!(response.headers()["x-content-type-options"], "nosniff");
        let body = response.into_body().collect().await.unwrap().to_bytes();
        let expected = concat!(
            r#"{"type":"error","status":"","status_code":0,"operation":"","#,
            r#""error_code":404,"error":"Storage pool not found","metadata":null}"#,
            "\n\n"
        );
        assert_eq!(body, expected);
    }

    #[tokio::test]
    async fn a_panic_results_in_an_error_response() {
        let fail = || async { std::hint::black_box(None::<&str>).expect("a bug in a handler") };
        let router = Router::new().route("/", get(fail)).layer(axum::middleware::from_fn(report));
        let response = router.oneshot(Request::new(Body::empty())).await.unwrap();
        assert_eq!(response.status(), 500);
    }

    #[tokio::test]
    async fn only_unix_socket_clients_receive_causes() {
        let fail = || async { Err::<(), _>(std::io::Error::other("disk on fire")).context("save") };
        let router = Router::new().route("/", get(fail)).layer(axum::middleware::from_fn(report));
        let remote = Peer::Tls { address: ([10, 0, 0, 1], 1).into(), certificate: None };
        for (peer, text) in [
            (Peer::Unix { uid: 0 }, "Failed to save: disk on fire\""),
            (remote, "Failed to save\""),
        ] {
            let mut request = Request::new(Body::empty());
            request.extensions_mut().insert(peer);
            let response = router.clone().oneshot(request).await.unwrap();
            assert_eq!(response.status(), 500);
            let body = response.into_body().collect().await.unwrap().to_bytes();
            assert!(String::from_utf8_lossy(&body).contains(text), "{body:?}");
        }
    }
}
