//! Images of other LXD servers.

use super::import::{Upload, add};
use super::proxies::proxies;
use super::remote::{LOOK_UP_FAILED, Server};
use super::{allowance, fetch, find, home, new_files};
use crate::model::errors::host_error;
use host::image::download::{Client, Progress};
use host::image::lxd::Source;
use lxd_member::context::Context;
use lxd_member::db::tables::images;
use lxd_member::error::{Error, Result};
use lxd_member::tls;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use shared_api::fingerprint::Fingerprint;
use shared_api::images::Image;

/// Returns the fingerprint of an image of another server, and downloads it if necessary.
pub(super) async fn newest(
    ctx: &Context,
    project: &str,
    server: &Server,
    progress: impl FnMut(Progress) + Send,
) -> Result<String> {
    let client = Box::pin(client(ctx, project, server)).await?;
    let source = Source { server: &server.url, secret: &server.secret, project: &server.project };
    let found = source.find(&client, &server.name).await;
    let found = found.map_err(|error| host_error(&error).prefix(LOOK_UP_FAILED))?;
    let kind = found.kind.parse().map_err(|_| Error::invalid("Invalid image type"))?;
    super::require_kind(kind, server.kind)?;
    let fingerprint = found.fingerprint.parse::<Fingerprint>();
    let fingerprint = fingerprint.map_err(|_| Error::invalid("Invalid image fingerprint"))?;
    let found = Image { fingerprint: fingerprint.to_string(), ..found };
    let selector = find::Selector::Fingerprint(found.fingerprint.clone());
    if ctx.db.read(|tx| find::find(tx, project, &selector)).await.is_ok() {
        fetch(ctx, &found.fingerprint, None, progress).await?;
        return Ok(found.fingerprint);
    }
    let allowance = allowance(ctx, project).await?;
    let files = new_files(ctx)?;
    let added = async {
        let files = source.export(&client, &found.fingerprint, &files, &allowance).await;
        let upload = Upload {
            files: files.map_err(host_error)?,
            filename: found.filename.clone(),
            public: false,
            properties: found.properties.clone(),
            aliases: Vec::new(),
            profiles: None,
            fingerprint: found.fingerprint.clone(),
            hashed: None,
        };
        add(ctx, project, upload).await
    };
    let added = added.await;
    fetch::discard(&files);
    added?;
    let described = ctx.db.write_idempotent(|tx| {
        home(tx, project)?;
        let mut image = find::find(tx, project, &selector)?;
        // A secret does not last until the next update.
        (image.cached, image.auto_update) = (true, found.public);
        images::update(tx, &image)?;
        server.source().map_or(Ok(()), |source| images::set_source(tx, image.id, &source))
    });
    described.await?;
    Ok(found.fingerprint)
}

/// Returns a client of a server, which only accepts the certificate of the request if that has one.
async fn client(ctx: &Context, project: &str, server: &Server) -> Result<Client> {
    let proxies = proxies(ctx).await?;
    let reach = server.requester.reach(ctx, project, &server.url).await?;
    let client = match server.certificate.as_str() {
        "" => Client::new(None, proxies, reach).await,
        pem => {
            let certificate = CertificateDer::from_pem_slice(pem.as_bytes());
            let certificate = certificate.map_err(|_| Error::invalid("Invalid certificate"))?;
            let fingerprint = tls::fingerprint(&certificate);
            // A client chooses the server. With its certificate, this member could read all images of this cluster.
            Client::with_tls(tls::pinned_anonymous_client(&fingerprint)?, proxies, reach).await
        }
    };
    client.map_err(host_error)
}
