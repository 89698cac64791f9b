//! Sends notifications by mail and HTTP. Errors never contain the secrets of a target.

mod alertmanager;
mod http;
mod mail;
mod secrets;
mod smtp;
mod text;
mod webhook;

use base::limits::NOTIFICATION_TIMEOUT;
use shared_api::config::notification::SECRETS;
use shared_api::config::{Effective, Map, setting};
use shared_api::download::Proxies;
use shared_api::notifications::{HIDDEN, Kind, Message};
use std::fmt::{self, Display};
use std::time::Duration;

/// A target with its secrets.
pub struct Receiver {
    pub kind: Kind,
    pub config: Map,
}

/// The reason why a message was not delivered.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("Invalid value for option \"{key}\": {reason}")]
    Invalid { key: &'static str, reason: String },
    #[error("The secret \"{0}\" is missing; set it with \"lxc notification target set\"")]
    MissingSecret(&'static str),
    /// The contents of this message may be the cause, so another one may succeed.
    #[error("{0}")]
    Rejected(Reason),
    /// The receiver has asked for a wait before the next request.
    #[error("{reason}")]
    Throttled { reason: Reason, wait: Duration },
    /// Only some recipients have the mail, and a repetition would send it to them again.
    #[error("{0}")]
    Incomplete(String),
    #[error("{0}")]
    Failed(String),
}

/// The description of a negative response.
#[derive(Debug)]
pub struct Reason {
    pub summary: String,
    /// The body of the response, which may quote the message.
    pub explanation: Option<String>,
}

impl Error {
    /// Returns the time that has to pass before the next attempt.
    pub fn wait(&self) -> Duration {
        match self {
            Self::Throttled { wait, .. } => *wait,
            _ => Duration::ZERO,
        }
    }

    fn rejected(summary: String) -> Self {
        Self::Rejected(Reason { summary, explanation: None })
    }
}

impl Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.explanation {
            Some(explanation) => write!(f, "{}: {explanation}", self.summary),
            None => f.write_str(&self.summary),
        }
    }
}

impl Receiver {
    /// Checks the addresses, the URL, the headers and the template, without contacting a server.
    pub fn check(&self) -> Result<(), Error> {
        if self.kind == Kind::Smtp {
            return mail::check(self);
        }

        if self.get("url") != HIDDEN {
            http::url(self)?;
        }
        if self.get("headers") != HIDDEN {
            http::headers(self)?;
        }
        webhook::check(self)
    }

    /// Returns an error if a secret is only a placeholder, as after a restore.
    pub fn require_secrets(&self) -> Result<(), Error> {
        let missing = SECRETS.into_iter().find(|key| self.get(key) == HIDDEN);
        missing.map_or(Ok(()), |key| Err(Error::MissingSecret(key)))
    }

    /// Returns the recipients, or the part of the URL that is not secret.
    pub fn destination(&self) -> String {
        match self.kind {
            Kind::Smtp => self.get("to").to_owned(),
            _ => http::url(self).map(|url| url.origin().ascii_serialization()).unwrap_or_default(),
        }
    }

    /// Sends a message once. A heartbeat only requests its URL.
    pub async fn send(&self, message: &Message, proxies: &Proxies) -> Result<(), Error> {
        self.require_secrets()?;

        let sent = async {
            let request = match self.kind {
                Kind::Smtp => return Box::pin(mail::send(self, message)).await,
                Kind::Webhook => return webhook::send(self, message, proxies).await,
                Kind::Alertmanager => alertmanager::request(self, message)?,
                Kind::Heartbeat => http::Request { url: http::url(self)?, body: None },
            };
            http::send(self, request, proxies).await
        };

        tokio::time::timeout(NOTIFICATION_TIMEOUT, sent).await.unwrap_or_else(|_| {
            let seconds = NOTIFICATION_TIMEOUT.as_secs();
            Err(Error::Failed(format!("The server has not answered within {seconds} seconds")))
        })
    }

    fn get(&self, key: &str) -> &str {
        Effective::notification(&self.config).get(key)
    }

    fn optional(&self, key: &str) -> Option<&str> {
        Some(self.get(key)).filter(|value| !value.is_empty())
    }

    fn label(&self) -> &str {
        Effective::notification(&self.config).text(setting::notification::LABEL)
    }
}

fn invalid(key: &'static str, reason: impl Display) -> Error {
    Error::Invalid { key, reason: reason.to_string() }
}
