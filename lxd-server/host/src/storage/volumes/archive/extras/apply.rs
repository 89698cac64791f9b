//! Applies extras to a tree that restic has restored, without following its links. All functions block.
//!
//! Entries that were deleted between the scan and the backup are skipped.

use std::ffi::OsStr;
use std::fs::{self, File, FileTimes};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, OFlags, linkat};

use super::Extra;
use crate::restic::Problems;
use crate::storage::volumes::tree::{Attributes, Tree, holes};

/// The changes to one tree.
pub(crate) struct Repair<'a> {
    pub(crate) tree: &'a Tree,
    /// The files that were written with their holes.
    pub(crate) written: &'a [PathBuf],
    pub(crate) problems: &'a mut Problems,
}

impl Repair<'_> {
    /// Applies an extra, or adds it to the problems. Writable subvolumes already exist.
    pub(crate) fn apply(&mut self, path: &OsStr, extra: Extra) {
        let applied = match extra {
            Extra::Subvolume { .. } if self.tree.has_subvolumes => Ok(()),
            Extra::Subvolume { .. } => Err(io::Error::other("the subvolume is now a directory")),
            Extra::Holes { .. } if self.written.iter().any(|written| written == path) => Ok(()),
            Extra::Holes { .. } => self.punch(path),
            Extra::Attributes(wanted) => self.set_attributes(path, &wanted),
            Extra::Special(wanted) => replace(self.tree, path, |at| wanted.create_special(at))
                .and_then(|_| self.set_attributes(path, &wanted)),
            Extra::Link { original } => self.link(path, &original),
            Extra::Flags(letters) => {
                Err(io::Error::other(format!("the flags of \"chattr +{letters}\" are not set")))
            }
        };
        if let Err(error) = applied {
            self.problems.push(format!("{path:?} was not restored exactly: {error}"));
        }
    }

    fn punch(&self, path: &OsStr) -> io::Result<()> {
        let file = self.tree.find(path)?.filter(|found| found.metadata.is_file());
        file.map_or(Ok(()), |file| holes::punch(&file.open(OFlags::RDWR)?))
    }

    fn set_attributes(&self, path: &OsStr, wanted: &Attributes) -> io::Result<()> {
        let Some(found) = self.tree.find(path)? else { return Ok(()) };
        if found.attributes()? == *wanted {
            return Ok(());
        }
        found.set_attributes(wanted)?;
        if self.tree.find(path)?.ok_or(ErrorKind::NotFound)?.attributes()? == *wanted {
            return Ok(());
        }
        Err(io::Error::other("the storage pool cannot store its time or extended attributes"))
    }

    fn link(&self, path: &OsStr, original: &OsStr) -> io::Result<()> {
        let original = self.tree.find(original)?.ok_or(ErrorKind::NotFound)?;
        // The path of a handle leads to its entry, even if that is a symbolic link.
        let link = |at: &Path| Ok(linkat(CWD, original.path(), CWD, at, AtFlags::SYMLINK_FOLLOW)?);
        replace(self.tree, path, link).map(drop)
    }
}

/// Creates an empty file. Returns `None` if its directory is missing.
pub(crate) fn create_file(tree: &Tree, path: &OsStr) -> io::Result<Option<File>> {
    replace(tree, path, |at| File::options().write(true).create_new(true).mode(0o600).open(at))
}

/// Creates an entry in the place of any other but a directory, and keeps the mtime of the directory that contains it.
fn replace<T>(
    tree: &Tree,
    path: &OsStr,
    create: impl FnOnce(&Path) -> io::Result<T>,
) -> io::Result<Option<T>> {
    let path = Path::new(".").join(path);
    let (parent, name) = path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidFilename)?;
    let Some(parent) = tree.find_directory(parent.as_os_str())? else { return Ok(None) };
    let at = parent.path().join(name);
    match fs::remove_file(&at) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let created = create(&at)?;
    let times = FileTimes::new().set_modified(parent.metadata.modified()?);
    parent.open(OFlags::DIRECTORY)?.set_times(times)?;
    Ok(Some(created))
}
