//! The results of the checks of backups in the repository, where a cluster finds them after the loss of its database.
//!
//! A flaw is only known after the upload, and an append-only server cannot change the tags of a snapshot. A *notice* is
//! therefore a second, empty snapshot without a type. Every backup announces one in its tags, so a missing notice reveals
//! an interrupted run. Earlier releases have announced none, and only written those with a warning.

use super::access::Access;
use super::catalog::{self, MARK};
use base::clock;
use host::restic::{NewSnapshot, Snapshot};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::model::member::cluster_id;
use lxd_workloads::data::exports;
use shared_api::paths::escape;

/// The length to which a warning is cut, because tags are arguments of restic.
const WARNING_CHARS_MAX: usize = 2000;

/// A snapshot with the result of the checks of a backup.
pub(super) struct Notice {
    pub id: String,
    /// The id of the backup.
    pub about: String,
    /// The description of its flaws, or empty.
    pub warning: String,
}

impl Notice {
    /// Returns `None` for any other snapshot.
    pub(super) fn parse(Snapshot { id, tags, .. }: &Snapshot) -> Option<Self> {
        let about = catalog::tag(tags, "about")?;
        Some(Self { id: id.clone(), about, warning: catalog::tag(tags, "warning")? })
    }
}

/// Stores the notice about the backup `id` of an object. The warning of a good backup is empty.
pub(super) async fn store(
    ctx: &Context,
    access: &Access,
    object: i64,
    id: &str,
    warning: &str,
) -> Result<()> {
    let warning = String::from_iter(warning.chars().take(WARNING_CHARS_MAX));
    let mut tags =
        vec![MARK.to_owned(), format!("about={id}"), format!("warning={}", escape(&warning))];
    tags.extend(catalog::series(&cluster_id(ctx), object));

    let empty = exports::unfinished(ctx)?;
    let new = NewSnapshot {
        trees: &[],
        files: empty.path(),
        tags: &tags,
        parent: None,
        time: clock::now(),
    };
    access.repository.store(new, |_| {}).await.map(drop).map_err(|error| access.error(&error))
}
