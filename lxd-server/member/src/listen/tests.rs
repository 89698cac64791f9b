//! Tests with real sockets on the loopback interface.

use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::extract::Extension;
use axum::routing::get;
use base::id::MemberId;
use futures::future::BoxFuture;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::server::TlsStream;

use super::*;
use crate::tls::{self, Authority, KeyPair, Membership};

/// Counts the connections from replicas.
#[derive(Default)]
struct Counter(Arc<AtomicUsize>);

impl ReplicaHandler for Counter {
    fn serve(
        &self,
        peer: CertificateDer<'static>,
        mut stream: TlsStream<TcpStream>,
    ) -> BoxFuture<'static, ()> {
        let count = self.0.clone();
        Box::pin(async move {
            assert_eq!(Membership::of_certificate(&peer).unwrap().node, MemberId::new(7));
            count.fetch_add(1, Ordering::Relaxed);
            stream.write_all(b"raft").await.unwrap();
            stream.shutdown().await.unwrap();
        })
    }
}

struct Server {
    listeners: Listeners,
    acceptors: watch::Sender<Acceptors>,
    key_pair: KeyPair,
    replicas: Arc<AtomicUsize>,
}

fn server() -> Server {
    let key_pair = KeyPair::generate("n1", &[]).unwrap();
    let public = tls::public_server(&key_pair).unwrap();
    let (acceptors, settings) = watch::channel(Acceptors { public, replica: None, domain: None });
    let show = |Extension(peer): Extension<Peer>| async move {
        match peer {
            Peer::Unix { uid } => format!("uid {uid}"),
            Peer::Tls { certificate, .. } => certificate.unwrap().fingerprint.clone(),
        }
    };
    let replica = Counter::default();
    let replicas = replica.0.clone();
    let router = Router::new().route("/", get(show));
    let listeners = Listeners::default();
    let listed = key_pair.fingerprint.clone();
    let is_listed: TrustList = Arc::new(move |other| Box::pin(std::future::ready(other == listed)));
    listeners.start(Services {
        router,
        acceptors: settings,
        replica: Some(Arc::new(replica)),
        is_listed,
    });
    Server { listeners, acceptors, key_pair, replicas }
}

impl Server {
    async fn listen(&self) -> SocketAddr {
        self.listeners.set_addresses(&[loopback(0)]).await.unwrap();
        self.listeners.addresses()[0]
    }

    fn client(&self) -> ClientConfig {
        tls::pinned_client(&self.key_pair.fingerprint, &self.key_pair).unwrap()
    }
}

