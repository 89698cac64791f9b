//! Requests and responses of the API.

use anyhow::{Context as _, anyhow};
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName};
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use shared_api::paths;
use shared_api::response::{Kind, Response};

use super::upload::Upload;
use crate::ui::Progress;

/// A request: a method, a path with its query, at most one header, and an optional body.
pub(super) struct Request<'a> {
    pub(super) method: Method,
    pub(super) path: &'a str,
    pub(super) header: Option<(HeaderName, &'a str)>,
    pub(super) body: Body<'a>,
}

/// The body of a request.
#[derive(Default)]
pub(super) enum Body<'a> {
    #[default]
    Empty,
    Json(String),
    /// Files, with the line that shows how much of them was sent.
    Upload(&'a Upload, &'a Progress),
}

/// A response as it was received.
pub(crate) struct Raw {
    pub(crate) status: StatusCode,
    pub(crate) body: Vec<u8>,
    pub(super) headers: HeaderMap,
    url: String,
}

/// The way to one server.
#[derive(Clone, Copy)]
pub(super) struct Route<'a> {
    pub(super) http: &'a reqwest::Client,
    /// The URL that paths are appended to.
    pub(super) base: &'a str,
    pub(super) token: Option<&'a str>,
}

impl Route<'_> {
    pub(super) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.base));
        // The server would reject the request for a new session because of the former one.
        match self.token.filter(|_| path != paths::SESSIONS) {
            Some(token) => request.bearer_auth(token),
            None => request,
        }
    }
}

impl<'a> Request<'a> {
    pub(super) fn get(path: &'a str) -> Self {
        Self { method: Method::GET, path, header: None, body: Body::Empty }
    }

    pub(super) fn new(
        method: Method,
        path: &'a str,
        body: &impl Serialize,
    ) -> anyhow::Result<Self> {
        let body = serde_json::to_string(body).context("Failed to write the request")?;
        Ok(Self { method, path, header: None, body: Body::Json(body) })
    }

    pub(super) fn is_upload(&self) -> bool {
        matches!(self.body, Body::Upload(..))
    }

    /// Returns whether the server reads the body at its own pace. Such a request cannot be repeated.
    pub(super) fn is_stream(&self) -> bool {
        matches!(self.body, Body::Upload(upload, _) if upload.is_stream())
    }

    /// Sends the request, optionally with an `Idempotency-Key`.
    pub(super) async fn send(&self, route: &Route<'_>, key: Option<&str>) -> reqwest::Result<Raw> {
        Raw::read(self.open(route, key).await?).await
    }

    /// Sends the request and returns the response before its body was received.
    pub(super) async fn open(
        &self,
        route: &Route<'_>,
        key: Option<&str>,
    ) -> reqwest::Result<reqwest::Response> {
        let mut request = route.request(self.method.clone(), self.path);
        if let Some((name, value)) = &self.header {
            request = request.header(name, *value);
        }
        if let Some(key) = key {
            request = request.header("Idempotency-Key", key);
        }
        request = match &self.body {
            Body::Empty => request,
            Body::Json(text) => request.header(CONTENT_TYPE, "application/json").body(text.clone()),
            Body::Upload(upload, progress) => upload.attach(request, progress),
        };
        request.send().await
    }
}

impl Raw {
    /// Reads the whole response.
    pub(super) async fn read(response: reqwest::Response) -> reqwest::Result<Self> {
        let url = response.url().to_string();
        let status = response.status();
        let headers = response.headers().clone();
        Ok(Self { status, headers, body: response.bytes().await?.into(), url })
    }

    /// Returns the URL of the object that a request has created.
    pub(crate) fn location(&self) -> Option<&str> {
        self.headers.get(reqwest::header::LOCATION)?.to_str().ok()
    }

    /// Returns the metadata of a success, or the failure that the server reports.
    pub(crate) fn metadata<T: DeserializeOwned>(&self) -> anyhow::Result<Option<T>> {
        let Some(text) = self.result()? else { return Ok(None) };
        serde_json::from_str(text).map_err(|error| self.unreadable(error))
    }

    /// Returns whether the request has started an operation.
    pub(crate) fn is_operation(&self) -> anyhow::Result<bool> {
        Ok(self.envelope()?.kind == Kind::Async)
    }

    fn result(&self) -> anyhow::Result<Option<&str>> {
        Ok(self.envelope()?.into_result()?.map(RawValue::get))
    }

    /// Parses the response except for its metadata, so that this is compiled once instead of for each type.
    fn envelope(&self) -> anyhow::Result<Response<Option<&RawValue>>> {
        serde_json::from_slice(&self.body).map_err(|error| self.unreadable(error))
    }

    /// Describes a body that is not the expected JSON. After a failure, the error contains the HTTP status.
    fn unreadable(&self, error: serde_json::Error) -> anyhow::Error {
        match self.status.is_success() {
            true => anyhow!(error).context(format!("Failed to read the response of {}", self.url)),
            false => anyhow!("Failed to fetch {}: {}", self.url, self.status),
        }
    }
}
