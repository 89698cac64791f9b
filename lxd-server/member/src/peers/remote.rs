//! Requests to another member, or to a member of a cluster that this host is about to join.

use super::ConnectError;
use crate::db::quorum_wait;
use crate::error::{Error, ErrorContext, Kind, Result};
use crate::tls::{self, KeyPair};
use base::limits;
use futures::{Stream, StreamExt, TryStreamExt};
use reqwest::header::{CONNECTION, HeaderMap, UPGRADE};
use reqwest::redirect::Policy;
use reqwest::{Method, Response, StatusCode, Upgraded};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use shared_api::paths;
use shared_api::reason::Reason;
use std::io;
use std::sync::Arc;
use tokio::io::AsyncRead;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::codec::{FramedRead, LinesCodec};
use tokio_util::io::StreamReader;

/// A client for one server whose certificate is known. Clones share its connections.
#[derive(Clone)]
pub struct Remote {
    client: reqwest::Client,
    /// The client for forwarded upgrades. Their data may stay unread for any time, as the input of a program does.
    upgrades: reqwest::Client,
    /// `host:port`.
    pub address: String,
    /// Limits the number of forwarded requests.
    slots: Arc<Semaphore>,
}

impl Remote {
    /// The name of the protocol after [`Self::upgrade`].
    pub const PROTOCOL: &str = "lxd-member";

    /// Creates a client for the server at `address`, whose certificate must have this SHA-256. It authenticates with
    /// the certificate `own`.
    pub fn new(address: &str, fingerprint: &str, own: &KeyPair) -> Result<Self> {
        let tls = tls::pinned_client(fingerprint, own)?;
        let builder = || {
            reqwest::Client::builder()
                .tls_backend_preconfigured(tls.clone())
                .connect_timeout(limits::PEER_TIMEOUT)
                .pool_idle_timeout(limits::PEER_IDLE_TIMEOUT)
                // Detects hosts that have lost power while a response is streamed.
                .tcp_keepalive(limits::PEER_IDLE_TIMEOUT)
                .tcp_keepalive_interval(limits::PEER_IDLE_TIMEOUT)
                .redirect(Policy::none())
                .no_proxy()
                .tcp_nodelay(true)
        };

        let action = "set up requests to a member";
        let client = builder().build().context(action)?;
        let upgrades = builder().tcp_user_timeout(None).build().context(action)?;
        let slots = Arc::new(Semaphore::new(limits::FORWARDED_MAX));
        Ok(Self { client, upgrades, address: address.to_owned(), slots })
    }

    /// Returns the certificate that the server at `address` presents, without verifying it.
    pub async fn certificate_at(address: &str) -> Result<Vec<u8>> {
        let client = reqwest::Client::builder()
            .tls_backend_preconfigured(tls::unverified_client()?)
            .tls_info(true)
            .connect_timeout(limits::JOIN_CONNECT_TIMEOUT)
            .timeout(limits::JOIN_CONNECT_TIMEOUT)
            .no_proxy()
            .build()
            .context("set up a request to an unknown server")?;
        let response = client.get(format!("https://{address}{}", paths::API)).send().await;
        let response = response.map_err(|error| ConnectError::of(&error).at(address))?;
        let info = response.extensions().get::<reqwest::tls::TlsInfo>();
        let certificate = info.and_then(|info| info.peer_certificate());
        certificate.map(<[u8]>::to_vec).context(format_args!("read the certificate of {address}"))
    }

    /// Checks that the server responds and has the expected certificate.
    pub async fn probe(&self) -> Result<(), ConnectError> {
        let request = self.client.get(format!("https://{}{}", self.address, paths::API));
        let response = request.timeout(limits::PEER_TIMEOUT).send().await;
        response.map(drop).map_err(|error| ConnectError::of(&error))
    }

