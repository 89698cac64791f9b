//! Requests to image servers.

use std::path::Path;

use reqwest::header::{CONTENT_RANGE, RANGE};
use reqwest::redirect::Policy;
use reqwest::{Certificate, ClientBuilder, Method, RequestBuilder, Response, StatusCode, Url};
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use shared_api::architecture::Architecture;
use shared_api::download::{Proxies, Resumption, without_credentials};
use shared_api::fingerprint::Fingerprint;

use super::reach::{Guard, Reach};
use super::simplestreams::Image;
use super::{Error, Files};
use crate::allowance::{Allowance, Writer};
use base::limits;
use host_system::https::{parse_proxies, proxy_url, root_cause};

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
pub struct Client {
    http: reqwest::Client,
    proxies: Proxies,
    guard: Guard,
}

impl Client {
    /// Creates a client that trusts the authorities of the system or, if a certificate is given as PEM, only that one.
    pub async fn new(
        certificate: Option<&str>,
        proxies: Proxies,
        reach: Reach,
    ) -> Result<Self, Error> {
        Self::build(trusting(certificate)?, proxies, reach, None).await
    }

    /// Like [`Self::new`], for a caller that follows each redirect with a [`Self::referral`].
    pub async fn without_redirects(
        certificate: Option<&str>,
        proxies: Proxies,
        reach: Reach,
    ) -> Result<Self, Error> {
        Self::build(trusting(certificate)?, proxies, reach, Some(Policy::none())).await
    }

    /// Creates a client with these TLS settings, which may accept a single certificate.
    pub async fn with_tls(
        config: rustls::ClientConfig,
        proxies: Proxies,
        reach: Reach,
    ) -> Result<Self, Error> {
        let builder = reqwest::Client::builder().tls_backend_preconfigured(config);
        Self::build(builder, proxies, reach, None).await
    }

