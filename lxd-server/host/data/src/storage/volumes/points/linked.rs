//! Refreshes of directories, whose new tree has hard links to the files that the volume keeps.
//!
//! Nothing writes to a linked file: it is replaced, or copied before it changes. Only the last temporary
//! snapshot of a refresh has such links, and it is exchanged with the volume.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::cache::Cache;
use crate::storage::driver::{self, Kind};
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::tree::listing::{self, Listing};
use crate::storage::volumes::{Claim, Volume, dir};
use crate::storage::{Error, Pool, blocking, descriptions};

/// A volume whose files gain or lose hard links.
pub(super) struct Linked {
    volume: PathBuf,
    is_instance: bool,
    cache: Cache,
    /// The files before their links changed.
    listing: Arc<Listing>,
}

/// Returns whether the snapshots of a claim are received with links to the files of their volume.
pub fn links_files(pool: &Pool, claim: &Claim) -> bool {
    claim.is_temporary() && matches!(driver::of(pool), Ok(Kind::Dir))
}

/// Runs the steps that replace the files of a volume and delete the former ones. The cache stays valid for the files
/// that both have shared.
pub async fn keeping_cache<T>(pool: &Pool, volume: &Volume, steps: impl Future<Output = T>) -> T {
    // A volume that is lost or damaged cannot be listed, and has no use for its cache.
    let linked = match driver::of(pool) {
        Ok(Kind::Dir) => Linked::begin(pool, volume).await.ok(),
        _ => None,
    };

    let done = steps.await;
    if let Some(linked) = linked {
        linked.renew_cache().await;
    }
    done
}

impl Linked {
    /// Creates a tree at `path` with the files of a volume that is not in use.
    pub(super) async fn create(pool: &Pool, volume: &Volume, path: &Path) -> Result<Self, Error> {
        let linked = Self::begin(pool, volume).await?;
        dir::link(&linked.volume, path).await?;
        linked.renew_cache().await;
        Ok(linked)
    }

    /// Returns an error if a file of the volume was changed, as `lxc file push` can. The change may be in the received data.
    pub(super) async fn require_unchanged(&self) -> Result<(), Error> {
        let later = list(&self.volume).await?;

        for (path, found) in &self.listing.entries {
            // The daemon replaces the description at any time, but never changes it in place.
            let is_description = self.is_instance && descriptions::is_in_tree(path);
            let is_data = found.kind == listing::Kind::File && !is_description;
            if is_data && later.find_alike(path, found).is_none() {
                let reason = io::Error::other("the file was changed during the refresh");
                return Err(Error::host("refresh", &self.volume.join(path))(reason));
            }
        }

        Ok(())
    }

    async fn begin(pool: &Pool, volume: &Volume) -> Result<Self, Error> {
        let path = volume.path(&pool.path());
        let listing = Arc::new(list(&path).await?);
        Ok(Self {
            volume: path,
            is_instance: matches!(volume, Volume::Instance(_)),
            cache: Cache::of(pool, volume),
            listing,
        })
    }

    /// Keeps the cache valid, although the links have changed the ctimes. Otherwise, all files are read again.
    async fn renew_cache(&self) {
        let volume = self.volume.clone();
        let cache = self.cache.clone();
        let before = Arc::clone(&self.listing);

        let renew = move || Tree::open(&volume, false).map(|tree| cache.renew(&before, &tree));
        let _ = blocking(renew).await;
    }
}

async fn list(volume: &Path) -> Result<Listing, Error> {
    let volume = volume.to_owned();
    blocking(move || Listing::read_if_small(&Tree::open(&volume, false)?)).await
}
