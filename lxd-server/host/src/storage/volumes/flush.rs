//! Writes data to disk, so that it survives a power failure, and reports the errors of the disk.
//!
//! Files are flushed before the rename that gives them their name, and the rename before the database lists that name.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::thread;

use rustix::fs::OFlags;

use super::tree::Tree;
use crate::storage::{Error, blocking};

/// The size of a tree above which its whole file system is flushed, because that is faster. System images are smaller.
const ENTRIES_MAX: usize = 100_000;
/// The threads for one tree. Each fsync(2) empties the cache of the disk, and the kernel merges simultaneous requests.
const THREADS_MAX: usize = 32;
/// The entries that justify a thread.
const THREAD_ENTRIES_MIN: usize = 4;

/// Flushes a directory that is not in use, with everything in it. Does not wait for other files of its file system.
pub async fn tree(path: &Path) -> Result<(), Error> {
    let path = path.to_owned();

    blocking(move || {
        let tree = Tree::open(&path, false)?;
        let Some(entries) = list(&tree).map_err(Error::host("read", &path))? else {
            return file_system(&path);
        };

        // Otherwise, each file would need a separate commit of the file system's journal.
        for_each(&tree, &entries, containers::start_writeback)?;
        flush_in_parallel(&tree, &entries)
    })
    .await
}

/// Flushes the names in a directory.
pub async fn directory(path: &Path) -> Result<(), Error> {
    let path = path.to_owned();
    blocking(move || entry(&path)).await
}

/// Flushes a file, or the names in a directory. Blocks.
pub fn entry(path: &Path) -> Result<(), Error> {
    File::open(path).and_then(|file| file.sync_all()).map_err(Error::host("write", path))
}

/// Flushes all files of the file system with this directory, including those of other volumes. Blocks.
pub(in crate::storage) fn file_system(path: &Path) -> Result<(), Error> {
    let flushed = File::open(path).and_then(|folder| Ok(rustix::fs::syncfs(&folder)?));
    flushed.map_err(Error::host("write", path))
}

/// Returns the directories and regular files of a tree, or `None` if there are too many. Links and special files cannot be
/// opened, and reach the disk with their directory.
fn list(tree: &Tree) -> io::Result<Option<Vec<PathBuf>>> {
    let mut pending = vec![PathBuf::from(".")];
    let mut entries = pending.clone();

    while let Some(directory) = pending.pop() {
        let handle = tree.find_directory(directory.as_os_str())?.ok_or(ErrorKind::NotFound)?;

        for entry in fs::read_dir(handle.path())? {
            let entry = entry?;
            let kind = entry.file_type()?;
            let path = directory.join(entry.file_name());

            if kind.is_dir() {
                pending.push(path.clone());
            }
            if kind.is_dir() || kind.is_file() {
                entries.push(path);
            }
            if entries.len() > ENTRIES_MAX {
                return Ok(None);
            }
        }
    }

    Ok(Some(entries))
}

fn flush_in_parallel(tree: &Tree, entries: &[PathBuf]) -> Result<(), Error> {
    let share = entries.len().div_ceil(THREADS_MAX).max(THREAD_ENTRIES_MIN);

    thread::scope(|scope| {
        let mut threads = Vec::new();
        for part in entries.chunks(share) {
            let work = move || for_each(tree, part, |file| file.sync_all());
            let started = thread::Builder::new().spawn_scoped(scope, work);
            threads.push(started.map_err(Error::host("write", &tree.path))?);
        }

        threads.into_iter().try_for_each(|thread| thread.join().expect("a flush does not panic"))
    })
}

fn for_each(
    tree: &Tree,
    entries: &[PathBuf],
    action: fn(File) -> io::Result<()>,
) -> Result<(), Error> {
    for path in entries {
        let done = open(tree, path).and_then(action);
        done.map_err(|error| tree.failed("write", path.as_os_str(), error))?;
    }

    Ok(())
}

fn open(tree: &Tree, path: &Path) -> io::Result<File> {
    tree.find(path.as_os_str())?.ok_or(ErrorKind::NotFound)?.open(OFlags::RDONLY)
}
