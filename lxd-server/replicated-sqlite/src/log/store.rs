//! The log for openraft: a handle to the task that writes the file, and the last entries in memory.
//!
//! All waiting operations (entries, a vote, a truncation) share a transaction, and so a single fdatasync. An append
//! is reported as durable only after that.

use crate::codec::{Ballot, Position, Record, seal, unseal};
use crate::error::io;
use crate::log::check::LogSummary;
use crate::log::file::{self, Extent, Operation};
use crate::log::format::{ENTRY, StateSeal};
use crate::metrics::Recorder;
use crate::types::{Entry, LogId, Types, Vote};
use futures::future::{BoxFuture, Shared};
use futures::stream::{self, Stream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io::Result;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};

/// Number of entries kept in memory for replication. Older ones are read from the file.
const CACHED: usize = 4096;
/// Largest size of those, in bytes.
const CACHED_BYTES: usize = 8 << 20;
/// Largest number of operations that wait for the task.
const QUEUE: usize = 1024;
/// Largest size of a read for replication, in bytes, unless a single entry is larger. It bounds the frames on the
/// wire.
const CHUNK_BYTES: usize = 1 << 20;

/// A handle to the log; clones share it.
#[derive(Clone)]
pub(crate) struct LogStore {
    queue: mpsc::Sender<Operation>,
    memory: Arc<Mutex<Memory>>,
    extent: watch::Receiver<Extent>,
    booted: Shared<BoxFuture<'static, bool>>,
    committed: Arc<AtomicU64>,
}

#[derive(Default)]
struct Memory {
    /// The last entries without gaps, and the size of each.
    tail: BTreeMap<u64, (usize, Entry)>,
    tail_bytes: usize,
    vote: Option<Vote>,
    purged: Option<LogId>,
}

impl Memory {
    fn push(&mut self, bytes: usize, entry: Entry) {
        self.tail_bytes += bytes;
        self.tail.insert(entry.log_id.index, (bytes, entry));
        // The last entry stays, whatever its size, because the log's state is read from it.
        while self.tail.len() > 1 && (self.tail.len() > CACHED || self.tail_bytes > CACHED_BYTES) {
            if let Some((_, (bytes, _))) = self.tail.pop_first() {
                self.tail_bytes -= bytes;
            }
        }
    }

    fn last(&self) -> Option<LogId> {
        self.tail.values().next_back().map(|(_, entry)| entry.log_id).or(self.purged)
    }

    fn keep(&mut self, keep: impl Fn(u64) -> bool) {
        self.tail.retain(|index, _| keep(*index));
        self.tail_bytes = self.tail.values().map(|(bytes, _)| bytes).sum();
    }
}

/// The state in which this member's last process left its files, according to the log.
pub(crate) struct LastRun {
    /// The generation of the live state database.
    pub(crate) generation: u64,
    /// The number of times that the log has been opened, including this one.
    pub(crate) boot: u64,
    /// Index of the log's last entry, purged or not.
    pub(crate) last: u64,
    /// The last entry that was purged.
    pub(crate) purged: Option<LogId>,
    pub(crate) seal: Option<StateSeal>,
}

impl LogStore {
    /// Opens the log in a directory, or creates it.
    ///
    /// # Errors
    /// `Lost` if it is damaged, missing or older than it was.
    pub(crate) async fn open(
        dir: &Path,
        metrics: Arc<Recorder>,
    ) -> std::result::Result<(Self, LastRun), crate::Error> {
        let (file, contents) = file::open(dir).await?;
        let mark = contents.mark();
        let LogSummary { vote, purged, generation, boot, seal, bytes, tail, .. } = contents;
        let boot = boot + 1;
        let purged = purged.map(LogId::from);
        let mut memory = Memory { vote: vote.map(Vote::from), purged, ..Memory::default() };
        for (bytes, entry) in tail {
            memory.push(bytes, entry);
        }
        let extent = watch::Sender::new(Extent { bytes, mark, took: Duration::ZERO });
        let last = extent.borrow().last();
        let seen = extent.subscribe();
        let (queue, operations) = mpsc::channel(QUEUE);
        let committed = file.committed();
        tokio::spawn(file.serve(operations, extent, metrics));
        let (reply, booted) = oneshot::channel();
        queue.send(Operation::Boot(boot, reply)).await.map_err(|_| crate::Error::Stopped)?;
        let booted = booted.map(|done| matches!(done, Ok(Ok(())))).boxed().shared();
        let memory = Arc::new(Mutex::new(memory));
        let log = Self { queue, memory, extent: seen, booted, committed };
        Ok((log, LastRun { generation, boot, last, purged, seal }))
    }

    /// Waits until the number of this start is durable. No transaction may carry it earlier.
    pub(crate) async fn booted(&self) -> std::result::Result<(), crate::Error> {
        if self.booted.clone().await { Ok(()) } else { Err(crate::Error::Stopped) }
    }

    /// Returns the durable part of the log, as it changes.
    pub(crate) fn extent(&self) -> watch::Receiver<Extent> {
        self.extent.clone()
    }

    /// Returns the index of the last durable entry.
    pub(crate) fn durable(&self) -> u64 {
        self.extent.borrow().last()
    }

