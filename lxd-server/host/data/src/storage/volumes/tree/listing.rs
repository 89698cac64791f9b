//! The entries of a tree with their versions and hard links, in memory. All functions block.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, slice, thread};

use base::limits;
use rustix::fs::{FileType, Statx};
use serde::{Deserialize, Serialize};

use super::version::{Numbering, Version};
use super::walk::{Entry, Visitor, walk};
use super::{TOP, Tree, status};
use crate::storage::Error;
use crate::storage::volumes::subvolume::{self, ROOT_INODE};

/// The threads of a walk, during which an instance may be paused.
const THREADS_MAX: usize = 4;
/// The memory of an entry in a listing or a manifest, without its path.
const ENTRY_BYTES: usize = 144;

/// The result of a walk through a tree. If the tree is in use, its parts are from different moments.
#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) entries: BTreeMap<OsString, Found>,
    /// The sorted names of the files that have several, by their digest.
    links: HashMap<Digest, Vec<OsString>>,
    /// The read-only subvolumes.
    pub(crate) locked: BTreeSet<OsString>,
}

/// An entry of a listing.
pub(crate) struct Found {
    pub(crate) kind: Kind,
    pub(crate) version: Version,
    pub(crate) numbering: Numbering,
    /// The digest of all names in the tree, if there are several.
    pub(crate) links: Option<Digest>,
    /// The inode, if it has further names in the tree or outside of it.
    linked: Option<Inode>,
    access: Access,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    Directory,
    Subvolume,
    File,
    Special,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Digest([u8; 16]);

/// The numbers that all names of a file have in common.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Inode {
    device: u64,
    number: u64,
}

#[derive(PartialEq, Eq)]
struct Access {
    mode: u16,
    user: u32,
    group: u32,
}

/// The reason why a tree cannot be listed. Only replicas report it, because transfers send a tarball instead.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct TooLarge(&'static str);

/// A function that returns whether the caller of a walk already has an entry.
type IsKnown<'a> = &'a (dyn Fn(&OsStr, &Found) -> bool + Sync);

/// The share of one thread in a listing.
struct Collector<'a> {
    tree: &'a Tree,
    is_known: IsKnown<'a>,
    /// The memory for the entries of all threads, including the known ones.
    bytes: &'a AtomicUsize,
    entries: Vec<(OsString, Found)>,
}

struct Parent {
    depth: usize,
    numbering: Numbering,
    /// Whether this directory and all above it are known.
    is_known: bool,
}

impl Listing {
    pub(crate) fn read(tree: &Tree) -> Result<Self, Error> {
        Self::read_except(tree, &|_, _| false)
    }

    /// Like [`Self::read`], but the listing of a tree that is too large is empty.
    pub(crate) fn read_if_small(tree: &Tree) -> Result<Self, Error> {
        match Self::read(tree) {
            Err(error) if is_too_large(&error) => Ok(Self::default()),
            read => read,
        }
    }

    /// Lists a tree without the known files in known directories. Directories and files with several names are always listed.
    pub(crate) fn read_except(tree: &Tree, is_known: IsKnown) -> Result<Self, Error> {
        let failed = |error| Error::host("read", &tree.path)(error);
        let numbering = Numbering::default();
        let top = status(&tree.root, c"").map_err(|errno| failed(errno.into()))?;
        let top = Found::of(tree, &top, numbering);

        let bytes = &AtomicUsize::new(0);
        let threads = thread::available_parallelism().map_or(1, NonZeroUsize::get).min(THREADS_MAX);
        let collector = |_| Collector { tree, is_known, bytes, entries: Vec::new() };
        let mut collectors = Vec::from_iter((0..threads).map(collector));
        walk(tree, Parent { depth: 1, numbering, is_known: true }, &mut collectors)?;

        let mut listing = Self::default();
        listing.add(TOP.into(), top);
        for (path, found) in collectors.into_iter().flat_map(|collector| collector.entries) {
            listing.add(path, found);
        }
        listing.group_links();

        if tree.has_subvolumes {
            let nested = subvolume::list(&tree.path).map_err(failed)?;
            let locked = nested.into_iter().filter(|nested| nested.is_read_only);
            listing.locked = locked.map(|nested| nested.path.into()).collect();
        }

        Ok(listing)
    }

    /// Returns all names of an entry, sorted.
    pub(crate) fn names<'a>(&'a self, path: &'a OsString, found: &Found) -> &'a [OsString] {
        found.links.map_or(slice::from_ref(path), |links| &self.links[&links])
    }

