//! The embedded console, and the isolation of downloads from it.

use axum::body::{Body, Bytes, to_bytes};
use tower::ServiceExt;
use web_console::{Bundle, File};

use super::*;

/// The word `text` in gzip.
const GZIP: &[u8] = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\x2b\x49\xad\x28\x01\x00\xc7\xa7\x8b\x3b\x04\x00\x00\x00";
const BUNDLE: Bundle =
    Bundle::Files(&[File { name: INDEX, gzip: GZIP }, File { name: "main-A.js", gzip: GZIP }]);

async fn fetch(router: Router, url: &str, encodings: &str) -> Response<Bytes> {
    let request = Request::get(url).header(header::ACCEPT_ENCODING, encodings);
    let response = router.oneshot(request.body(Body::empty()).unwrap()).await.unwrap();

    let (head, body) = response.into_parts();
    Response::from_parts(head, to_bytes(body, usize::MAX).await.unwrap())
}

#[tokio::test]
async fn views_get_the_page_and_only_hashed_files_are_cached() {
    for (url, kind, caching) in [
        ("/ui/", "text/html", "no-cache"),
        ("/ui/profiles/node.js?project=shop", "text/html", "no-cache"),
        ("/ui/main-A.js", "text/javascript", "immutable"),
    ] {
        let response = fetch(embedded::routes(BUNDLE), url, "").await;
        let header = |name: &str| response.headers()[name].to_str().unwrap();
        assert!(header("content-type").starts_with(kind), "{url}");
        assert!(header("cache-control").ends_with(caching), "{url}");
        assert!(header("content-security-policy").starts_with("default-src 'self';"), "{url}");
    }

    assert_eq!(fetch(embedded::routes(BUNDLE), "/ui/main-B.js", "").await.status(), 404);
}

#[tokio::test]
async fn only_clients_that_accept_gzip_get_it() {
    for (encodings, expected) in
        [("gzip, br", GZIP), ("br, GZIP; q=0.5", GZIP), ("gzip;q=0", b"text"), ("", b"text")]
    {
        let response = fetch(embedded::routes(BUNDLE), START, encodings).await;
        assert_eq!(response.body(), expected, "{encodings}");
        assert_eq!(response.headers().contains_key("content-encoding"), expected == GZIP);
    }
}

#[tokio::test]
async fn a_missing_console_is_an_error_with_its_cause() {
    let response = fetch(embedded::routes(Bundle::Missing("No Node")), START, "").await;
    let body: serde_json::Value = serde_json::from_slice(response.body()).unwrap();

    assert_eq!(response.status(), 501);
    assert_eq!(body["error"], "No Node");
}

#[tokio::test]
async fn downloads_cannot_run_in_the_origin_of_the_console() {
    let api = Router::new().fallback(async || Body::from("<html></html>"));
    let response = fetch(with_web_interface(api, None), "/1.0/instances/web/files", "").await;

    assert_eq!(response.headers()["content-security-policy"], "sandbox; default-src 'none'");
    assert_eq!(response.headers()["x-content-type-options"], "nosniff");
}
