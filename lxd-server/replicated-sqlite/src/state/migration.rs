//! Validation of schema steps: whether SQLite accepts them, and whether changesets would replicate the tables
//! faithfully.

use crate::sqlite::authorizer::Author;
use crate::sqlite::driver::SqliteRow;
use crate::sqlite::tx::Tx;
use crate::state::store::Writers;
use sqlx::Row;
use std::collections::BTreeMap;

/// The columns of each of the application's tables, in order.
type Shape = BTreeMap<String, Vec<Column>>;

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Column {
    name: String,
    kind: String,
    /// Its place in the primary key, from 1; 0 if it is not part of it.
    key: i64,
    nullable: bool,
}

fn shape(tx: &mut Tx<'_>) -> sqlx::Result<Shape> {
    let rows = sqlx::query(
        "SELECT t.name, c.name, c.type, c.pk, c.\"notnull\" FROM pragma_table_list t
         JOIN pragma_table_xinfo(t.name) c
         WHERE t.schema = 'main' AND t.type IN ('table', 'virtual')
           AND t.name NOT LIKE 'sqlite_%' AND t.name NOT LIKE '\\_%' ESCAPE '\\'
         ORDER BY t.name, c.cid",
    );
    let mut shape = Shape::new();
    for row in tx.fetch_all(rows)? {
        let nullable = row.try_get::<i64, _>(4)? == 0;
        let column =
            Column { name: row.try_get(1)?, kind: row.try_get(2)?, key: row.try_get(3)?, nullable };
        shape.entry(row.try_get(0)?).or_default().push(column);
    }
    Ok(shape)
}

/// Tries a schema step and rolls it back. Returns the reason if it cannot be applied.
pub(crate) fn try_step(writers: &mut Writers, sql: &str) -> sqlx::Result<Option<String>> {
    let before = shape(&mut writers.work.tx())?;
    writers.work.begin()?;
    writers.set_author(Author::SchemaStep);
    let result = writers.work.execute(sql);
    writers.set_author(Author::Writer);
    let violation = match result {
        Ok(()) => find_violation(&mut writers.work.tx(), &before),
        Err(error) => Ok(Some(error.to_string())),
    };
    writers.reset();
    if let Some(violation) = violation? {
        return Ok(Some(violation));
    }
    // As it will be applied: without foreign keys and triggers.
    writers.apply.begin()?;
    let result = writers.apply.execute(sql);
    writers.apply.roll_back();
    Ok(result.err().map(|error| error.to_string()))
}

/// Returns the reason if a step removed something, or if changesets would not replicate its tables faithfully.
fn find_violation(tx: &mut Tx<'_>, before: &Shape) -> sqlx::Result<Option<String>> {
    let after = shape(tx)?;
    for (table, columns) in before {
        let kept = after.get(table).is_some_and(|now| now.starts_with(columns));
        if !kept {
            return Ok(Some(format!(
                "table {table} was dropped or lost columns, but schema steps may only add"
            )));
        }
    }
    let tables = sqlx::query(
        "SELECT t.name, t.type, t.strict, t.wr, s.sql FROM pragma_table_list t
         JOIN sqlite_schema s ON s.name = t.name
         WHERE t.schema = 'main' AND t.type IN ('table', 'virtual', 'shadow')
           AND t.name NOT LIKE 'sqlite_%' AND t.name NOT LIKE '\\_%' ESCAPE '\\'",
    );
    for row in tx.fetch_all(tables)? {
        let table: String = row.try_get(0)?;
        let columns = after.get(&table).map_or(&[][..], Vec::as_slice);
        if let Some(violation) = find_table_violation(&row, columns)? {
            return Ok(Some(format!("table {table}: {violation}")));
        }
    }
    Ok(None)
}

fn find_table_violation(row: &SqliteRow, columns: &[Column]) -> sqlx::Result<Option<&'static str>> {
    let kind: &str = row.try_get(1)?;
    let sql: String = row.try_get(4)?;
    if kind != "table" {
        return Ok(Some("virtual tables are not replicated"));
    }
    if row.try_get::<i64, _>(2)? == 0 {
        return Ok(Some("it must be STRICT"));
    }
    let keys: Vec<&Column> = columns.iter().filter(|column| column.key > 0).collect();
    let rowid_key = matches!(keys[..], [key] if key.kind.eq_ignore_ascii_case("INTEGER"));
    let without_rowid = row.try_get::<i64, _>(3)? == 1;
    if !rowid_key && !without_rowid {
        return Ok(Some("it needs an INTEGER PRIMARY KEY, or to be WITHOUT ROWID"));
    }
    // WITHOUT ROWID implies NOT NULL for the key, and SQLite reports it so.
    if !rowid_key && keys.iter().any(|key| key.nullable) {
        return Ok(Some("its PRIMARY KEY may be NULL"));
    }
    let words = sql.to_ascii_uppercase();
    if words.split(|letter: char| !letter.is_ascii_alphabetic()).any(|word| word == "DEFERRABLE") {
        return Ok(Some("deferrable foreign keys are not checked on replicas"));
    }
    Ok(None)
}
