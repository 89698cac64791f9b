//! The files in the folder `LXD_UI`, such as those of lxd-ui.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use tokio::fs::{self, File};
use tokio_util::io::ReaderStream;

use super::{FILE, INDEX, START, media_type};
use crate::http::etag::ETag;
use crate::http::extract;
use lxd_member::error::{Error, Result};

/// The headers of each file. Other sites must not show the pages in a frame, where users could be tricked into clicks.
const HEADERS: [(HeaderName, &str); 4] = [
    (header::CACHE_CONTROL, "no-cache"),
    (header::CONTENT_SECURITY_POLICY, "frame-ancestors 'self'"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::X_FRAME_OPTIONS, "SAMEORIGIN"),
];

/// Returns the routes for the files in a folder.
pub(super) fn routes(folder: PathBuf) -> Router {
    if !folder.join(INDEX).is_file() {
        tracing::warn!(folder = %folder.display(), "The folder in LXD_UI has no {INDEX}");
    }
    Router::new()
        .route(START, get(index))
        .route(FILE, get(file))
        .with_state(Arc::<Path>::from(folder))
}

async fn index(State(folder): State<Arc<Path>>, headers: HeaderMap) -> Result<Response> {
    let missing = || Error::not_found(format_args!("The folder in LXD_UI has no {INDEX}"));
    send(&folder, INDEX, &headers).await.ok_or_else(missing)
}

async fn file(
    State(folder): State<Arc<Path>>,
    extract::Path(name): extract::Path<String>,
    headers: HeaderMap,
) -> Result<Response> {
    match send(&folder, &name, &headers).await {
        Some(response) => Ok(response),
        None => index(State(folder), headers).await,
    }
}

/// Returns the response with a regular file, unless it is missing, hidden or outside of the folder.
async fn send(folder: &Path, name: &str, request: &HeaderMap) -> Option<Response> {
    if name.split('/').any(|part| part.is_empty() || part.starts_with('.')) {
        return None;
    }
    // The folder may be a link that an update has replaced.
    let folder = fs::canonicalize(folder).await.ok()?;
    let path = fs::canonicalize(folder.join(name)).await.ok()?;
    let metadata = fs::metadata(&path).await.ok()?;
    if !path.starts_with(&folder) || !metadata.is_file() {
        return None;
    }
    let version = (path.to_string_lossy(), metadata.len(), metadata.modified().ok());
    let tag = HeaderValue::from(&ETag::of(&format!("{version:?}")));
    if request.get(header::IF_NONE_MATCH) == Some(&tag) {
        return Some((StatusCode::NOT_MODIFIED, HEADERS, [(header::ETAG, tag)]).into_response());
    }
    let content = [
        (header::CONTENT_TYPE, HeaderValue::from_static(media_type(name))),
        (header::CONTENT_LENGTH, metadata.len().into()),
        (header::ETAG, tag),
    ];
    let body = Body::from_stream(ReaderStream::new(File::open(&path).await.ok()?));
    Some((HEADERS, content, body).into_response())
}