fn loopback(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

async fn open(
    address: SocketAddr,
    config: ClientConfig,
    name: &str,
) -> std::io::Result<tokio_rustls::client::TlsStream<TcpStream>> {
    let stream = TcpStream::connect(address).await?;
    let name = ServerName::try_from(name.to_owned()).unwrap();
    TlsConnector::from(Arc::new(config)).connect(name, stream).await
}

/// Requests `/` and returns the whole response.
async fn get_root(stream: impl AsyncRead + AsyncWrite + Unpin) -> String {
    send(stream, "GET / HTTP/1.1\r\nHost: lxd\r\nConnection: close\r\n\r\n").await
}

/// Sends a request and returns everything until the server closes the connection.
async fn send(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: &str) -> String {
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test]
async fn daemons_get_the_cluster_certificate_under_the_name_of_the_domain() {
    const DOMAIN: &str = "lxd.example.test";
    let server = server();
    let address = server.listen().await;
    let settings = tls::public_server(&KeyPair::generate(DOMAIN, &[]).unwrap()).unwrap();
    let domain = tls::DomainAcceptor { name: DOMAIN.to_owned(), settings };
    server.acceptors.send_modify(|acceptors| acceptors.domain = Some(domain));

    let anonymous = tls::pinned_anonymous_client(&server.key_pair.fingerprint).unwrap();
    for client in [server.client(), anonymous, tls::unverified_client().unwrap()] {
        assert!(client.enable_sni, "proxies route by the name");
        let stream = open(address, client, DOMAIN).await.unwrap();
        assert_eq!(&stream.get_ref().1.peer_certificates().unwrap()[0], server.key_pair.der());
    }

    let mut other = server.client();
    other.alpn_protocols.clear();
    assert!(open(address, other, DOMAIN).await.is_err());
}

#[tokio::test]
async fn stalled_clients_do_not_block_others() {
    let server = server();
    let address = server.listen().await;
    let mut stalled = Vec::new();
    for _ in 0..20 {
        stalled.push(TcpStream::connect(address).await.unwrap());
    }
    // One stalls after its handshake, in the middle of a request.
    let mut half = open(address, server.client(), "lxd").await.unwrap();
    half.write_all(b"GET / HT").await.unwrap();
    let response = get_root(open(address, server.client(), "lxd").await.unwrap()).await;
    assert!(response.starts_with("HTTP/1.1 200 OK\r\ncontent-type: "), "{response}");
    assert!(response.ends_with(&server.key_pair.fingerprint), "{response}");
}

#[tokio::test]
async fn only_unlisted_certificates_count_towards_the_limit_of_an_address() {
    let server = server();
    let address = server.listen().await;
    let stranger = KeyPair::generate("stranger", &[]).unwrap();
    let stranger = tls::pinned_client(&server.key_pair.fingerprint, &stranger).unwrap();
    let mut trusted = Vec::new();
    let mut untrusted = Vec::new();
    let client = server.client();
    for _ in 0..limits::UNTRUSTED_CONNECTIONS_PER_ADDRESS + 10 {
        trusted.push(open(address, client.clone(), "lxd").await.unwrap());
        untrusted.push(open(address, stranger.clone(), "lxd").await.unwrap());
    }
    // The server has closed the oldest one: cleanly or with a reset.
    let _ = untrusted[0].write_all(b"GET / HTTP/1.0\r\n\r\n").await;
    assert_eq!(untrusted[0].read(&mut [0]).await.unwrap_or(0), 0);
    for stream in trusted {
        assert!(get_root(stream).await.ends_with(&server.key_pair.fingerprint));
    }
}

#[tokio::test]
async fn clients_that_are_rejected_while_sending_a_body_receive_the_response() {
    let server = server();
    let address = server.listen().await;
    let mut stream = open(address, server.client(), "lxd").await.unwrap();
    let body = vec![b'x'; 100_000];
    let head =
        format!("POST /missing HTTP/1.1\r\nHost: lxd\r\nContent-Length: {}\r\n\r\n", body.len());
    stream.write_all(head.as_bytes()).await.unwrap();
    for part in body.chunks(500) {
        stream.write_all(part).await.unwrap();
        stream.flush().await.unwrap();
        tokio::task::yield_now().await;
    }
    let mut start = [0; 12];
    stream.read_exact(&mut start).await.unwrap();
    assert_eq!(&start, b"HTTP/1.1 404");
    // The connection can be used again.
    let response = get_root(stream).await;
    assert!(response.ends_with(&server.key_pair.fingerprint), "{response}");
}

#[tokio::test]
async fn requests_without_exactly_one_host_header_are_rejected() {
    let server = server();
    let address = server.listen().await;
    for (head, expected) in [
        ("GET / HTTP/1.1\r\nHost: lxd", Ok(())),
        ("GET / HTTP/1.1\r\nHost:", Ok(())),
        ("GET / HTTP/1.0", Ok(())),
        ("GET / HTTP/1.1", Err("missing required Host header")),
        ("GET / HTTP/1.1\r\nHost: lxd\r\nHost: lxd", Err("too many Host headers")),
    ] {
        let stream = open(address, server.client(), "lxd").await.unwrap();
        let response = send(stream, &format!("{head}\r\nConnection: close\r\n\r\n")).await;
        let status = if expected.is_ok() { " 200 OK\r\n" } else { " 400 Bad Request\r\n" };
        assert_eq!(response.get(8..8 + status.len()), Some(status), "{head:?}: {response}");
        assert!(response.contains(expected.err().unwrap_or_default()), "{head:?}: {response}");
    }
}

#[tokio::test]
async fn both_protocols_are_offered() {
    let server = server();
    let address = server.listen().await;
    for offered in [&b"h2"[..], b"http/1.1"] {
        let mut client = server.client();
        client.alpn_protocols = vec![offered.to_vec()];
        let stream = open(address, client, "lxd").await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(offered));
    }
}

