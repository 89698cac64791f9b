//! Applies extras to a tree that restic has restored, without following its links. All functions block.
//!
//! Entries that were deleted between the scan and the backup are skipped.

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use rustix::fs::OFlags;

use super::Extra;
use crate::restic::Problems;
use crate::storage::volumes::flagged::Flagged;
use crate::storage::volumes::tree::flags::Flags;
use crate::storage::volumes::tree::{Attributes, Tree, holes};

/// The changes to one tree.
pub(crate) struct Repair<'a> {
    pub(crate) tree: &'a Tree,
    /// The files that were written with their holes.
    pub(crate) written: &'a [PathBuf],
    pub(crate) problems: &'a mut Problems,
    /// The properties that no copy between pools keeps either.
    pub(crate) remarks: &'a mut Problems,
    /// The flags that the caller sets after all other extras.
    pub(crate) flagged: &'a mut Flagged,
}

impl Repair<'_> {
    /// Applies an extra, or adds it to the problems or remarks. Writable subvolumes already exist.
    pub(crate) fn apply(&mut self, path: &OsStr, extra: Extra) {
        let is_optional = matches!(extra, Extra::Subvolume { .. });
        let applied = match extra {
            Extra::Subvolume { .. } if self.tree.has_subvolumes => Ok(()),
            Extra::Subvolume { .. } => Err(io::Error::other("the subvolume is now a directory")),
            Extra::Holes { .. } if self.written.iter().any(|written| written == path) => Ok(()),
            Extra::Holes { .. } => self.punch(path),
            Extra::Pieces { .. } => Ok(()),
            Extra::Attributes(wanted) => self.set_attributes(path, &wanted),
            Extra::Special(wanted) => self
                .tree
                .replace(path, |at| wanted.create_special(at))
                .and_then(|_| self.set_attributes(path, &wanted)),
            Extra::Link { original } => self.tree.link(path, &original),
            Extra::Flags(letters) => {
                self.flagged.add(path.as_ref(), Flags::parse(letters.as_bytes()));
                Ok(())
            }
        };
        if let Err(error) = applied {
            let list = if is_optional { &mut self.remarks } else { &mut self.problems };
            list.push(format!("{path:?} was not restored exactly: {error}"));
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
}
