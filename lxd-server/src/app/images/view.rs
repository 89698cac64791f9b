//! Images as clients see them.

use super::{find, home};
use crate::db::tables::images::{self, Image};
use crate::db::{Database, Tx};
use crate::error::{Error, Result};
use host::facts;
use jiff::Timestamp;
use shared_api::images::{Image as View, ImageAlias, ImageSource};
use shared_api::instances::NEVER;

/// Returns the images of a project, sorted by fingerprint.
pub async fn list(db: &Database, project: &str, only_public: bool) -> Result<Vec<View>> {
    let all = db.read(|tx| {
        let home = home(tx, project)?;
        images::list(tx, home.id)
    });
    let shown = |image: &Image| !only_public || image.public;
    Ok(all.await?.into_iter().filter(shown).map(show).collect())
}

/// Returns the image whose fingerprint begins with a text.
pub async fn get(
    db: &Database,
    project: &str,
    fingerprint: &str,
    only_public: bool,
) -> Result<View> {
    let selector = find::Selector::Fingerprint(fingerprint.to_owned());
    let image = db.read(|tx: &mut Tx<'_>| find::find(tx, project, &selector)).await?;
    match image.public || !only_public {
        true => Ok(show(image)),
        false => Err(Error::not_found("Image not found")),
    }
}

/// Returns LXD's id of an architecture.
pub(super) fn architecture(name: &str) -> i64 {
    facts::architecture_of(name)
}

pub(super) fn show(image: Image) -> View {
    let aliases = image
        .aliases
        .into_iter()
        .map(|alias| ImageAlias { name: alias.name, description: alias.description });
    View {
        auto_update: image.auto_update,
        properties: image.properties,
        public: image.public,
        expires_at: time(&image.expires),
        profiles: vec!["default".to_owned()],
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
            server: source.server,
            image_type: String::new(),
        }),
        kind: "container".to_owned(),
        created_at: time(&image.created),
        last_used_at: time(&image.last_used),
        uploaded_at: time(&image.uploaded),
    }
}

/// Parses a stored time, which is empty for never.
fn time(text: &str) -> Timestamp {
    text.parse().unwrap_or(NEVER)
}
