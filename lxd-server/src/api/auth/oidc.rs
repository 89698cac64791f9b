//! `/oidc/login`, `/oidc/callback` and `/oidc/logout`: single sign-on for browsers.
//!
//! Browsers arrive here from other sites, so these pages are outside of the API's middleware, and ignore certificates.

use axum::Router;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Response};
use axum::routing::get;
use base::clock;
use shared_api::auth::SessionsPost;
use shared_api::paths::escape;

use crate::http::bearer::{self, SESSION_COOKIE};
use crate::http::extract::Query;
use crate::http::respond::NO_STORE;
use lxd_control::auth::oidc::browser::Flow;
use lxd_control::auth::sessions;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::listen::Peer;
use lxd_member::variables;

const CALLBACK: &str = "/oidc/callback";
const START: &str = "/ui/";
/// The cookie with the secret of a [`Flow`].
const FLOW_COOKIE: &str = "__Host-lxd-login";
/// Time that a user has to log in at the provider.
const FLOW_SECONDS: i64 = 900;

/// Returns the router with these pages.
pub(in crate::api) fn login_pages(ctx: Context) -> Router {
    Router::new()
        .route("/oidc/login", get(login))
        .route(CALLBACK, get(callback))
        .route("/oidc/logout", get(logout))
        .with_state(ctx)
}

/// An error that the console shows. Other web interfaces would ignore it, so their users receive it directly.
struct Failure(Error);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self(error)
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        tracing::debug!(error = ?self.0.chain(), "Single sign-on failed");
        match variables::web_interface() {
            Some(_) => self.0.into_response(),
            None => redirect(&format!("{START}#error={}", escape(&self.0.message))),
        }
    }
}

async fn login(State(ctx): State<Context>, request: Parts) -> Result<Response, Failure> {
    let flow = Flow::new(callback_url(&request)?);
    let url = flow.login_url(&ctx).await?;
    Ok((set_cookie(FLOW_COOKIE, flow.secret(), FLOW_SECONDS), redirect(&url)).into_response())
}

async fn callback(
    State(ctx): State<Context>,
    query: Query,
    request: Parts,
) -> Result<Response, Failure> {
    let stored = bearer::cookie(&request.headers, FLOW_COOKIE);
    let flow =
        Flow::resume(callback_url(&request)?, stored, query.get("state").unwrap_or_default())?;
    let code = query.get("code").ok_or_else(|| {
        let reason = query.get("error_description").or(query.get("error")).unwrap_or("no code");
        Error::forbidden(format_args!("The identity provider rejected the login: {reason:.200}"))
    })?;

    let address = match request.extensions.get() {
        Some(Peer::Tls { address, .. }) => Some(*address),
        _ => None,
    };
    let visitor = bearer::visitor(address, &request.headers);
    let secret = flow.complete(&ctx, &visitor, code).await?;

    let forget_flow = set_cookie(FLOW_COOKIE, "", 0);
    if variables::web_interface().is_none() {
        return Ok((forget_flow, redirect(&format!("{START}#login={secret}"))).into_response());
    }

    let session =
        sessions::open(&ctx, &visitor, &SessionsPost { secret, ..SessionsPost::default() }).await?;
    let seconds = session.expires_at.duration_since(clock::now()).as_secs();
    Ok((forget_flow, set_cookie(SESSION_COOKIE, &session.token, seconds), redirect(START))
        .into_response())
}

async fn logout(State(ctx): State<Context>, headers: HeaderMap) -> Result<Response, Failure> {
    let Some(secret) = bearer::cookie(&headers, SESSION_COOKIE) else { return Ok(redirect(START)) };
    sessions::close_by_secret(&ctx, secret).await?;
    Ok((set_cookie(SESSION_COOKIE, "", 0), redirect(START)).into_response())
}

/// Returns the callback at the address that the browser uses. The provider only accepts registered ones.
fn callback_url(request: &Parts) -> Result<String> {
    let host = request
        .headers
        .get(header::HOST)
        .and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let host = host.as_ref().or(request.uri.authority());
    host.map(|host| format!("https://{host}{CALLBACK}"))
        .ok_or_else(|| Error::invalid("The request names no host"))
}

fn set_cookie(name: &str, value: &str, seconds: i64) -> AppendHeaders<[(HeaderName, String); 1]> {
    // Only the provider's redirect needs a cookie in a request from another site.
    let sites = if name == FLOW_COOKIE { "Lax" } else { "Strict" };
    let cookie =
        format!("{name}={value}; Max-Age={seconds}; Path=/; Secure; HttpOnly; SameSite={sites}");
    AppendHeaders([(header::SET_COOKIE, cookie)])
}

fn redirect(url: &str) -> Response {
    (StatusCode::FOUND, [(header::LOCATION, url), (header::CACHE_CONTROL, NO_STORE)])
        .into_response()
}
