//! Conversions between the types of axum and the daemon's errors and callers.

use super::json;
use crate::access::{Caller, not_authorized};
use crate::error::{Error, Kind, Result};
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use shared_api::response;
use std::sync::Arc;

impl Kind {
    pub fn status(self) -> StatusCode {
        match self {
            Self::Invalid => StatusCode::BAD_REQUEST,
            Self::Unauthenticated => StatusCode::UNAUTHORIZED,
            Self::Forbidden => StatusCode::FORBIDDEN,
            Self::NotFound => StatusCode::NOT_FOUND,
            Self::Conflict => StatusCode::CONFLICT,
            Self::Stale => StatusCode::PRECONDITION_FAILED,
            Self::Mismatch => StatusCode::UNPROCESSABLE_ENTITY,
            Self::Busy => StatusCode::TOO_MANY_REQUESTS,
            Self::NotImplemented => StatusCode::NOT_IMPLEMENTED,
            Self::Unavailable | Self::Unreachable | Self::Lost => StatusCode::SERVICE_UNAVAILABLE,
            Self::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let mut response = error_response(self.kind.status(), &self.message);
        response.extensions_mut().insert(Arc::new(self));
        response
    }
}

// `sink_map_err` is no alternative, because it panics at the second error of a socket.
impl From<axum::Error> for Error {
    fn from(error: axum::Error) -> Self {
        Self::internal("The client has disconnected").caused_by(error)
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self> {
        parts.extensions.get().cloned().ok_or_else(not_authorized)
    }
}

/// Builds an error response. Its body ends with two newlines, like LXD's.
pub fn error_response(status: StatusCode, message: &str) -> Response {
    let mut body = json::line(&response::Response::error(status.as_u16(), message));
    body.push(b'\n');
    let mut headers = json_headers();
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    (status, headers, body).into_response()
}

/// Returns the headers of a response with JSON.
pub fn json_headers() -> HeaderMap {
    let json = HeaderValue::from_static("application/json");
    HeaderMap::from_iter([(header::CONTENT_TYPE, json)])
}
