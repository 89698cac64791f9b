//! Volumes of instances and custom volumes, and the unpacked images that instances are created from.
//!
//! Everything outside of `POOL/.new` is complete, even after a power failure, or belongs to the [`Claim`] of an unfinished job.
//! Callers run one action on a volume at a time.

mod archive;
pub mod block;
mod bridge;
pub(super) mod btrfs;
pub mod carry;
mod changes;
mod claim;
pub(super) mod dir;
mod draft;
pub mod file_leases;
pub(crate) mod flagged;
pub mod flush;
mod frames;
mod live_copy;
mod moment;
mod nested;
pub mod owners;
pub mod pieces;
pub mod points;
mod prepared;
mod quota;
mod replace;
mod room;
pub mod space;
mod subvolume;
mod tree;
mod unpack;

pub use archive::backup::{BackupPart, HostIds, restore_backup};
pub(crate) use archive::extras;
pub use archive::foreign::Limits;
pub use archive::machine::{ANY_DISK_BYTES, disk_length};
pub use archive::saved::{Differences, Saved, restore_saved};
pub use changes::blocks::ChangedRanges;
pub use claim::{Claim, is_temporary, snapshot_names, temporary};
pub use draft::Draft;
pub(super) use draft::place;
pub use host_system::volume::Volume;
pub use live_copy::LiveCopy;
pub(super) use points::cache;
pub use prepared::{Prepared, prepare};
pub use quota::Quota;
pub use replace::{Exchange, replace_volume, set_snapshot_aside};
pub use room::require_room;
pub(crate) use tree::holes;
pub use tree::version::Horizon;
pub use unpack::{unpack_disk, unpack_image};

use std::fmt::Display;
use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};

use base::id::TemporaryId;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use self::cache::Cache;
use super::driver;
use super::{Error, Pool, blocking, ceph};
use host_system::path::Directory;

/// The directory of unfinished and deleted volumes in a pool.
pub(super) const NEW: &str = ".new";
/// The mode of an instance's volume. Only its owner can pass through it, which a start sets to the root user of the
/// container. Otherwise, users of the host could run set-uid programs that containers create.
const MODE: u32 = 0o100;

/// The initial contents of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin<'a> {
    /// An unpacked image, by fingerprint.
    Image(&'a str),
    /// Nothing.
    Empty,
    /// Another volume of the pool.
    Volume(&'a Volume),
    /// A snapshot of a volume.
    Snapshot(&'a Volume, &'a str),
}

impl Origin<'_> {
    fn path(&self, pool: &Pool) -> Option<PathBuf> {
        match self {
            Self::Empty => None,
            Self::Image(fingerprint) => Some(image_path(pool, fingerprint)),
            Self::Volume(volume) => Some(volume.path(&pool.path())),
            Self::Snapshot(volume, snapshot) => Some(snapshot_path(pool, volume, snapshot)),
        }
    }
}

/// Deletes an unpacked image, if it exists. Instances that were created from it are independent of it.
pub async fn delete_image(pool: &Pool, fingerprint: &str) -> Result<(), Error> {
    let path = image_path(pool, fingerprint);
    if !path.exists() {
        return Ok(());
    }
    driver::of(pool)?.protect_volume(&path, false).await?;
    discard(pool, &path, &fingerprint).await
}

/// Creates a volume and returns its path. Its size is not limited.
pub async fn create_volume(
    pool: &Pool,
    claim: &Claim,
    origin: Origin<'_>,
    id: TemporaryId,
) -> Result<PathBuf, Error> {
    Draft::new(pool, claim, None, origin, id).await?.complete().await
}

/// Deletes a volume, if it exists. Its snapshots remain.
pub async fn delete_volume(pool: &Pool, volume: &Volume, id: TemporaryId) -> Result<(), Error> {
    Cache::of(pool, volume).delete();
    discard(pool, &volume.path(&pool.path()), &id).await
}

/// Renames a volume and its snapshots, or neither. Can be repeated after a crash.
pub async fn rename_volume(pool: &Pool, old: &Volume, new: &Volume) -> Result<(), Error> {
    Cache::of(pool, old).delete();
    let root = pool.path();
    let from = old.snapshots_path(&root);
    let to = new.snapshots_path(&root);
    let has_snapshots = from.exists();
    if has_snapshots {
        // Only an empty directory is removed.
        let _ = fs::remove_dir(&to);
        rename(&from, &to).await?;
    }

    let renamed = rename_once(&old.path(&root), &new.path(&root)).await;
    if renamed.is_err() && has_snapshots {
        rename(&to, &from).await?;
    }
    renamed
}

