//! Refreshes of directories, whose new tree has hard links to the files that the volume keeps.
//!
//! Nothing writes to a linked file: tar replaces files, and a file is copied before it is patched. Only the last temporary
//! snapshot of a refresh has such links, and it is deleted when it has replaced the files of the volume.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use base::clock;
use base::id::TemporaryId;
use rustix::fs::OFlags;
use uuid::Uuid;

use super::cache::Cache;
use crate::storage::driver::{self, Kind};
use crate::storage::volumes::legacy::checksums::Caching;
use crate::storage::volumes::legacy::patch;
use crate::storage::volumes::legacy::unchanged::Listing;
use crate::storage::volumes::{self, Checksums, Claim, Volume, dir};
use crate::storage::{Error, Pool, blocking};

/// A volume whose files are linked into a new tree.
pub(crate) struct Linked {
    volume: PathBuf,
    /// The files before their checksums were read.
    listing: Listing,
}

/// The paths of the files in a new tree that may also be in the volume, by inode.
#[derive(Default)]
pub(crate) struct Shared(HashMap<u64, Vec<PathBuf>>);

/// Returns whether the snapshots of a claim are received with links to the files of their volume.
pub fn links_files(pool: &Pool, claim: &Claim) -> bool {
    claim.is_temporary() && matches!(driver::of(pool), Ok(Kind::Dir))
}

/// Replaces the contents of a volume with those of a temporary snapshot, at once. `size` is the limit of the volume in bytes.
///
/// The caller deletes the snapshot, if it still exists, before the volume is used. Until then, this can be repeated.
/// The tree is linked once more, because an exchange with the snapshot itself could not be repeated after a crash.
pub async fn activate_snapshot(
    pool: &Pool,
    volume: &Volume,
    snapshot: &str,
    (size, id): (Option<u64>, TemporaryId),
) -> Result<(), Error> {
    // A file has only one project, and the former files need theirs until they are replaced.
    let needs_project = size.is_some() && volumes::enforces_sizes(pool);
    if needs_project || !matches!(driver::of(pool)?, Kind::Dir) {
        return volumes::restore_snapshot(pool, volume, snapshot, (size, id)).await;
    }
    let path = volume.path(&pool.path());
    let before = Listing::of(&path).await?;
    let source = volumes::snapshot_path(pool, volume, snapshot);
    let new = volumes::unfinished(pool, &id);
    volumes::replace_files(pool, volume, (size, id), dir::link(&source, &new)).await?;
    // The deletion changes the versions, too. If it fails, the caller reports that.
    if volumes::delete_snapshot(pool, volume, snapshot, id).await.is_ok() {
        Cache::of(pool, volume).renew(&before, &path).await;
    }
    Ok(())
}

impl Linked {
    /// Creates a tree at `path` with the files of a volume that is not in use, and returns their checksums.
    pub(crate) async fn create(
        pool: &Pool,
        volume: &Volume,
        path: &Path,
    ) -> Result<(Self, Checksums), Error> {
        let cache = Cache::of(pool, volume);
        let written = clock::now();
        volumes::write_back(pool, volume).await?;
        let volume = volume.path(&pool.path());
        let mut checksums = Checksums::default();
        let listing = Listing::of(&volume).await?;
        checksums.advance(&volume, Caching::Update { cache: cache.clone(), written }).await?;
        // Reading can take hours, and the links would hide the changes of that time from the cache.
        let unlinked = Listing::of(&volume).await?;
        dir::link(&volume, path).await?;
        cache.renew(&unlinked, &volume).await;
        Ok((Self { volume, listing }, checksums))
    }

    /// Returns an error if a file of the volume was changed, as `lxc file push` can. The change may be in the received data.
    pub(crate) async fn require_unchanged(&self) -> Result<(), Error> {
        let later = Listing::of(&self.volume).await?;
        let Some(path) = self.listing.find_changed(&later) else { return Ok(()) };
        let reason = io::Error::other("the file was changed during the refresh");
        Err(Error::host("refresh", &self.volume.join(path))(reason))
    }
}

impl Shared {
    /// Finds the files of a tree that only contains directories and regular files. Blocks.
    pub(crate) fn find(root: &Path) -> io::Result<Self> {
        let mut shared = Self::default();
        let mut pending = vec![root.to_owned()];
        while let Some(directory) = pending.pop() {
            for entry in fs::read_dir(directory)? {
                let entry = entry?;
                let found = entry.metadata()?;
                if found.is_dir() {
                    pending.push(entry.path());
                } else if found.nlink() > 1 {
                    shared.0.entry(found.ino()).or_default().push(entry.path());
                }
            }
        }
        Ok(shared)
    }

    /// Replaces a shared file by a copy, under all of its names in the tree.
    ///
    /// Patching the file in place would save the copy, but a failure halfway would damage the volume.
    pub(crate) async fn separate(&mut self, root: &Path, path: &str) -> Result<(), Error> {
        let failed = || Error::host("update", &root.join(path));
        let found = patch::open(root, path, OFlags::RDONLY).and_then(|file| file.metadata());
        let Some(names) = self.0.remove(&found.map_err(failed())?.ino()) else { return Ok(()) };
        let copy = root.join(Uuid::new_v4().to_string());
        let failed = failed();
        dir::copy(&names[0], &copy).await?;
        blocking(move || {
            let relink = |name| fs::remove_file(name).and_then(|()| fs::hard_link(&copy, name));
            names.iter().try_for_each(relink).and_then(|()| fs::remove_file(&copy)).map_err(failed)
        })
        .await
    }
}
