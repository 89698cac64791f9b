//! The files of the console and of the manual, which are part of the program.

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use web_console::{Bundle, File};

use super::{FILE, INDEX, MANUAL, MANUAL_FILE, START, media_type};
use lxd_member::error::{Error, ErrorContext, Kind, Result};

/// The sources that the console may use. xterm.js creates style elements, and noVNC decodes images from `data:` URLs.
const POLICY: &str = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; \
                      object-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

const HEADERS: [(HeaderName, &str); 4] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::REFERRER_POLICY, "same-origin"),
    (header::VARY, "Accept-Encoding"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

/// Returns the routes for the files of the console.
pub(super) fn routes(bundle: Bundle) -> Router {
    Router::new().route(START, get(send_console)).route(FILE, get(send_console)).with_state(bundle)
}

/// Returns the routes for the files of the manual.
pub(super) fn manual(bundle: Bundle) -> Router {
    let routes = Router::new().route(MANUAL, get(send_manual)).route(MANUAL_FILE, get(send_manual));
    routes.with_state(bundle)
}

/// Sends the file with a name, or the page for the path of a view.
async fn send_console(
    State(bundle): State<Bundle>,
    uri: Uri,
    request: HeaderMap,
) -> Result<Response> {
    let path = uri.path().strip_prefix(START).unwrap_or_default();

    // A page from before an upgrade can ask for a script that no longer exists, and must not get HTML for it.
    let is_file = path.contains('.') && !path.contains('/');
    send(find(bundle, if is_file { path } else { INDEX })?, &request)
}

async fn send_manual(
    State(bundle): State<Bundle>,
    uri: Uri,
    request: HeaderMap,
) -> Result<Response> {
    let name = uri.path().strip_prefix(MANUAL).filter(|name| !name.is_empty());
    send(find(bundle, name.unwrap_or(INDEX))?, &request)
}

fn send(file: &File, request: &HeaderMap) -> Result<Response> {
    let caching = if file.is_immutable() { "max-age=31536000, immutable" } else { "no-cache" };
    let content = [(header::CONTENT_TYPE, media_type(file.name)), (header::CACHE_CONTROL, caching)];

    if accepts_gzip(request) {
        let encoding = [(header::CONTENT_ENCODING, "gzip")];
        return Ok((HEADERS, content, encoding, file.gzip).into_response());
    }

    let plain = file.decompress().context("decompress an embedded file")?;
    Ok((HEADERS, content, plain).into_response())
}

fn find(bundle: Bundle, name: &str) -> Result<&'static File> {
    let files = match bundle {
        Bundle::Files(files) => files,
        Bundle::Missing(reason) => return Err(Error::new(Kind::NotImplemented, reason)),
    };

    files.iter().find(|file| file.name == name).ok_or_else(|| Error::not_found("File not found"))
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    let values =
        request.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());

    values.flat_map(|value| value.split(',')).any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let weight =
            weight.split_once('=').and_then(|(_, number)| number.trim().parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight > Some(0.0)
    })
}
