//! Volumes that are btrfs subvolumes. Copies and snapshots share their data.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::dir;
use crate::host::programs::{Failed, Program, Status};
use crate::host::storage::{Error, Pool};
use crate::limits;

/// The inode of the root of every subvolume.
const ROOT_INODE: u64 = 256;

pub(in crate::host::storage) async fn create(path: &Path) -> Result<(), Error> {
    btrfs(&["subvolume", "create"], path).await
}

pub(in crate::host::storage) async fn copy(from: &Path, to: &Path) -> Result<(), Error> {
    Program::new("btrfs").args(["subvolume", "snapshot"]).arg(from).arg(to).run().await?;
    Ok(())
}

pub(in crate::host::storage) async fn protect(path: &Path, read_only: bool) -> Result<(), Error> {
    let value = if read_only { "true" } else { "false" };
    let set = Program::new("btrfs").args(["property", "set", "-t", "subvol"]).arg(path);
    set.args(["ro", value]).run().await?;
    Ok(())
}

/// Deletes a subvolume, if it exists, and those in it, which containers can create.
pub(in crate::host::storage) async fn delete(path: &Path) -> Result<(), Error> {
    match fs::symlink_metadata(path) {
        Err(_) => return Ok(()),
        Ok(found) if found.ino() != ROOT_INODE => return dir::delete(path).await,
        Ok(_) => {}
    }
    let delete = ["subvolume", "delete"];
    if btrfs(&delete, path).await.is_ok() {
        return Ok(());
    }
    delete_nested(path).await?;
    btrfs(&delete, path).await
}

/// Deletes all subvolumes in a directory tree.
pub(in crate::host::storage) async fn delete_nested(path: &Path) -> Result<(), Error> {
    let find = |order: &[&str], action: &[&str]| {
        let find = Program::new("find").arg(path).args(order).args(["-mindepth", "1"]);
        let find = find.args(["-type", "d", "-inum", &ROOT_INODE.to_string(), "-exec", "btrfs"]);
        find.args(action).arg(";").limit(limits::VOLUME_TIMEOUT)
    };
    // Nothing can be deleted from a read-only subvolume.
    find(&[], &["property", "set", "-f", "-t", "subvol", "{}", "ro", "false"]).run().await?;
    find(&["-depth"], &["subvolume", "delete", "{}"]).run().await?;
    Ok(())
}

/// Checks that a subvolume contains no others, which copies do not include.
pub(in crate::host::storage) async fn require_flat(path: &Path) -> Result<(), Error> {
    let nested = Program::new("btrfs").args(["subvolume", "list", "-o"]).arg(path).run().await?;
    if nested.trim().is_empty() { Ok(()) } else { Err(Error::NestedSubvolumes) }
}

/// Limits the data that a subvolume refers to, in bytes.
pub(in crate::host::storage) async fn limit(
    pool: &Pool,
    path: &Path,
    bytes: Option<u64>,
) -> Result<(), Error> {
    let limit = match (bytes, usage(path).await?) {
        (None, None) => return Ok(()),
        (None, Some(_)) => "none".to_owned(),
        (Some(wanted), used) => {
            Error::check_size(used.unwrap_or(0), bytes)?;
            wanted.to_string()
        }
    };
    // Does nothing if quotas are enabled.
    btrfs(&["quota", "enable"], &pool.path()).await?;
    // A change through the subvolume would fail if it is full.
    let id = Program::new("btrfs").args(["inspect-internal", "rootid"]).arg(path).run().await?;
    btrfs(&["qgroup", "limit", &limit, &format!("0/{}", id.trim())], &pool.path()).await
}

/// Returns the bytes that a subvolume refers to, or `None` if quotas are not enabled.
pub(in crate::host::storage) async fn usage(path: &Path) -> Result<Option<u64>, Error> {
    let show = Program::new("btrfs").args(["qgroup", "show", "--raw", "-f"]).arg(path);
    match show.run().await {
        // The last line has the id of the subvolume's group, then the bytes.
        Ok(table) => {
            let bytes = table.lines().last().and_then(|line| line.split_whitespace().nth(1));
            Ok(bytes.and_then(|bytes| bytes.parse().ok()))
        }
        Err(Failed { status: Status::Ended(_), stderr, .. }) if stderr.contains("not enabled") => {
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}

async fn btrfs(command: &[&str], path: &Path) -> Result<(), Error> {
    Program::new("btrfs").args(command).arg(path).run().await?;
    Ok(())
}
