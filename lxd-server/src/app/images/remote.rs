//! Images of servers outside of the cluster.

use super::fetch::Offer;
use super::{fetch, home, view};
use crate::app::model::errors::host_error;
use crate::context::Context;
use crate::db::new_id;
use crate::db::tables::images::{self, Image, Source};
use crate::error::{Error, Kind, Result};
use base::clock;
use host::facts;
use host::image::download::{Client, Progress};
use host::image::simplestreams;

/// An image of a server.
#[derive(Clone, Debug)]
pub struct Server {
    /// Its URL.
    pub url: String,
    pub protocol: String,
    /// PEM, or empty for a server with a certificate of a known authority.
    pub certificate: String,
    /// An alias or a fingerprint.
    pub name: String,
    /// The secret of a private image of an LXD server, or an empty text.
    pub secret: String,
}

/// Returns the fingerprint of an image of a server. The image is downloaded to this member and added to the project if
/// the cluster does not have it.
pub async fn from_server(
    ctx: &Context,
    project: &str,
    server: &Server,
    mut progress: impl FnMut(Progress) + Send,
) -> Result<String> {
    let known = ctx.db.read(|tx| {
        let home = home(tx, project)?;
        images::by_source(tx, home.id, &server.url, &server.name)
    });
    if let Some(fingerprint) = known.await? {
        match fetch(ctx, &fingerprint, None, &mut progress).await {
            // All members that have it are offline.
            Err(error) if error.kind == Kind::Unreachable => {}
            fetched => return fetched.map(|()| fingerprint),
        }
    }
    newest(ctx, project, server, progress).await
}

/// Returns the fingerprint of the newest image that a server has under a name, and downloads it if necessary.
pub(super) async fn newest(
    ctx: &Context,
    project: &str,
    server: &Server,
    progress: impl FnMut(Progress) + Send,
) -> Result<String> {
    if server.protocol == "lxd" {
        return super::lxd::newest(ctx, project, server, progress).await;
    }
    if server.protocol != "simplestreams" {
        let text = format_args!(
            "Image servers with the protocol \"{}\" are not supported",
            server.protocol
        );
        return Err(Error::invalid(text));
    }
    let certificate = Some(&*server.certificate).filter(|text| !text.is_empty());
    let client = Client::new(certificate).map_err(|error| host_error(&error))?;
    let architecture = facts::architecture_name(facts::architecture_id());
    let found = simplestreams::find(&client, &server.url, &server.name, architecture).await;
    let found = found.map_err(|error| {
        let error = host_error(&error);
        error.prefix("Failed getting remote image info: Failed getting image")
    })?;
    let fingerprint = found.fingerprint.to_string();
    let size = found.metadata.size.saturating_add(found.rootfs.size);
    let now = clock::now().to_string();
    let row = &Image {
        id: new_id(),
        size: i64::try_from(size).unwrap_or(i64::MAX),
        cached: true,
        auto_update: true,
        architecture: view::architecture(&found.architecture),
        created: found.created_at.to_string(),
        uploaded: now,
        source: Some(Source {
            server: server.url.clone(),
            protocol: server.protocol.clone(),
            certificate: server.certificate.clone(),
            alias: server.name.clone(),
        }),
        fingerprint: fingerprint.clone(),
        properties: found.properties.clone(),
        ..Image::default()
    };
    let offer = Offer { client: &client, image: &found, project, row };
    fetch(ctx, &fingerprint, Some(&offer), progress).await?;
    Ok(fingerprint)
}
