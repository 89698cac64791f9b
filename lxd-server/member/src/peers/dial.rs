//! WebSockets to the operations and links of other clusters.

use super::ConnectError;
use super::reconnect::PAUSE;
use crate::error::{Error, ErrorContext, Kind, Result};
use crate::operations::sockets::{Frame, Socket};
use crate::tls;
use base::limits;
use futures::future::ready;
use futures::{SinkExt, StreamExt};
use reqwest::header::{CONNECTION, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE};
use reqwest::redirect::Policy;
use reqwest::{StatusCode, Upgraded, Url};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use shared_api::migration::{LXD_SOCKET, Peer, SOCKET};
use shared_api::paths;
use shared_api::reason::Reason;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::tungstenite::{self, Message};
use uuid::Uuid;

/// The checked address of a WebSocket at another server.
pub struct Dialer {
    /// `host:port`.
    address: String,
    /// The path and the query, which contains the secret.
    path: String,
    /// The SHA-256 of the only accepted certificate.
    fingerprint: String,
}

impl Dialer {
    /// Checks the description of a waiting operation.
    pub fn new(peer: &Peer) -> Result<Self> {
        if peer.secrets.contains_key(LXD_SOCKET) {
            return Err(other_protocol());
        }
        let invalid = || Error::invalid("Invalid URL of the other server's operation");
        let url = Url::parse(&peer.operation).ok().filter(|url| url.scheme() == "https");
        let url = url.ok_or_else(invalid)?;
        let id = url.path().rsplit('/').next().and_then(|id| id.parse::<Uuid>().ok());
        let (Some(id), Some(host), Some(port)) = (id, url.host_str(), url.port_or_known_default())
        else {
            return Err(invalid());
        };
        let secret = peer.secrets.get(SOCKET).ok_or_else(|| {
            Error::invalid("The other server has sent no secret; upgrade all of its members")
        })?;
        let path = format!("{}/websocket", paths::operation(id.to_string()));
        let fingerprint = fingerprint(peer)
            .ok_or_else(|| Error::invalid("Invalid certificate of the other server"))?;
        let path = paths::with_query(&path, &[("secret", secret)]);
        Ok(Self { address: format!("{host}:{port}"), path, fingerprint })
    }

    /// Returns the address of the socket for cluster links at a server with this certificate.
    pub fn of_link(address: &str, fingerprint: &str, secret: &str) -> Self {
        let path = paths::with_query(paths::INTERNAL_LINK, &[("secret", secret)]);
        Self { address: address.to_owned(), path, fingerprint: fingerprint.to_owned() }
    }

    /// Opens the WebSocket.
    pub async fn connect(&self) -> Result<Socket> {
        self.attempt().await?.map_err(|cause| self.unreachable(cause))
    }

    /// Opens the WebSocket again, as soon as the network allows.
    ///
    /// # Errors
    /// The daemon of the other server has stopped, or its operation has ended.
    pub async fn reconnect(&self) -> Result<Socket> {
        loop {
            sleep(PAUSE).await;
            match self.attempt().await? {
                Ok(socket) => return Ok(socket),
                Err(cause @ ConnectError::Refused) => return Err(cause.at(&self.address)),
                Err(_) => {}
            }
        }
    }

    /// Tries to open the WebSocket. This member presents no certificate, because a client has chosen the server.
    pub async fn attempt(&self) -> Result<Result<Socket, ConnectError>> {
        let client = reqwest::Client::builder()
            .tls_backend_preconfigured(tls::pinned_anonymous_client(&self.fingerprint)?)
            .connect_timeout(limits::JOIN_CONNECT_TIMEOUT)
            .http1_only()
            .redirect(Policy::none())
            .no_proxy()
            .tcp_nodelay(true)
            .build()
            .context("set up a request to another server")?;
        let request = client
            .get(format!("https://{}{}", self.address, self.path))
            .header(CONNECTION, "Upgrade")
            .header(UPGRADE, "websocket")
            .header(SEC_WEBSOCKET_VERSION, "13")
            .header(SEC_WEBSOCKET_KEY, generate_key());
        // Errors of requests contain the URL with the secret.
        let response = match timeout(limits::PEER_TIMEOUT, request.send()).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => return Ok(Err(ConnectError::of(&error))),
            Err(_) => return Ok(Err(ConnectError::Late)),
        };
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            let address = &self.address;
            let status = response.status();
            return Err(Error::invalid(format_args!(
                "The server at {address} has rejected the connection: {status}"
            )));
        }
        Ok(match response.upgrade().await {
            Ok(stream) => {
                Ok(frames(WebSocketStream::from_raw_socket(stream, Role::Client, None).await))
            }
            Err(error) => Err(ConnectError::of(&error)),
        })
    }

    /// Returns the error after which clients try the next address. LXD's client recognises its beginning.
    fn unreachable(&self, cause: ConnectError) -> Error {
        let address = &self.address;
        let advice = Reason::NeedsRelay;
        let text = format_args!("Unable to connect to: {address} ({cause}). {advice}");
        Error::new(Kind::Unreachable, text)
    }
}

/// Returns the SHA-256 of the certificate of another server, or `None` if it is invalid.
pub fn fingerprint(peer: &Peer) -> Option<String> {
    let certificate = CertificateDer::from_pem_slice(peer.certificate.as_bytes());
    certificate.ok().map(|certificate| tls::fingerprint(&certificate))
}

/// Returns the error for a server with LXD's protocol.
pub fn other_protocol() -> Error {
    Error::invalid(
        "The other server uses LXD's migration protocol, which this server does not support; use \
         the \"lxc\" that comes with this server, or an export and an import",
    )
}

// `sink_map_err` is no alternative, because it panics at the second error of a socket.
impl From<tungstenite::Error> for Error {
    fn from(_: tungstenite::Error) -> Self {
        Self::unavailable(ConnectError::Lost)
    }
}

fn frames(socket: WebSocketStream<Upgraded>) -> Socket {
    let (outgoing, incoming) = socket.split();
    let is_open =
        |message: &Result<Message, _>| ready(!matches!(message, Ok(Message::Close(_)) | Err(_)));
    let incoming = incoming.take_while(is_open).filter_map(async |message| match message {
        Ok(Message::Binary(bytes)) => Some(Frame::Data(bytes.into())),
        Ok(Message::Text(text)) => Some(Frame::Text(text.to_string())),
        _ => None,
    });
    let outgoing = outgoing.with(async |frame| {
        Ok::<_, Error>(match frame {
            Frame::Data(bytes) => Message::Binary(bytes.into()),
            Frame::Text(text) => Message::text(text),
        })
    });
    Socket { incoming: incoming.boxed(), outgoing: Box::pin(outgoing) }
}
