//! Identities and their bearer tokens.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Login, Permission};
use crate::null;

/// The way in which an identity proves itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AuthMethod {
    Tls,
    Oidc,
    Bearer,
}

impl AuthMethod {
    pub const ALL: [Self; 3] = [Self::Tls, Self::Oidc, Self::Bearer];

    /// Returns the method with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|method| method.name() == name)
    }

    /// Returns the name in the API and in the database.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Tls => "tls",
            Self::Oidc => "oidc",
            Self::Bearer => "bearer",
        }
    }
}

/// A person or program that the cluster knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Identity {
    pub authentication_method: String,
    /// Such as `Client certificate (pending)` or `OIDC client`.
    #[serde(rename = "type")]
    pub kind: String,
    /// A fingerprint, an email address or a UUID.
    pub id: String,
    pub name: String,
    #[serde(deserialize_with = "null::as_default")]
    pub groups: Vec<String>,
    /// The groups that the identity provider has reported at the last single sign-on. LXD does not have this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_provider_groups: Option<Vec<String>>,
    pub tls_certificate: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    /// The state of an identity that logs in with a password. LXD does not have this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<Login>,
}

/// The identity of the caller, with all its rights.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct IdentityInfo {
    #[serde(flatten)]
    pub identity: Identity,
    /// The groups of the identity, and those to which its groups at the identity provider map.
    #[serde(deserialize_with = "null::as_default")]
    pub effective_groups: Vec<String>,
    #[serde(deserialize_with = "null::as_default")]
    pub effective_permissions: Vec<Permission>,
    /// Whether the rights come from groups instead of the trust list or the unix socket.
    pub fine_grained: bool,
    /// The number of unused recovery codes, if the identity has one-time codes. LXD does not have this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_codes: Option<i64>,
}

/// The parts of an identity that can change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IdentityPut {
    #[serde(deserialize_with = "null::as_default")]
    pub groups: Vec<String>,
    pub tls_certificate: String,
}

/// A request to create an identity with a certificate, or to redeem the token of a pending one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IdentitiesTlsPost {
    pub name: String,
    pub trust_token: String,
    /// Whether to create a pending identity, and return its token.
    pub token: bool,
    pub certificate: String,
    #[serde(deserialize_with = "null::as_default")]
    pub groups: Vec<String>,
}

/// A request to create an identity for bearer tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IdentitiesBearerPost {
    #[serde(rename = "type")]
    pub kind: String,
    pub name: String,
    #[serde(deserialize_with = "null::as_default")]
    pub groups: Vec<String>,
}

/// A request for a bearer token, which replaces the previous one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IdentityBearerTokenPost {
    /// A duration such as `1d 3H`, or empty for one year.
    pub expiry: String,
}

/// A new bearer token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct IdentityBearerToken {
    pub token: String,
}
