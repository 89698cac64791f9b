//! The settings and errors that all clients of HTTPS servers share.

use std::error::Error;

use reqwest::{Certificate, NoProxy, Proxy, Url};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use shared_api::download::Proxies;
use shared_api::text::unmarked;

/// The error for the malformed URL of the proxy for this scheme. It omits the URL, which may contain a password.
#[derive(Debug, thiserror::Error)]
#[error(
    "Invalid proxy for {0}; use the form http://[USER:PASSWORD@]HOST:PORT, with special \
     characters percent-encoded"
)]
pub struct InvalidProxy(&'static str);

/// The error for a text that is not a list of certificates.
#[derive(Debug, thiserror::Error)]
#[error("Expected certificates in PEM, without a private key")]
pub struct InvalidRoots;

/// Parses the certificates of private CAs in PEM. Only an empty text may contain none.
pub fn parse_roots(pem: &str) -> Result<Vec<Certificate>, InvalidRoots> {
    let mut certificates = Vec::new();
    for der in CertificateDer::pem_slice_iter(unmarked(pem).as_bytes()) {
        let der = der.map_err(|_| InvalidRoots)?;
        certificates.push(Certificate::from_der(&der).map_err(|_| InvalidRoots)?);
        // reqwest only parses a certificate when it builds a client.
        RootCertStore::empty().add(der).map_err(|_| InvalidRoots)?;
    }

    if pem.contains("PRIVATE KEY") || certificates.is_empty() && !pem.is_empty() {
        return Err(InvalidRoots);
    }
    Ok(certificates)
}

/// Returns the proxies in the form that a client takes.
pub fn parse_proxies(proxies: &Proxies) -> Result<Vec<Proxy>, InvalidProxy> {
    let mut parsed = Vec::new();
    for (scheme, text) in [("http", &proxies.http), ("https", &proxies.https)] {
        let Some(text) = text else { continue };
        let url = proxy_url(text).ok_or(InvalidProxy(scheme))?;
        let proxy = if scheme == "http" { Proxy::http(url) } else { Proxy::https(url) };
        let proxy = proxy.map_err(|_| InvalidProxy(scheme))?;
        parsed.push(proxy.no_proxy(NoProxy::from_string(&proxies.exceptions())));
    }
    Ok(parsed)
}

/// Returns the text of the innermost cause, which is the most specific one.
pub fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

/// Parses the URL of a proxy, whose scheme is optional.
pub fn proxy_url(text: &str) -> Option<Url> {
    let prefix = if text.contains("://") { "" } else { "http://" };
    let url = Url::parse(&format!("{prefix}{text}")).ok();
    url.filter(|url| ["http", "https"].contains(&url.scheme()) && url.path() == "/")
}
