//! The disks of virtual machines that come from outside of the cluster.

use std::fs;
use std::path::Path;

use crate::export::Parts;
use crate::image::{self, Room};
use crate::storage::Error;
use crate::storage::volumes::{Quota, block};

/// The limit for the length of a disk that has no `size`.
pub const ANY_DISK_BYTES: u64 = 1 << 62;
/// The largest unit to which drivers of LXD round sizes up, which is the extent of LVM.
const EXTENT_BYTES: u64 = 4 << 20;

/// Returns the length of the disk in the directory of an instance, or `None` if that is not a machine's. Blocks.
pub fn disk_length(root: &Path) -> Option<u64> {
    let disk = fs::symlink_metadata(root.join(block::FILE)).ok()?;
    let has_rootfs = fs::symlink_metadata(root.join("rootfs")).is_ok();
    (disk.is_file() && !has_rootfs).then_some(disk.len())
}

/// Returns the limit for the disks of snapshots, which may be from a time when the machine had a larger one.
pub(super) fn snapshot_limit(size: u64, quota: Quota) -> u64 {
    if quota.project.is_some() { size } else { ANY_DISK_BYTES }
}

/// Extracts the present directory of a backup and its disk into a new volume.
pub(super) async fn extract(
    backup: &mut Parts,
    new: &Path,
    size: u64,
    rooms: &mut [Room],
) -> Result<(), Error> {
    backup.extract(new, rooms).await?;

    backup.begin_disk()?;
    match backup.dense_length() {
        None => Ok(backup.extract_sparse(new, rooms).await?),
        Some(0) => Err(Error::NoDisk),
        Some(length) if length > longest(size) => Err(Error::DiskExceedsSize(size)),
        Some(length) => block::extract(backup, new, length, rooms).await,
    }
}

/// Checks that a volume is that of a machine whose disk fits into `size` bytes or, for `None`, that of a container. Blocks.
pub(super) fn check(root: &Path, size: Option<u64>) -> Result<(), Error> {
    match (size, disk_length(root)) {
        (None, Some(_)) => Err(Error::UnexpectedDisk),
        (Some(_), None | Some(0)) => Err(Error::NoDisk),
        (Some(size), Some(length)) if length > longest(size) => Err(Error::DiskExceedsSize(size)),
        _ => Ok(image::check_types(root)?),
    }
}

fn longest(size: u64) -> u64 {
    size.min(ANY_DISK_BYTES).next_multiple_of(EXTENT_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_volumes_must_match_their_type_and_size() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let size = Some(10_000_000);
        fs::File::create(root.join("other")).unwrap().set_len(12 << 20).unwrap();
        std::os::unix::fs::symlink("other", root.join(block::FILE)).unwrap();
        assert!(matches!(check(root, size), Err(Error::NoDisk)));

        fs::rename(root.join("other"), root.join(block::FILE)).unwrap();
        check(root, size).unwrap();
        assert!(matches!(check(root, Some(8 << 20)), Err(Error::DiskExceedsSize(_))));
        assert!(matches!(check(root, None), Err(Error::UnexpectedDisk)));

        fs::create_dir(root.join("rootfs")).unwrap();
        assert!(matches!(check(root, size), Err(Error::NoDisk)));
    }
}
