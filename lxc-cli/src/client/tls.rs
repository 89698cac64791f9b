//! TLS with pinned certificates: a server must present the certificate that the user accepted for it.

use std::sync::Arc;

use anyhow::Context as _;
use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::version::TLS13;
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use shared_api::fingerprint::Fingerprint;

use crate::settings::Identity;

/// The certificates that are accepted from a server.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Accept {
    /// The certificate with this SHA-256. Names and dates are not checked.
    Only(Fingerprint),
    /// Any certificate. Nothing confidential may be sent to the server.
    Any,
}

/// Returns the fingerprint of the first certificate of a PEM text.
pub(crate) fn fingerprint(pem: &str) -> anyhow::Result<Fingerprint> {
    let certificate = CertificateDer::from_pem_slice(pem.as_bytes());
    let certificate = certificate.ok().context("Invalid remote certificate")?;
    Ok(Fingerprint::of(&certificate))
}

/// The certificate of the last server that was accepted, DER. Responses do not have it if they came through a proxy.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen(Arc<Mutex<Option<Vec<u8>>>>);

impl Seen {
    /// Stores another certificate, and returns the former one.
    pub(super) fn replace(&self, new: Option<Vec<u8>>) -> Option<Vec<u8>> {
        std::mem::replace(&mut self.0.lock(), new)
    }
}

/// Returns the settings for connections that present `identity` to the server.
pub(super) fn config(
    accept: Accept,
    identity: Option<&Identity>,
    seen: Seen,
) -> anyhow::Result<ClientConfig> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = Arc::new(Verifier { accept, seen, provider: Arc::clone(&provider) });
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])
        .context("Failed to set up TLS")?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let Some(identity) = identity else { return Ok(config.with_no_client_auth()) };
    let unreadable = "Failed to read the client certificate";
    let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes());
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes());
    let chain = vec![certificate.context(unreadable)?];
    config.with_client_auth_cert(chain, key.context(unreadable)?).context(unreadable)
}

#[derive(Debug)]
struct Verifier {
    accept: Accept,
    seen: Seen,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.accept {
            Accept::Only(expected) if expected != Fingerprint::of(certificate) => {
                Err(rustls::CertificateError::ApplicationVerificationFailure.into())
            }
            Accept::Only(_) | Accept::Any => {
                self.seen.replace(Some(certificate.to_vec()));
                Ok(ServerCertVerified::assertion())
            }
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
