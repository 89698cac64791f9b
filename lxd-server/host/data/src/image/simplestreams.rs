//! Look-ups at image servers with the simplestreams protocol, such as `images:`.

use shared_api::simplestreams::{INDEX, Index};

pub use shared_api::simplestreams::{Catalog, File, Image};

use super::Error;
use super::download::Client;
use base::limits;

/// Returns the images of a server.
pub async fn catalog(client: &Client, server: &str) -> Result<Catalog, Error> {
    let server = server.trim_end_matches('/');
    let index: Index = client.json(&format!("{server}/{INDEX}")).await?;
    let mut lists = Vec::new();
    let mut bytes_left = limits::IMAGE_CATALOG_BYTES_MAX;
    for path in index.lists() {
        lists.push(client.json_within(&format!("{server}/{path}"), &mut bytes_left).await?);
    }
    Ok(Catalog::new(server, &lists))
}
