//! Connections between members: the replica of this host, and requests to other members.

pub mod bandwidth;
mod clients;
mod connect_error;
pub mod dial;
pub mod lookup;
mod moves;
pub mod notify;
pub mod reconnect;
mod remote;
mod remotes;
mod replica;
mod retransmission;
mod revocable;
mod stopped;
pub mod streams;
mod transport;

pub use connect_error::ConnectError;
pub use moves::{MovedMembers, NewAddress};
pub use remote::Remote;
pub use remotes::Remotes;
pub use replica::{
    Accepted, Replica, directory_name, reject_orphaned_replicas, remove_other_replicas,
    remove_replica,
};
pub use reqwest::{Method, Upgraded};
pub use stopped::{StoppedReplica, archive, restore_replica};
pub use transport::Transport;

use crate::error::Result;
use crate::tls::{self, Acceptors, ReplicaHandler};
use base::id::MemberId;
use clients::Clients;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::RwLock;
use revocable::Revocable;
use rustls::pki_types::CertificateDer;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::server::TlsStream;

/// The current replica and, during a join, also the one that is being prepared.
pub struct Node {
    current: RwLock<Arc<Replica>>,
    serving: RwLock<Option<Arc<Replica>>>,
    acceptors: watch::Sender<Acceptors>,
    clients: Clients,
}

impl Node {
    /// Creates a node that uses `replica`. Replicas of a cluster accept connections from others.
    pub fn new(replica: Arc<Replica>, tls: &tls::Store) -> Result<Arc<Self>> {
        let public = tls::public_server(&tls.public())?;
        let serving = replica.cluster.is_some().then(|| replica.clone());
        let acceptor = serving.as_ref().map(|replica| replica.keys().acceptor.clone());
        let acceptors = watch::Sender::new(Acceptors { public, replica: acceptor, domain: None });
        Ok(Arc::new(Self {
            current: RwLock::new(replica),
            serving: RwLock::new(serving),
            acceptors,
            clients: Clients::default(),
        }))
    }

    /// Returns the TLS settings of the API port, which change when the server joins or leaves a cluster.
    pub fn acceptors(&self) -> watch::Receiver<Acceptors> {
        self.acceptors.subscribe()
    }

    /// Returns the current replica.
    pub fn replica(&self) -> Arc<Replica> {
        self.current.read().clone()
    }

    /// Returns whether this server is a member of a cluster.
    pub fn is_clustered(&self) -> bool {
        self.replica().cluster.is_some()
    }

    /// Returns this member's node id.
    pub fn id(&self) -> MemberId {
        self.replica().membership.node
    }

    /// Returns the replica in this directory if it is open for a join.
    pub fn prepared(&self, directory: &str) -> Option<Arc<Replica>> {
        let serving = self.serving.read().clone();
        serving.filter(|replica| replica.directory == directory)
    }

    /// Accepts connections from other replicas for this replica from now on, or for none.
    pub fn serve_streams(&self, replica: Option<Arc<Replica>>) {
        let acceptor = replica.as_ref().map(|replica| replica.keys().acceptor.clone());
        *self.serving.write() = replica;
        self.acceptors.send_modify(|acceptors| acceptors.replica = acceptor);
    }

    /// Replaces the current replica and returns the previous one.
    pub fn exchange(&self, replica: Arc<Replica>) -> Arc<Replica> {
        std::mem::replace(&mut *self.current.write(), replica)
    }

    /// Replaces the certificate of the API port, starting with the next handshake.
    pub fn set_public(&self, public: Arc<rustls::ServerConfig>) {
        self.acceptors.send_modify(|acceptors| acceptors.public = public);
    }

    /// Replaces or removes the domain certificate, starting with the next handshake.
    pub fn set_domain(&self, domain: Option<tls::DomainAcceptor>) {
        self.acceptors.send_modify(|acceptors| acceptors.domain = domain);
    }
}

impl ReplicaHandler for Node {
    fn serve(
        &self,
        peer: CertificateDer<'static>,
        stream: TlsStream<TcpStream>,
    ) -> BoxFuture<'static, ()> {
        let replica = self.serving.read().clone();
        async move {
            let Some(replica) = replica else { return };
            match transport::sender(&peer, &replica.membership) {
                Ok(from) => {
                    retransmission::retransmit_quickly(stream.get_ref().0);
                    let stream = Revocable::new(stream, peer, replica.keys.subscribe());
                    replica.db.serve(from, stream).await;
                }
                Err(error) => {
                    tracing::warn!("Rejected a connection from a replica: {}", error.chain());
                }
            }
        }
        .boxed()
    }
}
