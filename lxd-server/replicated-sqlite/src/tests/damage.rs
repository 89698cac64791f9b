//! Tests of flipped bytes, truncated and missing files: a member opens with all its data, or reports that it cannot.
//!
//! `DAMAGE_STRIDE=1` tries every offset of the last pages of each file instead of a sample.

use crate::Error;
use crate::log::store::LogStore;
use crate::state::apply::StateMachine;
use crate::state::repair::{self, Sealer};
use crate::state::schema;
use crate::state::store::Store;
use crate::types::{Command, Entry, LogId, TableHash, Term, Vote};
use openraft::EntryPayload;
use openraft::storage::{
    RaftLogReader, RaftLogStorage, RaftLogStorageExt, RaftSnapshotBuilder, RaftStateMachine,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Size of the end of each file that is damaged, in bytes.
const TAIL: u64 = 3 * 4096;
/// Distance between the damaged offsets, unless the environment sets another.
const STRIDE: usize = 331;

/// A member's directory and its expected content.
struct Image {
    dir: tempfile::TempDir,
    entries: Vec<Entry>,
    vote: Option<Vote>,
    hashes: Vec<TableHash>,
}

/// Creates a directory in memory, if possible, because these tests open thousands of databases.
fn directory() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    let parent = if memory.is_dir() { memory.to_owned() } else { std::env::temp_dir() };
    tempfile::tempdir_in(parent).unwrap()
}

fn entry(index: u64) -> Entry {
    let id = LogId::new(Term::new(1 + index / 10), index);
    let sql = match index {
        0 => return Entry { log_id: id, payload: EntryPayload::Blank },
        1 => "CREATE TABLE t (id INTEGER PRIMARY KEY, text TEXT NOT NULL) STRICT".to_owned(),
        _ => format!("INSERT INTO t VALUES ({index}, '{}')", format!("{index:x}").repeat(40)),
    };
    let from = u32::try_from(index).unwrap() - 1;
    let to = u32::try_from(index).unwrap();
    let payload = EntryPayload::Normal(Command::Ddl { from, to, sql });
    Entry { log_id: id, payload }
}

async fn apply(machine: &mut StateMachine, entries: Vec<Entry>) {
    let entries = futures::stream::iter(entries.into_iter().map(|entry| Ok((entry, None))));
    machine.apply(entries).await.unwrap();
}

async fn hashes(store: &Store) -> Vec<TableHash> {
    schema::hashes(&mut store.writers().await.unwrap().apply).unwrap()
}

