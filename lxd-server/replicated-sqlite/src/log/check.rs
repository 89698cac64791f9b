//! Reading a log from end to end when it is opened, to make sure that it is complete and undamaged.

use crate::codec::{Ballot, Position, Record, unseal};
use crate::error::{Error, io, is_system_error};
use crate::log::format::{ENTRY, Meta, StateSeal};
use crate::log::high_water_mark::HighWaterMark;
use crate::sqlite::connection::{Connection, run_blocking};
use crate::sqlite::tx::Tx;
use crate::types::{Entry, Value};
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::fs::File;
use std::io::Read;
use std::ops::ControlFlow;
use std::path::Path;

/// Number of entries to keep in memory for members that lag slightly behind.
const TAIL: usize = 256;

/// The content of a log.
pub(super) struct LogSummary {
    pub(super) vote: Option<Ballot>,
    pub(super) purged: Option<Position>,
    /// The last entry, purged or not.
    pub(super) last: Option<Position>,
    pub(super) generation: u64,
    pub(super) boot: u64,
    pub(super) seal: Option<StateSeal>,
    /// Size of all entries, in bytes.
    pub(super) bytes: u64,
    /// The last entries and their sizes, the newest last.
    pub(super) tail: VecDeque<(usize, Entry)>,
}

impl LogSummary {
    pub(super) fn mark(&self) -> HighWaterMark {
        HighWaterMark { vote: self.vote, last: self.last, boot: self.boot, committed: 0 }
    }

    fn add(&mut self, index: u64, body: &[u8]) -> sqlx::Result<()> {
        let record: Record = unseal(ENTRY, body).map_err(unreadable)?;
        let next = self.last.map_or(0, |last| last.index + 1);
        let term = self.last.map_or(0, |last| last.term);
        if index != next || record.at.index != next || record.at.term < term {
            return Err(damaged(&format!("entry {next} is missing")));
        }
        self.last = Some(record.at);
        self.bytes += body.len() as u64;
        if self.tail.len() == TAIL {
            self.tail.pop_front();
        }
        self.tail.push_back((body.len(), record.entry().map_err(unreadable)?));
        Ok(())
    }
}

/// Reads the log.
///
/// # Errors
/// `Lost` if anything in it is damaged; another error if the disk cannot be read.
pub(super) async fn read(connection: &mut Connection) -> Result<LogSummary, Error> {
    contents(connection).await.map_err(lost)
}

/// Checks the part of the header that SQLite would misread as a file that must not be written.
pub(super) fn header(path: &Path) -> Result<(), Error> {
    let mut header = [0; 20];
    let read = File::open(path)?.read_exact(&mut header);
    let versions = [header[18], header[19]];
    if read.is_err() || versions.iter().any(|version| !(1..=2).contains(version)) {
        return Err(Error::Lost("the log is damaged (its header)".to_owned()));
    }
    Ok(())
}

/// Converts an error of opening a log: the log is damaged unless the disk or the system failed.
pub(super) fn lost(error: sqlx::Error) -> Error {
    if is_system_error(&error) {
        return Error::Io(io(error));
    }
    Error::Lost(format!("the log is damaged ({error})"))
}

async fn contents(connection: &mut Connection) -> sqlx::Result<LogSummary> {
    let verdict = connection.check().await?;
    if verdict != "ok" {
        return Err(damaged(&verdict));
    }
    let tx = &mut connection.tx();
    let purged = meta(tx, Meta::Purged)?;
    let mut contents = LogSummary {
        vote: meta(tx, Meta::Vote)?,
        purged,
        last: purged,
        generation: meta(tx, Meta::Generation)?.unwrap_or(0),
        boot: meta(tx, Meta::Boot)?.unwrap_or(0),
        seal: meta::<Option<StateSeal>>(tx, Meta::Seal)?.flatten(),
        bytes: 0,
        tail: VecDeque::new(),
    };
    let add = |row: Vec<Value>| match row.as_slice() {
        [Value::Integer(index), Value::Blob(body)] => {
            contents.add(index.unsigned_abs(), body).map(ControlFlow::Continue)
        }
        _ => Err(damaged("an entry has the wrong type")),
    };
    run_blocking(|| connection.each("SELECT idx, body FROM log ORDER BY idx", &[], add))?;
    Ok(contents)
}

fn meta<T: DeserializeOwned>(tx: &mut Tx<'_>, key: Meta) -> sqlx::Result<Option<T>> {
    let query = sqlx::query_scalar("SELECT value FROM meta WHERE key = ?").bind(key.key());
    let value: Option<Vec<u8>> = tx.fetch_optional(query)?;
    value.map(|value| unseal(key.key(), &value).map_err(unreadable)).transpose()
}

fn unreadable(error: std::io::Error) -> sqlx::Error {
    sqlx::Error::Decode(Box::new(error))
}

fn damaged(reason: &str) -> sqlx::Error {
    sqlx::Error::Protocol(reason.to_owned())
}
