//! Cross-origin requests from browsers, as configured by `core.https_allowed_*`.

use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde_json::Value;
use shared_api::config::Values;

use super::authentication::FORWARDED_ADDRESS;
use lxd_control::cluster::server_config;
use lxd_member::context::Context;
use lxd_member::error::Error;
use lxd_member::listen::Peer;

const FETCH_SITE: &str = "sec-fetch-site";

/// Middleware: responds to OPTIONS requests on all paths, and adds CORS headers to responses for browsers.
pub(crate) async fn allow(State(ctx): State<Context>, request: Request, next: Next) -> Response {
    let preflight = request.method() == Method::OPTIONS;
    let from_browser = request.headers().contains_key(header::ORIGIN);
    let sign = sign_of_other_site(&request).filter(|_| !preflight);
    if let Some(name) = sign
        && !is_allowed(&ctx, request.headers()).await
    {
        return Error::forbidden(format_args!("Forbidden {name} header value")).into_response();
    }
    let mut response = if preflight { ().into_response() } else { next.run(request).await };
    if preflight || from_browser {
        // If the configuration cannot be read, nothing is allowed.
        let config = server_config::current(&ctx).await.unwrap_or_default();
        response.headers_mut().extend(allowed(&config));
    }
    response
}

/// Returns the name of the header which shows that a browser sends a request for another site. The browser would present
/// the user's certificate nevertheless.
fn sign_of_other_site(request: &Request) -> Option<&'static str> {
    let headers = request.headers();
    if headers.contains_key(FETCH_SITE) {
        let mut sites = headers.get_all(FETCH_SITE).iter();
        let is_other = sites.any(|site| site == "cross-site" || site == "same-site");
        return is_other.then_some("Sec-Fetch-Site");
    }
    // Chromium only names the origin of a WebSocket. A member that forwards a request has checked it and replaced the
    // host, and pages cannot add its header without the consent of the server.
    let origin =
        headers.get(header::ORIGIN).filter(|_| !headers.contains_key(FORWARDED_ADDRESS))?;
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let host = host.or(request.uri().authority().map(Authority::as_str)).unwrap_or_default();
    let is_tls = matches!(request.extensions().get(), Some(Peer::Tls { .. }));
    let is_own = match origin.to_str().ok().and_then(|origin| origin.split_once("://")) {
        // Some libraries use the scheme of the WebSocket, which no page has.
        Some(("ws" | "wss" | "ws+unix" | "wss+unix", _)) => true,
        // Without a port, this is another server of the same host.
        Some(("http", name)) if is_tls && !has_port(name) => false,
        Some(("http" | "https", name)) => name.eq_ignore_ascii_case(host),
        _ => false,
    };
    (!is_own).then_some("Origin")
}

fn has_port(name: &str) -> bool {
    name.parse::<Authority>().is_ok_and(|name| name.port().is_some())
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