/// Copies an image, a volume or a snapshot to a snapshot of a volume.
pub async fn copy_snapshot(
    pool: &Pool,
    from: Origin<'_>,
    claim: &Claim,
    snapshot: &str,
    id: TemporaryId,
) -> Result<(), Error> {
    Draft::new(pool, claim, Some(snapshot), from, id).await?.complete().await.map(drop)
}

/// Deletes a snapshot, if it exists.
pub async fn delete_snapshot(
    pool: &Pool,
    volume: &Volume,
    snapshot: &str,
    id: TemporaryId,
) -> Result<(), Error> {
    let path = snapshot_path(pool, volume, snapshot);
    if path.exists() {
        // A directory that is no subvolume needs no change. Otherwise, the next step reports the failure.
        let _ = driver::of(pool)?.protect_volume(&path, false).await;
    }

    discard(pool, &path, &id).await?;
    // Fails while there are other snapshots.
    let _ = fs::remove_dir(volume.snapshots_path(&pool.path()));
    Ok(())
}

/// Deletes all snapshots of a volume.
pub async fn delete_snapshots(pool: &Pool, volume: &Volume, id: TemporaryId) -> Result<(), Error> {
    for snapshot in snapshot_names(pool, volume)? {
        delete_snapshot(pool, volume, &snapshot, id).await?;
    }
    // An interrupted creation can leave the empty directory.
    let _ = fs::remove_dir(volume.snapshots_path(&pool.path()));
    Ok(())
}

/// Renames a snapshot. Can be repeated after a crash.
pub async fn rename_snapshot(
    pool: &Pool,
    volume: &Volume,
    old: &str,
    new: &str,
) -> Result<(), Error> {
    rename_once(&snapshot_path(pool, volume, old), &snapshot_path(pool, volume, new)).await
}

/// Returns whether a volume has a snapshot of this name.
pub fn has_snapshot(pool: &Pool, volume: &Volume, snapshot: &str) -> bool {
    fs::symlink_metadata(snapshot_path(pool, volume, snapshot)).is_ok()
}

