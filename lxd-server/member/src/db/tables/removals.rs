//! Servers that were removed from the cluster, and the pools and networks that they still have to delete.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::MemberId;
use jiff::Timestamp;
use sqlx::Row;

/// The removal of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removal {
    /// The fingerprint of the server's certificate.
    pub fingerprint: String,
    /// The former node id.
    pub node: MemberId,
    /// The former name.
    pub name: String,
    /// The time of the removal.
    pub removed_at: Timestamp,
    /// Whether the server was online, so that it cleans up without an administrator.
    pub attended: bool,
    /// The pools and networks of the server, as JSON.
    pub parts: String,
}

/// Records a removal. It replaces an earlier one of the same server.
pub fn insert(tx: &mut Tx<'_>, removal: &Removal) -> Result<()> {
    let insert = "REPLACE INTO removals (fingerprint, node_id, name, removed_at, attended, parts)
        VALUES (?, ?, ?, ?, ?, ?)";
    let insert = sqlx::query(insert)
        .bind(&removal.fingerprint)
        .bind(removal.node)
        .bind(&removal.name)
        .bind(removal.removed_at.to_string())
        .bind(removal.attended)
        .bind(&removal.parts);
    tx.execute(insert).context("record the removal")?;
    Ok(())
}

/// Returns the latest removal of the server with this certificate.
pub fn get(tx: &mut Tx<'_>, fingerprint: &str) -> Result<Option<Removal>> {
    let row =
        "SELECT node_id, name, removed_at, attended, parts FROM removals WHERE fingerprint = ?";
    let row = tx.fetch_optional(sqlx::query(row).bind(fingerprint));
    let Some(row) = row.context("read the removal")? else { return Ok(None) };
    let removed_at: String = row.get(2);
    Ok(Some(Removal {
        fingerprint: fingerprint.to_owned(),
        node: row.get(0),
        name: row.get(1),
        removed_at: removed_at.parse().context("read the time of a removal")?,
        attended: row.get(3),
        parts: row.get(4),
    }))
}
