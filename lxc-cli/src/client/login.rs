//! Authentication with tokens, and the renewal of sessions that the server no longer accepts.

use std::cell::Cell;
use std::fs::File;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::FutureExt;
use reqwest::header::HeaderMap;
use reqwest::{Method, Response, StatusCode};
use shared_api::auth::{Session, SessionsPost};
use shared_api::download::Proxies;
use shared_api::paths;
use tokio::time::timeout;

use super::failover::Failover;
use super::provider::{Challenge, Grant, Provider};
use super::request::{Raw, Request};
use super::upgrade::UpgradeResponse;
use crate::error::ErrorWithHint;
use crate::settings::{Identity, RefreshToken, TokenFile};
use crate::ui::Ui;

/// The time for which a command silently waits for the login of another one.
const SILENT_WAIT: Duration = Duration::from_secs(3);

/// The proof of who the user is.
#[derive(Clone)]
pub(crate) enum Credential {
    Anonymous,
    Certificate(Identity),
    Bearer(String),
    Session { file: TokenFile, renewal: Renewal },
}

/// The ways in which a command may replace a session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Renewal {
    /// The command may be cancelled at any time, which would lose the next refresh token.
    Never,
    /// Only with the refresh token, because nobody would see a prompt.
    Silent,
    /// Also by asking the user to log in.
    Interactive,
}

/// The credential of a client of one remote.
pub(super) struct Login {
    credential: Credential,
    proxies: Proxies,
    ui: Ui,
    /// Whether a request has been answered.
    is_used: Cell<bool>,
}

/// Any kind of response.
pub(super) trait Reply {
    /// Returns the headers if the server has rejected the token.
    fn rejection(&self) -> Option<&HeaderMap>;
}

impl Credential {
    pub(super) fn certificate(&self) -> Option<&Identity> {
        match self {
            Self::Certificate(identity) => Some(identity),
            _ => None,
        }
    }

    /// Returns the token for the first request. An empty one asks the server for its identity provider.
    pub(super) fn token(&self) -> anyhow::Result<Option<String>> {
        Ok(match self {
            Self::Anonymous | Self::Certificate(_) => None,
            Self::Bearer(token) => Some(token.clone()),
            Self::Session { file, .. } => Some(file.load()?.unwrap_or_default().token),
        })
    }
}

impl Login {
    pub(super) fn new(credential: Credential, proxies: &Proxies, ui: Ui) -> Self {
        Self { credential, proxies: proxies.clone(), ui, is_used: Cell::new(false) }
    }

    /// Sends a request. The token is tried before an upload, which the server would abort and which may not be repeatable.
    pub(super) async fn exchange(
        &self,
        server: &Failover,
        request: &Request<'_>,
    ) -> anyhow::Result<Raw> {
        let needs_trial = request.is_stream() || request.is_upload() && !self.is_used.get();
        if needs_trial && server.network.token().is_some() {
            let trial = Request::get(paths::API);
            self.send(server, || server.exchange(&trial)).await?;
        }

        match request.is_stream() {
            true => server.exchange(request).await,
            false => self.send(server, || server.exchange(request)).await,
        }
    }

    /// Calls `send`, and once more after replacing a session that the server has rejected.
    pub(super) async fn send<T: Reply, F: Future<Output = anyhow::Result<T>>>(
        &self,
        server: &Failover,
        send: impl Fn() -> F,
    ) -> anyhow::Result<T> {
        let token = server.network.token();
        let reply = send().await?;
        self.is_used.set(true);
        let Some((token, headers)) = token.zip(reply.rejection()) else { return Ok(reply) };

        let token = self.renew(server, &token, headers).boxed_local().await?;
        server.network.set_token(Some(token));
        send().await
    }

    /// Returns the token of another session.
    async fn renew(
        &self,
        server: &Failover,
        rejected: &str,
        headers: &HeaderMap,
    ) -> anyhow::Result<String> {
        let Credential::Session { file, renewal } = &self.credential else {
            bail!(ErrorWithHint {
                text: "The bearer token has expired or was revoked".to_owned(),
                hint: "Add the remote again with a new token, or set LXD_AUTH_BEARER_TOKEN."
                    .to_owned(),
            });
        };
        ensure!(*renewal != Renewal::Never, "The session has ended");
        let challenge = Challenge::read(headers)
            .context("The session has ended, and the server no longer offers single sign-on")?;

        // A provider that receives a refresh token twice also revokes its successor.
        let _lock = self.lock(file).await?;
        let mut tokens = file.load()?.unwrap_or_default();
        if tokens.token != rejected {
            return Ok(tokens.token);
        }

        let grant = self.grant(&challenge, tokens.refresh.as_ref(), *renewal).await?;
        // The former refresh token is spent, even if the server fails to open a session.
        if let Some(secret) = grant.refresh_token.clone() {
            tokens.refresh = Some(RefreshToken { issuer: challenge.issuer, secret });
            file.save(&tokens)?;
        }

        tokens.token = open_session(server, grant).await.context("Failed to log in")?;
        file.save(&tokens)?;
        Ok(tokens.token)
    }

    async fn lock(&self, file: &TokenFile) -> anyhow::Result<File> {
        let mut lock = pin!(file.lock());
        if let Ok(locked) = timeout(SILENT_WAIT, &mut lock).await {
            return locked;
        }

        self.ui.remark("Waiting for a login to this remote that is in progress")?;
        lock.await
    }

    /// Gets new tokens from the provider, if possible without the user.
    async fn grant(
        &self,
        challenge: &Challenge,
        refresh: Option<&RefreshToken>,
        renewal: Renewal,
    ) -> anyhow::Result<Grant> {
        let provider = Provider::discover(challenge, &self.proxies).await?;
        if let Some(refresh) = refresh.filter(|refresh| refresh.issuer == challenge.issuer)
            && let Some(grant) = provider.refresh(&refresh.secret).await?
        {
            return Ok(grant);
        }

        ensure!(
            renewal == Renewal::Interactive,
            "The session has ended; run the command in a terminal to log in again"
        );
        provider.ask_user(self.ui).await
    }
}

impl Reply for Raw {
    fn rejection(&self) -> Option<&HeaderMap> {
        (self.status == StatusCode::UNAUTHORIZED).then_some(&self.headers)
    }
}

impl Reply for Response {
    fn rejection(&self) -> Option<&HeaderMap> {
        (self.status() == StatusCode::UNAUTHORIZED).then_some(self.headers())
    }
}

impl Reply for UpgradeResponse {
    fn rejection(&self) -> Option<&HeaderMap> {
        match self {
            Self::Open(_) => None,
            Self::Rejected(response) => response.rejection(),
        }
    }
}

async fn open_session(server: &Failover, grant: Grant) -> anyhow::Result<String> {
    let Grant { id_token, access_token, .. } = grant;
    let body = SessionsPost { id_token, access_token, ..SessionsPost::default() };
    let request = Request::new(Method::POST, paths::SESSIONS, &body)?;

    let session: Option<Session> = server.exchange(&request).await?.metadata()?;
    Ok(session.context("The response contains no session")?.token)
}
