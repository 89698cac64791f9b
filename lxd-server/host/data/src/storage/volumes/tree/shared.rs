//! Files that a new tree shares with a volume through hard links. All functions block.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind};
use std::slice;

use rustix::fs::{FileType, OFlags};

use super::listing::Inode;
use super::walk::{Entry, Visitor, walk};
use super::{Tree, holes};
use crate::storage::Error;

/// The names of the files in a tree that may also be in the volume.
#[derive(Default)]
pub(crate) struct Shared(HashMap<Inode, Vec<OsString>>);

impl Shared {
    pub(crate) fn find(tree: &Tree) -> Result<Self, Error> {
        let mut shared = Self::default();
        walk(tree, (), slice::from_mut(&mut shared))?;
        Ok(shared)
    }

    /// Replaces a file by a copy under all of its names in the tree, if it is shared.
    ///
    /// Changing the file in place would save the copy, but a failure halfway would damage the volume.
    pub(crate) fn separate(&mut self, tree: &Tree, path: &OsStr) -> io::Result<()> {
        if self.0.is_empty() {
            return Ok(());
        }

        let Some(original) = tree.find(path)? else { return Ok(()) };
        let Some(names) = self.0.remove(&Inode::of(&original.status()?)) else { return Ok(()) };
        let attributes = original.attributes_with_flags()?;
        let contents = original.open(OFlags::RDONLY)?;

        let file = tree.create_file(&names[0])?.ok_or(ErrorKind::NotFound)?;
        holes::copy(&contents, &file)?;
        names[1..].iter().try_for_each(|name| tree.link(name, &names[0]))?;

        tree.find(&names[0])?.ok_or(ErrorKind::NotFound)?.set_attributes(&attributes).map(drop)
    }
}

impl Visitor for Shared {
    type Parent = ();

    fn visit(&mut self, (): &(), entry: &Entry) -> io::Result<Option<()>> {
        if entry.file_type() == FileType::RegularFile && entry.status.stx_nlink > 1 {
            self.0.entry(Inode::of(&entry.status)).or_default().push(entry.path.into());
        }
        Ok(Some(()))
    }
}
