//! The entries of a volume that have [flags], which `cp`, `tar` and restic lose.
//!
//! Their list accompanies the files, and is applied last, because protected files can no longer be changed.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::changes::incomplete::Incomplete;
use super::subvolume;
use super::tree::flags::{self, Flags};
use super::tree::walk::{Entry, Visitor, walk};
use super::tree::{TOP, Tree};
use crate::storage::{Error, blocking};

/// The threads of a search.
const THREADS: usize = 4;

/// A list of records, each with letters, a space, a path and a zero. Exports store it, so the format never changes.
#[derive(Default)]
pub(crate) struct Flagged(pub(crate) Vec<u8>);

impl Flagged {
    /// Searches a volume, which may be in use.
    pub(crate) async fn find(volume: &Path) -> Result<Self, Error> {
        let volume = volume.to_owned();
        blocking(move || Self::find_in(&Tree::open(&volume, false)?)).await
    }

    /// Like [`Self::find`], but blocks.
    pub(crate) fn find_in(tree: &Tree) -> Result<Self, Error> {
        let mut shares: [Self; THREADS] = Default::default();
        let top = Flags::read(&tree.root).map_err(Error::host("read", &tree.path))?;
        shares[0].add(TOP.as_ref(), top);

        walk(tree, (), &mut shares)?;
        Ok(Self(shares.map(|share| share.0).concat()))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the records without their zeros.
    pub(crate) fn records(&self) -> impl Iterator<Item = &[u8]> {
        self.0.split(|byte| *byte == 0).filter(|record| !record.is_empty())
    }

    pub(crate) fn add(&mut self, path: &Path, flags: Flags) {
        if flags != Flags::NONE {
            let letters = flags.letters();
            self.0.extend([letters.as_bytes(), b" ", path.as_os_str().as_bytes(), b"\0"].concat());
        }
    }

    /// Sets the flags in a volume. Missing entries are skipped, and links are not followed.
    ///
    /// # Errors
    /// [`Error::LostAttributes`] names the entries whose flags the file system cannot store.
    pub(crate) async fn apply(self, volume: &Path) -> Result<(), Error> {
        if self.is_empty() {
            return Ok(());
        }

        let volume = volume.to_owned();
        blocking(move || self.apply_in(&Tree::open(&volume, false)?)).await
    }

    /// Like [`Self::apply`], but blocks.
    pub(crate) fn apply_in(&self, tree: &Tree) -> Result<(), Error> {
        let mut incomplete = Incomplete::default();

        for (path, flags) in self.entries() {
            let failed = |error| tree.failed("set the flags of", path.as_os_str(), error);
            if let Some(found) = tree.find(path.as_os_str()).map_err(failed)? {
                incomplete.update(path, flags.store(&found.descriptor).map_err(failed)?);
            }
        }

        incomplete.reject()
    }

    fn entries(&self) -> impl Iterator<Item = (&Path, Flags)> {
        self.records().filter_map(|record| {
            let space = record.iter().position(|byte| *byte == b' ')?;
            let path = Path::new(OsStr::from_bytes(&record[space + 1..]));
            Some((path, Flags::parse(&record[..space])))
        })
    }
}

impl Visitor for Flagged {
    type Parent = ();

    fn visit(&mut self, (): &(), entry: &Entry) -> io::Result<Option<()>> {
        self.add(entry.path, Flags::of(&entry.status));
        Ok(Some(()))
    }
}

/// Lifts all protections in a directory for work that changes each file, such as its owner. Blocks.
pub(crate) fn while_all_lifted(
    directory: &Path,
    work: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let tree = Tree::open(directory, false).map_err(io::Error::other)?;
    let flagged = Flagged::find_in(&tree).map_err(io::Error::other)?;

    let lifted = flagged.entries().try_for_each(|(path, _)| lift(&tree, path));
    let result = lifted.and_then(|()| work());
    result.and(flagged.apply_in(&tree).map_err(io::Error::other))
}

/// Removes the protections beside the root file system of an instance, where the daemon writes. Blocks.
pub(super) fn lift_beside_rootfs(volume: &Path) -> Result<(), Error> {
    let rootfs = Path::new(TOP).join("rootfs");
    let mut tree = Tree::open(volume, false)?;
    tree.skipped.insert(rootfs.clone());

    for (path, _) in Flagged::find_in(&tree)?.entries().filter(|(path, _)| *path != rootfs) {
        lift(&tree, path)
            .map_err(|error| tree.failed("set the flags of", path.as_os_str(), error))?;
    }
    Ok(())
}

/// Lifts the protections of a volume's top directory, if it exists, for work that renames it. Blocks.
pub(super) fn while_movable(
    volume: &Path,
    work: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    match flags::open(volume) {
        Ok(top) if Flags::read(&top)?.protect() => {
            subvolume::while_writable(volume, || flags::while_lifted(&top, work))
        }
        _ => work(),
    }
}

fn lift(tree: &Tree, path: &Path) -> io::Result<()> {
    tree.find(path.as_os_str())?.map_or(Ok(()), |found| flags::lift(&found.descriptor))
}
