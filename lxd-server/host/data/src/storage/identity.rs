//! The identity of a local pool: a random id on its disk, which the daemon's directory also records.
//!
//! The record is not in a database, so it needs no quorum, and survives joins and the restore of a backup.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use uuid::Uuid;

use super::health::Failure;
use super::state::STARTS;
use super::volumes::points;
use super::{Error, Pool, dir};

/// The folder with the records in the daemon's directory.
pub const RECORDS: &str = "pool-identities";
/// The file with the id in a pool.
pub(super) const FILE: &str = ".identity";
/// The file while it is written.
pub(super) const UNFINISHED: &str = ".identity.new";
/// The size to which the file is padded. File systems keep smaller files in their metadata, which probes cannot evict.
const SIZE: usize = 8192;

/// The contents of a pool according to the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// At least one volume or replica.
    Data,
    Nothing,
}

/// Returns whether a pool needs [`adopt`], because an earlier release has created it or it was recovered.
pub fn is_missing(pool: &Pool) -> bool {
    !pool.capabilities().is_remote && !record_path(pool).exists()
}

/// Records the identity of a started pool, which receives one if necessary.
pub async fn adopt(pool: &Pool, expected: Expected) -> Result<(), Error> {
    let adopted = STARTS.with(pool, move |pool, _| {
        if !is_missing(pool) {
            return Ok(());
        }

        // Earlier releases created the directories of a pool in an empty mount point.
        if expected == Expected::Data && is_unused(&pool.path()) {
            return Err(Failure::Empty(pool.path()).into());
        }

        // A full pool must stay usable, so that volumes can be deleted.
        if let Err(error) = assign(pool) {
            tracing::debug!(pool = %pool.name, ?error, "A storage pool has no identity yet");
        }
        Ok(())
    });
    adopted.await
}

/// Records the id of a mounted pool, after writing one to a disk that has none.
pub(super) fn assign(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    let directory = File::open(&path).map_err(Error::host("open", &path))?;
    // Earlier releases allowed two pools with one source. Not all file systems can lock directories.
    let _ = directory.lock();

    if let Some(id) = on_disk(&path).map_err(Error::host("read", &path))? {
        return record(pool, &id);
    }

    let id = Uuid::new_v4().to_string();
    mark(&path, &id)?;
    record(pool, &id)
}

/// Gives a pool a new id for the disk at `directory`, so that the former disk is rejected. After a crash in between, the
/// new disk is still blank.
pub(super) fn renew(pool: &Pool, directory: &Path) -> Result<(), Error> {
    let former = recorded(pool)?;
    let id = Uuid::new_v4().to_string();
    record(pool, &id)?;

    let marked = mark(directory, &id);
    match former {
        _ if marked.is_ok() => Ok(()),
        Some(former) => record(pool, &former).and(marked),
        None => forget(pool).and(marked),
    }
}

/// Deletes the record of a pool, if it exists.
pub(super) fn forget(pool: &Pool) -> Result<(), Error> {
    let path = record_path(pool);
    dir::gone(fs::remove_file(&path), &path)
}

/// Returns the id that the disk of a pool must have.
pub(super) fn recorded(pool: &Pool) -> Result<Option<String>, Error> {
    let path = record_path(pool);
    read(&path).map_err(Error::host("read", &path))
}

/// Returns the id of the pool in a directory.
pub(super) fn on_disk(directory: &Path) -> io::Result<Option<String>> {
    read(&directory.join(FILE))
}

/// Returns whether a directory has the recorded id of a pool.
pub(super) fn is_at(pool: &Pool, directory: &Path) -> bool {
    let found = on_disk(directory).ok().flatten();
    found.is_some() && found == recorded(pool).ok().flatten()
}

/// Returns whether a directory has no id, no volumes and no replicas.
fn is_unused(directory: &Path) -> bool {
    let is_empty = |folder: &str| match fs::read_dir(directory.join(folder)) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == ErrorKind::NotFound,
    };
    !directory.join(FILE).exists()
        && ["containers", "custom", points::FOLDER].into_iter().all(is_empty)
}

fn record_path(pool: &Pool) -> PathBuf {
    pool.root.join(RECORDS).join(format!("{}.id", pool.name))
}

fn record(pool: &Pool, id: &str) -> Result<(), Error> {
    dir::make(&pool.root.join(RECORDS), 0o700)?;

    let path = record_path(pool);
    write(&path, &path.with_extension("new"), id).map_err(Error::host("write", &path))
}

fn mark(directory: &Path, id: &str) -> Result<(), Error> {
    let path = directory.join(FILE);
    let padded = format!("{id:SIZE$}");
    write(&path, &directory.join(UNFINISHED), &padded).map_err(Error::host("write", &path))
}

fn read(path: &Path) -> io::Result<Option<String>> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).trim().to_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Replaces a file durably and in one step.
fn write(path: &Path, unfinished: &Path, text: &str) -> io::Result<()> {
    let mut file =
        File::options().write(true).create(true).truncate(true).mode(0o600).open(unfinished)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;

    fs::rename(unfinished, path)?;
    File::open(path.parent().unwrap_or(path))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_former_disk_stays_valid_if_the_new_one_cannot_be_marked() {
        let root = tempfile::tempdir().unwrap();
        let pool = Pool::for_test("one", "dir", root.path());
        renew(&pool, root.path()).unwrap();

        let error = renew(&pool, &root.path().join("missing")).unwrap_err();
        assert!(error.to_string().contains("/missing/"), "{error}");
        assert!(is_at(&pool, root.path()));
    }
}