    /// Returns the entry at a path if it equals that of an earlier listing, apart from its links and its ctime.
    pub(crate) fn find_alike(&self, path: &OsStr, earlier: &Found) -> Option<&Found> {
        let found = self.entries.get(path)?;
        (found.version.is_alike(earlier.version) && found.access == earlier.access).then_some(found)
    }

    /// Adds an entry. If its name was listed twice, a directory stays, because the listing may have its contents.
    fn add(&mut self, path: OsString, found: Found) {
        if found.kind.is_directory() {
            self.entries.insert(path, found);
        } else {
            self.entries.entry(path).or_insert(found);
        }
    }

    /// Records which names belong to one file.
    fn group_links(&mut self) {
        let mut inodes = HashMap::<Inode, Vec<OsString>>::new();
        for (path, found) in &self.entries {
            if let Some(inode) = found.linked {
                inodes.entry(inode).or_default().push(path.clone());
            }
        }

        for names in inodes.into_values().filter(|names| names.len() > 1) {
            let digest = Digest::of_value(&names);
            for name in &names {
                self.entries.entry(name.clone()).and_modify(|found| found.links = Some(digest));
            }
            self.links.insert(digest, names);
        }
    }
}

/// Returns whether an error means that a tree exceeds the limits of a listing.
pub(crate) fn is_too_large(error: &Error) -> bool {
    let Error::Host { source, .. } = error else { return false };
    source.get_ref().is_some_and(|cause| cause.is::<TooLarge>())
}

impl Visitor for Collector<'_> {
    type Parent = Parent;

    fn visit(&mut self, parent: &Parent, entry: &Entry) -> io::Result<Option<Parent>> {
        let path = entry.path.as_os_str();
        let is_directory = entry.file_type() == FileType::Directory;
        let bytes = self.bytes.fetch_add(path.len() + ENTRY_BYTES, Ordering::Relaxed);
        if bytes > limits::TREE_LISTING_BYTES_MAX {
            let reason = TooLarge("the volume has too many files for a replica");
            return Err(io::Error::other(reason));
        }
        if is_directory && parent.depth >= limits::TREE_DEPTH_MAX {
            let reason = TooLarge("its directories are nested too deeply for a replica");
            return Err(io::Error::other(reason));
        }

        let is_subvolume = is_directory && entry.status.stx_ino == ROOT_INODE;
        let numbering = if is_subvolume { Numbering::of(&entry.status) } else { parent.numbering };
        let found = Found::of(self.tree, &entry.status, numbering);

        let is_known = parent.is_known && found.linked.is_none() && (self.is_known)(path, &found);
        if is_directory || !is_known {
            self.entries.push((path.to_owned(), found));
        }

        Ok(Some(Parent { depth: parent.depth + 1, numbering, is_known }))
    }
}

impl Found {
    fn of(tree: &Tree, status: &Statx, numbering: Numbering) -> Self {
        let kind = Kind::of(tree, status.stx_mode.into(), status.stx_ino);
        let is_linked = !kind.is_directory() && status.stx_nlink > 1;

        Self {
            kind,
            version: Version::of(status, numbering),
            numbering,
            links: None,
            linked: is_linked.then(|| Inode::of(status)),
            access: Access { mode: status.stx_mode, user: status.stx_uid, group: status.stx_gid },
        }
    }
}

impl Kind {
    pub(crate) fn of(tree: &Tree, mode: u32, inode: u64) -> Self {
        match FileType::from_raw_mode(mode) {
            FileType::RegularFile => Self::File,
            FileType::Directory if tree.has_subvolumes && inode == ROOT_INODE => Self::Subvolume,
            FileType::Directory => Self::Directory,
            _ => Self::Special,
        }
    }

    pub(crate) fn is_directory(self) -> bool {
        matches!(self, Self::Directory | Self::Subvolume)
    }
}

impl Digest {
    pub(crate) fn of(data: &[u8]) -> Self {
        Self(*blake3::hash(data).as_bytes().first_chunk().expect("a hash has 32 bytes"))
    }

    pub(crate) fn number(self) -> u128 {
        u128::from_le_bytes(self.0)
    }

    pub(crate) fn of_value(value: &impl Serialize) -> Self {
        Self::of(&postcard::to_stdvec(value).expect("paths and numbers can be written"))
    }
}

impl Inode {
    pub(crate) fn of(status: &Statx) -> Self {
        let device = rustix::fs::makedev(status.stx_dev_major, status.stx_dev_minor);
        Self { device, number: status.stx_ino }
    }
}