fn copy(from: &Path, to: &Path) {
    for file in std::fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

impl Image {
    /// Creates two images of a member with some data: one as after a crash, and one as after closing it.
    async fn pair() -> [Self; 2] {
        let dir = directory();
        let crashed = directory();
        let (mut log, last_run) = LogStore::open(dir.path(), Arc::default()).await.unwrap();
        log.booted().await.unwrap();
        let store = Store::open(dir.path(), last_run.generation).await.unwrap();
        let mut sealer = Sealer::new(store.clone(), log.clone(), None);
        sealer.run().await.unwrap();
        let mut machine = StateMachine::new(store.clone(), log.clone(), Arc::default());
        for index in 0..40 {
            log.blocking_append([entry(index)]).await.unwrap();
            apply(&mut machine, vec![entry(index)]).await;
            if index == 20 {
                machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
                log.purge(entry(12).log_id).await.unwrap();
            }
            if index == 30 {
                sealer.run().await.unwrap();
            }
        }
        let vote = Vote::new(9, 2);
        log.save_vote(&vote).await.unwrap();
        let entries = log.try_get_log_entries(0..40).await.unwrap();
        assert_eq!(entries.len(), 27);
        let hashes = hashes(&store).await;
        copy(dir.path(), crashed.path());
        store.close().await;
        log.close().await;
        let crashed = Self {
            dir: crashed,
            entries: entries.clone(),
            vote: Some(vote),
            hashes: hashes.clone(),
        };
        [crashed, Self { dir, entries, vote: Some(vote), hashes }]
    }

    /// Returns a damaged copy.
    fn copy(&self, damage: impl FnOnce(&Path)) -> tempfile::TempDir {
        let dir = directory();
        copy(self.dir.path(), dir.path());
        damage(dir.path());
        dir
    }

    /// Opens a member's directory and checks that all data exists, or returns the reason why the replica is lost.
    async fn open(&self, dir: &Path) -> Result<(), String> {
        let lost = |error| match error {
            Error::Lost(reason) => reason,
            error => panic!("{error}"),
        };
        let (mut log, last_run) = LogStore::open(dir, Arc::default()).await.map_err(lost)?;
        let opened = self.open_state(dir, &mut log, &last_run).await.map_err(lost);
        assert_eq!(log.read_vote().await.unwrap(), self.vote);
        log.close().await;
        opened
    }

    async fn open_state(
        &self,
        dir: &Path,
        log: &mut LogStore,
        last_run: &crate::log::store::LastRun,
    ) -> Result<(), Error> {
        let entries = log.try_get_log_entries(0..40).await.unwrap();
        assert!(entries.ends_with(&self.entries), "other entries");
        let store = repair::open(dir, log, last_run).await?;
        let mut machine = StateMachine::new(store.clone(), log.clone(), Arc::default());
        machine.restore().await?;
        let next = store.progress().applied.map_or(0, |id| id.index + 1);
        let rest = entries.into_iter().filter(|entry| entry.log_id.index >= next).collect();
        apply(&mut machine, rest).await;
        assert_eq!(hashes(&store).await, self.hashes, "another state");
        store.close().await;
        Ok(())
    }
}

#[allow(clippy::disallowed_methods)] // how thorough a test is
fn stride() -> usize {
    std::env::var("DAMAGE_STRIDE").map_or(STRIDE, |stride| stride.parse().unwrap())
}

/// Returns all files of the directory except SQLite's shared memory, which is never trusted.
fn files(dir: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().file_name().into());
    let mut files: Vec<PathBuf> = files.collect();
    files.retain(|name| !name.to_string_lossy().ends_with("-shm"));
    files.sort();
    files
}

