//! Interface between the TLS port and the rest of the daemon: TLS settings, and the handler of replica streams.

use std::sync::Arc;

use futures::future::BoxFuture;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

/// The TLS settings of the port. A change applies from the next handshake.
#[derive(Clone)]
pub struct Acceptors {
    /// Settings for HTTP.
    pub public: Arc<ServerConfig>,
    /// Settings for streams between replicas, which ALPN selects. `None` on a standalone server.
    pub replica: Option<Arc<ServerConfig>>,
    pub domain: Option<DomainAcceptor>,
}

/// The settings for HTTP with the domain certificate.
#[derive(Clone)]
pub struct DomainAcceptor {
    /// The server name (SNI) that selects them.
    pub name: String,
    pub settings: Arc<ServerConfig>,
}

/// A handler of the streams that replicas of other members open.
pub trait ReplicaHandler: Send + Sync {
    /// Serves one stream to its end. `peer` is the client's certificate, signed by the cluster's authority.
    fn serve(
        &self,
        peer: CertificateDer<'static>,
        stream: TlsStream<TcpStream>,
    ) -> BoxFuture<'static, ()>;
}
