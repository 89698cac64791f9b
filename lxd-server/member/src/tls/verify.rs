//! Certificate verifiers for API clients, for a server with a known fingerprint, and for members of a cluster.

use super::Membership;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    CryptoProvider, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::sync::Arc;
use std::time::Duration;
use x509_parser::prelude::{FromDer, X509Certificate};

/// Implements the three methods that every verifier delegates to its crypto provider or inner verifier.
macro_rules! signatures {
    ($self:ident => $schemes:expr, $tls12:expr, $tls13:expr) => {
        fn verify_tls12_signature(
            &$self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            $tls12(message, certificate, signature)
        }

        fn verify_tls13_signature(
            &$self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            $tls13(message, certificate, signature)
        }

        fn supported_verify_schemes(&$self) -> Vec<SignatureScheme> {
            $schemes
        }
    };
}

macro_rules! signatures_of_provider {
    ($self:ident => $provider:expr) => {
        signatures!($self => $provider.signature_verification_algorithms.supported_schemes(),
            |m, c, s| verify_tls12_signature(m, c, s, &$provider.signature_verification_algorithms),
            |m, c, s| verify_tls13_signature(m, c, s, &$provider.signature_verification_algorithms));
    };
}

macro_rules! signatures_of_inner {
    ($self:ident) => {
        signatures!($self => $self.0.supported_verify_schemes(),
            |m, c, s| $self.0.verify_tls12_signature(m, c, s),
            |m, c, s| $self.0.verify_tls13_signature(m, c, s));
    };
}

/// A verifier that accepts any client certificate if the client has its key. Clients are authenticated later.
#[derive(Debug)]
pub(super) struct AnyClient(pub(super) Arc<CryptoProvider>);

impl ClientCertVerifier for AnyClient {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    signatures!(self => self.0.signature_verification_algorithms.supported_schemes(),
        |m, c, s| verify_tls12_signature(m, c, s, &self.0.signature_verification_algorithms),
        |m, c, s| self.verify_with_key(m, c, s));
}

impl AnyClient {
    /// Verifies a signature with only the key of a certificate. rustls itself rejects certificates of version 1, which
    /// `openssl x509 -req` creates and LXD accepts.
    fn verify_with_key(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let parsed = X509Certificate::from_der(certificate);
        let (_, parsed) = parsed.map_err(|_| rustls::CertificateError::BadEncoding)?;
        let key = SubjectPublicKeyInfoDer::from(parsed.public_key().raw);
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
    }
}

/// A verifier that accepts only the server certificate with this fingerprint, regardless of its names.
#[derive(Debug)]
pub(super) struct Pinned {
    /// `None` accepts any certificate.
    pub(super) fingerprint: Option<String>,
    pub(super) provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.fingerprint.as_ref().is_none_or(|pinned| *pinned == super::fingerprint(certificate))
        {
            return Ok(ServerCertVerified::assertion());
        }
        Err(rustls::CertificateError::ApplicationVerificationFailure.into())
    }

    signatures_of_provider!(self => self.provider);
}

/// A verifier for servers of replica streams. The cluster's authority must have signed the identity of the
/// member whose [`Membership::host_name`] is expected.
#[derive(Debug)]
pub(super) struct MemberServer(pub(super) Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for MemberServer {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let stated = Membership::of_certificate(certificate).ok();
        let member = stated.filter(|member| member.host_name() == name.to_str());
        let complete = member.and_then(|member| ServerName::try_from(member.complete_name()).ok());
        let complete = complete.ok_or(rustls::CertificateError::NotValidForName)?;
        self.0.verify_server_cert(certificate, chain, &complete, ocsp, fixed_time())
    }

    signatures_of_inner!(self);
}

/// A verifier for clients of replica streams. The cluster's authority must have signed their key.
#[derive(Debug)]
pub(super) struct MemberClient(pub(super) Arc<dyn ClientCertVerifier>);

impl MemberClient {
    /// Returns whether a trusted authority has signed this certificate.
    pub(super) fn trusts(&self, certificate: &CertificateDer<'_>) -> bool {
        self.0.verify_client_cert(certificate, &[], fixed_time()).is_ok()
    }
}

impl ClientCertVerifier for MemberClient {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.0.verify_client_cert(certificate, chain, fixed_time())
    }

    signatures_of_inner!(self);
}

/// Returns a time at which every certificate of a cluster's authority is valid, so that clocks do not matter.
fn fixed_time() -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(1_700_000_000))
}
