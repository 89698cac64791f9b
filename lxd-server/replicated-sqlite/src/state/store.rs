//! The connections to the state database, and their users.

use crate::error::io;
use crate::files;
use crate::sqlite::authorizer::{Author, Authorizer};
use crate::sqlite::connection::{Connection, OpenOptions};
use crate::sqlite::transcript::ORIGIN;
use crate::state::history::History;
use crate::state::progress::{self, Progress};
use crate::state::readers::Readers;
use crate::state::schema;
use crate::types::{NodeId, Value};
use parking_lot::RwLock;
use rusqlite::config::DbConfig;
use std::collections::BTreeSet;
use std::io::Result;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{
    MappedMutexGuard, Mutex, MutexGuard, OwnedMappedMutexGuard, OwnedMutexGuard, watch,
};

/// Size of a connection's page cache. SQLite takes KiB as a negative number. The kernel caches the file, too.
const CACHE: &str = "-1024";

/// The two connections that write. SQLite has a single write lock. Its users take this mutex instead, which is
/// fair and does not poll as SQLite's busy handler does.
pub(crate) struct Writers {
    /// Runs closures and transcripts, and is always rolled back. Foreign keys and triggers are on.
    pub(crate) work: Connection,
    authorizer: Authorizer,
    /// Applies changesets. Foreign keys and triggers are off, because changesets already hold their effects.
    pub(crate) apply: Connection,
}

impl Writers {
    /// Sets the author of the next statements on the working connection, and so their permissions.
    pub(crate) fn set_author(&self, author: Author) {
        self.authorizer.set(author);
    }

    /// Rolls back the transaction on the working connection, if one is open: its last user may have been cancelled.
    pub(crate) fn reset(&mut self) {
        self.set_author(Author::Writer);
        self.work.roll_back();
    }
}

/// The writers, for as long as this is held.
pub(crate) type Owned = OwnedMappedMutexGuard<Option<Writers>, Writers>;

/// A handle to the state database. Clones share it.
#[derive(Clone)]
pub(crate) struct Store(Arc<Inner>);

struct Inner {
    dir: PathBuf,
    generation: AtomicU64,
    writers: Arc<Mutex<Option<Writers>>>,
    readers: RwLock<Readers>,
    progress: watch::Sender<Progress>,
    history: watch::Sender<History>,
    /// The removed members of the progress, for tasks that wait for nothing else.
    removed: watch::Sender<BTreeSet<NodeId>>,
}

impl Store {
    pub(crate) async fn open(dir: &Path, generation: u64) -> Result<Self> {
        let (writers, readers, progress) = connect(&files::state(dir, generation)).await?;
        let inner = Inner {
            dir: dir.to_owned(),
            generation: AtomicU64::new(generation),
            writers: Arc::new(Mutex::new(Some(writers))),
            readers: RwLock::new(readers),
            removed: watch::Sender::new(progress.removed.clone()),
            progress: watch::Sender::new(progress),
            history: watch::Sender::new(History::new()),
        };
        Ok(Self(Arc::new(inner)))
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.0.dir
    }

    /// Returns the generation of the open state database.
    pub(crate) fn generation(&self) -> u64 {
        self.0.generation.load(Ordering::Relaxed)
    }

    pub(crate) fn progress(&self) -> Progress {
        self.0.progress.borrow().clone()
    }

    /// Returns the index of the last applied entry.
    pub(crate) fn index(&self) -> u64 {
        self.0.progress.borrow().index()
    }

    pub(crate) fn history(&self) -> &watch::Sender<History> {
        &self.0.history
    }

    pub(crate) fn set_progress(&self, progress: Progress) {
        let removed = progress.removed.clone();
        self.0.progress.send_replace(progress);
        self.0.removed.send_if_modified(|last| {
            *last != removed && {
                *last = removed;
                true
            }
        });
    }

    /// Waits until a member is removed from the group.
    pub(crate) async fn removed(&self, member: NodeId) {
        // The sender lives in `self`, so this cannot fail.
        let _ = self.0.removed.subscribe().wait_for(|removed| removed.contains(&member)).await;
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Progress> {
        self.0.progress.subscribe()
    }

    /// Waits until the entry at `index` is applied on this member.
    pub(crate) async fn applied(&self, index: u64) {
        // The sender lives in `self`, so this cannot fail.
        let _ = self.watch().wait_for(|progress| progress.index() >= index).await;
    }

    /// Waits for the connections that write. Neither is in a transaction.
    pub(crate) async fn writers(&self) -> Result<MappedMutexGuard<'_, Writers>> {
        let mut guard = MutexGuard::try_map(self.0.writers.lock().await, Option::as_mut)
            .map_err(|_| closed())?;
        // A batch that ended (or was cancelled) still holds SQLite's write lock.
        guard.reset();
        Ok(guard)
    }

