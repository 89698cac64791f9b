//! The room that an image or a backup has when it is unpacked into a pool.

use std::fs;

use crate::image::Room;
use crate::storage::{self, Error, Pool};
use base::limits;

/// The sizes that apply to a new volume, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota {
    /// The size of the volume.
    pub volume: Option<u64>,
    /// The key `limits.disk` of its project.
    pub project: Option<u64>,
}

impl Quota {
    /// Returns the quota for restoring a backup. Subvolumes and shared data can make it larger than its volume was, so the
    /// size of the volume only applies if it counts towards a limit of the project.
    #[must_use]
    pub fn of_backup(self) -> Self {
        Self { volume: self.project.and(self.volume), ..self }
    }

    /// Returns the result of limiting a new volume to its size. Data beyond a size that is not part of the quota stays.
    pub fn tolerate(self, limited: Result<(), Error>) -> Result<(), Error> {
        match limited {
            Err(error @ Error::TooLarge { .. }) if self.volume.is_none() => {
                tracing::warn!(
                    "A restored volume has no limit until its size is increased: {error}"
                );
                Ok(())
            }
            limited => limited,
        }
    }

    /// Returns the room for the files of the volume.
    pub(super) fn for_volume(self, pool: &Pool) -> Room {
        match self.volume {
            Some(bytes) => room(pool, "the size of the volume", bytes),
            None => self.for_snapshot(pool),
        }
    }

    /// Returns the room for the files of one snapshot, which may be from a time when the volume was larger.
    pub(super) fn for_snapshot(self, pool: &Pool) -> Room {
        match self.project {
            Some(bytes) => room(pool, "\"limits.disk\" of the project", bytes),
            None => Room::new("a volume", u64::MAX),
        }
    }
}

/// Returns the room for everything that an archive adds to a pool.
pub(super) async fn of_pool(pool: &Pool) -> Result<Room, Error> {
    let found = storage::resources(pool).await?;
    let part = |free: u64| free / 100 * limits::UNPACKED_POOL_PERCENT_MAX;
    let has_inodes = pool.capabilities().shares_inodes && found.inodes_total > 0;
    let files = if has_inodes { part(found.inodes_total - found.inodes_used) } else { u64::MAX };
    Ok(room(pool, "the free space of the storage pool", part(found.space_available))
        .with_files(files))
}

fn room(pool: &Pool, name: &'static str, bytes: u64) -> Room {
    let ratio = if may_compress(pool) { limits::COMPRESSION_RATIO_MAX } else { 1 };
    Room::new(name, bytes.saturating_mul(ratio))
}

/// Returns whether files may need less space in a pool than their size.
fn may_compress(pool: &Pool) -> bool {
    // A pool in a directory has the options of a mount that the daemon does not know.
    let compresses = |mount: &str| mount.contains(" btrfs ") && mount.contains(",compress");
    let mounts = || fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let driver = pool.capabilities();
    driver.compresses || driver.has_subvolumes && mounts().lines().any(compresses)
}
