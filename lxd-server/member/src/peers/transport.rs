//! Connections between replicas. They use mutual TLS on the API port and are distinguished from HTTP by ALPN.

use super::MovedMembers;
use super::retransmission::retransmit_quickly;
use super::revocable::Revocable;
use crate::error::{ErrorContext, Result};
use crate::tls::{Membership, ReplicaKeys};
use base::id::MemberId;
use base::limits;
use replicated_sqlite::{Network, NodeId};
use rustls::pki_types::ServerName;
use std::io;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Connects to the replicas of other members.
#[derive(Clone)]
pub struct Transport {
    keys: watch::Sender<Arc<ReplicaKeys>>,
    own: Membership,
    moved: MovedMembers,
}

impl Transport {
    /// Creates a transport that authenticates as this member.
    pub fn new(
        keys: watch::Sender<Arc<ReplicaKeys>>,
        own: Membership,
        moved: MovedMembers,
    ) -> Self {
        Self { keys, own, moved }
    }
}

impl Network for Transport {
    type Stream = Revocable<TlsStream<TcpStream>>;

    async fn connect(&self, target: NodeId, address: &str) -> io::Result<Self::Stream> {
        let target = MemberId::new(target);
        // The certificate must contain this name, so the connection reaches the intended member or fails.
        let name = Membership { node: target, ..self.own.clone() }.host_name();
        let name = ServerName::try_from(name).map_err(io::Error::other)?;
        let connect = async {
            let stream = TcpStream::connect(self.moved.address(target, address)).await?;
            stream.set_nodelay(true)?;
            retransmit_quickly(&stream);
            let connector = TlsConnector::from(self.keys.borrow().connector.clone());
            let stream = connector.connect(name, stream).await?;
            let peer = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
            let peer = peer.ok_or(io::ErrorKind::InvalidData)?;
            Ok(Revocable::new(stream, peer, self.keys.subscribe()))
        };
        tokio::time::timeout(limits::PEER_TIMEOUT, connect).await?
    }
}

/// Returns the node id of the peer on an accepted connection.
pub(super) fn sender(certificate: &[u8], own: &Membership) -> Result<NodeId> {
    let peer =
        Membership::of_certificate(certificate).context("identify the connecting replica")?;
    // The replica checks the incarnation.
    (peer.cluster == own.cluster)
        .then_some(peer.node.get())
        .context("accept a connection from another cluster")
}
