//! The log's file, `raft.db`, and the only task that uses it.

use crate::codec::{Ballot, Position, seal};
use crate::error::{Error, io};
use crate::files;
use crate::log::check::{self, LogSummary, lost};
use crate::log::format::{Meta, SCHEMA, StateSeal};
use crate::log::high_water_mark::{HighWaterMark, MarkFile};
use crate::metrics::Recorder;
use crate::sqlite::connection::{Connection, OpenOptions};
use crate::sqlite::driver::Sqlite;
use crate::types::{Types, Value};
use openraft::storage::IOFlushed;
use sqlx::QueryBuilder;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

/// Largest number of operations that share a transaction.
const BATCH: usize = 256;

type Reply = oneshot::Sender<std::io::Result<()>>;

/// A request to the log's task, which works on them in order.
pub(super) enum Operation {
    Append(Vec<(Position, Vec<u8>)>, IOFlushed<Types>),
    Vote(Ballot, Reply),
    Boot(u64, Reply),
    Seal(Option<StateSeal>, Reply),
    /// Deletes the entries after this one.
    Truncate(Option<Position>, Reply),
    Purge(Position, Reply),
    /// Makes another generation of the state the live one, and purges the entries that it holds.
    SwitchState(u64, Option<Position>, Reply),
    /// Returns entries from `from` until before `until`, up to `limit` bytes but at least one.
    Read {
        from: u64,
        until: u64,
        limit: usize,
        reply: oneshot::Sender<std::io::Result<Vec<Vec<u8>>>>,
    },
    Close(Reply),
}

/// The durable part of the log.
#[derive(Clone, Copy)]
pub(crate) struct Extent {
    /// Size of all entries, in bytes.
    pub(crate) bytes: u64,
    pub(crate) mark: HighWaterMark,
    /// Duration of the last write.
    pub(crate) took: Duration,
}

impl Extent {
    /// Returns the index of the last entry, purged or not.
    pub(crate) fn last(&self) -> u64 {
        self.mark.last.map_or(0, |last| last.index)
    }
}

/// The open file.
pub(super) struct LogFile {
    connection: Connection,
    marks: MarkFile,
    committed: Arc<AtomicU64>,
}

/// Opens or creates the log in a directory, and reads it completely to check it.
///
/// # Errors
/// `Lost` if it is damaged, missing or older than it was.
pub(super) async fn open(dir: &Path) -> Result<(LogFile, LogSummary), Error> {
    let path = files::log(dir);
    if !path.exists() && files::has_member_files(dir)? {
        return Err(Error::Lost("the log is missing".to_owned()));
    }
    files::create(&path, SCHEMA).await?;
    check::header(&path)?;
    let options = OpenOptions::new(path)
        .pragma("locking_mode", "EXCLUSIVE")
        .pragma("journal_mode", "WAL")
        .pragma("synchronous", "FULL")
        // Entries are read from memory. In KiB.
        .pragma("cache_size", "-512")
        .pragma("journal_size_limit", files::WAL_MAX);
    let mut connection = Connection::open(&options).map_err(lost)?;
    let contents = check::read(&mut connection).await?;
    let (marks, mark) = MarkFile::open(&files::high_water_mark(dir)).await?;
    if mark.is_some_and(|mark| mark.is_ahead_of(&contents.mark())) {
        let _ = connection.close();
        return Err(Error::Lost("the log is an old copy, or has lost its end".to_owned()));
    }
    let committed = Arc::new(AtomicU64::new(mark.map_or(0, |mark| mark.committed)));
    Ok((LogFile { connection, marks, committed }, contents))
}

type Done = Box<dyn FnOnce(std::io::Result<()>) + Send>;

impl LogFile {
    /// Returns the index up to which entries are known to be committed. It is stored for the next start.
    pub(super) fn committed(&self) -> Arc<AtomicU64> {
        self.committed.clone()
    }

    /// Serves operations until one of them closes the log, or all handles to it are gone.
    pub(super) async fn serve(
        mut self,
        mut operations: mpsc::Receiver<Operation>,
        extent: watch::Sender<Extent>,
        metrics: Arc<Recorder>,
    ) {
        let mut batch = Vec::new();
        let mut closing = None;
        while closing.is_none() && operations.recv_many(&mut batch, BATCH).await > 0 {
            let mut done: Vec<Done> = Vec::new();
            let mut now = *extent.borrow();
            let mut run = Vec::with_capacity(batch.len());
            for operation in batch.drain(..) {
                match operation {
                    Operation::Close(reply) => closing = Some(reply),
                    // Later ones are dropped, which tells their senders that the log is closed.
                    operation if closing.is_none() => run.push(operation),
                    _ => {}
                }
            }
            let begun = Instant::now();
            let result = self.write(run, &mut done, &mut now).await;
            now.took = begun.elapsed();
            metrics.log_writes.record(now.took);
            if result.is_ok() {
                extent.send_replace(now);
            }
            for done in done {
                done(copy(&result));
            }
        }
        drop(operations);
        let mut mark = extent.borrow().mark;
        mark.committed = self.committed.load(Ordering::Relaxed);
        let marked = self.marks.write(&mark);
        let closed = self.connection.close().map_err(io).and(marked);
        if let Some(reply) = closing {
            let _ = reply.send(closed);
        }
    }

