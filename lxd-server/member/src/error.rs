//! The daemon's error type: a kind to branch on, a message for the user and a source for the log.
//!
//! Errors of other crates are converted only by [`ErrorContext::context`], so a missing file never becomes a 404.

use serde::{Deserialize, Serialize};
use shared_api::reason::Reason;
use std::error::Error as StdError;
use std::fmt;

/// A `Result` with the daemon's error type.
pub type Result<T, E = Error> = std::result::Result<T, E>;

type Cause = Box<dyn StdError + Send + Sync>;

/// The kind of an error, which callers may branch on. `listen/conversions.rs` maps kinds to HTTP statuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// The request is invalid (400).
    Invalid,
    /// The token of the request is invalid or has expired (401).
    Unauthenticated,
    /// The caller lacks permission (403).
    Forbidden,
    /// The object does not exist (404).
    NotFound,
    /// The object already exists, or a concurrent request changed it (409).
    Conflict,
    /// The object changed since the client read it, according to `If-Match` (412).
    Stale,
    /// The `Idempotency-Key` belongs to a different request (422).
    Mismatch,
    /// Too many requests at once, or too soon after a wrong password (429).
    Busy,
    /// The path exists in LXD but not in this server yet (501).
    NotImplemented,
    /// A majority of the members is unreachable (503).
    Unavailable,
    /// Another server that the request needs does not respond (503).
    Unreachable,
    /// This server lost its replica of the database and has to rejoin with a new node id (503).
    Lost,
    /// A fault of the daemon or its host (500).
    Internal,
}

/// An error, described by the action that failed.
#[derive(Debug)]
pub struct Error {
    /// The kind, which callers may branch on.
    pub kind: Kind,
    /// The specific reason, if callers branch on more than the kind.
    pub reason: Option<Reason>,
    /// The message for the user.
    pub message: String,
    source: Option<Cause>,
}

impl Error {
    /// Creates an error with a message for the user.
    pub fn new(kind: Kind, message: impl fmt::Display) -> Self {
        Self { kind, reason: None, message: message.to_string(), source: None }
    }

    /// Creates an error that callers recognise by its reason, also on other members.
    pub fn because(kind: Kind, reason: Reason) -> Self {
        Self { reason: Some(reason), ..Self::new(kind, reason) }
    }

    /// Creates a [`Kind::Invalid`] error.
    pub fn invalid(message: impl fmt::Display) -> Self {
        Self::new(Kind::Invalid, message)
    }

    /// Creates a [`Kind::Forbidden`] error.
    pub fn forbidden(message: impl fmt::Display) -> Self {
        Self::new(Kind::Forbidden, message)
    }

    /// Creates a [`Kind::NotFound`] error.
    pub fn not_found(message: impl fmt::Display) -> Self {
        Self::new(Kind::NotFound, message)
    }

    /// Creates a [`Kind::Conflict`] error.
    pub fn conflict(message: impl fmt::Display) -> Self {
        Self::new(Kind::Conflict, message)
    }

    /// Creates a [`Kind::Unavailable`] error.
    pub fn unavailable(message: impl fmt::Display) -> Self {
        Self::new(Kind::Unavailable, message)
    }

    /// Creates a [`Kind::Internal`] error.
    pub fn internal(message: impl fmt::Display) -> Self {
        Self::new(Kind::Internal, message)
    }

    /// Adds the cause, for the log.
    #[must_use]
    pub fn caused_by(mut self, source: impl Into<Cause>) -> Self {
        self.source = Some(source.into());
        self
    }

    /// Prepends the failed action to the message. The kind, the reason and the source stay.
    #[must_use]
    pub fn prefix(mut self, action: impl fmt::Display) -> Self {
        self.message = format!("{action}: {}", self.message);
        self
    }

    /// Returns the message with all its causes, for the log and for root on the unix socket.
    pub fn chain(&self) -> String {
        let mut text = self.message.clone();
        let mut cause = self.source();
        while let Some(error) = cause {
            text.push_str(": ");
            text.push_str(&error.to_string());
            cause = error.source();
        }
        text
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.source.as_ref().map(|source| &**source as &(dyn StdError + 'static))
    }
}

/// Converts errors of other crates, given the action that failed ("verb object").
pub trait ErrorContext<T> {
    /// Returns an internal error: `.context("read the certificate")` gives "Failed to read the certificate".
    fn context(self, action: impl fmt::Display) -> Result<T>;
}

impl<T, E: Into<Cause>> ErrorContext<T> for std::result::Result<T, E> {
    fn context(self, action: impl fmt::Display) -> Result<T> {
        self.map_err(|source| Error::internal(format_args!("Failed to {action}")).caused_by(source))
    }
}

impl<T> ErrorContext<T> for Option<T> {
    fn context(self, action: impl fmt::Display) -> Result<T> {
        self.ok_or_else(|| Error::internal(format_args!("Failed to {action}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn context_describes_the_action_and_keeps_the_cause() {
        let missing = std::io::Error::from(std::io::ErrorKind::NotFound);
        let error = Err::<(), _>(missing).context("read server.crt").expect_err("it is an error");
        assert_eq!(error.kind, Kind::Internal);
        assert_eq!(error.message, "Failed to read server.crt");
        assert_eq!(error.chain(), "Failed to read server.crt: entity not found");
    }
}
