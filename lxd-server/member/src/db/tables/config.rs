//! Server configuration that all members share.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use shared_api::config::Map;
use sqlx::Row;

/// The row with the id of a cluster that was restored or cloned elsewhere. Clients can neither read nor change it.
const COPY: &str = "volatile.copy";

/// Returns all keys that are set.
pub fn all(tx: &mut Tx<'_>) -> Result<Map> {
    let rows = tx.fetch_all(sqlx::query("SELECT key, value FROM config WHERE key != ?").bind(COPY));
    let rows = rows.context("read the configuration")?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// Returns the value of a key.
pub fn get(tx: &mut Tx<'_>, key: &str) -> Result<Option<String>> {
    let value = sqlx::query_scalar("SELECT value FROM config WHERE key = ?").bind(key);
    tx.fetch_optional(value).context("read the configuration")
}

/// Sets the given keys and keeps the others. An empty value unsets its key.
pub fn set(tx: &mut Tx<'_>, changes: &Map) -> Result<()> {
    super::preceding::check_keys(tx, changes)?;
    for (key, value) in changes {
        let change = if value.is_empty() {
            sqlx::query("DELETE FROM config WHERE key = ?").bind(key)
        } else {
            let set = "INSERT INTO config (key, value) VALUES (?, ?)
                ON CONFLICT (key) DO UPDATE SET value = excluded.value";
            sqlx::query(set).bind(key).bind(value)
        };
        tx.execute(change).context("write the configuration")?;
    }
    Ok(())
}

/// Returns the id that distinguishes this cluster from the one that it was restored or cloned from, if that may still exist.
pub fn copy_id(tx: &mut Tx<'_>) -> Result<Option<String>> {
    get(tx, COPY)
}

/// Replaces the [`copy_id`].
pub fn set_copy_id(tx: &mut Tx<'_>, id: &str) -> Result<()> {
    set(tx, &Map::from([(COPY.to_owned(), id.to_owned())]))
}
