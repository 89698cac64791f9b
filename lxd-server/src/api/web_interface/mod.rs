//! `/ui/`: the files of the console or of another web interface. They are public, because they include the login page.
//! So is the manual at `/documentation/`.

mod embedded;
mod folder;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderValue, Method, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use shared_api::paths;

const START: &str = "/ui/";
const FILE: &str = "/ui/{*path}";
const MANUAL: &str = "/documentation/";
const MANUAL_FILE: &str = "/documentation/{name}";
/// The page for all paths that name no file. Its script shows the view that belongs to the path.
const INDEX: &str = "index.html";

/// Adds the manual and the console to the API, or the web interface in `folder` instead of the console.
pub fn with_web_interface(api: Router, folder: Option<PathBuf>) -> Router {
    let api = api.layer(middleware::map_response(isolate_downloads));
    folder
        .map_or_else(|| embedded::routes(web_console::BUNDLE), folder::routes)
        .route("/ui", get(async || Redirect::temporary(START)))
        .merge(embedded::manual(web_console::MANUAL))
        .route("/documentation", get(async || Redirect::temporary(MANUAL)))
        .fallback_service(api)
        .layer(middleware::from_fn(redirect_browsers))
}

/// Middleware: leads browsers from `/` to the web interface. All of them have "Gecko" in their name.
async fn redirect_browsers(request: Request, next: Next) -> Response {
    let agent = request.headers().get(header::USER_AGENT).and_then(|agent| agent.to_str().ok());
    let is_browser = agent.is_some_and(|agent| agent.contains("Gecko"));
    if is_browser && request.method() == Method::GET && request.uri().path() == paths::ROOT {
        return Redirect::temporary(START).into_response();
    }
    next.run(request).await
}

/// Middleware: keeps browsers from running files, logs and other data of instances as a page or a script, which could
/// read the session of the console. This also covers the responses of other members.
async fn isolate_downloads(mut response: Response) -> Response {
    let is_upgrade = response.status().is_informational();
    let headers = response.headers_mut();
    let is_json = headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind == "application/json");

    if !is_json && !is_upgrade {
        let policy = HeaderValue::from_static("sandbox; default-src 'none'");
        headers.insert(header::CONTENT_SECURITY_POLICY, policy);
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    }
    response
}

fn media_type(name: &str) -> &'static str {
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    match extension.to_ascii_lowercase().as_str() {
        "css" => "text/css; charset=utf-8",
        "gif" => "image/gif",
        "htm" | "html" => "text/html; charset=utf-8",
        "ico" => "image/vnd.microsoft.icon",
        "jpeg" | "jpg" => "image/jpeg",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "json" | "map" => "application/json",
        "png" => "image/png",
        "svg" => "image/svg+xml",
        "ttf" => "font/ttf",
        "txt" => "text/plain; charset=utf-8",
        "wasm" => "application/wasm",
        "webmanifest" => "application/manifest+json",
        "webp" => "image/webp",
        "woff" => "font/woff",
        "woff2" => "font/woff2",
        _ => "application/octet-stream",
    }
}