    /// Waits for the connections that write, for a user that passes them on.
    pub(crate) async fn owned_writers(&self) -> Result<Owned> {
        let guard = self.0.writers.clone().lock_owned().await;
        let mut owned = OwnedMutexGuard::try_map(guard, Option::as_mut).map_err(|_| closed())?;
        owned.reset();
        Ok(owned)
    }

    pub(crate) fn readers(&self) -> Readers {
        self.0.readers.read().clone()
    }

    /// Switches to another generation. Running readers finish on the old one.
    pub(crate) async fn switch(&self, generation: u64) -> Result<()> {
        let mut slot = self.0.writers.lock().await;
        let (writers, readers, progress) = connect(&files::state(&self.0.dir, generation)).await?;
        let old = slot.replace(writers);
        self.0.generation.store(generation, Ordering::Relaxed);
        let pool = {
            let mut current = self.0.readers.write();
            std::mem::replace(&mut *current, readers)
        };

        // The readers were replaced first, so a cursor of the new history is never used with the old state.
        self.0.history.send_replace(History::new());
        self.set_progress(progress);
        drop(slot);

        // Not awaited, because a long read must not delay the next entries.
        tokio::spawn(close(old, pool));
        Ok(())
    }

    /// Returns the size of the state, in bytes.
    pub(crate) async fn size(&self) -> Result<u64> {
        let mut reader = self.readers().take().await.map_err(io)?;
        let pages = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size";
        let size: i64 = reader.tx().fetch_one(sqlx::query_scalar(pages)).map_err(io)?;
        Ok(size.unsigned_abs())
    }

    /// Moves the content of the -wal into the file. Returns `false` if a reader still needs the state before it.
    pub(crate) async fn checkpoint(&self) -> Result<bool> {
        let options =
            options(&files::state(self.dir(), self.generation())).pragma("busy_timeout", "0");
        let mut connection = Connection::open(&options).map_err(io)?;
        // The checkpoint copies most pages while others write, and the rest while nobody does.
        connection.run_slow("PRAGMA wal_checkpoint(PASSIVE)", &[]).await.map_err(io)?;
        let _writers = self.writers().await?;
        let all = connection.run_slow("PRAGMA wal_checkpoint(TRUNCATE)", &[]).await.map_err(io)?;
        let blocked = all.iter().find_map(|item| item.as_ref().right()?.values.first());
        Ok(matches!(blocked, Some(Value::Integer(0))))
    }

    /// Closes the connections without a checkpoint: the files stay as after a crash.
    pub(crate) async fn close(&self) {
        let writers = self.0.writers.lock().await.take();
        close(writers, self.readers()).await;
    }
}

fn closed() -> std::io::Error {
    io(crate::Error::Stopped)
}

fn options(path: &Path) -> OpenOptions {
    OpenOptions::new(path)
        .pragma("journal_mode", "WAL")
        // Survives a crash of the process. A power cut returns it to an older state, from which Raft continues.
        .pragma("synchronous", "NORMAL")
        .pragma("cache_size", CACHE)
        // `repair` makes checkpoints.
        .pragma("wal_autocheckpoint", "0")
}

async fn connect(path: &Path) -> Result<(Writers, Readers, Progress)> {
    files::create(path, schema::TABLES).await?;
    let options = options(path);
    // Otherwise the undo data of savepoints would go to a file in /tmp, a new one for each large batch.
    let writing = options.clone().pragma("temp_store", "MEMORY");
    let mut apply = Connection::open(&writing.clone().pragma("foreign_keys", "OFF")).map_err(io)?;
    let triggers = DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER;
    apply.inner().set_db_config(triggers, false).map_err(io)?;
    let progress = progress::load(&mut apply.tx())?;
    let mut work = Connection::open(&writing).map_err(io)?;
    for connection in [&apply, &work] {
        let leave = DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE;
        connection.inner().set_db_config(leave, true).map_err(io)?;
    }
    work.execute(ORIGIN).map_err(io)?;
    // Every commit on this connection becomes a rollback, because its changes are only recorded.
    work.inner().commit_hook(Some(|| true)).map_err(io)?;
    let authorizer = Authorizer::install(&work).map_err(io)?;
    let readers = Readers::new(options.read_only());
    Ok((Writers { work, authorizer, apply }, readers, progress))
}

async fn close(writers: Option<Writers>, readers: Readers) {
    readers.close().await;
    if let Some(writers) = writers {
        let _ = writers.work.close();
        let _ = writers.apply.close();
    }
}
