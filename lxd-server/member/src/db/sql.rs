//! Direct access of administrators to the databases (`lxd sql`): SQL statements and dumps.
//! Dumps omit the tables of the replication, whose names start with `_`.

use super::{Database, Local, Tx};
use crate::error::{Error, ErrorContext, Result};
use base::id::MemberId;
use replicated_sqlite::{Table, Value};
use serde::{Deserialize, Serialize};
use serde_json::Number;
use shared_api::sql::{Kind, Outcome};
use sqlx::AssertSqlSafe;
use std::fmt::Write;

/// The part of a database to dump.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DumpScope {
    Schema,
    All,
}

/// The query for all rows of LXD's table `raft_nodes`, each as the JSON of a [`RaftNode`].
pub const RAFT_NODES: &str =
    "SELECT json_object('id', id, 'address', address, 'role', role, 'name', name)
    FROM raft_nodes";

/// A member of the replicated database, as a row of LXD's table `raft_nodes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftNode {
    pub id: MemberId,
    pub address: String,
    /// 0 for a voter, 1 for a standby, 2 for a spare.
    pub role: u8,
    pub name: String,
}

/// Runs statements on the replicated database in one transaction.
///
/// # Errors
/// SQLite's message if a statement is invalid or not allowed, such as DDL.
pub async fn execute_global(db: &Database, sql: &str) -> Result<Vec<Outcome>> {
    let tables = db.execute(sql).await.map_err(query_error)?;
    Ok(tables.into_iter().map(outcome).collect())
}

/// Runs statements on the local database in one transaction. They can also read the members of the
/// replicated database from `raft_nodes`, as scripts for LXD do.
///
/// # Errors
/// SQLite's message if a statement is invalid.
pub async fn execute_local(local: &Local, nodes: &[RaftNode], sql: &str) -> Result<Vec<Outcome>> {
    let nodes = serde_json::to_string(nodes).context("encode the database members")?;
    let view = format!(
        "CREATE TEMP VIEW raft_nodes AS
         SELECT value ->> 'id' AS id, value ->> 'address' AS address, value ->> 'role' AS role,
             value ->> 'name' AS name
         FROM json_each('{}')",
        nodes.replace('\'', "''")
    );
    let sql = sql.to_owned();
    let run = move |tx: &mut Tx<'_>| {
        tx.execute_all(&view)?;
        let tables = tx.execute_all(&sql)?;
        tx.execute_all("DROP VIEW temp.raft_nodes")?;
        Ok(tables)
    };
    let tables = local.transaction(run).await?;
    let tables = tables.map_err(|error| query_error(error.into()))?;
    Ok(tables.into_iter().map(outcome).collect())
}

/// Dumps the replicated database from this member's replica, which needs no quorum.
pub async fn dump_global(db: &Database, part: DumpScope) -> Result<String> {
    db.read_local(|tx| dump(tx, part)).await
}

/// Dumps the local database.
pub async fn dump_local(local: &Local, part: DumpScope) -> Result<String> {
    local.transaction(move |tx| Ok(dump(tx, part))).await?.context("use the local database")?
}

fn dump(tx: &mut Tx<'_>, part: DumpScope) -> Result<String> {
    let tables: Vec<(String, String)> = tx
        .fetch_all(sqlx::query_as(
            "SELECT name, sql FROM sqlite_schema
         WHERE type = 'table' AND name NOT GLOB '_*' AND name NOT GLOB 'sqlite_*'
         ORDER BY rowid",
        ))
        .context("read the schema")?;
    let mut text = "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n".to_owned();
    for (name, create) in &tables {
        let _ = writeln!(text, "{create};");
        if part == DumpScope::All {
            rows(tx, name, &mut text)?;
        }
    }
    let others: Vec<String> = tx
        .fetch_all(sqlx::query_scalar(
            "SELECT sql FROM sqlite_schema
         WHERE type <> 'table' AND sql IS NOT NULL AND tbl_name NOT GLOB '_*'
         ORDER BY rowid",
        ))
        .context("read the schema")?;
    for create in others {
        let _ = writeln!(text, "{create};");
    }
    text.push_str("COMMIT;\n");
    Ok(text)
}

/// Writes an `INSERT` statement for each row of a table.
fn rows(tx: &mut Tx<'_>, table: &str, text: &mut String) -> Result<()> {
    let columns: Vec<String> = tx
        .fetch_all(sqlx::query_scalar("SELECT name FROM pragma_table_info(?)").bind(table))
        .context("read the schema")?;
    let values: Vec<_> = columns.iter().map(|column| format!("quote(\"{column}\")")).collect();
    let values = values.join(" || ',' || ");
    let inserts =
        format!("SELECT 'INSERT INTO {table} VALUES(' || {values} || ');' FROM \"{table}\"");
    let inserts: Vec<String> = tx
        .fetch_all(sqlx::query_scalar(AssertSqlSafe(inserts)))
        .context(format_args!("read the table {table}"))?;
    for insert in inserts {
        let _ = writeln!(text, "{insert}");
    }
    Ok(())
}

