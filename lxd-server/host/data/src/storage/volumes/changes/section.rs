//! The format of changes, in streams and in journals.
//!
//! A change consists of two fields, each preceded by its length: its description and its data. An empty description ends the
//! section. No change depends on the former contents of its path, so sections can be applied again after a crash.

use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind, Read, Write};

use serde::{Deserialize, Serialize};

use crate::storage::volumes::tree::Attributes;

/// The unit in which files are compared and sent.
pub(crate) const BLOCK_BYTES: u64 = 64 << 10;
/// The size of the largest field. Only extended attributes can exceed it.
const FIELD_BYTES_MAX: u32 = 16 << 20;

/// A change of one path.
pub(crate) struct Change {
    /// The path in the tree, which starts with `.`.
    pub(crate) path: OsString,
    pub(crate) action: Action,
    pub(crate) data: Vec<u8>,
}

/// The kind of a change. Actions that create something first delete the present entry.
#[derive(Serialize, Deserialize)]
pub(crate) enum Action {
    /// Checks that the base has a file or directory. It precedes the first change of each.
    Expect(Expected),
    Remove,
    Directory,
    /// Creates a subvolume on btrfs, and otherwise a directory.
    Subvolume,
    /// Creates a symbolic link, a device, a FIFO or a socket.
    Special(Attributes),
    /// Creates a file of zeros for the following blocks.
    Create {
        size: u64,
    },
    /// Resizes a file and selects it for the following blocks.
    Patch {
        size: u64,
    },
    /// Writes the data of the change, or a hole if it is empty.
    Block {
        offset: u64,
    },
    /// Adds a name to the file that was just created.
    Link {
        original: OsString,
    },
    Attributes(Attributes),
    /// Makes a subvolume read-only. All are writable when a section begins.
    Lock,
}

/// An entry of the base.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Expected {
    Directory,
    File { size: u64 },
}

impl Change {
    /// Returns the path of the present inode that the change modifies, if there is one.
    pub(super) fn modified(&self) -> Option<&OsStr> {
        match &self.action {
            Action::Link { original } => Some(original),
            Action::Expect(_) | Action::Block { .. } => None,
            action if action.deletes_entry() => None,
            _ => Some(&self.path),
        }
    }
}

impl Action {
    /// Returns whether the action creates an entry.
    pub(crate) fn creates_entry(&self) -> bool {
        self.deletes_entry() && !matches!(self, Self::Remove)
    }

    /// Returns whether the action deletes or replaces the entry at its path.
    pub(super) fn deletes_entry(&self) -> bool {
        matches!(
            self,
            Self::Remove
                | Self::Directory
                | Self::Subvolume
                | Self::Special(_)
                | Self::Create { .. }
                | Self::Link { .. }
        )
    }
}

/// Writes a change.
pub(crate) fn write(
    to: &mut dyn Write,
    path: &OsStr,
    action: &Action,
    data: &[u8],
) -> io::Result<()> {
    write_field(to, &postcard::to_stdvec(&(path, action)).map_err(io::Error::other)?)?;
    write_field(to, data)
}

/// Ends a section.
pub(crate) fn end(to: &mut dyn Write) -> io::Result<()> {
    write_field(to, &[])
}

/// Returns the next change, or `None` at the end of a section.
pub(crate) fn read(from: &mut dyn Read) -> io::Result<Option<Change>> {
    let description = read_field(from)?;
    if description.is_empty() {
        return Ok(None);
    }
    let (path, action) = postcard::from_bytes(&description).map_err(io::Error::other)?;
    Ok(Some(Change { path, action, data: read_field(from)? }))
}

/// Returns the length of the block at an offset in a file of this size.
pub(crate) fn block_length(offset: u64, size: u64) -> usize {
    usize::try_from(size.saturating_sub(offset).min(BLOCK_BYTES)).expect("blocks are small")
}

fn write_field(to: &mut dyn Write, field: &[u8]) -> io::Result<()> {
    let length = u32::try_from(field.len()).ok().filter(|length| *length <= FIELD_BYTES_MAX);
    to.write_all(&length.ok_or(ErrorKind::FileTooLarge)?.to_be_bytes())?;
    to.write_all(field)
}

fn read_field(from: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if length > FIELD_BYTES_MAX {
        return Err(ErrorKind::InvalidData.into());
    }
    let mut field = vec![0; length as usize];
    from.read_exact(&mut field).map(|()| field)
}
