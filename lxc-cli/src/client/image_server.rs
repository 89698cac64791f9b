//! Image servers with the simplestreams protocol.

use std::io;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use futures::{Stream, stream};
use reqwest::Response;
use reqwest::header::{CONTENT_RANGE, RANGE};
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use shared_api::download::{Proxies, Resumption, without_credentials};
use shared_api::simplestreams::{Catalog, File, INDEX, Index};
use tokio_util::bytes::Bytes;

use super::connection_errors::reason;
use super::proxies;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// An image server. Its certificate is checked with the authorities that the system trusts.
pub(crate) struct ImageServer {
    http: reqwest::Client,
    /// Without a slash at its end.
    url: String,
    /// The proxy for HTTPS without its password, for errors.
    proxy: Option<String>,
}

/// A file that is being received.
struct Download<'a> {
    server: &'a ImageServer,
    file: &'a File,
    response: Response,
    state: Resumption,
    hash: Sha256,
}

impl ImageServer {
    pub(crate) fn new(url: &str, proxies: &Proxies) -> anyhow::Result<Self> {
        let http = reqwest::Client::builder()
            .user_agent(super::USER_AGENT)
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT);
        let http = proxies::apply(http, proxies)?.build();
        Ok(Self {
            http: http.context("Failed to load the certificates for image servers")?,
            url: url.trim_end_matches('/').to_owned(),
            proxy: proxies.https.as_deref().map(without_credentials),
        })
    }

    /// Returns all images.
    pub(crate) async fn catalog(&self) -> anyhow::Result<Catalog> {
        let index: Index = self.json(INDEX).await?;
        let mut lists = Vec::new();
        for path in index.lists() {
            lists.push(self.json(path).await?);
        }
        Ok(Catalog::new(&self.url, &lists))
    }

    /// Returns the data of a file, which continues after a lost connection. It ends with an error if its hash is wrong.
    pub(crate) async fn download<'a>(
        &'a self,
        file: &'a File,
    ) -> anyhow::Result<impl Stream<Item = io::Result<Bytes>> + 'a> {
        let response = self.get(&file.url).await?;
        let state = Resumption::default();
        let hash = Sha256::new();
        let download = Download { server: self, file, response, state, hash };
        Ok(stream::try_unfold(download, |mut download| async move {
            download.next().await.map(|chunk| chunk.map(|chunk| (chunk, download)))
        }))
    }

    async fn get(&self, url: &str) -> anyhow::Result<Response> {
        let response = self.http.get(url).send().await.map_err(|error| self.failed(url, &error))?;
        let status = response.status();
        ensure!(status.is_success(), "Failed to fetch {}: {status}", without_credentials(url));
        Ok(response)
    }

    async fn json<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        let url = format!("{}/{path}", self.url);
        let text =
            self.get(&url).await?.bytes().await.map_err(|error| self.failed(&url, &error))?;
        let malformed = || format!("{} is malformed", without_credentials(&url));
        serde_json::from_slice(&text).with_context(malformed)
    }

    fn failed(&self, url: &str, error: &reqwest::Error) -> anyhow::Error {
        let proxy = self.proxy.as_ref().filter(|_| error.is_connect());
        let proxy = proxy.map(|proxy| format!(" (the configured proxy is {proxy})"));
        let url = without_credentials(url);
        let proxy = proxy.unwrap_or_default();
        anyhow!("Failed to fetch {url}: {}{proxy}", reason(error))
    }
}

impl Download<'_> {
    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        loop {
            let failure = match self.response.chunk().await {
                Ok(Some(chunk)) => {
                    let new = chunk.slice(self.state.advance(chunk.len())..);
                    self.hash.update(&new);
                    return Ok(Some(new));
                }
                Ok(None) if self.state.received() >= self.file.size => break,
                Ok(None) => "the file is shorter than the catalogue says".to_owned(),
                Err(error) => reason(&error),
            };
            self.response = self.resume().await.ok_or_else(|| io::Error::other(failure))?;
        }
        let found = format!("{:x}", self.hash.finalize_reset());
        match self.file.sha256.is_empty() || found == self.file.sha256 {
            true => Ok(None),
            false => Err(io::Error::other("the file has another hash than the catalogue says")),
        }
    }

    /// Requests the rest of the file. Returns `None` if several attempts bring no new data.
    async fn resume(&mut self) -> Option<Response> {
        loop {
            tokio::time::sleep(self.state.next_attempt()?).await;
            let request = self.server.http.get(&self.file.url).header(RANGE, self.state.range());
            let Ok(response) = request.send().await.and_then(Response::error_for_status) else {
                continue;
            };
            let range = response.headers().get(CONTENT_RANGE);
            if self.state.begin(range.and_then(|range| range.to_str().ok())) {
                return Some(response);
            }
        }
    }
}
