//! Invitations, passwords and one-time codes. LXD has none of them.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The usual sets of permissions, which an invitation can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Viewer,
    Operator,
    Admin,
}

impl Role {
    pub const ALL: [Self; 3] = [Self::Viewer, Self::Operator, Self::Admin];

    /// Returns the role with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name() == name)
    }

    /// Returns the name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Admin => "admin",
        }
    }
}

/// The state of an invited identity: without a password, with one, or with a password and one-time codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Login {
    Invited,
    Password,
    Totp,
}

/// A request to create an identity that logs in with a password.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InvitationsPost {
    pub name: String,
    /// `viewer`, `operator` or `admin`.
    pub role: String,
    /// The only project of a viewer or an operator, or empty for all.
    pub project: String,
}

/// The secret of a link with which the holder of an identity chooses a password.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Invitation {
    /// The name with which the holder logs in.
    pub name: String,
    pub secret: String,
    pub expires_at: Timestamp,
}

/// A request to check an invitation without using it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InvitationCheckPost {
    pub secret: String,
}

/// A request to change the caller's password.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PasswordPut {
    /// The present password.
    pub password: String,
    pub new_password: String,
}

/// A request to switch the caller's one-time codes (RFC 6238) on or off.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TotpPut {
    pub password: String,
    /// 160 random bits in base32, or empty to switch the codes off.
    pub secret: String,
    /// A code of the new secret, or to switch the codes off, one of the present secret or a recovery code.
    pub code: String,
}

/// A request to replace the caller's recovery codes.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryCodesPost {
    pub password: String,
    /// A one-time code or a recovery code.
    pub code: String,
}

/// New recovery codes, which the server cannot show again.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct RecoveryCodes {
    /// Each replaces a one-time code once.
    pub codes: Vec<String>,
}
