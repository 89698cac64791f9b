//! Raft's state machine: applies committed entries, and makes and installs snapshots.

use crate::error::io;
use crate::files;
use crate::log::store::LogStore;
use crate::metrics::Recorder;
use crate::sqlite::changeset::{self, Failure};
use crate::state::progress::{self, Progress};
use crate::state::schema;
use crate::state::snapshot::{self, Builder, Snapshot, SnapshotFile};
use crate::state::store::{Store, Writers};
use crate::types::{Applied, Command, Entry, LogId, Membership, SnapshotMeta, Types};
use futures::{Stream, StreamExt};
use openraft::storage::{
    EntryResponder, RaftLogReader, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine,
};
use openraft::{EntryPayload, OptionalSend};
use std::io::{Error, Result};
use std::sync::Arc;

/// Largest number of entries that share an SQLite transaction.
const BATCH: usize = 32;

/// The Raft node: openraft with this crate's log and state.
pub(crate) type Raft = openraft::Raft<Types, StateMachine>;

/// The state as openraft sees it.
pub(crate) struct StateMachine {
    store: Store,
    log: LogStore,
    metrics: Arc<Recorder>,
}

impl StateMachine {
    pub(crate) fn new(store: Store, log: LogStore, metrics: Arc<Recorder>) -> Self {
        Self { store, log, metrics }
    }

    /// Reconciles the state with this member's own snapshot after a crash. Call it before openraft reads the log.
    ///
    /// A snapshot that is newer than the state is installed. If the state is ahead of the log, openraft purges the log up to
    /// the state, so an older snapshot is replaced. Otherwise, neither would have the entries in between.
    pub(crate) async fn restore(&mut self) -> Result<()> {
        let Some(Snapshot { meta, snapshot }) = snapshot::current(self.store.dir()).await? else {
            return Ok(());
        };
        let applied = self.store.progress().applied;
        if meta.last_log_id > applied {
            return self.install_snapshot(&meta, snapshot).await;
        }
        if meta.last_log_id < applied && self.log.get_log_state().await?.last_log_id < applied {
            self.get_snapshot_builder().await.build_snapshot().await?;
        }
        Ok(())
    }

    /// Applies entries. If this replica turns out to differ from the others, rebuilds it and tries once more.
    async fn apply_batch(&mut self, batch: Vec<EntryResponder<Types>>) -> Result<()> {
        let (entries, responders): (Vec<Entry>, Vec<_>) = batch.into_iter().unzip();
        let applied = match apply_all(&self.store, &self.log, &entries).await {
            Err(error) if error.get_ref().is_some_and(|error| error.is::<Diverged>()) => {
                tracing::error!(%error, "Rebuilding this replica from its snapshot and log");
                self.rebuild().await?;
                apply_all(&self.store, &self.log, &entries).await?
            }
            applied => applied?,
        };
        for (responder, applied) in responders.into_iter().zip(applied) {
            if let Some(responder) = responder {
                responder.send(applied);
            }
        }
        Ok(())
    }

    /// Rebuilds the state up to the last applied entry, from the snapshot and the log.
    async fn rebuild(&mut self) -> Result<()> {
        let dir = self.store.dir().to_owned();
        let generation = self.store.generation() + 1;
        let applied = self.store.progress().index();
        match snapshot::verified(&dir).await? {
            Some(snapshot) => snapshot::unpack(&dir, &snapshot.snapshot, generation).await?,
            None => files::remove(&files::state(&dir, generation)),
        }
        let fresh = Store::open(&dir, generation).await?;
        let mut next = fresh.progress().applied.map_or(0, |id| id.index + 1);
        while next <= applied {
            let entries = self.log.limited_get_log_entries(next, applied + 1).await?;
            let entries = &entries[..entries.len().min(BATCH)];
            if entries.first().is_none_or(|entry| entry.log_id.index != next) {
                return Err(Error::other(format!("entry {next} is no longer in the log")));
            }
            apply_all(&fresh, &self.log, entries).await?;
            next += entries.len() as u64;
        }
        fresh.close().await;
        self.switch(generation, None).await
    }

    /// Switches to another generation of the state, which holds the log up to `upto`.
    async fn switch(&mut self, generation: u64, upto: Option<LogId>) -> Result<()> {
        self.log.switch_state(generation, upto).await?;
        let old = self.store.generation();
        self.store.switch(generation).await?;
        files::remove(&files::state(self.store.dir(), old));
        Ok(())
    }
}

