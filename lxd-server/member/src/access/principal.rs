//! The identities of trusted clients, and their proofs.

use jiff::Timestamp;
use shared_api::auth::{Action, AuthMethod, EntityType, Object};

use super::Rights;

/// The means by which a client has authenticated. A proof is no secret, and each member can look up its holder.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Proof {
    /// The certificate with this SHA-256 in hex.
    Certificate(String),
    /// The bearer token or session with this id.
    Token(i64),
}

/// The holder of a [`Proof`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Principal {
    /// `None` in a session that was opened through the unix socket.
    pub method: Option<AuthMethod>,
    /// A fingerprint, an email address, a UUID, or `root` without a method.
    pub id: String,
    /// The name after the method in `lxc auth`, which is the email address for OIDC.
    pub name: String,
    /// All groups of the identity, including those to which its groups at the identity provider map.
    pub groups: Vec<String>,
    pub rights: Rights,
    /// The end of the proof's validity.
    pub expires_at: Option<Timestamp>,
    /// Whether the session was opened without a quorum.
    pub is_read_only: bool,
}

impl Principal {
    /// Returns the holder of a certificate that belongs to no group.
    pub fn of_certificate(fingerprint: &str, name: &str, rights: Rights) -> Self {
        Self {
            method: Some(AuthMethod::Tls),
            id: fingerprint.to_owned(),
            name: name.to_owned(),
            groups: Vec::new(),
            rights,
            expires_at: None,
            is_read_only: false,
        }
    }

    /// Returns the name of the authentication method.
    pub fn protocol(&self) -> &'static str {
        self.method.map_or("unix", AuthMethod::name)
    }

    /// Returns whether this client may have a session as another one, which only administrators may.
    pub fn may_act_as(&self, other: &Self) -> bool {
        (self.method == other.method && self.id == other.id)
            || self.may(Action::Administer, &Object::server())
    }

    pub(super) fn may(&self, action: Action, object: &Object) -> bool {
        match action {
            Action::Discover | Action::Inspect | Action::View => {
                self.rights.allow(Action::View, object) || self.is_own(object)
            }
            _ => self.rights.allow(action, object),
        }
    }

    /// Returns whether an object describes this client.
    fn is_own(&self, object: &Object) -> bool {
        match object.kind {
            EntityType::Certificate => {
                self.method == Some(AuthMethod::Tls) && object.name == self.id
            }
            EntityType::Identity => {
                object.name.split_once('/') == Some((self.protocol(), &self.id))
            }
            EntityType::Group => self.groups.contains(&object.name),
            _ => false,
        }
    }
}
