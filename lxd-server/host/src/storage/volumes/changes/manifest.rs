//! The files that a volume has now, and those that the receiver of a point has. All functions block.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use base::limits;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::storage::Error;
use crate::storage::volumes::flush;
use crate::storage::volumes::legacy::unchanged::CLOCK_TICK;
use crate::storage::volumes::subvolume::{self, ROOT_INODE};
use crate::storage::volumes::tree::Tree;

/// The path of the top directory.
pub(crate) const TOP: &str = ".";

/// The sender's description of the receiver's files.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// The directory to whose files the versions refer.
    origin: OsString,
    /// The entries by path. Each directory precedes its contents.
    pub(crate) entries: BTreeMap<OsString, Entry>,
    /// The read-only subvolumes.
    pub(crate) locked: BTreeSet<OsString>,
}

/// An entry as the receiver has it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) kind: Kind,
    /// The version of the original, if every later change is certain to give it another one.
    pub(crate) version: Option<Version>,
    /// The digest of all names, if there are several.
    pub(crate) links: Option<Digest>,
    /// The digest of the attributes, if they are known.
    pub(crate) attributes: Option<Digest>,
    pub(crate) size: u64,
    /// The blocks that are not only zeros, sorted. Only the first name of a file has them.
    pub(crate) blocks: Vec<Block>,
    /// Whether the present capture has created the entry, or has had the receiver check it.
    #[serde(skip)]
    pub(crate) is_confirmed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Block {
    pub(crate) offset: u64,
    pub(crate) digest: Digest,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Digest([u8; 16]);

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    Directory,
    Subvolume,
    File,
    Special,
}

/// The state of an inode. Times are in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Version {
    inode: u64,
    size: u64,
    modified: i128,
    changed: i128,
}

/// The result of a walk through a tree. If the tree is in use, its parts are from different moments.
#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) entries: BTreeMap<OsString, Found>,
    /// The sorted names of the files that have several, by their digest.
    pub(crate) links: HashMap<Digest, Vec<OsString>>,
    pub(crate) locked: BTreeSet<OsString>,
}

/// An entry of a listing.
pub(crate) struct Found {
    pub(crate) kind: Kind,
    pub(crate) version: Version,
    pub(crate) links: Option<Digest>,
}

impl Manifest {
    /// Reads a manifest, or returns `None` if it is missing or damaged.
    pub(crate) fn load(path: &Path) -> Option<Self> {
        postcard::from_bytes(&fs::read(path).ok()?).ok()
    }

    /// Writes the manifest to disk. It only appears at `path` when it is complete.
    pub(crate) fn save(&self, path: &Path, temporary: &Path) -> Result<(), Error> {
        let data = postcard::to_stdvec(self).expect("paths and numbers can be written");
        fs::write(temporary, data).map_err(Error::host("write", temporary))?;
        flush::entry(temporary)?;
        fs::rename(temporary, path).map_err(Error::host("move", temporary))?;
        path.parent().map_or(Ok(()), flush::entry)
    }

    /// Prepares a comparison with the files in this directory. Versions are only valid for one file system, because a snapshot
    /// of ZFS can have the ctime of a write to a mapped file without its data.
    pub(crate) fn for_origin(mut self, origin: PathBuf) -> Self {
        if self.origin != origin {
            self.entries.values_mut().for_each(|entry| entry.version = None);
        }
        Self { origin: origin.into(), ..self }
    }

    /// Returns whether the receiver is known to have an entry in its present state.
    pub(crate) fn is_current(&self, path: &OsStr, found: &Found) -> bool {
        self.entries.get(path).is_some_and(|entry| {
            (entry.kind, entry.version, entry.links)
                == (found.kind, Some(found.version), found.links)
        })
    }

    /// Returns whether the receiver is known to have exactly the files of a tree.
    pub(crate) fn describes(&self, tree: &Tree) -> Result<bool, Error> {
        let listing = Listing::read(tree)?;
        // A copy of a volume gives new ctimes to the directories above its subvolumes.
        let is_same_directory = |path: &OsStr, kind: Kind| {
            let entry = self.entries.get(path).filter(|entry| entry.kind == kind)?;
            let attributes = tree.find_directory(path).ok()??.attributes().ok()?;
            Some(entry.attributes? == Digest::of_value(&attributes))
        };
        let is_same = |(path, found): (&OsString, &Found)| {
            self.is_current(path, found) || is_same_directory(path, found.kind) == Some(true)
        };
        let is_complete = self.entries.len() == listing.entries.len();
        Ok(is_complete && self.locked == listing.locked && listing.entries.iter().all(is_same))
    }
}

