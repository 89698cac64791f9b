//! The operations of the clients: short transactions that conflict, at all members.

use crate::simulation::history::{Effect, Kind, Outcome, Seen};
use crate::{Db, Error, Tx};
use rand::Rng;
use rand::rngs::StdRng;
use sqlx::Row;
use std::collections::BTreeMap;

/// The schema steps of the application. The first one is applied from the beginning.
pub(super) const STEPS: [&str; 5] = [
    "CREATE TABLE registers (key INTEGER PRIMARY KEY, version INTEGER NOT NULL, value INTEGER NOT NULL) STRICT;
     CREATE TABLE effects (key INTEGER NOT NULL, version INTEGER NOT NULL, operation INTEGER NOT NULL,
         value INTEGER, PRIMARY KEY (key, version)) STRICT, WITHOUT ROWID;
     CREATE INDEX effects_operation ON effects (operation);
     CREATE TABLE names (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE) STRICT;
     INSERT INTO names VALUES (1, 'left'), (2, 'right');",
    "ALTER TABLE registers ADD COLUMN note TEXT NOT NULL DEFAULT '';",
    "CREATE TABLE audit (id INTEGER PRIMARY KEY, operation INTEGER NOT NULL) STRICT;
     CREATE TRIGGER audited AFTER INSERT ON effects BEGIN
         INSERT INTO audit (operation) VALUES (new.operation);
     END;",
    "CREATE INDEX registers_value ON registers (value);",
    "UPDATE registers SET note = 'v' || version;",
];

/// The reasons for which a closure stops.
enum Stop {
    Db(Error),
    /// The state is not the expected one.
    Saw(Vec<Seen>),
    OnPurpose,
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Db(error)
    }
}

impl From<sqlx::Error> for Stop {
    fn from(error: sqlx::Error) -> Self {
        Self::Db(error.into())
    }
}

/// Draws an operation.
pub(super) fn draw(rng: &mut StdRng, keys: u8, versions: &BTreeMap<u8, i64>) -> Kind {
    let key = rng.random_range(0..keys);
    let other = rng.random_range(0..keys);
    let value = rng.random_range(0..1000);
    match rng.random_range(0..100) {
        0..20 => Kind::Put { key, value },
        20..45 => Kind::Add { key, by: value % 10 + 1 },
        45..60 => {
            let known = versions.get(&key).copied().unwrap_or(0);
            Kind::PutIf { key, version: known + [0, 0, 0, 1, -1][rng.random_range(0..5)], value }
        }
        60..66 => Kind::Delete { key },
        66..74 if key != other => Kind::Move { from: key, to: other },
        66..76 => Kind::Fail { key },
        76..78 => Kind::Swap,
        78..92 => Kind::Get { key },
        _ => Kind::All,
    }
}

/// Runs an operation on a member. With `keyed`, a repeated operation takes effect only once.
pub(super) async fn run(db: &Db, number: u64, kind: &Kind, keys: u8, keyed: bool) -> Outcome {
    let result = match kind {
        Kind::Get { key } => db.read(|tx| look(tx, vec![*key])).await.map(Outcome::Saw),
        Kind::All => db.read(|tx| look(tx, (0..keys).collect())).await.map(Outcome::Saw),
        _ => db.write(|tx| write(tx, number, kind, keyed)).await.map(Outcome::Wrote),
    };
    match result {
        Ok(outcome) => outcome,
        Err(Stop::Saw(saw)) => Outcome::Saw(saw),
        Err(Stop::OnPurpose) => Outcome::Failed,
        Err(Stop::Db(error)) => match error {
            Error::Unavailable { may_take_effect: true, .. } => Outcome::Unknown,
            // The write may have been committed, but the result was lost.
            Error::Contended | Error::Io(_) => Outcome::Unknown,
            _ => Outcome::Failed,
        },
    }
}

/// Reads the effects of all operations.
pub(super) fn effects(tx: &mut Tx<'_>) -> Result<Vec<Effect>, Error> {
    let rows = sqlx::query("SELECT operation, key, version, value FROM effects");
    let rows = tx.fetch_all(rows)?;
    Ok(rows
        .iter()
        .map(|row| Effect { operation: row.get::<i64, _>(0).unsigned_abs(), seen: seen(row, 1) })
        .collect())
}

