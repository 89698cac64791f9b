//! Images as clients see them.

use super::profiles::Lists;
use super::{find, home};
use host::facts;
use jiff::Timestamp;
use lxd_member::db::tables::images::{self, Image};
use lxd_member::db::tables::projects;
use lxd_member::db::{Database, Tx};
use lxd_member::error::{Error, Result};
use shared_api::download::without_credentials;
use shared_api::images::{Image as View, ImageAlias, ImageSource};
use shared_api::instances::NEVER;

/// Returns the images of a project, sorted by fingerprint.
pub async fn list(db: &Database, project: &str, only_public: bool) -> Result<Vec<View>> {
    let all = db.read(|tx| {
        let home = home(tx, project)?;
        Ok((images::list(tx, home.id)?, Lists::of(tx, project)?))
    });
    let (all, lists) = all.await?;
    let shown = |image: &Image| !only_public || image.public;
    Ok(all.into_iter().filter(shown).map(|image| show(image, &lists)).collect())
}

/// Returns the images of all projects, each with the name of its project.
pub async fn list_all(db: &Database) -> Result<Vec<View>> {
    db.read(|tx| {
        let mut all = Vec::new();
        for project in projects::list(tx)? {
            let lists = Lists::of(tx, &project.name)?;
            let view = |image| View { project: project.name.clone(), ..show(image, &lists) };
            all.extend(images::list(tx, project.id)?.into_iter().map(view));
        }
        Ok(all)
    })
    .await
}

/// Returns the image whose fingerprint begins with a text.
pub async fn get(
    db: &Database,
    project: &str,
    fingerprint: &str,
    only_public: bool,
) -> Result<View> {
    let selector = find::Selector::Fingerprint(fingerprint.to_owned());
    let read =
        |tx: &mut Tx<'_>| Ok(show(find::find(tx, project, &selector)?, &Lists::of(tx, project)?));
    let image = db.read(read).await?;
    match image.public || !only_public {
        true => Ok(image),
        false => Err(Error::not_found("Image not found")),
    }
}

pub(super) fn show(image: Image, lists: &Lists) -> View {
    let aliases = image
        .aliases
        .into_iter()
        .map(|alias| ImageAlias { name: alias.name, description: alias.description });
    View {
        auto_update: image.auto_update,
        properties: image.properties,
        public: image.public,
        expires_at: time(&image.expires),
        profiles: lists.get(image.id),
        aliases: aliases.collect(),
        architecture: facts::architecture_name(image.architecture).to_owned(),
        cached: image.cached,
        filename: image.filename,
        fingerprint: image.fingerprint,
        size: image.size,
        update_source: image.source.map(|source| ImageSource {
            alias: source.alias,
            certificate: source.certificate,
            protocol: source.protocol,
            server: without_credentials(&source.server),
            image_type: String::new(),
        }),
        kind: image.kind.to_string(),
        created_at: time(&image.created),
        last_used_at: time(&image.last_used),
        uploaded_at: time(&image.uploaded),
        project: String::new(),
    }
}

/// Parses a stored time, which is empty for never.
fn time(text: &str) -> Timestamp {
    text.parse().unwrap_or(NEVER)
}
