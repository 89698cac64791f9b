//! The sessions of browsers and of single sign-on, and the links that open them.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The subprotocol that the server selects for the events of a browser.
pub const SOCKET_PROTOCOL: &str = "lxd";
/// The beginning of a subprotocol that carries a token, because browsers cannot add headers to a WebSocket.
pub const SOCKET_TOKEN_PREFIX: &str = "bearer.";

/// A request for a login link. LXD does not have it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoginLinksPost {
    /// `METHOD/NAME`, or empty for the caller.
    pub identity: String,
}

/// The secret of a link that opens one session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct LoginLink {
    pub secret: String,
    pub expires_at: Timestamp,
    /// Whether the cluster has no quorum, so that the session can only read, and only at this member.
    pub read_only: bool,
}

/// A request for a session, with the secret of a link, the tokens of the identity provider, a name or an invitation.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SessionsPost {
    pub secret: String,
    pub id_token: String,
    pub access_token: String,
    /// The name of an identity that has a password.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The secret of an invitation.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub invitation: String,
    /// The password for the name, or the new one for the invitation.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub password: String,
    /// A one-time code or a recovery code, if the identity uses them.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub code: String,
}

/// A new session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Session {
    /// The value for `Authorization: Bearer`.
    pub token: String,
    pub expires_at: Timestamp,
    pub read_only: bool,
}

/// The session of a user of the identity provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OidcSession {
    pub uuid: String,
    pub email: String,
    pub username: String,
    pub ip: String,
    pub user_agent: String,
    pub expires_at: Timestamp,
    pub created_at: Timestamp,
}
