//! Parts of deleted storage pools, networks and instances that still exist on members that were offline.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::MemberId;
use sqlx::Row;

/// Records an action, as JSON, that a member performs when it returns.
pub fn insert(tx: &mut Tx<'_>, node: MemberId, action: &str) -> Result<()> {
    let insert = sqlx::query("INSERT INTO deletions (node_id, action) VALUES (?, ?)");
    tx.execute(insert.bind(node).bind(action)).context("record a deletion").map(drop)
}

/// Returns the ids and actions of a member, oldest first.
pub fn of_member(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<(i64, String)>> {
    let select = sqlx::query("SELECT id, action FROM deletions WHERE node_id = ? ORDER BY id");
    let rows = tx.fetch_all(select.bind(node)).context("read the deletions")?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// Returns the node id of the member for each action.
pub fn members(tx: &mut Tx<'_>) -> Result<Vec<MemberId>> {
    tx.fetch_all(sqlx::query_scalar("SELECT node_id FROM deletions")).context("read the deletions")
}

/// Removes an action that was performed.
pub fn remove(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM deletions WHERE id = ?");
    tx.execute(delete.bind(id)).context("remove a deletion").map(drop)
}