/// Applies entries in a single transaction: all of them or, on an error, none.
async fn apply_all(store: &Store, log: &LogStore, entries: &[Entry]) -> Result<Vec<Applied>> {
    let mut writers = store.writers().await?;
    let mut progress = store.progress();
    writers.apply.begin().map_err(io)?;
    let applied = entries.iter().map(|entry| apply_entry(&mut writers, &mut progress, entry));
    let result = applied.collect::<Result<Vec<_>>>().and_then(|all| {
        progress.durable = log.durable().min(progress.index());
        progress::save(&mut writers.apply.tx(), &progress).map(|()| all)
    });
    match result {
        Ok(all) => {
            writers.apply.commit().await.map_err(io)?;

            // The history comes before the progress, for which writes and linearizable reads wait.
            store.history().send_modify(|history| {
                for (entry, outcome) in entries.iter().zip(&all) {
                    history.add(entry, outcome);
                }
            });
            store.set_progress(progress);
            Ok(all)
        }
        Err(error) => {
            // Raft stops this replica because of the error.
            writers.apply.roll_back();
            Err(error)
        }
    }
}

fn apply_entry(writers: &mut Writers, progress: &mut Progress, entry: &Entry) -> Result<Applied> {
    progress.applied = Some(entry.log_id);
    match &entry.payload {
        EntryPayload::Blank => Ok(Applied::Done),
        EntryPayload::Membership(membership) => {
            progress.set_membership(Membership::new(Some(entry.log_id), membership.clone()));
            Ok(Applied::Done)
        }
        EntryPayload::Normal(command) => {
            apply_command(writers, progress, entry.log_id.index, command)
        }
    }
}

fn apply_command(
    writers: &mut Writers,
    progress: &mut Progress,
    index: u64,
    command: &Command,
) -> Result<Applied> {
    match command {
        Command::Change { base, .. } | Command::Check { base, .. } if *base != progress.version => {
            return Ok(Applied::Stale);
        }
        Command::Ddl { from, .. } if *from != progress.schema => return Ok(Applied::Stale),
        Command::Change { schema, .. } if *schema != progress.digest => {
            return Err(diverged(
                index,
                "the schema differs from the one that the change was made on",
            ));
        }
        Command::Change { changeset, .. } => {
            progress.version = index;
            match changeset::apply(&mut writers.apply, changeset) {
                Ok(()) => {}
                Err(Failure::Conflict) => {
                    return Err(diverged(index, "the change does not match the data"));
                }
                Err(Failure::Storage(error)) => return Err(error),
            }
        }
        Command::Ddl { to, sql, .. } => {
            progress.schema = *to;
            progress.version = index;
            writers.apply.execute(sql).map_err(io)?;
            progress.digest = schema::digest(&mut writers.apply.tx()).map_err(io)?;
        }
        Command::Check { hashes, .. } => {
            let own = schema::hashes(&mut writers.apply).map_err(io)?;
            if let Some(wrong) = hashes.iter().find(|hash| !own.contains(hash)) {
                return Err(diverged(index, &format!("table {} differs", wrong.table)));
            }
        }
        Command::Unknown { kind, .. } => {
            let reason =
                format!("entry {index} has kind {kind}, which this version does not support");
            return Err(Error::other(reason));
        }
    }
    Ok(Applied::Done)
}

/// The error of a replica whose data differs from that of the others, as opposed to a full or failing disk.
#[derive(Debug, thiserror::Error)]
#[error("this replica differs from the others at entry {index}: {reason}")]
struct Diverged {
    index: u64,
    reason: String,
}

fn diverged(index: u64, reason: &str) -> Error {
    Error::other(Diverged { index, reason: reason.to_owned() })
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership)> {
        let progress = self.store.progress();
        Ok((progress.applied, progress.membership))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<()>
    where
        S: Stream<Item = Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let mut batches = entries.ready_chunks(BATCH);
        while let Some(batch) = batches.next().await {
            self.apply_batch(batch.into_iter().collect::<Result<_>>()?).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder::new(self.store.clone(), self.metrics.clone())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<()> {
        // Not over the live file, because SQLite would replay its -wal into the new one.
        let generation = self.store.generation() + 1;
        snapshot::unpack(self.store.dir(), &snapshot, generation).await?;
        self.switch(generation, meta.last_log_id).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>> {
        snapshot::current(self.store.dir()).await
    }
}
