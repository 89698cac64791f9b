//! The host side of storage pools: creating, mounting, unmounting and deleting them. Does not depend on the cluster.

mod btrfs;
mod ceph;
pub mod descriptions;
mod device;
mod dir;
mod driver;
pub mod existing;
mod ext4;
mod file;
pub mod found;
pub mod health;
pub mod identity;
mod lvm;
mod managed;
mod mount;
pub mod replacement;
mod state;
pub mod volumes;
mod zfs;

pub use btrfs::is_btrfs;
pub use ceph::stranded::{Stranded, reconnect};
pub use device::is_block;
pub use driver::{Driver, supported};
pub use file::default_size;
pub use managed::open_to_instance;

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use shared_api::config::pool::{Capabilities, capabilities};
use shared_api::config::{Invalid, Map};
use shared_api::name::PoolName;
use tokio::runtime::Handle;

use crate::image;
use base::limits;
use host_system::programs::Failed;

/// A pool on this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pool {
    /// The name, which is also the name of its directory.
    pub name: PoolName,
    /// The driver, such as `dir`.
    pub driver: String,
    /// The shared and the member-specific keys.
    pub config: Map,
    /// The daemon's directory (`LXD_DIR`), below which the pool is mounted.
    pub root: PathBuf,
}

impl Pool {
    /// Returns the mount point, `storage-pools/NAME` below the daemon's directory.
    pub fn path(&self) -> PathBuf {
        self.root.join("storage-pools").join(self.name.as_str())
    }

    /// Returns the features of the pool's driver.
    pub fn capabilities(&self) -> Capabilities {
        capabilities(&self.driver)
    }

    /// Returns the pool for a new volume of this size in bytes, if it is known. Some drivers need it before the data.
    #[must_use]
    pub fn with_volume_size(mut self, size: Option<u64>) -> Self {
        if let Some(size) = size {
            self.config.insert("volume.size".to_owned(), size.to_string());
        }
        self
    }

    /// Returns the value of a key. An empty value counts as unset.
    fn get(&self, key: &str) -> Option<&str> {
        self.config.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }
}

/// Used and total size of a pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Resources {
    /// Used bytes.
    pub space_used: u64,
    /// Total bytes.
    pub space_total: u64,
    /// Bytes that can still be written.
    pub space_available: u64,
    /// Used inodes, or 0 if the file system does not count them.
    pub inodes_used: u64,
    /// Total inodes, or 0 if the file system does not count them.
    pub inodes_total: u64,
}

impl Resources {
    /// Returns the size of a pool that does not count inodes.
    fn of_space(space_used: u64, space_available: u64) -> Self {
        let space_total = space_used + space_available;
        Self { space_used, space_total, space_available, ..Self::default() }
    }
}

