//! The sender's description of the files that a receiver has. All functions block.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::blocks::ChangedRanges;
use super::digests::Digests;
use crate::storage::Error;
use crate::storage::volumes::flush;
use crate::storage::volumes::tree::listing::{Digest, Found, Kind, Listing};
use crate::storage::volumes::tree::version::{Version, has_lasting_versions};
use crate::storage::volumes::tree::{TOP, Tree};

/// The files of a receiver. Stores keep manifests and members exchange them, so the fields never change.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// The directory to whose files the versions refer.
    origin: OsString,
    /// The entries by path. Each directory precedes its contents.
    pub(super) entries: BTreeMap<OsString, Entry>,
    /// The read-only subvolumes.
    pub(super) locked: BTreeSet<OsString>,
}

/// An entry as the receiver has it.
#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) kind: Kind,
    /// The version of the original, if every later change is certain to give it another one.
    pub(super) version: Option<Version>,
    /// The digest of all names, if there are several.
    pub(super) links: Option<Digest>,
    /// The digest of the attributes, if they are known.
    pub(super) attributes: Option<Digest>,
    pub(super) size: u64,
    /// Only the first name of a file has blocks.
    pub(super) blocks: Digests,
    /// Whether an earlier change has created the entry, or has had the receiver check it.
    #[serde(skip)]
    pub(super) is_confirmed: bool,
    /// Whether the running comparison has found the entry in the tree.
    #[serde(skip)]
    is_present: AtomicBool,
}

/// The differences between a manifest and a tree.
pub(super) struct Comparison {
    /// All directories of the tree, and the other entries that may have changed.
    pub(super) listing: Listing,
    /// The entries of the manifest that the tree lacks, or has with another kind.
    pub(super) missing: Vec<OsString>,
}

impl Manifest {
    /// Reads a manifest, or returns `None` if it is missing or damaged.
    pub(crate) fn load(path: &Path) -> Option<Self> {
        read(path)
    }

    /// Writes the manifest to disk. It only appears at `path` when it is complete.
    pub(crate) fn save(&self, path: &Path, temporary: &Path) -> Result<(), Error> {
        let written = File::create(temporary).and_then(|file| {
            let mut file = BufWriter::new(file);
            let encoded = postcard::to_io(self, &mut file).map(drop);

            // The error of postcard lacks the cause, such as a full disk.
            file.flush()?;
            encoded.map_err(io::Error::other)
        });
        written.map_err(Error::host("write", temporary))?;
        flush::entry(temporary)?;

        fs::rename(temporary, path).map_err(Error::host("move", temporary))?;
        path.parent().map_or(Ok(()), flush::entry)
    }

    /// Prepares a comparison with a tree that is the directory `origin` or a copy of it.
    pub(crate) fn set_origin(&mut self, origin: &Path, tree: &Tree) {
        if self.origin != origin && !has_lasting_versions(&tree.path) {
            self.map_versions(|_| None);
        }
        self.origin = origin.into();
    }

    /// Replaces or removes each version.
    pub(crate) fn map_versions(&mut self, map: impl Fn(Version) -> Option<Version>) {
        for entry in self.entries.values_mut() {
            entry.version = entry.version.and_then(&map);
        }
    }

    /// Turns a description that the receiver has read into one for the sender, whose files have other versions.
    pub(crate) fn for_sender(mut self) -> Self {
        for entry in self.entries.values_mut() {
            entry.version = None;
            entry.is_confirmed = false;
        }
        Self { origin: OsString::new(), ..self }
    }

    /// Compares the manifest with an earlier description of the sender's files. As long as a file keeps the version that it
    /// had then, a pass only reads the blocks that differ.
    pub(crate) fn learn_from(&mut self, earlier: &Self, ranges: &mut ChangedRanges) {
        for (path, entry) in &mut self.entries {
            let is_comparable = |own: &&Entry| own.kind == entry.kind && own.links == entry.links;
            let Some(own) = earlier.entries.get(path).filter(is_comparable) else { continue };
            let Some(version) = own.version else { continue };
            let Ok(blocks) = own.blocks.differences(&entry.blocks) else { continue };

            if blocks.is_empty() && own.attributes == entry.attributes && own.size == entry.size {
                entry.version = Some(version);
            } else {
                ranges.insert_difference(path, blocks, version);
            }
        }
    }

    /// Walks through a tree. Unchanged files cost no memory, because an instance may be paused meanwhile.
    pub(super) fn compare(&mut self, tree: &Tree) -> Result<Comparison, Error> {
        let listing = Listing::read_except(tree, &|path, found| {
            let Some(entry) = self.entries.get(path) else { return false };
            entry.is_present.store(true, Ordering::Relaxed);

            if found.kind.is_directory() {
                entry.kind == found.kind
            } else {
                entry.is_current(found)
            }
        })?;

        for (path, found) in &listing.entries {
            let Some(entry) = self.entries.get_mut(path) else { continue };
            // The top directory always stays, although it is a subvolume in only some pools.
            if path == TOP {
                entry.kind = found.kind;
            }
            *entry.is_present.get_mut() = entry.kind == found.kind;
        }

        for directory in &tree.skipped {
            for (_, entry) in self.entries.range_mut(below(directory.as_os_str())) {
                *entry.is_present.get_mut() = true;
            }
        }

        let mut missing = Vec::new();
        for (path, entry) in &mut self.entries {
            if !std::mem::take(entry.is_present.get_mut()) {
                missing.push(path.clone());
            }
        }

        Ok(Comparison { listing, missing })
    }

    /// Removes an entry with everything below it, and returns whether it existed.
    pub(super) fn remove(&mut self, path: &OsStr) -> bool {
        self.entries.extract_if(below(path), |_, _| true).for_each(drop);
        self.entries.remove(path).is_some()
    }

    /// Returns whether the receiver is known to have an entry in its present state.
    pub(super) fn is_current(&self, path: &OsStr, found: &Found) -> bool {
        self.entries.get(path).is_some_and(|entry| entry.is_current(found))
    }
}

impl Entry {
    /// Returns an entry that was just created.
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            version: None,
            links: None,
            attributes: None,
            size: 0,
            blocks: Digests::default(),
            is_confirmed: true,
            is_present: AtomicBool::new(false),
        }
    }

    /// Returns a copy of the entry with these blocks.
    pub(super) fn with_blocks(&self, blocks: Digests) -> Self {
        Self { blocks, is_present: AtomicBool::new(false), ..*self }
    }

    fn is_current(&self, found: &Found) -> bool {
        self.kind == found.kind && self.version == Some(found.version) && self.links == found.links
    }
}

/// Reads the file of a manifest.
pub(super) fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    let file = BufReader::new(File::open(path).ok()?);

    // No field is borrowed from this buffer, but postcard only reserves room for lists that would fit into it.
    let mut buffer = [0; 4096];
    postcard::from_io((file, &mut buffer)).ok().map(|(manifest, _)| manifest)
}

/// Returns the range of the paths in a directory.
fn below(directory: &OsStr) -> Range<OsString> {
    let followed_by = |suffix: &str| [directory, suffix.as_ref()].join(OsStr::new(""));

    // The digit 0 follows the slash in the order of paths.
    followed_by("/")..followed_by("0")
}
