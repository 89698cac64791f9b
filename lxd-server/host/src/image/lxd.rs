//! Images of other LXD servers.

use std::path::Path;

use futures::{Stream, TryStreamExt};
use multer::Multipart;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use shared_api::images::{Image, ImageAliasesEntry};
use shared_api::paths;
use tokio_util::io::StreamReader;

use super::download::{Client, complete, create, malformed};
use super::{Error, Files};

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
        let fingerprint = alias.map_or(name.to_owned(), |alias| alias.target);
        self.get(client, &paths::image(fingerprint)).await
    }

    /// Downloads the files of an image to new files and returns those that it has.
    pub async fn export(
        &self,
        client: &Client,
        fingerprint: &str,
        to: &Files,
    ) -> Result<Files, Error> {
        let url = self.url(&paths::image_export(fingerprint));
        let response = client.get(&url).await?;
        let kind = response.headers().get("content-type").and_then(|kind| kind.to_str().ok());
        let Ok(boundary) = multer::parse_boundary(kind.unwrap_or_default()) else {
            save(&url, response.bytes_stream(), &to.metadata).await?;
            return Ok(Files { rootfs: None, ..to.clone() });
        };
        let mut form = Multipart::new(response.bytes_stream(), boundary);
        for path in std::iter::once(&to.metadata).chain(&to.rootfs) {
            let field =
                form.next_field().await.map_err(|error| malformed(&url, &error.to_string()))?;
            let field = field.ok_or_else(|| malformed(&url, "a file of the image is missing"))?;
            save(&url, field, path).await?;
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
async fn save<Data, Failure>(
    url: &str,
    data: impl Stream<Item = Result<Data, Failure>> + Unpin,
    path: &Path,
) -> Result<(), Error>
where
    Data: tokio_util::bytes::Buf,
    Failure: std::error::Error + Send + Sync + 'static,
{
    let mut file = create(path).await?;
    let mut data = StreamReader::new(data.map_err(std::io::Error::other));
    let copied = tokio::io::copy(&mut data, &mut file).await;
    copied.map_err(|error| malformed(url, &error.to_string()))?;
    complete(file, path).await
}
