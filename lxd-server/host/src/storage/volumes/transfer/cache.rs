//! The checksums that a volume had in its last refresh, so that the next one only reads the files that have changed.
//!
//! A cache is a file in `POOL/.checksums`. It can be deleted at any time, and a damaged one is ignored.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::storage::volumes::Volume;
use crate::storage::volumes::legacy::checksums::Hash;
use crate::storage::volumes::legacy::unchanged::{Listing, Version};
use crate::storage::{Error, Pool, blocking, dir};

/// The directory of a pool with the caches. It is created with the first one.
pub(in crate::storage) const FOLDER: &str = ".checksums";
/// The context of the hash that precedes the data. It changes with the format.
const FORMAT: &str = "lxd cache of checksums 1";
/// The magic numbers of ext4, XFS and btrfs.
const FILE_SYSTEMS: [u32; 3] = [0xef53, 0x5846_5342, 0x9123_683e];

/// The cache of a volume.
#[derive(Clone)]
pub(crate) struct Cache(PathBuf);

/// Files by the hash of their names, owner, mode and extended attributes.
pub(crate) type Entries = HashMap<Hash, Entry>;

/// The checksums of a file while it has this version and size.
#[derive(Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) version: Version,
    pub(crate) size: u64,
    pub(crate) blocks: Vec<(u64, Hash)>,
}

impl Cache {
    pub(crate) fn of(pool: &Pool, volume: &Volume) -> Self {
        Self(volume.path(&pool.path().join(FOLDER)))
    }

    /// Reads the entries. There are none if the cache is missing or damaged. Blocks.
    pub(crate) fn load(&self) -> Entries {
        let bytes = fs::read(&self.0).unwrap_or_default();
        let parts = bytes.split_first_chunk();
        let valid = parts.filter(|(hash, data)| **hash == blake3::derive_key(FORMAT, data));
        valid.and_then(|(_, data)| postcard::from_bytes(data).ok()).unwrap_or_default()
    }

    /// Replaces the entries. A failure only makes the next refresh slower.
    pub(crate) async fn save(&self, entries: Entries) {
        let path = self.0.clone();
        let saved = blocking(move || {
            let data = postcard::to_stdvec(&entries).expect("hashes and numbers can be written");
            let folders = Vec::from_iter(path.ancestors().skip(1).take(2));
            folders.into_iter().rev().try_for_each(|folder| dir::make(folder, 0o700))?;
            let bytes = [&blake3::derive_key(FORMAT, &data)[..], &data].concat();
            fs::write(&path, bytes).map_err(Error::host("write", &path))
        });
        if let Err(error) = saved.await {
            tracing::warn!(%error, "The next refresh reads all files again");
            self.delete();
        }
    }

    /// Gives the entries the versions that new or deleted hard links have caused in the volume at `root` since a listing.
    pub(crate) async fn renew(&self, before: &Listing, root: &Path) {
        let cache = self.clone();
        let loaded = blocking(move || Ok(cache.load())).await;
        let Some(entries) = loaded.ok().filter(|entries| !entries.is_empty()) else { return };
        let Ok(after) = Listing::settled(root).await else { return };
        let versions = before.versions_in(&after);
        let renewed = entries.into_iter().filter_map(|(key, entry)| {
            Some((key, Entry { version: *versions.get(&entry.version)?, ..entry }))
        });
        self.save(renewed.collect()).await;
    }

    /// Deletes the cache, if it exists. A remaining cache is harmless, because no other file has one of its versions.
    pub(crate) fn delete(&self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Returns whether every change of a file that has been written to disk gives it a new version in this file system.
///
/// On tmpfs, writes to a mapped file can keep the ctime. A snapshot of ZFS can have the ctime of such a write without its data.
pub(crate) fn has_reliable_versions(root: &Path) -> bool {
    let is_listed = |kind| FILE_SYSTEMS.iter().any(|known| u32::try_from(kind) == Ok(*known));
    rustix::fs::statfs(root).is_ok_and(|found| is_listed(found.f_type))
}
