//! The check that a tree still has the files of a stored manifest. All functions block.
//!
//! Idle instances repeat it in every round, so only directories cost memory. All other entries are added up.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::Path;

use parking_lot::Mutex;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::manifest::{self, Entry};
use crate::storage::Error;
use crate::storage::volumes::tree::listing::{Digest, Found, Kind, Listing};
use crate::storage::volumes::tree::version::{Version, has_lasting_versions};
use crate::storage::volumes::tree::{TOP, Tree};

/// A stored manifest with the sum of its files. It has the same fields.
#[derive(Deserialize)]
pub(crate) struct Outline {
    origin: OsString,
    entries: Entries,
    locked: BTreeSet<OsString>,
}

#[derive(Default)]
struct Entries {
    directories: BTreeMap<OsString, Entry>,
    others: Sum,
}

/// The sum of the digests of some entries, which does not depend on their order.
#[derive(Default, PartialEq, Eq)]
struct Sum(u128);

impl Outline {
    /// Reads a manifest, or returns `None` if it is missing or damaged.
    pub(crate) fn load(path: &Path) -> Option<Self> {
        manifest::read(path)
    }

    /// Returns whether the receiver is known to have exactly the files of a tree, which is the directory `origin` or a
    /// copy of it.
    pub(crate) fn describes(&self, origin: &Path, tree: &Tree) -> Result<bool, Error> {
        if self.origin != origin && !has_lasting_versions(&tree.path) {
            return Ok(false);
        }

        let sum = Mutex::new(Sum::default());
        let add = |path: &OsStr, found: &Found| {
            if !found.kind.is_directory() {
                sum.lock().add(path, found.kind, Some(found.version), found.links);
            }
            true
        };
        let listing = Listing::read_except(tree, &add)?;

        // The listing also has the files with several names.
        let mut directories = Vec::new();
        for (path, found) in &listing.entries {
            add(path, found);
            directories.extend(found.kind.is_directory().then_some((path, found)));
        }

        Ok(*sum.lock() == self.entries.others
            && self.locked == listing.locked
            && directories.len() == self.entries.directories.len()
            && directories.iter().all(|(path, found)| self.has_directory(tree, path, found)))
    }

    fn has_directory(&self, tree: &Tree, path: &OsStr, found: &Found) -> bool {
        let Some(entry) = self.entries.directories.get(path) else { return false };

        // A copy of a volume gives new ctimes to the directories above its subvolumes.
        let has_same_attributes = || {
            let attributes = tree.find_directory(path).ok()??.attributes_with_flags().ok()?;
            Some(entry.attributes? == Digest::of_value(&attributes))
        };

        // The top directory is a subvolume in only some pools.
        (entry.kind == found.kind || path == TOP)
            && (entry.version == Some(found.version) || has_same_attributes() == Some(true))
    }
}

impl Sum {
    /// Adds an entry. One without a reliable version differs from every entry of a tree.
    fn add(&mut self, path: &OsStr, kind: Kind, version: Option<Version>, links: Option<Digest>) {
        let digest = Digest::of_value(&(path, kind, version, links));
        self.0 = self.0.wrapping_add(digest.number());
    }
}

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Entries {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str("the entries of a manifest")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((path, entry)) = map.next_entry::<OsString, Entry>()? {
            if entry.kind.is_directory() {
                self.directories.insert(path, entry);
            } else {
                self.others.add(&path, entry.kind, entry.version, entry.links);
            }
        }
        Ok(self)
    }
}