    /// Sends a GET request.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let metadata = self.send(Method::GET, path, None, "lxd").await?;
        serde_json::from_value(metadata).context(format_args!("read {path} of {}", self.address))
    }

    /// Sends a POST request and returns the metadata of the response.
    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        let body = serde_json::to_value(body).context("write a request to a member")?;
        let metadata = self.send(Method::POST, path, Some(body), "lxd").await?;
        serde_json::from_value(metadata).context(format_args!("read {path} of {}", self.address))
    }

    /// POSTs an object and waits for the end of the work, however long that takes.
    pub async fn work(&self, path: &str, body: &impl Serialize) -> Result<()> {
        self.compute::<Value>(path, body).await.map(drop)
    }

    /// Like [`Self::work`], and returns the metadata of the response.
    pub async fn compute<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T> {
        let request = self.request(Method::POST, path).json(body);
        let response = request.send().await.map_err(|error| self.connect_error(&error))?;
        let metadata = self.metadata(response).await?;
        serde_json::from_value(metadata).context(format_args!("read {path} of {}", self.address))
    }

    /// POSTs an object and returns the data that the member sends for it, while it arrives.
    pub async fn receive<B: Serialize>(
        &self,
        path: &str,
        body: &B,
    ) -> Result<impl AsyncRead + Send + Unpin + use<B>> {
        let request = self.request(Method::POST, path).json(body);
        let response = request.send().await.map_err(|error| self.connect_error(&error))?;
        if !response.status().is_success() {
            self.metadata(response).await?;
            return Err(self.lost());
        }
        Ok(StreamReader::new(response.bytes_stream().map_err(io::Error::other).boxed()))
    }

    /// Opens a separate connection that carries bytes in both directions.
    pub async fn upgrade(&self, path: &str) -> Result<Upgraded> {
        let request = self.request(Method::GET, path);
        let request = request.header(CONNECTION, "upgrade").header(UPGRADE, Self::PROTOCOL);
        let response = tokio::time::timeout(limits::PEER_TIMEOUT, request.send()).await;
        let response = response.map_err(|_| self.lost())?;
        let response = response.map_err(|error| self.connect_error(&error))?;

        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            self.metadata(response).await?;
            return Err(self.lost());
        }
        response.upgrade().await.map_err(|error| self.connect_error(&error))
    }

    /// Sends a DELETE request.
    pub async fn delete(&self, path: &str) -> Result<()> {
        self.send(Method::DELETE, path, None, "lxd").await.map(drop)
    }

    /// Sends a request that only concerns the other member's part of an object.
    pub async fn notify(&self, method: Method, path: &str, body: Option<Value>) -> Result<Value> {
        self.send(method, path, body, "lxd-cluster-notifier").await
    }

    /// Reserves one of the [`limits::FORWARDED_MAX`] slots for concurrent forwarded requests to this server.
    pub fn reserve(&self) -> Result<OwnedSemaphorePermit> {
        self.slots.clone().try_acquire_owned().map_err(|_| {
            let text = format_args!("Too many requests to the server at {}", self.address);
            Error::new(Kind::Busy, text)
        })
    }

    /// Forwards a client's request. Returns the response as soon as its headers have arrived.
    pub async fn forward(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: reqwest::Body,
    ) -> Result<reqwest::Response, ConnectError> {
        let url = format!("https://{}{path}", self.address);
        let client = if headers.contains_key(UPGRADE) { &self.upgrades } else { &self.client };
        let request = client.request(method, url).headers(headers).body(body);
        request.send().await.map_err(|error| ConnectError::of(&error))
    }

    /// Sends a GET request whose response is a stream of JSON documents, one per line.
    pub async fn stream<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<impl Stream<Item = Result<T>> + Unpin + use<T>> {
        let response = self.client.get(format!("https://{}{path}", self.address)).send().await;
        let response = response.and_then(reqwest::Response::error_for_status);
        let response = response.map_err(|error| self.connect_error(&error))?;
        let bytes = StreamReader::new(response.bytes_stream().map_err(io::Error::other));
        let lines =
            FramedRead::new(bytes, LinesCodec::new_with_max_length(limits::EVENT_BYTES_MAX));
        Ok(lines.map(|line| {
            let line = line.context("read a stream of a member")?;
            serde_json::from_str(&line).context("read a line of a member")
        }))
    }

    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
        agent: &str,
    ) -> Result<Value> {
        let mut request = self.request(method, path).header("User-Agent", agent);
        if let Some(body) = body {
            request = request.json(&body);
        }
        let response = request.timeout(limits::JOIN_TIMEOUT).send().await;
        self.metadata(response.map_err(|error| self.connect_error(&error))?).await
    }

    fn request(&self, method: Method, path: &str) -> reqwest::RequestBuilder {
        let request = self.client.request(method, format!("https://{}{path}", self.address));
        match quorum_wait::begun() {
            Some(begun) => {
                request.header(quorum_wait::AGE, begun.elapsed().as_millis().to_string())
            }
            None => request,
        }
    }

    /// Returns the metadata of an answer, or its error.
    async fn metadata(&self, response: Response) -> Result<Value> {
        let status = response.status();
        let body: Value = response.json().await.map_err(|error| self.connect_error(&error))?;
        if status.is_success() {
            return Ok(body.get("metadata").cloned().unwrap_or_default());
        }
        let text = body.get("error").and_then(Value::as_str).unwrap_or_default();
        Err(reported(kind(status), text))
    }

    /// Returns the error for a member that disconnected during a request.
    pub fn lost(&self) -> Error {
        ConnectError::Lost.at(&self.address)
    }

    fn connect_error(&self, error: &reqwest::Error) -> Error {
        tracing::debug!(address = self.address, ?error, "A request to a server failed");
        ConnectError::of(error).at(&self.address)
    }
}

/// Returns the error that another member has reported. Members send only its text, from which this restores the reason.
pub(super) fn reported(kind: Kind, text: &str) -> Error {
    let mut error = Error::new(kind, text);
    error.reason = Reason::of(text);
    error
}

fn kind(status: StatusCode) -> Kind {
    match status.as_u16() {
        400 => Kind::Invalid,
        403 => Kind::Forbidden,
        404 => Kind::NotFound,
        409 => Kind::Conflict,
        412 => Kind::Stale,
        429 => Kind::Busy,
        501 => Kind::NotImplemented,
        503 => Kind::Unavailable,
        _ => Kind::Internal,
    }
}