fn outcome(table: Table) -> Outcome {
    let Table { columns, rows, rows_affected } = table;
    if columns.is_empty() {
        return Outcome { kind: Kind::Exec, columns: None, rows: None, rows_affected };
    }
    let rows = rows.into_iter().map(|row| row.into_iter().map(json).collect()).collect();
    Outcome { kind: Kind::Select, columns: Some(columns), rows: Some(rows), rows_affected }
}

/// Converts a value as LXD does: bytes become text, and whole numbers have no fraction.
fn json(value: Value) -> serde_json::Value {
    match value {
        Value::Null => serde_json::Value::Null,
        Value::Integer(number) => number.into(),
        Value::Real(number) => {
            let text = number.to_string();
            let whole = text.parse::<i64>().map(Number::from).ok();
            let number = whole.or_else(|| Number::from_f64(number));
            number.map_or(text.into(), serde_json::Value::Number)
        }
        Value::Text(text) => text.into(),
        Value::Blob(bytes) => String::from_utf8_lossy(&bytes).into(),
    }
}

/// Returns SQLite's message, or the reason why the database is unavailable.
fn query_error(error: Error) -> Error {
    use replicated_sqlite::Error as Cause;
    let cause = std::error::Error::source(&error).and_then(|cause| cause.downcast_ref());
    match cause {
        Some(Cause::Sql(sqlx::Error::Database(cause))) => {
            Error::invalid(format_args!("Failed to exec query: {}", cause.message()))
        }
        _ => error.prefix("Failed to exec query"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    async fn local() -> (tempfile::TempDir, Local) {
        let dir = tempfile::tempdir().unwrap();
        let local = Local::open(&dir.path().join("local.db")).await.unwrap();
        (dir, local)
    }

    #[tokio::test]
    async fn statements_return_tables_and_counts() {
        let (_dir, local) = local().await;
        let sql = "INSERT INTO config VALUES ('a', 'x'), ('b', 'y'); SELECT * FROM config WHERE key = 'c';
                   SELECT key, NULL, 1.5 AS f, 1.0 AS g, x'4142' AS blob FROM config; DELETE FROM config;";
        let outcomes = execute_local(&local, &[], sql).await.unwrap();
        assert_eq!(
            serde_json::to_value(outcomes).unwrap(),
            json!([
                { "type": "exec", "columns": null, "rows": null, "rows_affected": 2 },
                { "type": "select", "columns": ["key", "value"], "rows": [], "rows_affected": 0 },
                {
                    "type": "select",
                    "columns": ["key", "NULL", "f", "g", "blob"],
                    "rows": [["a", null, 1.5, 1, "AB"], ["b", null, 1.5, 1, "AB"]],
                    "rows_affected": 0,
                },
                { "type": "exec", "columns": null, "rows": null, "rows_affected": 2 },
            ])
        );
        assert_eq!(execute_local(&local, &[], ";").await.unwrap(), []);
    }

    #[tokio::test]
    async fn an_invalid_statement_rolls_back_the_others() {
        let (_dir, local) = local().await;
        let error = execute_local(&local, &[], "INSERT INTO config VALUES ('a', 'x'); bogus").await;
        let expected = "Failed to exec query: near \"bogus\": syntax error";
        assert_eq!(error.unwrap_err().message, expected);
        assert_eq!(local.config().await.unwrap().len(), 0);
    }

    #[tokio::test]
    async fn a_dump_recreates_the_database() {
        let (_dir, first) = local().await;
        let sql =
            "CREATE TABLE t (id INTEGER PRIMARY KEY, r REAL, b BLOB); CREATE INDEX i ON t (r);
                   INSERT INTO t VALUES (1, 0.1, x'00ff'), (2, 1e300, NULL);
                   INSERT INTO config VALUES ('it''s', 'two\nlines')";
        execute_local(&first, &[], sql).await.unwrap();
        let text = dump_local(&first, DumpScope::All).await.unwrap();
        let (_dir, second) = local().await;
        let fresh = dump_local(&second, DumpScope::Schema).await.unwrap();
        assert!(!fresh.contains("_sqlx_migrations") && !fresh.contains("INSERT"), "{fresh}");
        let drop = "DROP TABLE config; DROP TABLE replica; DROP TABLE members; DROP TABLE jobs;
                    DROP TABLE instances";
        execute_local(&second, &[], drop).await.unwrap();
        let body = text.split_once("BEGIN TRANSACTION;").unwrap().1;
        execute_local(&second, &[], body.strip_suffix("COMMIT;\n").unwrap()).await.unwrap();
        assert_eq!(dump_local(&second, DumpScope::All).await.unwrap(), text);
    }
}
