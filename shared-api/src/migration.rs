//! Copies between clusters, which LXD calls migrations. One server has an operation that waits for a WebSocket. The other
//! server connects to it, or the client connects the operations of both.

use serde::{Deserialize, Serialize};

use crate::config::{self, Map};
use crate::instances::InstanceSource;
use crate::volumes::VolumeSource;

/// The type of the source of an instance or volume that another server sends.
pub const KIND: &str = "migration";
/// The name of the WebSocket in the metadata of the waiting operation, and in [`Peer::secrets`].
pub const SOCKET: &str = "control";
/// The name of a WebSocket that only the operations of LXD have.
pub const LXD_SOCKET: &str = "fs";
/// The key with the list of [`ReceivedVolume`]s in the metadata of an operation that has created an instance.
pub const VOLUMES: &str = "volumes";

/// The mode in which the receiver connects to the sender.
const PULL: &str = "pull";
/// The mode in which the receiver waits for the sender or the client.
const PUSH: &str = "push";

/// The waiting operation of another server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Peer {
    /// The certificate of the server, PEM.
    pub certificate: String,
    /// The URL of the operation.
    pub operation: String,
    /// The secrets of its WebSockets, by name.
    #[serde(deserialize_with = "config::lenient")]
    pub secrets: Map,
}

/// A custom volume that was created together with the copy of its instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedVolume {
    pub pool: String,
    pub name: String,
    /// The volume of the sender, as `POOL/NAME`.
    pub original: String,
}

/// The error for a source with an unknown mode.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Mode {0:?} not implemented")]
pub struct UnknownMode(String);

impl InstanceSource {
    /// Returns the source of a migration from `peer`, or from a server that connects itself.
    #[must_use]
    pub fn sent_by(self, peer: Option<Peer>) -> Self {
        let (mode, Peer { certificate, operation, secrets }) = split(peer);
        Self { kind: KIND.to_owned(), mode, certificate, operation, secrets, ..self }
    }

    /// Returns the sender of a migration, or `None` if it connects itself.
    pub fn sender(&self) -> Result<Option<Peer>, UnknownMode> {
        let Self { mode, certificate, operation, secrets, .. } = self.clone();
        join(mode, Peer { certificate, operation, secrets })
    }
}

impl VolumeSource {
    /// Returns the source of a migration from `peer`, or from a server that connects itself.
    #[must_use]
    pub fn sent_by(self, peer: Option<Peer>) -> Self {
        let (mode, Peer { certificate, operation, secrets }) = split(peer);
        Self { kind: KIND.to_owned(), mode, certificate, operation, secrets, ..self }
    }

    /// Returns the sender of a migration, or `None` if it connects itself.
    pub fn sender(&self) -> Result<Option<Peer>, UnknownMode> {
        let Self { mode, certificate, operation, secrets, .. } = self.clone();
        join(mode, Peer { certificate, operation, secrets })
    }
}

fn split(peer: Option<Peer>) -> (String, Peer) {
    (if peer.is_some() { PULL } else { PUSH }.to_owned(), peer.unwrap_or_default())
}

fn join(mode: String, peer: Peer) -> Result<Option<Peer>, UnknownMode> {
    match mode.as_str() {
        "" | PULL => Ok(Some(peer)),
        PUSH => Ok(None),
        _ => Err(UnknownMode(mode)),
    }
}
