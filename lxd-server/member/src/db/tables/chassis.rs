//! The members as chassis of OVN: their names there (`nodes_chassis`).

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::MemberId;
use sqlx::Row;
use std::collections::BTreeMap;

/// Returns the names by node id.
pub fn all(tx: &mut Tx<'_>) -> Result<BTreeMap<MemberId, String>> {
    let rows = tx.fetch_all(sqlx::query("SELECT node_id, name FROM nodes_chassis"));
    let rows = rows.context("read the chassis")?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// Stores the name of a member, if that exists.
pub fn set(tx: &mut Tx<'_>, node: MemberId, name: &str) -> Result<()> {
    let insert =
        "INSERT OR REPLACE INTO nodes_chassis (node_id, name) SELECT id, ? FROM nodes WHERE id = ?";
    tx.execute(sqlx::query(insert).bind(name).bind(node)).context("store a chassis")?;
    Ok(())
}
