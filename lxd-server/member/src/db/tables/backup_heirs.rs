//! The instances and volumes that continue those in backups under another id (`backup_heirs`).

use super::{backup_records, backup_targets};
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::VolumeId;
use jiff::Timestamp;
use replicated_sqlite::SqliteRow;
use sqlx::Row;
use std::collections::BTreeMap;

/// The latest continuation of an instance or a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heir {
    pub id: VolumeId,
    /// The time of the restore that has continued the object, or `None` if it has only moved.
    pub restored: Option<Timestamp>,
}

/// Returns the heirs by the former ids.
pub fn list(tx: &mut Tx<'_>) -> Result<BTreeMap<VolumeId, Heir>> {
    let query = sqlx::query("SELECT former, heir, restored FROM backup_heirs");
    let rows = tx.fetch_all(query).context("read the heirs of backups")?;
    let heir =
        |row: &SqliteRow| Heir { id: row.get(1), restored: row.get::<&str, _>(2).parse().ok() };
    Ok(rows.iter().map(|row| (row.get(0), heir(row))).collect())
}

/// Returns the present ids of the volumes that have moved, by their former ones.
pub fn moves(tx: &mut Tx<'_>) -> Result<BTreeMap<VolumeId, VolumeId>> {
    let moved = list(tx)?.into_iter().filter(|(_, heir)| heir.restored.is_none());
    Ok(moved.map(|(former, heir)| (former, heir.id)).collect())
}

/// Gives the backups of a volume and their records to the copy that replaces it in a move.
pub(super) fn follow_move(tx: &mut Tx<'_>, former: VolumeId, new: VolumeId) -> Result<()> {
    if backup_targets::list(tx)?.is_empty() {
        return Ok(());
    }
    backup_records::hand_over(tx, former, new)?;
    insert(tx, former, Heir { id: new, restored: None })
}

/// Records the heir of an object and of those that it has continued.
pub fn insert(tx: &mut Tx<'_>, former: VolumeId, heir: Heir) -> Result<()> {
    let restored = heir.restored.map(|time| time.to_string()).unwrap_or_default();
    for statement in [
        "UPDATE backup_heirs SET heir = ?2, restored = iif(restored = '', ?3, restored) WHERE heir = ?1",
        "INSERT INTO backup_heirs (former, heir, restored) VALUES (?1, ?2, ?3)
        ON CONFLICT DO UPDATE SET heir = ?2, restored = ?3",
    ] {
        let write = sqlx::query(statement).bind(former).bind(heir.id).bind(&restored);
        tx.execute(write).context("store the heir of backups")?;
    }
    Ok(())
}