impl Entry {
    /// Returns an entry that was just created.
    pub(crate) fn new(kind: Kind) -> Self {
        let (version, links, attributes, size, blocks) = Default::default();
        Self { kind, version, links, attributes, size, blocks, is_confirmed: true }
    }
}

impl Digest {
    pub(crate) fn of(data: &[u8]) -> Self {
        Self(*blake3::hash(data).as_bytes().first_chunk().expect("a hash has 32 bytes"))
    }

    pub(crate) fn of_value(value: &impl Serialize) -> Self {
        Self::of(&postcard::to_stdvec(value).expect("paths and numbers can be written"))
    }
}

impl Kind {
    pub(crate) fn of(tree: &Tree, found: &Metadata) -> Self {
        match found.file_type() {
            kind if kind.is_file() => Self::File,
            kind if !kind.is_dir() => Self::Special,
            _ if tree.has_subvolumes && found.ino() == ROOT_INODE => Self::Subvolume,
            _ => Self::Directory,
        }
    }

    pub(crate) fn is_directory(self) -> bool {
        matches!(self, Self::Directory | Self::Subvolume)
    }
}

impl Version {
    pub(crate) fn of(found: &Metadata) -> Self {
        let time = |seconds: i64, rest: i64| i128::from(seconds) * 1_000_000_000 + i128::from(rest);
        // Some file systems round down to seconds.
        let seconds = found.ctime() + i64::from(found.ctime_nsec() == 0);
        Self {
            inode: found.ino(),
            size: found.len(),
            modified: time(found.mtime(), found.mtime_nsec()),
            changed: time(seconds, found.ctime_nsec()),
        }
    }

    /// Returns whether a change after this time would have another ctime.
    pub(crate) fn is_older(self, time: Timestamp) -> bool {
        self.changed + CLOCK_TICK < time.as_nanosecond()
    }
}

impl Listing {
    pub(crate) fn read(tree: &Tree) -> Result<Self, Error> {
        let top = tree.root.metadata().map_err(Error::host("read", &tree.path))?;
        let mut listing = Self::default();
        let mut pending = vec![(TOP.into(), top)];
        let mut bytes = 0;
        let mut inodes = HashMap::<_, Vec<OsString>>::new();
        while let Some((path, found)) = pending.pop() {
            let path: OsString = path;
            if found.is_dir() {
                let added = add_children(tree, &path, &mut pending, &mut bytes);
                added.map_err(|error| tree.failed("read", &path, error))?;
            } else if found.nlink() > 1 {
                inodes.entry((found.dev(), found.ino())).or_default().push(path.clone());
            }
            let kind = Kind::of(tree, &found);
            let version = Version::of(&found);
            listing.entries.insert(path, Found { kind, version, links: None });
        }
        inodes.into_values().filter(|names| names.len() > 1).for_each(|names| listing.link(names));
        if tree.has_subvolumes {
            let nested = subvolume::list(&tree.path).map_err(Error::host("read", &tree.path))?;
            let locked = nested.into_iter().filter(|nested| nested.is_read_only);
            listing.locked = locked.map(|nested| nested.path.into()).collect();
        }
        Ok(listing)
    }

    /// Records that these names belong to one file.
    fn link(&mut self, mut names: Vec<OsString>) {
        names.sort_unstable();
        let digest = Digest::of_value(&names);
        for name in &names {
            self.entries.entry(name.clone()).and_modify(|found| found.links = Some(digest));
        }
        self.links.insert(digest, names);
    }
}

/// Adds the entries of a directory to a list, and their size in memory to `bytes`. Entries that vanish are left out.
fn add_children(
    tree: &Tree,
    path: &OsStr,
    list: &mut Vec<(OsString, Metadata)>,
    bytes: &mut usize,
) -> io::Result<()> {
    if path.as_bytes().split(|byte| *byte == b'/').count() > limits::REPLICA_DEPTH_MAX {
        return Err(io::Error::other("its directories are nested too deeply for a replica"));
    }
    let Some(directory) = tree.find_directory(path)? else { return Ok(()) };
    // A directory that is in use can list a name twice, with different types.
    let mut children = BTreeMap::new();
    for entry in fs::read_dir(directory.path())? {
        let (name, found) = match entry.and_then(|entry| Ok((entry.file_name(), entry.metadata()?)))
        {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            child => child?,
        };
        let child = Path::new(path).join(name).into_os_string();
        *bytes += child.len() + size_of::<Entry>();
        if *bytes > limits::REPLICA_LISTING_BYTES_MAX {
            return Err(io::Error::other("the volume has too many files for a replica"));
        }
        children.insert(child, found);
    }
    list.extend(children);
    Ok(())
}
