//! Writes data to disk, so that it survives a power failure, and reports the errors of the disk.
//!
//! Files are flushed before the rename that gives them their name, and the rename before the database lists that name.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::thread;

use rustix::fs::{FileType, OFlags};

use super::tree::walk::{Entry, Visitor, walk};
use super::tree::{TOP, Tree};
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
        let mut found = [Entries(vec![TOP.into()])];
        walk(&tree, (), &mut found)?;

        let [Entries(entries)] = found;
        if entries.len() > ENTRIES_MAX {
            return file_system(&path);
        }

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

/// The directories and regular files of a tree, until there are too many. Links and special files cannot be opened, and
/// reach the disk with their directory.
struct Entries(Vec<PathBuf>);

impl Visitor for Entries {
    type Parent = ();

    fn visit(&mut self, (): &(), entry: &Entry) -> io::Result<Option<()>> {
        if self.0.len() > ENTRIES_MAX {
            return Ok(None);
        }

        if matches!(entry.file_type(), FileType::Directory | FileType::RegularFile) {
            self.0.push(entry.path.to_owned());
        }
        Ok(Some(()))
    }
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