/// Returns whether a snapshot is certainly missing, and not only unreadable.
pub fn is_snapshot_lost(pool: &Pool, volume: &Volume, snapshot: &str) -> bool {
    let found = fs::symlink_metadata(snapshot_path(pool, volume, snapshot));
    found.is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Returns an error if a snapshot is larger than the limit of its volume, so that it cannot replace the files of the volume.
pub async fn check_snapshot_size(
    pool: &Pool,
    volume: &Volume,
    snapshot: &str,
    limit: Option<u64>,
) -> Result<(), Error> {
    let Some(wanted) = limit else { return Ok(()) };
    match driver::of(pool)?.volume_usage(&snapshot_path(pool, volume, snapshot)).await? {
        Some(used) => Error::check_size(used, Some(wanted)),
        None => Ok(()),
    }
}

/// Limits the size of a volume to `bytes`, including the data of its image, or removes the limit.
pub async fn set_volume_size(
    pool: &Pool,
    volume: &Volume,
    bytes: Option<u64>,
) -> Result<(), Error> {
    if bytes.is_some() && pool.capabilities().has_subvolumes {
        // The usage of a subvolume only includes the data on the disk.
        write_back(pool, volume).await?;
    }

    set_initial_size(pool, volume, bytes).await
}

/// Like [`set_volume_size`], for a volume that has not been used yet. Does not wait for the data of other volumes.
pub async fn set_initial_size(
    pool: &Pool,
    volume: &Volume,
    bytes: Option<u64>,
) -> Result<(), Error> {
    let path = volume.path(&pool.path());

    driver::of(pool)?.limit_volume(pool, &path, bytes).await?;
    if bytes.is_some() && enforces_sizes(pool) {
        flush::directory(&path).await?;
    }

    Ok(())
}

/// Writes the changes of a volume that may be in use to disk, with those of all volumes in the same file system.
pub async fn write_back(pool: &Pool, volume: &Volume) -> Result<(), Error> {
    driver::of(pool)?.flush_file_system(&volume.path(&pool.path())).await
}

/// Returns whether a pool applies the limits of [`set_volume_size`]. Directories need project quotas for that.
pub fn enforces_sizes(pool: &Pool) -> bool {
    !matches!(driver::of(pool), Ok(driver::Kind::Dir))
        || containers::ProjectQuota::open(&pool.path()).is_some()
}

/// Returns whether [`prepare`] copies the volumes of a pool, instead of returning the files that are in use.
pub fn copies_consistently(pool: &Pool) -> bool {
    driver::of(pool).is_ok_and(|driver| driver.copies_consistently())
}

/// Returns the size of a volume in bytes, or `None` if the pool does not measure it.
pub async fn volume_usage(pool: &Pool, volume: &Volume) -> Result<Option<u64>, Error> {
    driver::of(pool)?.volume_usage(&volume.path(&pool.path())).await
}

/// Returns the size of a volume in bytes. If the pool does not measure it, its files are counted, which can take long.
pub async fn count_bytes(pool: &Pool, volume: &Volume) -> Result<u64, Error> {
    match volume_usage(pool, volume).await? {
        Some(bytes) => Ok(bytes),
        None => dir::count_bytes(&volume.path(&pool.path())).await,
    }
}

/// Deletes unfinished volumes that a crash has left. Called once when the pool is started.
pub async fn clean(pool: &Pool) -> Result<(), Error> {
    let folder = unfinished_folder(pool);
    let driver = driver::of(pool)?;
    for entry in fs::read_dir(&folder).map_err(Error::host("read", &folder))? {
        let path = entry.map_err(Error::host("read", &folder))?.path();
        match points::Store::left_at(pool, &path) {
            Some(store) => store.delete().await?,
            None => driver.delete_volume(&path).await?,
        }
    }
    Ok(())
}

/// Moves new files to their place once they are on the disk. In the other order, a power failure would leave empty files.
async fn flush_and_rename(driver: &driver::Kind, new: &Path, path: &Path) -> Result<(), Error> {
    driver.flush_volume(new).await?;
    rename(new, path).await
}

/// Moves a volume, snapshot or image to `.new/NAME`, if it exists, and deletes it there.
async fn discard(pool: &Pool, path: &Path, name: &impl Display) -> Result<(), Error> {
    let driver = driver::of(pool)?;
    let new = unfinished(pool, name);
    driver.delete_volume(&new).await?;
    // A link may lead nowhere.
    if fs::symlink_metadata(path).is_ok() {
        rename(path, &new).await?;
    }
    driver.delete_volume(&new).await
}

/// Moves a directory to a path that must not exist, unless that was done before a crash.
async fn rename_once(from: &Path, to: &Path) -> Result<(), Error> {
    let exists = |path| fs::symlink_metadata(path).is_ok();
    if exists(from) || !exists(to) {
        return rename(from, to).await;
    }

    // The earlier attempt may have ended before its flush.
    flush::directory(to.parent().unwrap_or(to)).await
}

/// Moves a directory to a path that must not exist. A power failure does not undo it.
async fn rename(from: &Path, to: &Path) -> Result<(), Error> {
    move_with(from, to, RenameFlags::NOREPLACE).await
}

async fn move_with(from: &Path, to: &Path, flags: RenameFlags) -> Result<(), Error> {
    let from = from.to_owned();
    let to = to.to_owned();
    blocking(move || {
        let rename = |from: &Path, to: &Path| match renameat_with(CWD, from, CWD, to, flags) {
            Err(Errno::INVAL) if ceph::fs::contains(from) => ceph::fs::rename(from, to, flags),
            moved => moved.map_err(Into::into),
        };
        let move_entry = |from: &Path, to: &Path| {
            flagged::while_movable(from, || flagged::while_movable(to, || rename(from, to)))
        };
        move_entry(&from, &to).map_err(Error::host("move", &from))?;

        // After an error, callers expect the data under its former name.
        flush::entry(to.parent().unwrap_or(&to)).map_err(|error| {
            let reverted = match flags {
                RenameFlags::EXCHANGE => move_entry(&from, &to),
                _ => move_entry(&to, &from),
            };
            if reverted.is_ok() { error } else { Error::Undecided(Box::new(error)) }
        })
    })
    .await
}

/// Sets owner, mode and flags of a volume and removes its description, whatever the image says.
fn close(path: &Path) -> Result<(), Error> {
    flagged::lift_beside_rootfs(path)?;
    super::descriptions::remove_foreign(path).map_err(Error::host("clean", path))?;
    if !rustix::process::geteuid().is_root() {
        // Without root, no container runs from the volume, and the daemon itself could not use a closed one.
        return Ok(());
    }
    chown(path, Some(0), Some(0)).map_err(Error::host("change the owner of", path))?;
    let mode = Permissions::from_mode(MODE);
    fs::set_permissions(path, mode).map_err(Error::host("change the mode of", path))
}

fn image_path(pool: &Pool, fingerprint: &str) -> PathBuf {
    pool.path().join("images").entry(fingerprint)
}

fn snapshot_path(pool: &Pool, volume: &Volume, snapshot: &str) -> PathBuf {
    volume.snapshots_path(&pool.path()).entry(snapshot)
}

pub(super) fn unfinished(pool: &Pool, name: &impl Display) -> PathBuf {
    unfinished_folder(pool).entry(&name.to_string())
}

fn unfinished_folder(pool: &Pool) -> PathBuf {
    if pool.capabilities().shares_volumes {
        ceph::fs::unfinished(pool)
    } else {
        pool.path().join(NEW)
    }
}
