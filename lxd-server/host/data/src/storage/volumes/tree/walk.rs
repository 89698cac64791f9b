//! The walk through all entries of a tree, one level of directories after the other. All functions block.
//!
//! Entries that vanish are left out, and a directory that is in use can list a name twice.

use std::ffi::{CStr, OsStr};
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use rustix::fs::{FileType, OFlags, RawDir, Statx};
use rustix::io::Errno;

use super::{TOP, Tree, status};
use crate::storage::Error;

/// The directories of a level that justify a thread.
const THREAD_DIRECTORIES_MIN: usize = 8;
/// The memory for the names that one system call returns.
const NAMES_BYTES: usize = 32 << 10;

/// The work that a walk does for each entry below the top directory.
pub(crate) trait Visitor: Send {
    /// The state that a directory passes to its entries.
    type Parent: Send + Sync;

    /// Handles an entry. The walk enters it if it is a directory and a state is returned.
    fn visit(&mut self, parent: &Self::Parent, entry: &Entry) -> io::Result<Option<Self::Parent>>;

    /// Handles an entry that cannot be examined or entered. By default, the walk fails.
    fn fail(&mut self, _path: &Path, error: io::Error) -> io::Result<()> {
        Err(error)
    }
}

/// An entry during its visit.
pub(crate) struct Entry<'a> {
    pub(crate) directory: &'a File,
    pub(crate) name: &'a CStr,
    /// The path in the tree, which starts with [`TOP`].
    pub(crate) path: &'a Path,
    pub(crate) status: Statx,
}

/// A directory that has not been read yet.
struct Pending<P> {
    path: PathBuf,
    state: P,
}

impl Entry<'_> {
    pub(crate) fn file_type(&self) -> FileType {
        FileType::from_raw_mode(self.status.stx_mode.into())
    }
}

/// Passes each entry to one of the visitors, which run in separate threads. A directory precedes its entries.
pub(crate) fn walk<V: Visitor>(
    tree: &Tree,
    top: V::Parent,
    visitors: &mut [V],
) -> Result<(), Error> {
    let mut level = vec![Pending { path: TOP.into(), state: top }];

    while !level.is_empty() {
        level = read_level(tree, &level, visitors)?;
        level.retain(|directory| !tree.skipped.contains(&directory.path));
    }

    Ok(())
}

/// Visits the entries of some directories, and returns the directories among them.
fn read_level<V: Visitor>(
    tree: &Tree,
    level: &[Pending<V::Parent>],
    visitors: &mut [V],
) -> Result<Vec<Pending<V::Parent>>, Error> {
    let taken = AtomicUsize::new(0);
    let work = &|visitor: &mut V| {
        let mut below = Vec::new();
        while let Some(directory) = level.get(taken.fetch_add(1, Ordering::Relaxed)) {
            let read = read_directory(tree, directory, visitor, &mut below);
            read.map_err(|error| tree.failed("read", directory.path.as_os_str(), error))?;
        }
        Ok::<_, Error>(below)
    };

    let (first, others) = visitors.split_first_mut().expect("a walk has a visitor");
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for visitor in others.iter_mut().take(level.len() / THREAD_DIRECTORIES_MIN) {
            // If a thread cannot start, the others take its share.
            threads.extend(thread::Builder::new().spawn_scoped(scope, move || work(visitor)));
        }

        let mut below = work(first)?;
        for thread in threads {
            below.extend(thread.join().expect("a visitor does not panic")?);
        }
        Ok(below)
    })
}

fn read_directory<V: Visitor>(
    tree: &Tree,
    pending: &Pending<V::Parent>,
    visitor: &mut V,
    below: &mut Vec<Pending<V::Parent>>,
) -> io::Result<()> {
    tree.require_wanted()?;
    let directory = match open(tree, &pending.path) {
        Ok(Some(directory)) => directory,
        Ok(None) => return Ok(()),
        Err(error) => return visitor.fail(&pending.path, error),
    };

    let mut buffer = Vec::with_capacity(NAMES_BYTES);
    let mut names = RawDir::new(&directory, buffer.spare_capacity_mut());
    let mut path = PathBuf::new();
    while let Some(listed) = names.next() {
        let listed = match listed {
            // The directory was deleted.
            Err(Errno::NOENT) => break,
            listed => listed?,
        };
        let name = listed.file_name();
        if name == c"." || name == c".." {
            continue;
        }

        path.clone_from(&pending.path);
        path.push(OsStr::from_bytes(name.to_bytes()));
        match status(&directory, name) {
            Ok(status) => {
                let entry = Entry { directory: &directory, name, path: &path, status };
                let state = visitor.visit(&pending.state, &entry)?;
                if let Some(state) = state.filter(|_| entry.file_type() == FileType::Directory) {
                    below.push(Pending { path: path.clone(), state });
                }
            }
            Err(Errno::NOENT) => {}
            Err(errno) => visitor.fail(&path, errno.into())?,
        }
    }

    Ok(())
}

fn open(tree: &Tree, path: &Path) -> io::Result<Option<File>> {
    let handle = tree.find_directory(path.as_os_str())?;
    handle.map(|handle| handle.open(OFlags::DIRECTORY)).transpose()
}