#[tokio::test]
async fn the_certificate_is_replaced_without_rebinding() {
    let server = server();
    let address = server.listen().await;
    let other = KeyPair::generate("cluster", &[]).unwrap();
    let public = tls::public_server(&other).unwrap();
    server.acceptors.send_replace(Acceptors { public, replica: None, domain: None });
    let error = open(address, server.client(), "lxd").await.map(drop).unwrap_err();
    assert!(error.to_string().contains("invalid peer certificate"), "{error}");
    let client = tls::pinned_client(&other.fingerprint, &server.key_pair).unwrap();
    assert!(open(address, client, "lxd").await.is_ok());
}

#[tokio::test]
async fn replica_connections_are_passed_to_their_handler() {
    let server = server();
    let address = server.listen().await;
    let authority = Authority::generate("c0ffee").unwrap();
    let (key, public_key) = tls::member_key().unwrap();
    let member = Membership { cluster: "c0ffee".into(), incarnation: 1, node: MemberId::new(7) };
    let node = KeyPair::from_pem(authority.sign(&public_key, &member).unwrap(), key).unwrap();
    let client = Arc::unwrap_or_clone(tls::replica_client(&authority, &node).unwrap());
    let name = member.host_name();
    // Standalone servers do not accept them.
    assert!(open(address, client.clone(), &name).await.is_err());
    let replica = Some(tls::replica_server(&authority, &node).unwrap());
    server.acceptors.send_modify(|acceptors| acceptors.replica = replica);
    let mut stream = open(address, client, &name).await.unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    assert_eq!((&*text, server.replicas.load(Ordering::Relaxed)), ("raft", 1));
}

#[tokio::test]
async fn an_address_that_cannot_be_bound_changes_nothing() {
    let server = server();
    let address = server.listen().await;
    let blocker = TcpListener::bind(loopback(0)).await.unwrap();
    let occupied = blocker.local_addr().unwrap();
    let error = server.listeners.set_addresses(&[occupied]).await.unwrap_err();
    assert_eq!(error.message, format!("listen tcp {occupied}: bind: address already in use"));
    assert_eq!(server.listeners.addresses(), [address]);
    assert!(open(address, server.client(), "lxd").await.is_ok());
}

#[tokio::test]
async fn a_wildcard_takes_over_the_port_of_an_address() {
    let server = server();
    let port = TcpListener::bind(loopback(0)).await.unwrap().local_addr().unwrap().port();
    let wildcard = SocketAddr::from(([0, 0, 0, 0], port));
    for wanted in [loopback(port), wildcard, loopback(port)] {
        server.listeners.set_addresses(&[wanted]).await.unwrap();
        assert_eq!(server.listeners.addresses(), [wanted]);
        assert!(open(loopback(port), server.client(), "lxd").await.is_ok());
    }
    server.listeners.set_addresses(&[]).await.unwrap();
    assert_eq!(
        TcpStream::connect(loopback(port)).await.unwrap_err().kind(),
        std::io::ErrorKind::ConnectionRefused
    );
}

#[tokio::test]
async fn the_unix_socket_has_a_group_and_replaces_a_stale_one() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("unix.socket");
    drop(UnixListener::bind(&path).unwrap());
    let socket = bind_unix(&path, Some("root")).unwrap();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o660);
    let server = server();
    server.listeners.serve_unix(socket);
    let response = get_root(tokio::net::UnixStream::connect(&path).await.unwrap()).await;
    let uid = rustix::process::getuid().as_raw();
    assert!(response.ends_with(&format!("uid {uid}")), "{response}");
    assert_eq!(bind_unix(&path, None).unwrap_err().message, "LXD is already running");
    let error = bind_unix(&dir.path().join("x"), Some("no-such-group")).unwrap_err().to_string();
    assert!(error.contains("find the group no-such-group"), "{error}");
    server.listeners.shutdown().await;
    assert!(tokio::net::UnixStream::connect(&path).await.is_err());
}

#[tokio::test]
async fn shutdown_closes_idle_connections() {
    let server = server();
    let address = server.listen().await;
    let mut idle = open(address, server.client(), "lxd").await.unwrap();
    server.listeners.shutdown().await;
    let mut rest = Vec::new();
    // Closed by the server: cleanly or with a reset.
    let _ = idle.read_to_end(&mut rest).await;
    assert_eq!(
        TcpStream::connect(address).await.unwrap_err().kind(),
        std::io::ErrorKind::ConnectionRefused
    );
}
