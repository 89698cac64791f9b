//! The members as chassis of OVN: their names there (`nodes_chassis`).

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use sqlx::Row;
use std::collections::BTreeMap;

/// Returns the names by node id.
pub fn all(tx: &mut Tx<'_>) -> Result<BTreeMap<u64, String>> {
    let rows = tx.fetch_all(sqlx::query("SELECT node_id, name FROM nodes_chassis"));
    let rows = rows.context("read the chassis")?;
    Ok(rows.iter().map(|row| (row.get::<i64, _>(0).cast_unsigned(), row.get(1))).collect())
}

/// Stores the name of a member, if that exists.
pub fn set(tx: &mut Tx<'_>, node: u64, name: &str) -> Result<()> {
    let insert =
        "INSERT OR REPLACE INTO nodes_chassis (node_id, name) SELECT id, ? FROM nodes WHERE id = ?";
    tx.execute(sqlx::query(insert).bind(name).bind(node.cast_signed()))
        .context("store a chassis")?;
    Ok(())
}
