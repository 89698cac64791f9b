//! Look-ups at image servers with the simplestreams protocol, such as `images:`.

use shared_api::simplestreams::{self, INDEX, Index, Products};

pub use shared_api::simplestreams::{File, Image};

use super::Error;
use super::download::Client;

/// Returns the newest image of a server with this alias, or the image whose fingerprint begins with `name`.
///
/// `architecture` is LXD's name of it, such as `x86_64`. Aliases may name another one.
pub async fn find(
    client: &Client,
    server: &str,
    name: &str,
    architecture: &str,
) -> Result<Image, Error> {
    let images = list(client, server, architecture).await?;
    simplestreams::find(images, name).ok_or(Error::NotFound)
}

/// Returns all container images of a server. Those for `architecture` also have aliases without it.
pub async fn list(client: &Client, server: &str, architecture: &str) -> Result<Vec<Image>, Error> {
    let server = server.trim_end_matches('/');
    let index: Index = client.json(&format!("{server}/{INDEX}")).await?;
    let mut images = Vec::new();
    for path in index.lists() {
        let list: Products = client.json(&format!("{server}/{path}")).await?;
        images.extend(list.images(server, architecture));
    }
    Ok(images)
}
