//! Requests to an OpenID Connect provider: the device flow of RFC 8628, and refresh tokens.

use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reqwest::RequestBuilder;
use reqwest::header::HeaderMap;
use reqwest::redirect::Policy;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use shared_api::download::Proxies;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::connection_errors::reason;
use super::proxies;
use crate::ui::Ui;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The default pause between polls, and its increase after `slow_down`.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const DEVICE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";

/// The provider and its parameters, as a server announces them with status 401.
pub(super) struct Challenge {
    pub(super) issuer: String,
    client_id: String,
    audience: Option<String>,
    scopes: Vec<String>,
}

/// A provider. The authorities of the system verify its certificate.
pub(super) struct Provider<'a> {
    http: reqwest::Client,
    challenge: &'a Challenge,
    endpoints: Endpoints,
}

/// The tokens of a user.
#[derive(Deserialize)]
pub(super) struct Grant {
    pub(super) access_token: String,
    #[serde(default)]
    pub(super) id_token: String,
    pub(super) refresh_token: Option<String>,
}

#[derive(Deserialize)]
struct Endpoints {
    issuer: String,
    token_endpoint: String,
    device_authorization_endpoint: Option<String>,
}

/// A login that the user has to confirm. The times are in seconds.
#[derive(Deserialize)]
struct Pending {
    device_code: String,
    user_code: String,
    verification_uri: String,
    verification_uri_complete: Option<String>,
    expires_in: u32,
    interval: Option<u32>,
}

/// An error response of OAuth.
#[derive(Debug, Deserialize, thiserror::Error)]
#[error("The identity provider rejected the login: {}", .error_description.as_ref().unwrap_or(.error))]
struct Rejection {
    error: String,
    error_description: Option<String>,
}

impl Challenge {
    pub(super) fn read(headers: &HeaderMap) -> Option<Self> {
        let header = |name: &str| {
            let value = headers.get(format!("x-lxd-oidc-{name}"))?.to_str().ok()?;
            (!value.is_empty()).then(|| value.to_owned())
        };
        Some(Self {
            issuer: header("issuer")?,
            client_id: header("clientid")?,
            audience: header("audience"),
            scopes: serde_json::from_str(&header("scopes")?).ok()?,
        })
    }
}

impl<'a> Provider<'a> {
    pub(super) async fn discover(
        challenge: &'a Challenge,
        proxies: &Proxies,
    ) -> anyhow::Result<Self> {
        let issuer = challenge.issuer.trim_end_matches('/');
        let http = reqwest::Client::builder()
            .user_agent(super::USER_AGENT)
            .https_only(!issuer.starts_with("http://"))
            .redirect(Policy::none())
            .timeout(REQUEST_TIMEOUT);
        let http = proxies::apply(http, proxies)?.build().context("Failed to set up HTTPS")?;

        let url = format!("{issuer}/.well-known/openid-configuration");
        let endpoints: Endpoints = send(issuer, http.get(url)).await?;
        ensure!(
            endpoints.issuer.trim_end_matches('/') == issuer,
            "The identity provider {issuer} has the issuer {:?}; correct \"oidc.issuer\"",
            endpoints.issuer
        );
        Ok(Self { http, challenge, endpoints })
    }

    /// Returns new tokens, or `None` if the user has to log in again.
    pub(super) async fn refresh(&self, secret: &str) -> anyhow::Result<Option<Grant>> {
        let form = [("grant_type", "refresh_token"), ("refresh_token", secret)];
        match self.post::<Grant>(&self.endpoints.token_endpoint, &form).await {
            Ok(grant) => Ok(Some(grant).filter(|grant| !grant.id_token.is_empty())),
            Err(error) if error.is::<Rejection>() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Shows a code, and waits until the user has confirmed it in a browser.
    pub(super) async fn ask_user(&self, ui: Ui) -> anyhow::Result<Grant> {
        let url = self.endpoints.device_authorization_endpoint.as_deref().context(
            "The identity provider does not offer the device authorization grant, which lxc needs",
        )?;

        // Keycloak also enforces a client's PKCE setting in this flow. Other providers ignore unknown parameters.
        let verifier = format!("{}{}", Uuid::new_v4(), Uuid::new_v4());
        let digest = URL_SAFE_NO_PAD.encode(Sha256::digest(&verifier));

        let scope = self.challenge.scopes.join(" ");
        let mut form = vec![
            ("scope", scope.as_str()),
            ("code_challenge", digest.as_str()),
            ("code_challenge_method", "S256"),
        ];
        form.extend(self.challenge.audience.as_deref().map(|audience| ("audience", audience)));
        let pending: Pending = self.post(url, &form).await?;

        let page = pending.verification_uri_complete.as_ref().unwrap_or(&pending.verification_uri);
        ui.diagnose(format_args!(
            "Open this page in a browser to log in.\nURL: {page}\nCode: {}\n",
            pending.user_code
        ))?;

        let confirmed =
            timeout(Duration::from_secs(pending.expires_in.into()), self.poll(&pending, &verifier));
        confirmed.await.ok().context("The code has expired; run the command again")?
    }

    async fn poll(&self, pending: &Pending, verifier: &str) -> anyhow::Result<Grant> {
        let form = [
            ("grant_type", DEVICE_GRANT),
            ("device_code", &pending.device_code),
            ("code_verifier", verifier),
        ];
        let interval = pending.interval.map(|seconds| Duration::from_secs(seconds.max(1).into()));
        let mut interval = interval.unwrap_or(POLL_INTERVAL);

        loop {
            sleep(interval).await;
            let result = self.post(&self.endpoints.token_endpoint, &form).await;
            let rejection =
                result.as_ref().err().and_then(anyhow::Error::downcast_ref::<Rejection>);
            match rejection.map(|rejection| rejection.error.as_str()) {
                Some("authorization_pending") => {}
                Some("slow_down") => interval += POLL_INTERVAL,
                _ => return result,
            }
        }
    }

    async fn post<T: DeserializeOwned>(
        &self,
        url: &str,
        form: &[(&str, &str)],
    ) -> anyhow::Result<T> {
        let mut form = form.to_vec();
        form.push(("client_id", &self.challenge.client_id));
        send(&self.challenge.issuer, self.http.post(url).form(&form)).await
    }
}

async fn send<T: DeserializeOwned>(issuer: &str, request: RequestBuilder) -> anyhow::Result<T> {
    let unreachable =
        |error| anyhow!("Failed to reach the identity provider {issuer}: {}", reason(&error));
    let response = request.send().await.map_err(unreachable)?;
    let status = response.status();
    let body = response.bytes().await.map_err(unreachable)?;

    if status.is_client_error()
        && let Ok(rejection) = serde_json::from_slice::<Rejection>(&body)
    {
        return Err(rejection.into());
    }

    // The error of the parser could quote a token.
    let value = serde_json::from_slice(&body).ok().filter(|_| status.is_success());
    value
        .with_context(|| format!("Unexpected response of the identity provider {issuer}: {status}"))
}
