//! Responses of handlers, in LXD's format.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use shared_api::operations::Operation;
use shared_api::{paths, response};

use super::etag::ETag;
use super::extract::Query;
use lxd_member::listen::conversions::json_headers;
use lxd_member::listen::json;

/// The `Cache-Control` of responses with secrets.
pub const NO_STORE: &str = "no-store";

/// 200 with data.
pub struct Sync<T>(pub T);

/// 200 with data and its entity tag.
pub struct Tagged<T>(pub T, pub ETag);

/// 200 with data that contains a secret, so that neither caches nor the log of repeated requests store it.
pub struct Secret<T>(pub T);

/// 200 without data.
pub struct Empty;

/// 201: an object was created or renamed.
pub struct Created {
    /// Its URL, with `?project=` if it belongs to a project other than `default`.
    pub location: String,
}

/// 202: the work continues in this operation.
pub struct Accepted(pub Operation);

impl<T: Serialize> IntoResponse for Sync<T> {
    fn into_response(self) -> Response {
        envelope(StatusCode::OK, &response::Response::sync(self.0))
    }
}

impl<T: Serialize> IntoResponse for Tagged<T> {
    fn into_response(self) -> Response {
        let mut response = Sync(self.0).into_response();
        response.headers_mut().insert(header::ETAG, (&self.1).into());
        response
    }
}

impl<T: Serialize> IntoResponse for Secret<T> {
    fn into_response(self) -> Response {
        ([(header::CACHE_CONTROL, NO_STORE)], Sync(self.0)).into_response()
    }
}

impl IntoResponse for Empty {
    fn into_response(self) -> Response {
        envelope(StatusCode::OK, &response::Response::empty())
    }
}

impl IntoResponse for Created {
    fn into_response(self) -> Response {
        let response = envelope(StatusCode::CREATED, &response::Response::created());
        with_location(response, &self.location)
    }
}

impl IntoResponse for Accepted {
    fn into_response(self) -> Response {
        let url = paths::operation(self.0.id.to_string());
        let body = response::Response::accepted(url.clone(), self.0);
        with_location(envelope(StatusCode::ACCEPTED, &body), &url)
    }
}

/// Responds with the items of a list, or without recursion with their summaries.
pub(crate) fn listing<T: Serialize, S: Serialize>(
    query: &Query,
    all: Vec<T>,
    summary: impl Fn(T) -> S,
) -> Response {
    if query.recursive() {
        return Sync(all).into_response();
    }
    Sync(Vec::from_iter(all.into_iter().map(summary))).into_response()
}

/// Builds a response with this JSON body.
fn envelope(status: StatusCode, body: &impl Serialize) -> Response {
    (status, json_headers(), json::line(body)).into_response()
}

fn with_location(mut response: Response, url: &str) -> Response {
    let location = HeaderValue::try_from(url).expect("URLs are built percent-encoded");
    response.headers_mut().insert(header::LOCATION, location);
    response
}
