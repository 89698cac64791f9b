//! The checksums that a volume had in its last refresh, so that the next one only reads the files that have changed.
//!
//! A cache is a file in `POOL/.checksums`. It can be deleted at any time, and a damaged one is ignored. All functions block.

use std::collections::HashMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::storage::volumes::Volume;
use crate::storage::volumes::changes::manifest::Manifest;
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::tree::listing::Listing;
use crate::storage::volumes::tree::version::{Horizon, has_lasting_versions};
use crate::storage::{Error, Pool, dir};

/// The directory of a pool with the caches. It is created with the first one.
pub(in crate::storage) const FOLDER: &str = ".checksums";
/// The context of the hash that precedes the data. It changes with the format.
const FORMAT: &str = "lxd cache of checksums 2";

/// The cache of a volume. The default one keeps nothing.
#[derive(Clone, Default)]
pub(crate) struct Cache(Option<Paths>);

#[derive(Clone)]
struct Paths {
    file: PathBuf,
    volume: PathBuf,
}

impl Cache {
    pub(crate) fn of(pool: &Pool, volume: &Volume) -> Self {
        let root = pool.path();
        Self(Some(Paths { file: volume.path(&root.join(FOLDER)), volume: volume.path(&root) }))
    }

    /// Reads the contents, which are empty if the cache is missing or damaged.
    pub(crate) fn load(&self) -> Manifest {
        self.file().and_then(read).unwrap_or_default()
    }

    /// Replaces the contents. A failure only makes the next refresh slower.
    pub(crate) fn save(&self, cached: &Manifest) {
        if let Some(Err(error)) = self.file().map(|file| write(file, cached)) {
            tracing::warn!(%error, "The next refresh reads all files again");
            self.delete();
        }
    }

    /// Records the versions that new or deleted hard links have caused in the volume since a listing.
    pub(crate) fn renew(&self, before: &Listing, volume: &Tree) {
        let Some(mut cached) = self.file().and_then(read) else { return };
        let horizon = Horizon::after_tick();
        let Ok(after) = Listing::read(volume) else { return };

        let mut renewed = HashMap::new();
        for (path, old) in &before.entries {
            if let Some(new) = after.find_alike(path, old)
                && new.version.is_older(horizon)
            {
                renewed.insert(old.version, new.version);
            }
        }

        cached.map_versions(|old| renewed.get(&old).copied());
        self.save(&cached);
    }

    /// Deletes the cache, if it exists. A remaining cache is harmless, because no other file has one of its versions.
    pub(crate) fn delete(&self) {
        if let Some(paths) = &self.0 {
            let _ = fs::remove_file(&paths.file);
        }
    }

    /// Returns the file, if the volume can have a cache.
    fn file(&self) -> Option<&Path> {
        let paths = self.0.as_ref()?;
        has_lasting_versions(&paths.volume).then_some(&paths.file)
    }
}

fn read(file: &Path) -> Option<Manifest> {
    let bytes = fs::read(file).ok()?;
    let (hash, data) = bytes.split_first_chunk()?;

    if *hash == blake3::derive_key(FORMAT, data) { postcard::from_bytes(data).ok() } else { None }
}

fn write(file: &Path, cached: &Manifest) -> Result<(), Error> {
    let folders = Vec::from_iter(file.ancestors().skip(1).take(2));
    folders.into_iter().rev().try_for_each(|folder| dir::make(folder, 0o700))?;

    let written = fs::File::create(file).and_then(|mut to| {
        let data = postcard::to_stdvec(cached).map_err(io::Error::other)?;
        to.write_all(&blake3::derive_key(FORMAT, &data))?;
        to.write_all(&data)
    });
    written.map_err(Error::host("write", file))
}
