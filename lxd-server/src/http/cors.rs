//! Cross-origin requests from browsers, as configured by `core.https_allowed_*`.

use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde_json::Value;
use shared_api::config::Values;

use crate::app::cluster::server_config;
use crate::context::Context;
use crate::error::Error;

/// Middleware: responds to OPTIONS requests on all paths, and adds CORS headers to responses for browsers.
pub(crate) async fn allow(State(ctx): State<Context>, request: Request, next: Next) -> Response {
    let preflight = request.method() == Method::OPTIONS;
    let from_browser = request.headers().contains_key(header::ORIGIN);
    if !preflight
        && is_from_other_site(request.headers())
        && !is_allowed(&ctx, request.headers()).await
    {
        return Error::forbidden("Forbidden Sec-Fetch-Site header value").into_response();
    }
    let mut response = if preflight { ().into_response() } else { next.run(request).await };
    if preflight || from_browser {
        // If the configuration cannot be read, nothing is allowed.
        let config = server_config::current(&ctx).await.unwrap_or_default();
        response.headers_mut().extend(allowed(&config));
    }
    response
}

/// Returns whether a browser sends a request for another site. It would present the user's certificate nevertheless.
fn is_from_other_site(headers: &HeaderMap) -> bool {
    headers.get_all("sec-fetch-site").iter().any(|site| site == "cross-site" || site == "same-site")
}

/// Returns whether the configuration names the origin of a request. `*` does not count.
async fn is_allowed(ctx: &Context, headers: &HeaderMap) -> bool {
    let allowed = allowed(&server_config::current(ctx).await.unwrap_or_default());
    let origin = headers.get(header::ORIGIN);
    origin.is_some() && origin == allowed.get(header::ACCESS_CONTROL_ALLOW_ORIGIN)
}

fn allowed(config: &Values) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if !config.contains_key("core.https_allowed_origin") {
        return headers;
    }
    for (name, key) in [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "core.https_allowed_origin"),
        (header::ACCESS_CONTROL_ALLOW_METHODS, "core.https_allowed_methods"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "core.https_allowed_headers"),
        (header::ACCESS_CONTROL_ALLOW_CREDENTIALS, "core.https_allowed_credentials"),
    ] {
        let value = config.get(key).and_then(Value::as_str).map(HeaderValue::try_from);
        if let Some(Ok(value)) = value {
            headers.insert(name, value);
        }
    }
    headers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_allowed_without_an_origin() {
        let mut config = Values::from_iter([("core.https_allowed_methods".into(), "GET".into())]);
        assert!(allowed(&config).is_empty());
        config.insert("core.https_allowed_origin".into(), "https://ui.example".into());
        let headers = allowed(&config);
        assert_eq!(headers.len(), 2);
        assert_eq!(headers["access-control-allow-origin"], "https://ui.example");
    }
}
