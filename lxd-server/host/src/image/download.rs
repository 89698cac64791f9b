//! Requests to image servers.

use std::error::Error as StdError;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use reqwest::{Certificate, Response};
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use tokio::fs::File;
use tokio::io::AsyncWriteExt;

use super::simplestreams::Image;
use super::{Error, Files};
use base::limits;

/// The progress of a download.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// `metadata` or `rootfs`, as LXD calls the files of an image.
    pub file: &'static str,
    /// Bytes received so far.
    pub received: u64,
    /// Size of the file in bytes.
    pub size: u64,
}

/// An image that a web server offers at a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    pub fingerprint: String,
    /// The URL of the unified image.
    pub url: String,
}

/// A client for image servers.
#[derive(Clone, Debug)]
pub struct Client(reqwest::Client);

impl Client {
    /// Creates a client that trusts the authorities of the system or, if a certificate is given as PEM, only that one.
    pub fn new(certificate: Option<&str>) -> Result<Self, Error> {
        let invalid = |error| Error::InvalidCertificate(root_cause(&error));
        let mut builder = reqwest::Client::builder()
            .user_agent(concat!("lxd/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(limits::PEER_TIMEOUT)
            .read_timeout(limits::DOWNLOAD_SILENCE);
        if let Some(pem) = certificate {
            let certificate = Certificate::from_pem(pem.as_bytes()).map_err(invalid)?;
            builder = builder.tls_certs_only([certificate]);
        }
        builder.build().map(Self).map_err(invalid)
    }

    /// Creates a client with these TLS settings, which may accept a single certificate.
    pub fn with_tls(config: rustls::ClientConfig) -> Result<Self, Error> {
        let client = reqwest::Client::builder()
            .user_agent(concat!("lxd/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(limits::PEER_TIMEOUT)
            .read_timeout(limits::DOWNLOAD_SILENCE)
            .tls_backend_preconfigured(config)
            .build();
        client.map(Self).map_err(|error| Error::InvalidCertificate(root_cause(&error)))
    }

    /// Downloads an image to new files and checks its fingerprint. After an error, the files may be incomplete.
    pub async fn download(
        &self,
        image: &Image,
        to: &Files,
        mut progress: impl FnMut(Progress),
    ) -> Result<(), Error> {
        let mut hash = Sha256::new();
        let files = [("metadata", Some(&to.metadata)), ("rootfs", to.rootfs.as_ref())];
        for ((file, path), source) in files.into_iter().zip([&image.metadata, &image.rootfs]) {
            let Some(path) = path else { continue };
            let report = |received| progress(Progress { file, received, size: source.size });
            self.save(&source.url, path, &mut hash, report).await?;
        }
        let found = format!("{:x}", hash.finalize());
        let expected = image.fingerprint.to_string();
        if found == expected {
            return Ok(());
        }
        Err(Error::WrongFingerprint { found, expected })
    }

    /// Returns the image at a URL, which the headers of the response describe.
    pub async fn offer(&self, url: &str) -> Result<Offer, Error> {
        let request = self.0.head(url).header("LXD-Server-Architectures", std::env::consts::ARCH);
        let response = request.header("LXD-Server-Version", "5.0.2").send().await;
        let response = response.map_err(|error| server(url, &error))?;
        let header = |name: &'static str| {
            let value = response.headers().get(name).and_then(|value| value.to_str().ok());
            value.map(str::to_owned).ok_or(Error::MissingHeader(name))
        };
        Ok(Offer { fingerprint: header("LXD-Image-Hash")?, url: header("LXD-Image-URL")? })
    }

    /// Streams a URL into a file of mode 0600 and adds its data to `hash`. `progress` is called with the number of bytes.
    pub async fn save(
        &self,
        url: &str,
        path: &Path,
        hash: &mut Sha256,
        mut progress: impl FnMut(u64),
    ) -> Result<(), Error> {
        let mut received = 0;
        let inspect = |chunk: &[u8]| {
            hash.update(chunk);
            received += chunk.len() as u64;
            progress(received);
        };
        store(self.get(url).await?, path, inspect).await
    }

    /// Returns a JSON document of at most [`limits::IMAGE_INDEX_BYTES_MAX`].
    pub(super) async fn json<T: DeserializeOwned>(&self, url: &str) -> Result<T, Error> {
        let mut response = self.get(url).await?;
        let mut text = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| server(url, &error))? {
            text.extend_from_slice(&chunk);
            if text.len() > limits::IMAGE_INDEX_BYTES_MAX {
                return Err(malformed(url, "the file is too large"));
            }
        }
        serde_json::from_slice(&text).map_err(|error| malformed(url, &error.to_string()))
    }

    pub(super) async fn get(&self, url: &str) -> Result<Response, Error> {
        let response = self.0.get(url).send().await.map_err(|error| server(url, &error))?;
        match response.status() {
            status if status.is_success() => Ok(response),
            status => Err(malformed(url, &status.to_string())),
        }
    }
}

/// Streams a response into a file of mode 0600. `inspect` is called with the data that has been written.
pub async fn store(
    mut response: Response,
    path: &Path,
    mut inspect: impl FnMut(&[u8]),
) -> Result<(), Error> {
    let url = response.url().to_string();
    let failed = || Error::file("write", path);
    let mut file = File::create(path).await.map_err(failed())?;
    file.set_permissions(Permissions::from_mode(0o600)).await.map_err(failed())?;
    while let Some(chunk) = response.chunk().await.map_err(|error| server(&url, &error))? {
        file.write_all(&chunk).await.map_err(failed())?;
        inspect(&chunk);
    }
    // A power failure must not damage an image that the database lists.
    file.sync_all().await.map_err(failed())
}

fn server(url: &str, error: &reqwest::Error) -> Error {
    malformed(url, &root_cause(error))
}

pub(super) fn malformed(url: &str, reason: &str) -> Error {
    Error::Server { url: url.to_owned(), reason: reason.to_owned() }
}

/// Returns the text of the innermost cause, which is the most specific one.
fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn StdError = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}
