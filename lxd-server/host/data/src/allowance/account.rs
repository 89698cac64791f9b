//! The sum of the files that one project has on this host outside of storage pools.
//!
//! Writers only add to an estimate. The files are measured before a write is rejected, so deletions need no bookkeeping.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

/// The bytes that even an empty file counts, so that the limit also applies to the number of files.
pub(super) const FILE_BYTES_MIN: u64 = 4096;

/// The files of a project, with their limit. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Account(Arc<Mutex<Files>>);

/// The files in a directory whose names begin with a prefix, and all files in such subdirectories.
#[derive(Clone, Debug)]
pub struct Folder {
    pub path: PathBuf,
    pub prefix: &'static str,
}

#[derive(Debug, Default)]
struct Files {
    bytes_max: u64,
    /// At least the bytes of all files.
    estimate: u64,
    folders: Vec<Folder>,
    /// The files outside of these folders, such as unfinished uploads.
    others: BTreeSet<PathBuf>,
}

impl Account {
    /// Sets the limit, and the folders with the stored files of the project.
    pub fn update(&self, bytes_max: u64, folders: Vec<Folder>) {
        let mut files = self.0.lock();
        files.bytes_max = bytes_max;
        files.folders = folders;
        files.estimate = u64::MAX;
    }

    /// Counts a file for as long as it exists.
    pub(super) fn add(&self, path: &Path) {
        self.0.lock().others.insert(path.to_owned());
    }

    /// Counts bytes that are about to be written. Returns `false` if they do not fit.
    pub(super) fn take(&self, bytes: u64) -> bool {
        let mut files = self.0.lock();
        if !files.has_room(bytes) {
            files.measure();
        }

        let fits = files.has_room(bytes);
        if fits {
            files.estimate += bytes;
        }
        fits
    }
}

impl Files {
    fn has_room(&self, bytes: u64) -> bool {
        self.estimate.checked_add(bytes).is_some_and(|sum| sum <= self.bytes_max)
    }

    fn measure(&mut self) {
        let mut stored = BTreeSet::new();
        for Folder { path, prefix } in &self.folders {
            collect(path, prefix, &mut stored);
        }
        self.others.retain(|path| !stored.contains(path) && path.exists());

        let found = stored.iter().chain(&self.others).filter_map(|path| path.metadata().ok());
        self.estimate = found.map(|file| file.len().max(FILE_BYTES_MIN)).sum();
    }
}

/// Adds the files of a [`Folder`], which need not exist.
fn collect(directory: &Path, prefix: &str, files: &mut BTreeSet<PathBuf>) {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    for entry in entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix)) {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            collect(&entry.path(), "", files);
        } else {
            files.insert(entry.path());
        }
    }
}