/// Opens a member with a flipped byte, and with a truncated file, at one offset after the other. Returns the number of
/// lost replicas and the number of attempts.
async fn try_offsets(image: &Image, name: &Path) -> (usize, usize) {
    let size = image.dir.path().join(name).metadata().unwrap().len();
    let mut lost = 0;
    let mut all = 0;
    for offset in (size.saturating_sub(TAIL)..size).step_by(stride()) {
        let flip = |dir: &Path| {
            let mut bytes = std::fs::read(dir.join(name)).unwrap();
            bytes[usize::try_from(offset).unwrap()] ^= 1 << (offset % 8);
            std::fs::write(dir.join(name), bytes).unwrap();
        };
        let cut = |dir: &Path| {
            let file = std::fs::File::options().write(true).open(dir.join(name)).unwrap();
            file.set_len(offset).unwrap();
        };
        for dir in [image.copy(flip), image.copy(cut)] {
            lost += usize::from(image.open(dir.path()).await.is_err());
            all += 1;
        }
    }
    (lost, all)
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_files_never_lead_to_wrong_data() {
    for image in Image::pair().await {
        for name in files(image.dir.path()) {
            let (lost, all) = try_offsets(&image, &name).await;
            let name = name.to_string_lossy();
            println!("{name}: {lost} of {all} refused");
            // Only the log has its last writes.
            assert_eq!(lost > 0, name.starts_with("raft.db"), "{name}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_files_are_rebuilt_or_reported() {
    let remove =
        |name: &'static str| move |dir: &Path| std::fs::remove_file(dir.join(name)).unwrap();
    let [crashed, closed] = Image::pair().await;
    for (image, name, missed) in [
        (&closed, "state-0.db", None),
        (&closed, "snapshot.db", None),
        (&closed, "raft.mark", None),
        (&closed, "raft.db", Some("the log is missing")),
        (&crashed, "state-0.db", None),
        (&crashed, "state-0.db-wal", None),
        (&crashed, "snapshot.db", None),
        (&crashed, "raft.db", Some("the log is missing")),
        (&crashed, "raft.db-wal", Some("the log is")),
    ] {
        let opened = image.open(image.copy(remove(name)).path()).await;
        match missed {
            None => opened.unwrap_or_else(|reason| panic!("{name}: {reason}")),
            Some(missed) => assert!(opened.unwrap_err().contains(missed), "{name}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_restored_from_a_copy_is_detected() {
    let [crashed, closed] = Image::pair().await;
    let dir = closed.copy(|_| {});
    let (mut log, _) = LogStore::open(dir.path(), Arc::default()).await.unwrap();
    log.save_vote(&Vote::new(10, 3)).await.unwrap();
    log.close().await;
    std::fs::copy(closed.dir.path().join("raft.db"), dir.path().join("raft.db")).unwrap();
    assert!(closed.open(dir.path()).await.unwrap_err().contains("old"));
    // A truncation by a leader is not an error.
    let dir = crashed.copy(|_| {});
    let (mut log, _) = LogStore::open(dir.path(), Arc::default()).await.unwrap();
    log.truncate_after(Some(entry(30).log_id)).await.unwrap();
    log.close().await;
    LogStore::open(dir.path(), Arc::default()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_damaged_state_is_rebuilt() {
    let [crashed, closed] = Image::pair().await;
    let flip = |dir: &Path| {
        let file = dir.join("state-0.db");
        let mut bytes = std::fs::read(&file).unwrap();
        bytes[5000] ^= 1;
        std::fs::write(file, bytes).unwrap();
    };
    for image in [&crashed, &closed] {
        let kept = image.copy(|_| {});
        let damaged = image.copy(flip);
        for (dir, name) in [(&kept, "state-0.db"), (&damaged, "state-1.db")] {
            image.open(dir.path()).await.unwrap();
            assert!(dir.path().join(name).exists(), "{name}");
        }
    }
    let both = closed.copy(|dir| {
        flip(dir);
        std::fs::remove_file(dir.join("snapshot.db")).unwrap();
    });
    assert!(closed.open(both.path()).await.unwrap_err().contains("the state is lost"));
    // The damaged file is kept.
    assert!(both.path().join("state-0.db").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_ahead_of_the_log_survives_a_power_cut() {
    let dir = directory();
    let (mut log, last_run) = LogStore::open(dir.path(), Arc::default()).await.unwrap();
    log.booted().await.unwrap();
    let store = Store::open(dir.path(), last_run.generation).await.unwrap();
    Sealer::new(store.clone(), log.clone(), None).run().await.unwrap();
    let mut machine = StateMachine::new(store.clone(), log.clone(), Arc::default());
    for index in 0..12 {
        // The other members have the last entry when the process is killed, but this member's disk does not.
        if index < 11 {
            log.blocking_append([entry(index)]).await.unwrap();
        }
        apply(&mut machine, vec![entry(index)]).await;
    }
    let hashes = hashes(&store).await;
    let killed = directory();
    let cut = directory();
    copy(dir.path(), killed.path());
    let (mut log, last_run) = LogStore::open(killed.path(), Arc::default()).await.unwrap();
    let store = repair::open(killed.path(), &log, &last_run).await.unwrap();
    // openraft does the same when it finds the state ahead of the log.
    log.purge(entry(11).log_id).await.unwrap();
    copy(killed.path(), cut.path());
    let wal = cut.path().join(format!("state-{}.db-wal", store.generation()));
    std::fs::File::options().write(true).open(wal).unwrap().set_len(0).unwrap();
    let (log, last_run) = LogStore::open(cut.path(), Arc::default()).await.unwrap();
    let store = repair::open(cut.path(), &log, &last_run).await.unwrap();
    assert_eq!(self::hashes(&store).await, hashes);
}
