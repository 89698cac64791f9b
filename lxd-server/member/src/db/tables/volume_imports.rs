//! The custom volumes that have arrived from an export or another cluster (`storage_volumes_imports`).
//!
//! The imported instances of their former place may attach them by name. A row ends when an instance gives its volume up,
//! because the data is then that of this instance.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::VolumeId;

/// The arrival of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Import {
    /// The id of the volume at its former place. The exports of LXD and of earlier releases have none.
    pub original: Option<VolumeId>,
}

/// Returns the arrival of a volume, unless it was created here or an instance has given it up.
pub fn get(tx: &mut Tx<'_>, id: VolumeId) -> Result<Option<Import>> {
    let select =
        "SELECT nullif(original, 0) FROM storage_volumes_imports WHERE storage_volume_id = ?";
    let found = tx.fetch_optional(sqlx::query_scalar(select).bind(id));
    Ok(found.context("read the import of a volume")?.map(|original| Import { original }))
}

/// Records the arrival of a volume.
pub fn insert(tx: &mut Tx<'_>, id: VolumeId, import: Import) -> Result<()> {
    let insert = "INSERT OR REPLACE INTO storage_volumes_imports VALUES (?, ifnull(?, 0))";
    let insert = sqlx::query(insert).bind(id).bind(import.original);
    tx.execute(insert).context("record the import of a volume").map(drop)
}

/// Forgets the arrival of a volume, if it has one.
pub fn delete(tx: &mut Tx<'_>, id: VolumeId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM storage_volumes_imports WHERE storage_volume_id = ?");
    tx.execute(delete.bind(id)).context("forget the import of a volume").map(drop)
}

/// Gives the arrival of a moved volume to the copy that replaces it.
pub(super) fn follow(tx: &mut Tx<'_>, moved: VolumeId, copy: VolumeId) -> Result<()> {
    get(tx, moved)?.map_or(Ok(()), |import| insert(tx, copy, import))
}
