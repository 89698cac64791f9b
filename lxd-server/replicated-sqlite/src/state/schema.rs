//! The tables of this crate, and digests of the schema and of the content of all tables.

use crate::sqlite::connection::{Connection, run_blocking};
use crate::sqlite::transcript::hash_row;
use crate::sqlite::tx::Tx;
use crate::types::{Digest, TableHash, Value};
use sqlx::Row;
use std::ops::ControlFlow;

/// The tables of this crate. `_tx` (the committed transactions) and `_floor` (the oldest of each member that still
/// counts) are replicated like any table. `_raft` is this member's own, written when entries are applied.
pub(crate) const TABLES: &str = "
CREATE TABLE _tx (
    node INTEGER NOT NULL, boot INTEGER NOT NULL, sequence INTEGER NOT NULL, attempt INTEGER NOT NULL,
    PRIMARY KEY (node, boot, sequence)
) STRICT, WITHOUT ROWID;
CREATE TABLE _floor (
    node INTEGER PRIMARY KEY, boot INTEGER NOT NULL, oldest INTEGER NOT NULL
) STRICT;
CREATE TABLE _raft (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    applied BLOB NOT NULL, membership BLOB NOT NULL,
    version INTEGER NOT NULL, schema INTEGER NOT NULL, durable INTEGER NOT NULL, removed BLOB NOT NULL
) STRICT;
";

/// Returns the digest of the schema. Two members have the same digest if their schemas are equal.
pub(crate) fn digest(tx: &mut Tx<'_>) -> sqlx::Result<u64> {
    let rows = sqlx::query(
        "SELECT type, name, tbl_name, coalesce(sql, '') FROM sqlite_schema
         WHERE name NOT LIKE 'sqlite_%' AND name != '_raft' ORDER BY type, name",
    );
    let mut hasher = blake3::Hasher::new();
    for row in tx.fetch_all(rows)? {
        for column in 0..4 {
            let text: &str = row.try_get(column)?;
            hasher.update(&(text.len() as u64).to_le_bytes());
            hasher.update(text.as_bytes());
        }
    }
    let [a, b, c, d, e, f, g, h, ..] = *hasher.finalize().as_bytes();
    Ok(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
}

/// Returns the digest of each replicated table, computed from its rows in the order of their keys.
pub(crate) fn hashes(connection: &mut Connection) -> sqlx::Result<Vec<TableHash>> {
    let tables: Vec<String> = connection.tx().fetch_all(sqlx::query_scalar(
        "SELECT name FROM sqlite_schema
         WHERE type = 'table' AND name NOT LIKE 'sqlite_%' AND name != '_raft' ORDER BY name",
    ))?;
    let mut hashes = Vec::with_capacity(tables.len());
    for table in tables {
        let keys = sqlx::query_scalar(
            "SELECT '\"' || replace(name, '\"', '\"\"') || '\"' FROM pragma_table_info(?)
             WHERE pk > 0 ORDER BY pk",
        );
        let keys: Vec<String> = connection.tx().fetch_all(keys.bind(&table))?;
        let name = table.replace('"', "\"\"");
        let order = keys.join(", ");
        let sql = format!("SELECT * FROM \"{name}\" ORDER BY {order}");
        let mut hasher = blake3::Hasher::new();
        let hash = |row: Vec<Value>| {
            hash_row(&mut hasher, &row);
            Ok(ControlFlow::Continue(()))
        };
        run_blocking(|| connection.each(&sql, &[], hash))?;
        let mut hash = Digest::default();
        hash.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        hashes.push(TableHash { table, hash });
    }
    Ok(hashes)
}
