//! Replaces the files of a volume by those of a snapshot, for restores, refreshes and rebuilds.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use base::id::TemporaryId;
use rustix::fs::RenameFlags;
use serde::{Deserialize, Serialize};

use super::{Volume, enforces_sizes, flush, move_with, rename, snapshot_path, unfinished};
use crate::storage::driver::{self, Kind};
use crate::storage::{Error, Pool};

/// The exchange of a temporary snapshot with its volume, whose time does not depend on the number of files. The inode
/// shows after a crash whether it has taken place.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Exchange {
    inode: u64,
}

/// Gives a volume the files of a snapshot at once. `size` is the limit of the volume in bytes.
///
/// After an `exchange`, the snapshot has the former files. The call can be repeated after a crash.
pub async fn replace_volume(
    pool: &Pool,
    volume: &Volume,
    snapshot: &str,
    size: Option<u64>,
    exchange: Option<Exchange>,
    id: TemporaryId,
) -> Result<(), Error> {
    let source = snapshot_path(pool, volume, snapshot);
    let path = volume.path(&pool.path());
    if let Some(exchange) = exchange {
        return exchange.perform(&source, &path).await;
    }

    let driver = driver::of(pool)?;
    let new = unfinished(pool, &id);
    driver.delete_volume(&new).await?;

    let replaced = async {
        driver.copy_volume(&source, &new).await?;
        if size.is_some() {
            driver.limit_volume(pool, &new, size).await?;
        }
        if !driver.copies_at_once() {
            // A power failure must not leave incomplete files in the place of the former ones.
            driver.flush_volume(&new).await?;
        }
        match fs::symlink_metadata(&path) {
            // The volume was lost, for example with a replaced disk.
            Err(error) if error.kind() == ErrorKind::NotFound => rename(&new, &path).await,
            _ => move_with(&new, &path, RenameFlags::EXCHANGE).await,
        }
    };

    let replaced = replaced.await;
    // A power failure may bring the former files back.
    if matches!(replaced, Err(Error::Undecided(_))) {
        return replaced;
    }

    if let Err(error) = driver.delete_volume(&new).await {
        tracing::warn!(path = ?new, %error, "Unused files remain until the next start");
    }
    replaced
}

impl Exchange {
    /// Returns the exchange, if the driver would otherwise copy the files, and these need no quota for the limit `size`.
    pub fn of(pool: &Pool, volume: &Volume, snapshot: &str, size: Option<u64>) -> Option<Self> {
        let is_possible = matches!(driver::of(pool), Ok(Kind::Dir))
            && !(size.is_some() && enforces_sizes(pool))
            && volume.path(&pool.path()).is_dir();

        let inode = inode(&snapshot_path(pool, volume, snapshot)).filter(|_| is_possible)?;
        Some(Self { inode })
    }

    async fn perform(self, snapshot: &Path, volume: &Path) -> Result<(), Error> {
        if inode(snapshot) == Some(self.inode) {
            return move_with(snapshot, volume, RenameFlags::EXCHANGE).await;
        }
        if inode(volume) != Some(self.inode) {
            return Err(Error::host("find the new files in", snapshot)(ErrorKind::NotFound.into()));
        }

        // The earlier attempt may have ended before its flush.
        let flushed = flush::directory(volume.parent().unwrap_or(volume)).await;
        flushed.map_err(|error| Error::Undecided(Box::new(error)))
    }
}

/// Takes a snapshot away from its volume. Its deletion with the same `id`, or the next start of the pool, deletes its files.
pub async fn set_snapshot_aside(
    pool: &Pool,
    volume: &Volume,
    snapshot: &str,
    id: TemporaryId,
) -> Result<(), Error> {
    rename(&snapshot_path(pool, volume, snapshot), &unfinished(pool, &id)).await
}

fn inode(path: &Path) -> Option<u64> {
    fs::symlink_metadata(path).ok().map(|found| found.ino())
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::config::Map;

    #[tokio::test]
    async fn a_repeated_exchange_keeps_the_new_files() {
        let root = tempfile::tempdir().unwrap();
        let pool = Pool {
            name: "one".parse().unwrap(),
            driver: "dir".to_owned(),
            config: Map::new(),
            root: root.path().to_owned(),
        };
        let volume = Volume::custom("default", "data");
        let path = volume.path(&pool.path());
        let snapshot = snapshot_path(&pool, &volume, "next");
        fs::create_dir_all(path.join("old")).unwrap();
        fs::create_dir_all(snapshot.join("new")).unwrap();

        let exchange = Exchange::of(&pool, &volume, "next", None).unwrap();
        for _ in 0..2 {
            let id = TemporaryId::new(1);
            replace_volume(&pool, &volume, "next", None, Some(exchange), id).await.unwrap();
            assert!(path.join("new").exists() && snapshot.join("old").exists());
        }
    }
}
