//! Images of other LXD servers.

use std::io;
use std::path::Path;

use futures::{Stream, TryStreamExt};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use shared_api::fingerprint::Fingerprint;
use shared_api::images::{Image, ImageAliasesEntry};
use shared_api::paths;
use tokio_util::bytes::Bytes;

use super::download::{Client, malformed};
use super::form::{self, Form};
use super::{Error, Files};
use crate::allowance::{self, Allowance};

/// A server with images that untrusted clients may read, or one of them with a secret.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// Its URL.
    pub server: &'a str,
    /// The secret of a private image, or an empty text.
    pub secret: &'a str,
    /// The project of the image, or an empty text.
    pub project: &'a str,
}

/// A successful response of the server.
#[derive(Deserialize)]
struct Response<T> {
    metadata: T,
}

impl Source<'_> {
    /// Returns the image with an alias or a fingerprint.
    pub async fn find(&self, client: &Client, name: &str) -> Result<Image, Error> {
        let alias = self.get::<ImageAliasesEntry>(client, &paths::image_alias(name)).await;
        // Errors contain the URL, which must not quote any other text of an answer.
        let alias = alias.ok().filter(|alias| alias.target.parse::<Fingerprint>().is_ok());
        let fingerprint = alias.map_or(name.to_owned(), |alias| alias.target);
        self.get(client, &paths::image(fingerprint)).await
    }

    /// Downloads the files of an image to new files and returns those that it has.
    pub async fn export(
        &self,
        client: &Client,
        fingerprint: &str,
        to: &Files,
        allowance: &Allowance,
    ) -> Result<Files, Error> {
        let url = self.url(&paths::image_export(fingerprint));
        let response = client.get(&url).await?;
        let kind = response.headers().get("content-type").and_then(|kind| kind.to_str().ok());
        let boundary = form::boundary(kind.unwrap_or_default());
        let body = response.bytes_stream().map_err(io::Error::other);
        let Some(boundary) = boundary else {
            save(&url, body, &to.metadata, allowance).await?;
            return Ok(Files { rootfs: None, ..to.clone() });
        };

        let mut form = Form::new(body, &boundary);
        for path in std::iter::once(&to.metadata).chain(&to.rootfs) {
            let field = form.field().await.map_err(|error| malformed(&url, &error.to_string()))?;
            let field = field.ok_or_else(|| malformed(&url, "a file of the image is missing"))?;
            save(&url, field.data, path, allowance).await?;
        }
        Ok(to.clone())
    }

    async fn get<T: DeserializeOwned>(&self, client: &Client, path: &str) -> Result<T, Error> {
        let response: Response<T> = client.json(&self.url(path)).await?;
        Ok(response.metadata)
    }

    fn url(&self, path: &str) -> String {
        let mut pairs = vec![("project", self.project), ("secret", self.secret)];
        pairs.retain(|(_, value)| !value.is_empty());
        let path = paths::with_query(path, &pairs);
        format!("{}{path}", self.server.trim_end_matches('/'))
    }
}

/// Streams data into a file of mode 0600.
async fn save<Failure>(
    url: &str,
    data: impl Stream<Item = Result<Bytes, Failure>> + Unpin,
    path: &Path,
    allowance: &Allowance,
) -> Result<(), Error> {
    let mut file = allowance.create(path).await?;
    file.copy(data).await.map_err(|error| match error {
        allowance::Error::Incomplete(_) => malformed(url, "the file is incomplete"),
        error => error.into(),
    })?;
    Ok(file.sync().await?)
}