fn write(tx: &mut Tx<'_>, number: u64, kind: &Kind, keyed: bool) -> Result<Vec<Seen>, Stop> {
    let number = number.cast_signed();
    if keyed {
        // A repeat at another member finds the effects of the first attempt. (Clients that never repeat skip this, so
        // only the database prevents duplicates.)
        let before = "SELECT key, version, value FROM effects WHERE operation = ? ORDER BY key";
        let before = tx.fetch_all(sqlx::query(before).bind(number))?;
        if !before.is_empty() {
            return Ok(before.iter().map(|row| seen(row, 0)).collect());
        }
    }
    match *kind {
        Kind::Put { key, value } => Ok(vec![set(tx, number, key, Some(value))?]),
        Kind::Add { key, by } => {
            let now = one(tx, key)?;
            Ok(vec![set(tx, number, key, Some(now.value.unwrap_or(0) + by))?])
        }
        Kind::PutIf { key, version, value } => {
            let now = one(tx, key)?;
            if now.version != version {
                return Err(Stop::Saw(vec![now]));
            }
            Ok(vec![set(tx, number, key, Some(value))?])
        }
        Kind::Delete { key } => Ok(vec![set(tx, number, key, None)?]),
        Kind::Move { from, to } => {
            let now = one(tx, from)?;
            let deleted = set(tx, number, from, None)?;
            let created = set(tx, number, to, now.value)?;
            Ok(vec![deleted, created])
        }
        Kind::Fail { key } => {
            set(tx, number, key, Some(-1))?;
            Err(Stop::OnPurpose)
        }
        Kind::Swap => {
            set(tx, number, 0, Some(-2))?;
            for (id, name) in [(1, "aside"), (2, "left"), (1, "right")] {
                let rename = sqlx::query("UPDATE names SET name = ? WHERE id = ?").bind(name);
                tx.execute(rename.bind(id))?;
            }
            Ok(Vec::new())
        }
        Kind::Get { .. } | Kind::All => Ok(Vec::new()),
    }
}

/// Writes the next version of a key.
fn set(tx: &mut Tx<'_>, number: i64, key: u8, value: Option<i64>) -> Result<Seen, Stop> {
    let version = one(tx, key)?.version + 1;
    if let Some(value) = value {
        let write = "INSERT INTO registers (key, version, value) VALUES (?, ?, ?)
                     ON CONFLICT (key) DO UPDATE SET version = excluded.version, value = excluded.value";
        tx.execute(sqlx::query(write).bind(i64::from(key)).bind(version).bind(value))?;
    } else {
        tx.execute(sqlx::query("DELETE FROM registers WHERE key = ?").bind(i64::from(key)))?;
    }
    let note =
        sqlx::query("INSERT INTO effects (key, version, operation, value) VALUES (?, ?, ?, ?)");
    tx.execute(note.bind(i64::from(key)).bind(version).bind(number).bind(value))?;
    Ok(Seen { key, version, value })
}

fn one(tx: &mut Tx<'_>, key: u8) -> Result<Seen, Stop> {
    let row = sqlx::query(
        "SELECT (SELECT coalesce(max(version), 0) FROM effects WHERE key = ?1),
                (SELECT value FROM registers WHERE key = ?1)",
    );
    let row = tx.fetch_one(row.bind(i64::from(key)))?;
    Ok(Seen { key, version: row.get(0), value: row.get(1) })
}

fn look(tx: &mut Tx<'_>, keys: Vec<u8>) -> Result<Vec<Seen>, Stop> {
    let mut all = Vec::with_capacity(keys.len());
    for key in keys {
        all.push(one(tx, key)?);
    }
    Ok(all)
}

/// Returns the key, version and value of a row, starting at a column.
fn seen(row: &crate::sqlite::driver::SqliteRow, first: usize) -> Seen {
    Seen {
        key: u8::try_from(row.get::<i64, _>(first)).expect("keys are small"),
        version: row.get(first + 1),
        value: row.get(first + 2),
    }
}