    async fn write(
        &mut self,
        operations: Vec<Operation>,
        done: &mut Vec<Done>,
        extent: &mut Extent,
    ) -> sqlx::Result<()> {
        if operations.is_empty() {
            return Ok(());
        }
        // After a failed step every other operation must still get its response, so errors are kept until the end.
        let mut result = self.lower_mark(&operations, extent.mark);
        result = result.and(self.connection.begin());
        for operation in operations {
            let step = self.run(operation, done, extent);
            result = result.and(step);
        }
        if let Err(error) = result {
            self.connection.roll_back();
            return Err(error);
        }
        self.connection.commit().await?;
        extent.mark.committed = self.committed.load(Ordering::Relaxed);
        Ok(self.marks.write(&extent.mark)?)
    }

    /// Lowers the high-water mark before a truncation, because the mark must never be ahead of the log.
    fn lower_mark(&self, operations: &[Operation], mut mark: HighWaterMark) -> sqlx::Result<()> {
        let cuts = operations.iter().filter_map(|operation| match operation {
            Operation::Truncate(last, _) => Some(*last),
            _ => None,
        });
        let Some(last) = cuts.min_by_key(|last| last.map(|last| last.index)) else { return Ok(()) };
        mark.last = last;
        Ok(self.marks.write_through(&mark)?)
    }

    fn run(
        &mut self,
        operation: Operation,
        done: &mut Vec<Done>,
        extent: &mut Extent,
    ) -> sqlx::Result<()> {
        let mut respond =
            |reply: Reply| done.push(Box::new(move |result| drop(reply.send(result))));
        match operation {
            Operation::Append(rows, flushed) => {
                done.push(Box::new(move |result| flushed.io_completed(result)));
                extent.bytes += rows.iter().map(|(_, body)| body.len() as u64).sum::<u64>();
                extent.mark.last = rows.last().map(|(at, _)| *at).or(extent.mark.last);
                self.insert(&rows)
            }
            Operation::Vote(vote, reply) => {
                respond(reply);
                extent.mark.vote = Some(vote);
                self.set(Meta::Vote, &vote)
            }
            Operation::Boot(boot, reply) => {
                respond(reply);
                extent.mark.boot = boot;
                self.set(Meta::Boot, &boot)
            }
            Operation::Seal(seal, reply) => {
                respond(reply);
                self.set(Meta::Seal, &seal)
            }
            Operation::Truncate(last, reply) => {
                respond(reply);
                extent.mark.last = last;
                let from = last.map_or(0, |last| last.index + 1);
                self.delete("DELETE FROM log WHERE idx >= ? RETURNING length(body)", from, extent)
            }
            Operation::Purge(upto, reply) => {
                respond(reply);
                self.purge(upto, extent)
            }
            Operation::SwitchState(generation, purged, reply) => {
                respond(reply);
                self.set(Meta::Generation, &generation)?;
                purged.map_or(Ok(()), |upto| self.purge(upto, extent))
            }
            Operation::Read { from, until, limit, reply } => {
                let _ = reply.send(self.read(from, until, limit).map_err(io));
                Ok(())
            }
            Operation::Close(_) => Ok(()),
        }
    }

    fn insert(&mut self, rows: &[(Position, Vec<u8>)]) -> sqlx::Result<()> {
        for rows in rows.chunks(64) {
            let mut query = QueryBuilder::<Sqlite>::new("INSERT INTO log ");
            query.push_values(rows, |mut row, (at, body)| {
                row.push_bind(signed(at.index)).push_bind(body.clone());
            });
            self.connection.tx().execute(query.build())?;
        }
        Ok(())
    }

    fn purge(&mut self, upto: Position, extent: &mut Extent) -> sqlx::Result<()> {
        let sql = "DELETE FROM log WHERE idx <= ? RETURNING length(body)";
        self.delete(sql, upto.index, extent)?;
        if extent.last() <= upto.index {
            extent.mark.last = Some(upto);
        }
        self.set(Meta::Purged, &upto)
    }

    fn delete(&mut self, sql: &'static str, index: u64, extent: &mut Extent) -> sqlx::Result<()> {
        let query = sqlx::query_scalar(sql).bind(signed(index));
        let deleted: Vec<i64> = self.connection.tx().fetch_all(query)?;
        let deleted = deleted.iter().map(|bytes| bytes.unsigned_abs()).sum();
        extent.bytes = extent.bytes.saturating_sub(deleted);
        Ok(())
    }

    fn read(&mut self, from: u64, until: u64, limit: usize) -> sqlx::Result<Vec<Vec<u8>>> {
        let sql = "SELECT body FROM log WHERE idx >= ? AND idx < ? ORDER BY idx";
        let range = [Value::Integer(signed(from)), Value::Integer(signed(until))];
        let mut bodies = Vec::new();
        let mut total = 0usize;
        self.connection.each(sql, &range, |row| {
            for body in row {
                let Value::Blob(body) = body else { continue };
                total = total.saturating_add(body.len());
                if !bodies.is_empty() && total > limit {
                    return Ok(ControlFlow::Break(()));
                }
                bodies.push(body);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(bodies)
    }

    fn set(&mut self, key: Meta, value: &impl serde::Serialize) -> sqlx::Result<()> {
        let value = seal(key.key(), value)?;
        let query = sqlx::query("REPLACE INTO meta VALUES (?, ?)").bind(key.key()).bind(value);
        self.connection.tx().execute(query).map(drop)
    }
}

/// Copies the result of a transaction, for each of its operations.
fn copy(result: &sqlx::Result<()>) -> std::io::Result<()> {
    match result {
        Ok(()) => Ok(()),
        Err(error) => Err(std::io::Error::other(error.to_string())),
    }
}

/// Converts an index. SQLite's integers are signed, and log indexes never reach the sign.
fn signed(index: u64) -> i64 {
    i64::try_from(index).unwrap_or(i64::MAX)
}