    /// Returns the position of the last entry, durable or not.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.memory.lock().last()
    }

    /// Closes the file once all queued operations are on disk.
    pub(crate) async fn close(&self) {
        // An error means that it is already closed.
        let _ = self.ask(Operation::Close).await;
    }

    /// Makes another generation of the state the live one, and purges the entries that it holds.
    pub(crate) async fn switch_state(&self, generation: u64, upto: Option<LogId>) -> Result<()> {
        self.ask(|reply| Operation::SwitchState(generation, upto.map(Position::from), reply))
            .await?;
        if let Some(upto) = upto {
            self.remove_purged(upto);
        }
        Ok(())
    }

    /// Stores the seal of the state database, or removes it before the file changes.
    pub(crate) async fn seal(&self, seal: Option<StateSeal>) -> Result<()> {
        self.ask(|reply| Operation::Seal(seal, reply)).await
    }

    fn remove_purged(&self, upto: LogId) {
        let mut memory = self.memory.lock();
        memory.keep(|index| index > upto.index);
        memory.purged = memory.purged.max(Some(upto));
    }

    async fn ask<T>(
        &self,
        operation: impl FnOnce(oneshot::Sender<Result<T>>) -> Operation,
    ) -> Result<T> {
        let (reply, response) = oneshot::channel();
        self.queue.send(operation(reply)).await.map_err(|_| stopped())?;
        response.await.map_err(|_| stopped())?
    }

    /// Returns a range of entries if all of them are in memory, up to `limit` bytes but at least one.
    fn cached(&self, from: u64, until: u64, limit: usize) -> Option<Vec<Entry>> {
        let memory = self.memory.lock();
        let cached_from = memory.tail.keys().next().copied().unwrap_or(u64::MAX);
        if from.max(memory.purged.map_or(0, |id| id.index + 1)) < cached_from {
            return None;
        }
        let mut total = 0;
        let fitting = memory.tail.range(from..until).take_while(|(index, (bytes, _))| {
            total += bytes;
            **index == from || total <= limit
        });
        Some(fitting.map(|(_, (_, entry))| entry.clone()).collect())
    }

    async fn read(&self, from: u64, until: u64, limit: usize) -> Result<Vec<Entry>> {
        if from >= until {
            return Ok(Vec::new());
        }
        if let Some(entries) = self.cached(from, until, limit) {
            return Ok(entries);
        }
        let bodies = self.ask(|reply| Operation::Read { from, until, limit, reply }).await?;
        bodies.iter().map(|body| decode_entry(body)).collect()
    }
}

#[cfg(test)]
impl LogStore {
    /// Returns the last `count` entries of a range that are in memory.
    pub(crate) fn remembered(&self, from: u64, until: u64, count: usize) -> Vec<Entry> {
        let memory = self.memory.lock();
        let newest = memory.tail.range(from..until).rev().take(count);
        let mut entries: Vec<Entry> = newest.map(|(_, (_, entry))| entry.clone()).collect();
        entries.reverse();
        entries
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, until) = bounds(&range);
        self.read(from, until, usize::MAX).await
    }

    /// Reads in pieces, because the entries to apply after a long absence may not fit into memory at once.
    async fn entries_stream<R>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = Result<Entry>> + OptionalSend
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, until) = bounds(&range);
        let pieces = stream::try_unfold((self.clone(), from), move |(log, from)| async move {
            let entries = log.read(from, until, CHUNK_BYTES).await?;
            let next = entries.last().map(|entry| entry.log_id.index + 1);
            Ok::<_, std::io::Error>(next.map(|next| (stream::iter(entries).map(Ok), (log, next))))
        });
        pieces.try_flatten()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>> {
        self.read(start, end, CHUNK_BYTES).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>> {
        Ok(self.memory.lock().vote)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>> {
        let memory = self.memory.lock();
        Ok(LogState { last_purged_log_id: memory.purged, last_log_id: memory.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<()> {
        let index = committed.map_or(0, |id| id.index);
        self.committed.store(index, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the last entry that was known to be committed when the log was last written. Entries up to it are
    /// applied again without asking other members.
    async fn read_committed(&mut self) -> Result<Option<LogId>> {
        let index = self.committed.load(Ordering::Relaxed).min(self.durable());
        if index == 0 {
            return Ok(None);
        }
        let entries = self.read(index, index + 1, usize::MAX).await?;
        Ok(entries.first().map(|entry| entry.log_id))
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<()> {
        self.ask(|reply| Operation::Vote(Ballot::from(*vote), reply)).await?;
        self.memory.lock().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut rows = Vec::new();
        {
            // The entries are readable when this returns, and durable when `flushed` is called.
            let mut memory = self.memory.lock();
            for entry in entries {
                let body = seal(ENTRY, &Record::of(&entry)?)?;
                let at = entry.log_id.into();
                let bytes = body.len();
                memory.push(bytes, entry);
                rows.push((at, body));
            }
        }
        self.queue.send(Operation::Append(rows, flushed)).await.map_err(|_| stopped())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<()> {
        let from = last.map_or(0, |id| id.index + 1);
        self.memory.lock().keep(|index| index < from);
        self.ask(|reply| Operation::Truncate(last.map(Position::from), reply)).await?;
        if self.memory.lock().tail.is_empty() && from > 0 {
            // No entry is left in memory, but the last one must stay known.
            let until = from;
            let limit = usize::MAX;
            let bodies =
                self.ask(|reply| Operation::Read { from: until - 1, until, limit, reply }).await?;
            for body in bodies {
                let entry = decode_entry(&body)?;
                self.memory.lock().push(body.len(), entry);
            }
        }
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> Result<()> {
        self.ask(|reply| Operation::Purge(upto.into(), reply)).await?;
        self.remove_purged(upto);
        Ok(())
    }
}

/// Returns the first index of a range, and the one after the last.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index + 1,
        Bound::Unbounded => 0,
    };
    let until = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    (from, until.min(i64::MAX as u64))
}

fn decode_entry(body: &[u8]) -> Result<Entry> {
    unseal::<Record>(ENTRY, body)?.entry()
}

fn stopped() -> std::io::Error {
    io(crate::Error::Stopped)
}
