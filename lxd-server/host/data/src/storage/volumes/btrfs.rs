//! Volumes that are btrfs subvolumes. Copies and snapshots share their data.

use std::path::Path;

use super::dir;
use super::subvolume::{self, ROOT_INODE};
use crate::storage::{Error, Pool, blocking};
use base::limits;
use host_system::programs::{Failed, Program, Status};

pub(in crate::storage) async fn create(path: &Path) -> Result<(), Error> {
    btrfs(&["subvolume", "create"], path).await
}

/// Copies a subvolume with those in it, which containers can create. After a crash, the copy may lack some of them.
pub(in crate::storage) async fn copy(from: &Path, to: &Path) -> Result<(), Error> {
    let from = from.to_owned();
    let to = to.to_owned();
    blocking(move || subvolume::copy(&from, &to).map_err(Error::host("copy", &from))).await
}

pub(in crate::storage) async fn protect(path: &Path, read_only: bool) -> Result<(), Error> {
    let value = if read_only { "true" } else { "false" };
    let set = Program::new("btrfs").args(["property", "set", "-t", "subvol"]).arg(path);
    set.args(["ro", value]).run().await?;
    Ok(())
}

/// Deletes a subvolume, if it exists, and those in it, which containers can create.
pub(in crate::storage) async fn delete(path: &Path) -> Result<(), Error> {
    if !subvolume::exists(path) {
        return dir::delete(path).await;
    }
    let path = path.to_owned();
    blocking(move || subvolume::delete(&path).map_err(Error::host("delete", &path))).await
}

/// Deletes all subvolumes in a directory tree.
pub(in crate::storage) async fn delete_nested(path: &Path) -> Result<(), Error> {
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

/// Limits the data that a subvolume refers to, in bytes. Subvolumes in it do not count.
pub(in crate::storage) async fn limit(
    pool: &Pool,
    path: &Path,
    bytes: Option<u64>,
) -> Result<(), Error> {
    let limit = match (bytes, usage(path).await?) {
        (None, None) => return Ok(()),
        (None, Some(_)) => "none".to_owned(),
        (Some(wanted), None) => wanted.to_string(),
        (Some(wanted), Some(_)) => {
            // The usage only includes the writes of committed transactions.
            commit(path).await?;
            Error::check_size(usage(path).await?.unwrap_or(0), bytes)?;
            wanted.to_string()
        }
    };
    // Does nothing if quotas are enabled.
    btrfs(&["quota", "enable"], &pool.path()).await?;
    // A change through the subvolume would fail if it is full.
    let id = Program::new("btrfs").args(["inspect-internal", "rootid"]).arg(path).run().await?;
    btrfs(&["qgroup", "limit", &limit, &format!("0/{}", id.trim())], &pool.path()).await?;
    commit(path).await
}

/// Returns the bytes that a subvolume refers to, or `None` if quotas are not enabled.
pub(in crate::storage) async fn usage(path: &Path) -> Result<Option<u64>, Error> {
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

async fn commit(path: &Path) -> Result<(), Error> {
    let path = path.to_owned();
    blocking(move || subvolume::commit(&path).map_err(Error::host("write", &path))).await
}

async fn btrfs(command: &[&str], path: &Path) -> Result<(), Error> {
    Program::new("btrfs").args(command).arg(path).run().await?;
    Ok(())
}