/// An error while creating, mounting, removing or measuring a pool.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The driver does not exist.
    #[error("Unknown driver")]
    UnknownDriver,
    /// The tools or the kernel support of the driver are missing.
    #[error(
        "The storage driver {0} doesn't work on this host: its tools or its kernel module are missing"
    )]
    NotOnHost(String),
    /// The directory of the pool already exists.
    #[error("Storage pool directory {0:?} already exists")]
    Exists(PathBuf),
    /// The directory in `source` does not exist, or its path is not absolute.
    #[error("Source path '{0}' doesn't exist")]
    SourceMissing(String),
    /// The path in `source` is not a directory.
    #[error("Source path '{0}' isn't a directory")]
    SourceNotDirectory(String),
    /// The directory in `source` is not empty.
    #[error("Source path '{0}' isn't empty")]
    SourceNotEmpty(String),
    /// The former `source` of a failed pool is no mount point, so its new disk may be missing.
    #[error(
        "No disk is mounted at '{0}'; mount the new one, or confirm the directory with source={0}"
    )]
    NotMounted(String),
    /// The directory in `source` is inside the daemon's directory.
    #[error("Source path '{0}' is within the LXD directory")]
    SourceWithin(String),
    /// The path in `source` is not on a btrfs file system.
    #[error("Source path '{0}' isn't on a btrfs file system")]
    NotBtrfs(String),
    /// The device in `source` is in use.
    #[error("Source device '{0}' is in use")]
    DeviceBusy(String),
    /// The device in `source` is not empty.
    #[error("Source device '{device}' isn't empty: it holds {what}")]
    DeviceNotEmpty {
        /// The path of the device.
        device: String,
        /// The type of its contents, such as `ext4`, or `dos` for a partition table.
        what: String,
    },
    /// No device has a file system with this UUID.
    #[error("No device of this host has the file system {0}")]
    DeviceMissing(String),
    /// The volume group, zpool or dataset in `source` does not exist.
    #[error("The {0} doesn't exist")]
    Missing(String),
    /// A volume group or the like has the name that the pool needs.
    #[error("{0} already exists")]
    Taken(String),
    /// A volume group or zpool cannot be deleted with its pool.
    #[error("{0} contains data that does not belong to the storage pool; delete it first")]
    HasOthers(String),
    /// An existing pool cannot be used as it was described, for this reason.
    #[error("{0}")]
    NotRecoverable(String),
    /// The file system has no room or no support for extended attributes or flags of these files.
    #[error(
        "The storage pool cannot store the extended attributes or flags of {0}; choose another pool"
    )]
    LostAttributes(String),
    /// The key `source` is missing.
    #[error("Missing required source name/path")]
    NoSource,
    /// The `source` of a member is not the one in this shared key.
    #[error("The \"source\" and \"{0}\" property must not differ")]
    SourceDiffers(&'static str),
    /// A key that was derived from the source or the name of the pool is invalid.
    #[error(transparent)]
    Config(#[from] Invalid),
    /// Another host uses the images of this member.
    #[error("The RBD image \"{0}\" is in use on another host")]
    MappedElsewhere(String),
    /// The host of another member cannot be cut off from an image.
    #[error(
        "The RBD image \"{0}\" does not record which host uses it; its member has to start once with the present release"
    )]
    UnknownClient(String),
    /// The storage of a remote pool did not respond in time.
    #[error("The Ceph cluster does not respond")]
    NoResponse(#[source] tokio::time::error::Elapsed),
    /// Ceph has returned unexpected data.
    #[error("Failed to parse the response of Ceph")]
    Output(#[source] serde_json::Error),
    /// The key `size` is missing.
    #[error("The size of the pool is missing")]
    NoSize,
    /// The receiver of a volume has requested a format without the subvolumes that containers can create.
    #[error(
        "The volume contains the btrfs subvolume {0:?}, which the receiving member did not expect; upgrade that member, or try again if the subvolume is new"
    )]
    NestedSubvolume(PathBuf),
    /// The receiver of a volume has requested a format without the flags of files.
    #[error("Files of the volume have just received flags of chattr; try again")]
    FlaggedFiles,
    /// A copy would fill its pool.
    #[error(
        "No space left in storage pool \"{pool}\": the copy needs {needed} bytes, and {available} are available"
    )]
    NoRoom { pool: String, needed: u64, available: u64 },
    /// A volume is larger than its new limit.
    #[error("The volume uses {used} bytes already, so its size cannot be {wanted} bytes")]
    TooLarge { used: u64, wanted: u64 },
    /// A logical volume cannot shrink while its file system is in use.
    #[error("The volume can only become smaller while nothing uses it")]
    OnlyGrows,
    /// The new size of a block volume is smaller than the present one.
    #[error("Block volumes cannot be shrunk: Cannot be shrunk")]
    BlockShrinks,
    /// The size of a block volume exceeds that of the largest possible file.
    #[error("The file system of the storage pool does not support block volumes of this size")]
    BlockTooLarge,
    /// A backup does not match its description.
    #[error("The data of the block volume in the backup is missing, or exceeds its key \"size\"")]
    InvalidBlock,
    /// The data for a virtual machine is not that of one.
    #[error("The disk of the virtual machine is missing, empty or not a regular file")]
    NoDisk,
    /// The data for a container is that of a virtual machine.
    #[error("A container cannot use the disk of a virtual machine")]
    UnexpectedDisk,
    /// The disk in a backup or a copy is longer than these bytes.
    #[error(
        "The disk of the virtual machine exceeds the \"size\" of its root disk device ({0} bytes)"
    )]
    DiskExceedsSize(u64),
    /// The name of a new volume or snapshot has data in the pool.
    #[error(
        "The storage pool has data at {0:?} that the database does not list; run \"lxd recover\" on this member to adopt it"
    )]
    Occupied(PathBuf),
    /// A stream ended too early.
    #[error("The data did not arrive completely")]
    Interrupted,
    /// The receiver of a replica lacks the state to which the changes apply, or has another one.
    #[error("The previous state of the replica is missing or damaged")]
    NoBase,
    /// The disk of a local pool has failed.
    #[error(transparent)]
    Disk(#[from] health::Failure),
    /// An image could not be unpacked.
    #[error(transparent)]
    Image(#[from] image::Error),
    /// An off-site backup could not be read.
    #[error(transparent)]
    Restic(#[from] crate::restic::Error),
    /// A program failed.
    #[error(transparent)]
    Program(#[from] Failed),
    /// Data was moved, but that could neither be flushed nor reverted.
    #[error("The new files may or may not be in place")]
    Undecided(#[source] Box<Self>),
    /// The operating system returned an error.
    #[error("Failed to {action} {path:?}")]
    Host {
        /// The failed action, such as "create".
        action: &'static str,
        /// The path concerned.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
}

impl Error {
    /// Returns an error if a volume uses more bytes than its new limit.
    fn check_size(used: u64, limit: Option<u64>) -> Result<(), Self> {
        limit
            .filter(|wanted| used > *wanted)
            .map_or(Ok(()), |wanted| Err(Self::TooLarge { used, wanted }))
    }

    fn host(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Host { action, path, source }
    }
}

/// Checks that a pool can be created and that there are no conflicts. Changes nothing.
///
/// Returns the configuration of the pool with the values that are chosen now, which are `source`, and for btrfs `size`
/// and `volatile.initial_source`. Callers must record it before they call [`create`] with it, because [`delete`] needs
/// it to find an unfinished pool.
pub async fn plan(pool: &Pool) -> Result<Map, Error> {
    let pool = pool.clone();
    blocking(move || driver::of(&pool)?.plan(&pool)).await
}

/// Creates and mounts a pool with the configuration from [`plan`].
///
/// After an error or a crash, [`delete`] removes the unfinished pool.
pub async fn create(pool: &Pool) -> Result<(), Error> {
    let pool = pool.clone();
    blocking(move || {
        identity::forget(&pool)?;
        driver::of(&pool)?.create(&pool)?;
        if pool.capabilities().is_remote { Ok(()) } else { identity::assign(&pool) }
    })
    .await
}

/// Mounts an existing pool when the daemon starts, unless it is mounted. Fails if a local pool is not on its disk.
pub async fn start(pool: &Pool) -> Result<(), Error> {
    let started = state::STARTS.with(pool, |pool, start| {
        let started = driver::of(pool)?.start(pool, *start);
        if let Err(Error::Disk(_)) = started {
            // The volumes may not be mounted when the disk returns.
            *start = state::Start::First;
        }
        started?;

        *start = state::Start::Repeated;
        Ok(())
    });
    started.await
}

/// Unmounts a pool when the host shuts down, if it is mounted.
///
/// Pools stay mounted while the daemon restarts.
pub async fn stop(pool: &Pool) -> Result<(), Error> {
    health::await_probe(pool).await?;

    let pool = pool.clone();
    blocking(move || driver::of(&pool)?.stop(&pool)).await
}

/// Deletes a pool and its data, even if it was only partly created. Missing parts are ignored.
pub async fn delete(pool: &Pool) -> Result<(), Error> {
    if pool.capabilities().is_remote {
        state::forget(pool).await;
        let pool = pool.clone();
        return blocking(move || driver::of(&pool)?.delete(&pool)).await;
    }

    health::await_probe(pool).await?;

    // Starts and descriptions would add files to the directories that are being deleted.
    let deleted = state::STARTS.with(pool, |pool, _| {
        let _accesses = Handle::current().block_on(state::ACCESSES.lock(pool));
        delete_local(pool)
    });
    deleted.await?;

    state::forget(pool).await;
    Ok(())
}

/// Returns an error if a block device cannot be used for a new pool because it is missing, in use or not empty.
pub async fn check_device(path: &Path) -> Result<(), Error> {
    let path = path.to_owned();
    blocking(move || device::check_blank(&path)).await
}

/// Returns the disk usage of a mounted pool.
pub async fn resources(pool: &Pool) -> Result<Resources, Error> {
    measure(pool, Duration::ZERO).await
}

/// Returns the disk usage of a mounted pool for periodic checks. That of a remote pool may be some minutes old.
pub async fn recent_resources(pool: &Pool) -> Result<Resources, Error> {
    let age =
        if pool.capabilities().is_remote { limits::CEPH_USAGE_INTERVAL } else { Duration::ZERO };
    measure(pool, age).await
}

/// Deletes a local pool. A directory on a failed disk is only unmounted, because it can have the data of another pool.
fn delete_local(pool: &Pool) -> Result<(), Error> {
    let driver = driver::of(pool)?;
    let directory = driver.directory(pool).filter(|_| !identity::is_missing(pool));
    match directory.map_or(Ok(()), |directory| health::check(pool, &directory)) {
        // The record stays, so that a repeated deletion also keeps the data.
        Err(Error::Disk(_)) => return driver.release(pool),
        checked => checked?,
    }

    identity::forget(pool)?;
    driver.delete(pool)
}

async fn measure(pool: &Pool, age_max: Duration) -> Result<Resources, Error> {
    let measured = state::USAGES.with(pool, move |pool, latest| match *latest {
        Some((time, found)) if time.elapsed() < age_max => Ok(found),
        _ => Ok(latest.insert((Instant::now(), driver::of(pool)?.resources(pool)?)).1),
    });
    measured.await
}

/// Runs work in a blocking task, because disks may be slow.
async fn blocking<T, F>(work: F) -> Result<T, Error>
where
    T: Send + 'static,
    F: FnOnce() -> Result<T, Error> + Send + 'static,
{
    // With the box, the task is compiled for each type of result instead of each caller.
    let work: Box<dyn FnOnce() -> Result<T, Error> + Send> = Box::new(work);
    tokio::task::spawn_blocking(work).await.expect("the work does not panic and is not cancelled")
}

#[cfg(test)]
impl Pool {
    /// Returns a pool without keys.
    fn for_test(name: &str, driver: &str, root: impl Into<PathBuf>) -> Self {
        let name = name.parse().expect("tests use valid names");
        Self { name, driver: driver.to_owned(), config: Map::new(), root: root.into() }
    }
}
