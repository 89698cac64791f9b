//! HTTP requests to an identity provider, with limits of time and size.

use base::limits;
use host_system::https::{parse_proxies, parse_roots, root_cause};
use reqwest::redirect::Policy;
use reqwest::{ClientBuilder, RequestBuilder, StatusCode, header};
use serde::de::DeserializeOwned;
use serde_json::Value;
use shared_api::download::Proxies;
use shared_api::paths::escape;

/// The failure of a request.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("The identity provider rejected the request to {url}: {reason:.100}")]
    Rejected { url: String, reason: String },
    #[error("Cannot reach the identity provider at {url}: {reason}")]
    Unreachable { url: String, reason: String },
    #[error("Cannot prepare requests to the identity provider: {0}")]
    Setup(String),
}

/// The secret of a client, by the way in which it is sent.
#[derive(Clone, Copy)]
pub enum Secret<'a> {
    Header(&'a str),
    Form(&'a str),
}

/// A client for JSON documents that follows no redirects.
pub struct Client(reqwest::Client);

impl Error {
    /// Creates the error for a URL without a usable response.
    pub fn unreachable(url: &str, reason: impl ToString) -> Self {
        Self::Unreachable { url: url.to_owned(), reason: reason.to_string() }
    }
}

impl Client {
    /// Creates a client that trusts the CAs of this host, and those in the PEM text `ca_cert`.
    pub fn new(proxies: &Proxies, ca_cert: &str) -> Result<Self, Error> {
        let roots = parse_roots(ca_cert).map_err(|error| Error::Setup(error.to_string()))?;
        let builder = reqwest::Client::builder()
            .tls_certs_merge(roots)
            .user_agent(concat!("lxd/", env!("CARGO_PKG_VERSION")))
            .timeout(limits::OIDC_TIMEOUT)
            .redirect(Policy::none())
            .pool_max_idle_per_host(0)
            .no_proxy();

        let proxies = parse_proxies(proxies).map_err(|error| Error::Setup(error.to_string()))?;
        let client = proxies.into_iter().fold(builder, ClientBuilder::proxy).build();
        client.map(Self).map_err(|error| Error::Setup(root_cause(&error)))
    }

    /// Reads a public document, or one for the user of an access token.
    pub async fn get<T: DeserializeOwned>(
        &self,
        url: &str,
        token: Option<&str>,
    ) -> Result<T, Error> {
        fetch(url, token.into_iter().fold(self.0.get(url), RequestBuilder::bearer_auth)).await
    }

    /// Sends a form as the client with this id.
    pub async fn post<T: DeserializeOwned>(
        &self,
        url: &str,
        id: &str,
        secret: Option<Secret<'_>>,
        form: &[(&str, &str)],
    ) -> Result<T, Error> {
        let mut request = self.0.post(url);
        let mut form = form.to_vec();
        match secret {
            Some(Secret::Header(secret)) => {
                request = request.basic_auth(escape(id), Some(escape(secret)));
            }
            Some(Secret::Form(secret)) => {
                form.extend([("client_id", id), ("client_secret", secret)]);
            }
            None => form.push(("client_id", id)),
        }
        fetch(url, request.form(&form)).await
    }
}

async fn fetch<T: DeserializeOwned>(url: &str, request: RequestBuilder) -> Result<T, Error> {
    let failed = |error| Error::unreachable(url, root_cause(&error));
    let mut response =
        request.header(header::ACCEPT, "application/json").send().await.map_err(failed)?;

    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        body.extend(chunk);
        if body.len() > limits::OIDC_RESPONSE_BYTES_MAX {
            return Err(Error::unreachable(url, "the response is too large"));
        }
    }

    let status = response.status();
    match status {
        // The decoder's error could quote a token.
        StatusCode::OK => serde_json::from_slice(&body)
            .map_err(|_| Error::unreachable(url, "the response does not follow OpenID Connect")),
        StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
            let body: Value = serde_json::from_slice(&body).unwrap_or_default();
            let reason = body["error"].as_str().unwrap_or(status.as_str()).to_owned();
            Err(Error::Rejected { url: url.to_owned(), reason })
        }
        _ => Err(Error::unreachable(url, status)),
    }
}
