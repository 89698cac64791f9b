//! Images of other LXD servers, and secrets with which they read the images of this one.

use super::import::{Upload, add};
use super::proxies::proxies;
use super::remote::{LOOK_UP_FAILED, Server};
use super::{fetch, find, home, new_files};
use crate::model::errors::host_error;
use crate::model::tokens;
use base::clock;
use host::image::download::{Client, Progress};
use host::image::lxd::Source;
use lxd_member::context::Context;
use lxd_member::db::tables::images;
use lxd_member::error::{Error, Result};
use lxd_member::tls;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::json;
use sha2::{Digest, Sha256};
use shared_api::fingerprint::Fingerprint;
use shared_api::images::Image;
use shared_api::operations::Operation;
use subtle::ConstantTimeEq;
use uuid::Uuid;

/// Time for which a secret is valid, in seconds.
const SECRET_LIFETIME: i64 = 3600;

/// Returns the fingerprint of an image of another server, and downloads it if necessary.
pub(super) async fn newest(
    ctx: &Context,
    project: &str,
    server: &Server,
    progress: impl FnMut(Progress) + Send,
) -> Result<String> {
    let client = client(ctx, server).await?;
    let source = Source { server: &server.url, secret: &server.secret, project: &server.project };
    let found = source.find(&client, &server.name).await;
    let found = found.map_err(|error| host_error(&error).prefix(LOOK_UP_FAILED))?;
    super::require_kind(found.kind.parse().map_err(Error::invalid)?, server.kind)?;
    let fingerprint = found.fingerprint.parse::<Fingerprint>().map_err(|_| {
        Error::invalid(format_args!("Invalid image fingerprint {:?}", found.fingerprint))
    })?;
    let found = Image { fingerprint: fingerprint.to_string(), ..found };
    let selector = find::Selector::Fingerprint(found.fingerprint.clone());
    if ctx.db.read(|tx| find::find(tx, project, &selector)).await.is_ok() {
        fetch(ctx, &found.fingerprint, None, progress).await?;
        return Ok(found.fingerprint);
    }
    let files = new_files(ctx)?;
    let added = async {
        let files = source.export(&client, &found.fingerprint, &files).await;
        let upload = Upload {
            files: files.map_err(|error| host_error(&error))?,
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
async fn client(ctx: &Context, server: &Server) -> Result<Client> {
    let proxies = proxies(ctx).await?;
    let client = match server.certificate.as_str() {
        "" => Client::new(None, proxies),
        pem => {
            let certificate = CertificateDer::from_pem_slice(pem.as_bytes());
            let certificate = certificate.map_err(|_| Error::invalid("Invalid certificate"))?;
            let fingerprint = tls::fingerprint(&certificate);
            // A client chooses the server. With its certificate, this member could read all images of this cluster.
            Client::with_tls(tls::pinned_anonymous_client(&fingerprint)?, proxies)
        }
    };
    client.map_err(|error| host_error(&error))
}

/// Creates a secret for an image, with which other servers can read it from every member.
pub async fn create_secret(ctx: &Context, project: &str, fingerprint: &str) -> Result<Operation> {
    let selector = find::Selector::Fingerprint(fingerprint.to_owned());
    let image = ctx.db.read(|tx| find::find(tx, project, &selector)).await?;
    let now = clock::now();
    let expires = now.as_second() + SECRET_LIFETIME;
    let secret = format!("{expires}-{}", sign(ctx, &image.fingerprint, expires));
    let shown = json!({"secret": secret});
    let description = "Image download token".to_owned();
    Ok(Operation { description, ..tokens::operation(ctx, Uuid::new_v4(), now, &shown) })
}

/// Returns whether a request for an image contains a valid secret.
pub fn is_secret(ctx: &Context, fingerprint: &str, secret: &str) -> bool {
    let Some((expires, signature)) = secret.split_once('-') else { return false };
    let expires: i64 = expires.parse().unwrap_or_default();
    let expected = sign(ctx, fingerprint, expires);
    let is_signed = bool::from(expected.as_bytes().ct_eq(signature.as_bytes()));
    is_signed && expires > clock::now().as_second()
}

/// Signs a secret with the key that all members share.
fn sign(ctx: &Context, fingerprint: &str, expires: i64) -> String {
    let public = ctx.tls.public();
    let inner = format!("image {fingerprint} until {expires}");
    let inner = Sha256::new().chain_update(public.secret_key()).chain_update(inner).finalize();
    // The second hash prevents that a signature is extended.
    let outer = Sha256::new().chain_update(public.secret_key()).chain_update(inner).finalize();
    format!("{outer:x}")
}