    async fn build(
        builder: ClientBuilder,
        proxies: Proxies,
        reach: Reach,
        redirects: Option<Policy>,
    ) -> Result<Self, Error> {
        let urls = [&proxies.http, &proxies.https].into_iter().flatten();
        let urls = Vec::from_iter(urls.filter_map(|text| proxy_url(text)));
        let guard = Guard::new(reach, urls).await;

        let builder = guard
            .install(builder)
            .user_agent(concat!("lxd/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(limits::DOWNLOAD_SILENCE)
            .read_timeout(limits::DOWNLOAD_SILENCE)
            // A mirror must not learn the secret in the URL that led to it.
            .referer(false)
            .no_proxy();
        let builder = redirects.into_iter().fold(builder, ClientBuilder::redirect);
        let builder = parse_proxies(&proxies)?.into_iter().fold(builder, ClientBuilder::proxy);
        Ok(Self { http: builder.build().map_err(invalid_certificate)?, proxies, guard })
    }

    /// Downloads an image to new files and checks its fingerprint. After an error, the files may be incomplete.
    pub async fn download(
        &self,
        image: &Image,
        to: &Files,
        allowance: &Allowance,
        mut progress: impl FnMut(Progress),
    ) -> Result<(), Error> {
        let mut hash = Sha256::new();
        let files = [("metadata", Some(&to.metadata)), ("rootfs", to.rootfs.as_ref())];
        for ((file, path), source) in files.into_iter().zip(image.files()) {
            let Some(path) = path else { continue };
            let report = |received| progress(Progress { file, received, size: source.size });
            let writer = allowance.create(path).await?;
            self.save(&source.url, source.size, writer, &mut hash, report).await?;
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
        let own = Architecture::from_id(host_system::facts::architecture_id());
        let guests = own.into_iter().flat_map(Architecture::guests).map(Architecture::name);
        let guests = Vec::from_iter(guests).join(", ");
        let request = self.request(Method::HEAD, url)?.header("LXD-Server-Architectures", guests);
        let response = request.header("LXD-Server-Version", "5.0.2").send().await;
        let response = response.map_err(|error| self.failed(url, &error))?;
        let header = |name: &'static str| {
            let value = response.headers().get(name).and_then(|value| value.to_str().ok());
            value.map(str::to_owned).ok_or(Error::MissingHeader(name))
        };
        let fingerprint = header("LXD-Image-Hash")?;
        if !fingerprint.is_empty() && fingerprint.parse::<Fingerprint>().is_err() {
            return Err(malformed(url, "the header LXD-Image-Hash is not a fingerprint"));
        }

        let file = header("LXD-Image-URL")?;
        Url::parse(&file).map_err(|_| malformed(url, "the header LXD-Image-URL is not a URL"))?;
        Ok(Offer { fingerprint, url: file })
    }

    /// Streams a URL into a file and adds its data to `hash`. The download continues if it ends with an
    /// error or before `size` bytes. `progress` is called with the number of bytes.
    pub async fn save(
        &self,
        url: &str,
        size: u64,
        mut file: Writer,
        hash: &mut Sha256,
        mut progress: impl FnMut(u64),
    ) -> Result<(), Error> {
        let mut response = self.get(url).await?;
        let mut state = Resumption::default();
        loop {
            let failure = match response.chunk().await {
                Ok(Some(chunk)) => {
                    let new = &chunk[state.advance(chunk.len())..];
                    file.write(new).await?;
                    hash.update(new);
                    progress(state.received());
                    continue;
                }
                Ok(None) if state.received() >= size => break,
                Ok(None) => malformed(url, "the file is shorter than the catalogue says"),
                Err(error) => server(url, &error),
            };
            response = self.resume(url, &mut state, failure).await?;
        }

        // A power failure must not damage an image that the database lists.
        Ok(file.sync().await?)
    }

    /// Requests the rest of a file. Returns the last failure if several attempts bring no new data.
    async fn resume(
        &self,
        url: &str,
        state: &mut Resumption,
        mut failure: Error,
    ) -> Result<Response, Error> {
        while let Some(pause) = state.next_attempt() {
            tokio::time::sleep(pause).await;
            match self.request(Method::GET, url)?.header(RANGE, state.range()).send().await {
                Ok(response) if response.status().is_success() => {
                    let range = response.headers().get(CONTENT_RANGE);
                    if state.begin(range.and_then(|range| range.to_str().ok())) {
                        return Ok(response);
                    }
                }
                Ok(response) if response.status() == StatusCode::RANGE_NOT_SATISFIABLE => break,
                Ok(response) => failure = malformed(url, &response.status().to_string()),
                Err(error) => failure = self.failed(url, &error),
            }
        }
        Err(failure)
    }

    /// Returns a JSON document of at most [`limits::IMAGE_INDEX_BYTES_MAX`].
    pub(super) async fn json<T: DeserializeOwned>(&self, url: &str) -> Result<T, Error> {
        self.json_within(url, &mut { limits::IMAGE_INDEX_BYTES_MAX }).await
    }

    /// Like [`Self::json`], for one of several documents that share a number of bytes.
    pub(super) async fn json_within<T: DeserializeOwned>(
        &self,
        url: &str,
        bytes_left: &mut usize,
    ) -> Result<T, Error> {
        let mut response = self.get(url).await?;
        let mut text = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| server(url, &error))? {
            text.extend_from_slice(&chunk);
            if text.len() > limits::IMAGE_INDEX_BYTES_MAX.min(*bytes_left) {
                return Err(malformed(url, "the file is too large"));
            }
        }

        *bytes_left -= text.len();
        serde_json::from_slice(&text).map_err(|error| malformed(url, &without_contents(&error)))
    }

    pub(super) async fn get(&self, url: &str) -> Result<Response, Error> {
        let response = self.request(Method::GET, url)?.send().await;
        let response = response.map_err(|error| self.failed(url, &error))?;
        match response.status() {
            status if status.is_success() => Ok(response),
            status => Err(malformed(url, &status.to_string())),
        }
    }

    /// Parses a URL, if its server is within the [`Reach`].
    pub fn check(&self, url: &str) -> Result<Url, Error> {
        let parsed = Url::parse(url).map_err(|error| malformed(url, &error.to_string()))?;
        self.guard.check(&parsed).map_err(|error| malformed(url, &error.to_string()))?;
        Ok(parsed)
    }

    /// Begins a request to a URL that a [checked](Self::check) server has named. The list of servers does not apply.
    pub fn referral(&self, method: Method, url: &Url) -> Result<RequestBuilder, Error> {
        self.guard.check_local(url).map_err(|error| malformed(url.as_str(), &error.to_string()))?;
        Ok(self.http.request(method, url.clone()))
    }

    /// Begins a request, if its server is within the [`Reach`].
    fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, Error> {
        Ok(self.http.request(method, self.check(url)?))
    }

    /// Describes a failed request. The cause of a failed connection may be at the proxy.
    pub fn failed(&self, url: &str, error: &reqwest::Error) -> Error {
        let proxy =
            if url.starts_with("https:") { &self.proxies.https } else { &self.proxies.http };
        match proxy.as_deref().filter(|_| error.is_connect()).map(without_credentials) {
            Some(proxy) => {
                malformed(url, &format!("{} (the configured proxy is {proxy})", root_cause(error)))
            }
            None => server(url, error),
        }
    }
}

/// Checks that downloads can use these proxies.
pub fn check_proxies(proxies: &Proxies) -> Result<(), Error> {
    Ok(parse_proxies(proxies).map(drop)?)
}

/// Streams a response into a file of mode 0600. `inspect` is called with the data that has been written.
pub async fn store(
    mut response: Response,
    path: &Path,
    mut inspect: impl FnMut(&[u8]),
) -> Result<(), Error> {
    let url = response.url().to_string();
    let mut file = Allowance::new("copy").create(path).await?;
    while let Some(chunk) = response.chunk().await.map_err(|error| server(&url, &error))? {
        file.write(&chunk).await?;
        inspect(&chunk);
    }
    Ok(file.sync().await?)
}

fn trusting(certificate: Option<&str>) -> Result<ClientBuilder, Error> {
    let builder = reqwest::Client::builder();
    let Some(pem) = certificate else { return Ok(builder) };

    let certificate = Certificate::from_pem(pem.as_bytes()).map_err(invalid_certificate)?;
    Ok(builder.tls_certs_only([certificate]))
}

/// Describes an invalid document without quoting it. A client may choose a URL that only the member should read.
fn without_contents(error: &serde_json::Error) -> String {
    match error.is_data() {
        true => format!("unexpected contents at line {} column {}", error.line(), error.column()),
        false => error.to_string(),
    }
}

fn invalid_certificate(error: reqwest::Error) -> Error {
    Error::InvalidCertificate(root_cause(&error))
}

fn server(url: &str, error: &reqwest::Error) -> Error {
    malformed(url, &root_cause(error))
}

pub(super) fn malformed(url: &str, reason: &str) -> Error {
    // The query may contain the secret of an image.
    let url = without_credentials(url.split('?').next().unwrap_or_default());
    Error::Server { url, reason: reason.to_owned() }
}
