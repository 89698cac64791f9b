//! TLS 1.3 settings for the API port, for requests to other servers and for streams between replicas.

use super::verify::{AnyClient, MemberClient, MemberServer, Pinned};
use super::{Authority, Chain, KeyPair};
use crate::error::{ErrorContext, Result};
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{WantsClientCert, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::version::TLS13;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, ServerConfig};
use shared_api::domain_certificate::pinned_protocols;
use std::sync::{Arc, LazyLock};

/// The ALPN name of streams between replicas. All other connections to the port are HTTP.
pub const REPLICA_PROTOCOL: &[u8] = b"lxd-replica/1";

const HTTP_PROTOCOLS: &[&[u8]] = &[b"h2", b"http/1.1"];

static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(aws_lc_rs::default_provider()));

/// Returns the settings of the API port. Any client certificate is accepted if the client proves to have its key.
pub fn public_server(key_pair: &KeyPair) -> Result<Arc<ServerConfig>> {
    server(Arc::new(AnyClient(PROVIDER.clone())), key_pair, &[], HTTP_PROTOCOLS)
}

/// Returns the same settings with the domain certificate.
pub fn domain_server(chain: &Chain) -> Result<Arc<ServerConfig>> {
    server(
        Arc::new(AnyClient(PROVIDER.clone())),
        &chain.key_pair,
        &chain.intermediates,
        HTTP_PROTOCOLS,
    )
}

/// Returns the settings for accepting replica streams from members whose certificate `authority` signed.
pub fn replica_server(authority: &Authority, node: &KeyPair) -> Result<Arc<ServerConfig>> {
    server(Arc::new(member_verifier(authority)?), node, &[], &[REPLICA_PROTOCOL])
}

/// Returns the settings for requests to the server whose certificate has this fingerprint.
pub fn pinned_client(fingerprint: &str, key_pair: &KeyPair) -> Result<ClientConfig> {
    pinning(Some(fingerprint), Some(key_pair))
}

/// Returns the same settings without a client certificate, for requests that a client has directed to a server.
pub fn pinned_anonymous_client(fingerprint: &str) -> Result<ClientConfig> {
    pinning(Some(fingerprint), None)
}

/// Returns the settings for fetching the certificate that a server wants to be pinned. Any certificate is accepted.
pub fn unverified_client() -> Result<ClientConfig> {
    pinning(None, None)
}

/// Returns the settings for opening replica streams. The server must have the DNS name that the caller connects to.
pub fn replica_client(authority: &Authority, node: &KeyPair) -> Result<Arc<ClientConfig>> {
    let verifier = WebPkiServerVerifier::builder_with_provider(roots(authority)?, PROVIDER.clone())
        .build()
        .context("load the certificate authority")?;
    let mut config = client(Arc::new(MemberServer(verifier)), node)?;
    config.alpn_protocols = vec![REPLICA_PROTOCOL.to_vec()];
    Ok(Arc::new(config))
}

/// Returns a verifier for the certificates of members.
pub(super) fn member_verifier(authority: &Authority) -> Result<MemberClient> {
    let verifier = WebPkiClientVerifier::builder_with_provider(roots(authority)?, PROVIDER.clone())
        .build()
        .context("load the certificate authority")?;
    Ok(MemberClient(verifier))
}

fn server(
    verifier: Arc<dyn ClientCertVerifier>,
    key_pair: &KeyPair,
    intermediates: &[CertificateDer<'static>],
    protocols: &[&[u8]],
) -> Result<Arc<ServerConfig>> {
    let chain = [key_pair.der()].into_iter().chain(intermediates).cloned().collect();
    let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&TLS13])
        .context("configure TLS")?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key_pair.private_key())
        .context("configure TLS")?;
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(Arc::new(config))
}

fn pinning(fingerprint: Option<&str>, own: Option<&KeyPair>) -> Result<ClientConfig> {
    let fingerprint = fingerprint.map(str::to_owned);
    let verifier = Arc::new(Pinned { fingerprint, provider: PROVIDER.clone() });
    let mut config = match own {
        Some(key_pair) => client(verifier, key_pair)?,
        None => verifying(verifier)?.with_no_client_auth(),
    };

    config.alpn_protocols = pinned_protocols();
    Ok(config)
}

fn client(verifier: Arc<dyn ServerCertVerifier>, key_pair: &KeyPair) -> Result<ClientConfig> {
    verifying(verifier)?
        .with_client_auth_cert(vec![key_pair.der().clone()], key_pair.private_key())
        .context("configure TLS")
}

fn verifying(
    verifier: Arc<dyn ServerCertVerifier>,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>> {
    let builder = ClientConfig::builder_with_provider(PROVIDER.clone());
    let builder = builder.with_protocol_versions(&[&TLS13]).context("configure TLS")?;
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier))
}

fn roots(authority: &Authority) -> Result<Arc<RootCertStore>> {
    let mut roots = RootCertStore::empty();
    roots.add(authority.key_pair().der().clone()).context("load the certificate authority")?;
    for other in CertificateDer::pem_slice_iter(authority.also_trusted().as_bytes()) {
        roots
            .add(other.context("parse a trusted authority")?)
            .context("load a trusted authority")?;
    }
    Ok(Arc::new(roots))
}
