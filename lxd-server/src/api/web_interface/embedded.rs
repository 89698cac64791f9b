//! The files of the console, which are part of the program.

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use web_console::{Bundle, File};

use super::{FILE, INDEX, START, media_type};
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

/// Returns the routes for the files of a bundle.
pub(super) fn routes(bundle: Bundle) -> Router {
    Router::new().route(START, get(send)).route(FILE, get(send)).with_state(bundle)
}

async fn send(State(bundle): State<Bundle>, uri: Uri, request: HeaderMap) -> Result<Response> {
    let file = find(bundle, uri.path().strip_prefix(START).unwrap_or_default())?;
    let caching = if file.is_immutable() { "max-age=31536000, immutable" } else { "no-cache" };
    let content = [(header::CONTENT_TYPE, media_type(file.name)), (header::CACHE_CONTROL, caching)];

    if accepts_gzip(&request) {
        let encoding = [(header::CONTENT_ENCODING, "gzip")];
        return Ok((HEADERS, content, encoding, file.gzip).into_response());
    }

    let plain = file.decompress().context("decompress a file of the console")?;
    Ok((HEADERS, content, plain).into_response())
}

/// Returns the file with a name, or the page for the path of a view.
fn find(bundle: Bundle, path: &str) -> Result<&'static File> {
    let files = match bundle {
        Bundle::Files(files) => files,
        Bundle::Missing(reason) => return Err(Error::new(Kind::NotImplemented, reason)),
    };

    // A page from before an upgrade can ask for a script that no longer exists, and must not get HTML for it.
    let is_file = path.contains('.') && !path.contains('/');
    let name = if is_file { path } else { INDEX };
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
