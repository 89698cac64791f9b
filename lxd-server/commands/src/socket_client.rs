//! Client of the daemon's API over its unix socket.

use lxd_member::error::{Error, ErrorContext, Kind, Result};
use reqwest::{Method, header};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use shared_api::operations::{Operation, StatusCode};
use shared_api::paths;
use shared_api::response::{Failure, Response};
use std::path::PathBuf;

/// A client of the daemon's API on this host.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    socket: PathBuf,
}

/// A request, with or without a JSON body.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    pub method: Method,
    /// Path and query.
    pub url: String,
    /// `Value::Null` for none.
    pub body: Value,
    /// The entity tag that the object must still have for the request to succeed.
    pub if_match: Option<String>,
}

impl Request {
    /// Creates a request that does not depend on an entity tag.
    pub fn new(method: Method, url: impl Into<String>, body: Value) -> Self {
        Self { method, url: url.into(), body, if_match: None }
    }
}

/// The data of a response, and the entity tag of the version that it shows.
#[derive(Clone, Debug, PartialEq)]
pub struct Versioned<T> {
    pub metadata: T,
    pub etag: Option<String>,
}

impl Client {
    /// Creates a client. It connects with the first request.
    pub fn new(socket: PathBuf) -> Result<Self> {
        // Loading the system's CA certificates would only take time.
        let http = reqwest::Client::builder().unix_socket(socket.clone()).tls_certs_only([]);
        Ok(Self { http: http.build().context("create the HTTP client")?, socket })
    }

    /// Sends a GET request and returns the data of the response.
    pub async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T> {
        Ok(self.get_versioned(url).await?.metadata)
    }

    /// Sends a GET request and returns the data with its entity tag.
    pub async fn get_versioned<T: DeserializeOwned>(&self, url: &str) -> Result<Versioned<T>> {
        let request = Request::new(Method::GET, url, Value::Null);
        let Versioned { metadata, etag } = self.request(&request).await?;
        let metadata = metadata.context(format_args!("read the response to GET {url}"))?;
        Ok(Versioned { metadata, etag })
    }

    /// Like [`Self::get_versioned`], but returns `None` if the object does not exist.
    pub async fn find<T: DeserializeOwned>(&self, url: &str) -> Result<Option<Versioned<T>>> {
        match self.get_versioned(url).await {
            Err(error) if error.kind == Kind::NotFound => Ok(None),
            found => found.map(Some),
        }
    }

    /// Sends a request and ignores the data of the response.
    pub async fn send(&self, request: &Request) -> Result<()> {
        self.request::<Value>(request).await.map(drop)
    }

    /// Sends a POST request and returns the data of the response.
    pub async fn post<T: DeserializeOwned>(&self, url: &str, body: &impl Serialize) -> Result<T> {
        let body = serde_json::to_value(body).context("encode the request")?;
        let response = self.request(&Request::new(Method::POST, url, body)).await?;
        response.metadata.context(format_args!("read the response to POST {url}"))
    }

    /// Sends a request that starts an operation, and waits until the operation succeeds or fails.
    pub async fn run_operation(&self, request: &Request) -> Result<()> {
        self.wait(self.request(request).await?.metadata).await
    }

    /// Sends a backup, and waits until it is restored.
    pub async fn upload(&self, url: &str, backup: reqwest::Body) -> Result<()> {
        let request = self.http.post(format!("http://unix.socket{url}"));
        let request = request.header(header::CONTENT_TYPE, "application/octet-stream");
        let response = request.body(backup).send().await.context("send the files")?;
        self.wait(self.decode(url, response).await?.metadata).await
    }

    async fn wait(&self, started: Option<Operation>) -> Result<()> {
        let id = started.context("read the id of the operation")?.id.to_string();
        let wait = paths::with_query(&paths::operation_wait(id), &[("timeout", "-1")]);
        let ended: Operation = self.get(&wait).await?;
        match ended.status_code {
            StatusCode::Success => Ok(()),
            _ => Err(Error::internal(ended.err)),
        }
    }

    async fn request<T: DeserializeOwned>(
        &self,
        request: &Request,
    ) -> Result<Versioned<Option<T>>> {
        let Request { method, url, body, if_match } = request;
        let mut builder = self.http.request(method.clone(), format!("http://unix.socket{url}"));
        if !body.is_null() {
            builder = builder.json(body);
        }
        if let Some(etag) = if_match {
            builder = builder.header(header::IF_MATCH, etag);
        }
        let response = builder.send().await.map_err(|error| self.unreachable(&error))?;
        self.decode(url, response).await
    }

    async fn decode<T: DeserializeOwned>(
        &self,
        url: &str,
        response: reqwest::Response,
    ) -> Result<Versioned<Option<T>>> {
        let etag = response.headers().get(header::ETAG).and_then(|etag| etag.to_str().ok());
        let etag = etag.map(str::to_owned);
        let bytes = response.bytes().await.map_err(|error| self.unreachable(&error))?;
        // The metadata is parsed in a second step, because errors have none of type `T`.
        let envelope: Response<Option<Value>> =
            serde_json::from_slice(&bytes).context(format_args!("read the response to {url}"))?;
        let metadata = envelope.into_result().map_err(api_error)?.map(serde_json::from_value);
        let metadata = metadata.transpose().context(format_args!("read the response to {url}"))?;
        Ok(Versioned { metadata, etag })
    }

    fn unreachable(&self, error: &reqwest::Error) -> Error {
        let mut cause: &dyn std::error::Error = error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        let cause = cause.to_string();
        let cause = cause.split(" (os error").next().unwrap_or_default();
        let socket = self.socket.display();
        Error::unavailable(format_args!("Failed to connect to local LXD: {socket}: {cause}"))
    }
}

fn api_error(failure: Failure) -> Error {
    let kind = match failure.code {
        400 => Kind::Invalid,
        403 => Kind::Forbidden,
        404 => Kind::NotFound,
        409 => Kind::Conflict,
        412 => Kind::Stale,
        503 => Kind::Unavailable,
        _ => Kind::Internal,
    };
    Error::new(kind, failure.message)
}
