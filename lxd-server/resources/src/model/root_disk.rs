//! The `size` of a root disk: a quota for the files of a container, and the length of a virtual machine's disk.
//!
//! An image, a backup or a change that was rolled back can leave a disk larger than its `size`. The owner therefore
//! records the length in [`DISK_SIZE`], for the limits of the project and for members that receive the disk.

use super::errors::host_error;
use super::expand::{self, Expanded};
use base::id::InstanceId;
use host::storage::Pool;
use host::storage::volumes::{self, Quota, Volume, block};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::snapshots::Snapshot;
use lxd_member::db::tables::{failovers, instances};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::Outcome;
use lxd_member::volume_names::instance_volume;
use shared_api::config::{Devices, Map, device};
use shared_api::instances::InstanceKind;
use shared_api::instances::identity::DISK_SIZE;
use shared_api::size::Size;

/// The sizes of a root disk, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RootDisk {
    is_block: bool,
    /// The option `size`.
    size: Option<u64>,
    /// The recorded length of a block disk.
    recorded: Option<u64>,
}

impl RootDisk {
    /// Reads the expanded configuration and devices of an instance.
    pub fn new(kind: InstanceKind, config: &Map, devices: &Devices) -> Self {
        let is_block = kind.has_block_disks();
        Self {
            is_block,
            size: size(devices),
            recorded: bytes(config, DISK_SIZE).filter(|_| is_block),
        }
    }

    pub fn of(instance: &Expanded) -> Self {
        Self::new(instance.row.kind, &instance.config, &instance.devices)
    }

    /// Returns the disk as it is with the data of one of this length.
    pub fn receiving(self, length: Option<u64>) -> Self {
        Self { recorded: self.recorded.max(length).filter(|_| self.is_block), ..self }
    }

    /// Like [`Self::pool_for`], with room for snapshots from a time when a block disk was larger. An import can claim any
    /// length for them, so the limit of the project applies.
    pub fn pool_with(self, pool: &Pool, snapshots: &[Snapshot], quota: Quota) -> Pool {
        let length = |Snapshot { saved, .. }: &Snapshot| {
            bytes(&saved.config, DISK_SIZE).or(size(&saved.devices))
        };
        let longest = snapshots.iter().filter_map(length).max();
        let longest = longest.map(|length| length.min(quota.project.unwrap_or(u64::MAX)));

        let present = self.length().unwrap_or_else(|| block::default_size(pool));
        self.receiving(longest.filter(|length| *length > present)).pool_for(pool)
    }

    /// Returns the limit that the pool enforces. The file of a block disk needs none.
    pub fn limit(self) -> Option<u64> {
        self.size.filter(|_| !self.is_block)
    }

    /// Returns the length of a block disk, if it is known.
    pub fn length(self) -> Option<u64> {
        self.size.max(self.recorded).filter(|_| self.is_block)
    }

    /// Returns the size of a file system for the volume, for drivers that need one.
    pub fn capacity(self) -> Option<u64> {
        self.length().map(block::capacity).or(self.size)
    }

    /// Returns the most data that an image or a backup may put into the volume.
    pub fn room(self) -> Option<u64> {
        self.limit().or(self.size.map(block::capacity))
    }

    /// Returns the part of the project's `limits.disk` that the disk takes, or `None` if it has no `size`.
    pub fn reserved(self) -> Option<u64> {
        self.recorded.filter(|length| self.is_below(*length)).or(self.size)
    }

    /// Returns whether a block disk may be shorter than its `size`.
    pub fn has_to_grow(self) -> bool {
        self.is_block && self.size > self.recorded
    }

    /// Returns the pool in which new file systems have room for the volume.
    pub fn pool_for(self, pool: &Pool) -> Pool {
        let default = || self.is_block.then(|| block::capacity(block::default_size(pool)));
        pool.clone().with_volume_size(self.capacity().or_else(default))
    }

    /// Rejects a change of the `size` from `former` to less than the length of a block disk.
    pub fn check_change(self, former: Option<u64>) -> Result<()> {
        match self.recorded.or(former) {
            Some(length) if self.size != former && self.is_below(length) => {
                Err(Error::invalid(format_args!(
                    "The root disk of a virtual machine cannot be shrunk; it has {length} bytes"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Checks the recorded length before the data is copied.
    pub fn check_recorded(self, quota: Quota) -> Result<()> {
        self.recorded.map_or(Ok(()), |length| self.check_length(Some(length), quota))
    }

    /// Checks the block disk that a new volume has received.
    pub fn check_volume(self, pool: &Pool, volume: &Volume, quota: Quota) -> Result<()> {
        if self.is_block { self.check_length(block::size(pool, volume), quota) } else { Ok(()) }
    }

    /// Checks the block disk in a snapshot that is to replace the volume.
    pub async fn check_snapshot(
        self,
        pool: &Pool,
        volume: &Volume,
        snapshot: &str,
        quota: Quota,
    ) -> Result<()> {
        if !self.is_block {
            return Ok(());
        }

        let length = block::snapshot_size(pool, volume, snapshot).await.map_err(host_error)?;
        self.check_length(length, quota)
    }

    /// Applies the size to a volume that has not been used yet. Returns the length of a block disk, which is created if
    /// it is missing. The pool supplies the default size, so it must not be that of [`Self::pool_for`].
    pub async fn initialize(
        self,
        pool: &Pool,
        volume: &Volume,
        quota: Quota,
    ) -> Result<Option<u64>> {
        if self.is_block {
            return self.extend(pool, volume).await.map(Some);
        }

        if self.size.is_some() {
            let limited = volumes::set_initial_size(pool, volume, self.size).await;
            quota.tolerate(limited).map_err(host_error)?;
        }
        Ok(None)
    }

    async fn extend(self, pool: &Pool, volume: &Volume) -> Result<u64> {
        let bytes = self.size.or(self.recorded).unwrap_or_else(|| block::default_size(pool));
        block::extend(pool, volume, bytes).await.map_err(host_error)
    }

    /// Rejects a missing block disk, and one beyond a `size` that is part of the quota.
    pub fn check_length(self, length: Option<u64>, quota: Quota) -> Result<()> {
        match length {
            None if self.is_block => {
                Err(Error::invalid("The source has no disk of a virtual machine"))
            }
            Some(length) if quota.volume.is_some() && self.is_below(length) => {
                Err(Error::invalid(format_args!(
                    "The disk of the source has {length} bytes and cannot be shrunk; increase the \"size\" of the root disk"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the `size` is too small for a block disk of this length.
    fn is_below(self, length: u64) -> bool {
        self.is_block && self.size.is_some_and(|size| block::rounded(size) < length)
    }
}

/// Returns the option `size` of the root disk among these devices.
pub fn size(devices: &Devices) -> Option<u64> {
    bytes(device::root(devices).ok()?.1, "size")
}

/// Applies the size to the volume of a locked instance. A block disk only grows.
pub async fn apply(ctx: &Context, pool: &Pool, instance: &Expanded) -> Result<()> {
    let disk = RootDisk::of(instance);
    let volume = instance_volume(&instance.row.project, &instance.row.name);
    if !disk.is_block {
        return volumes::set_volume_size(pool, &volume, disk.size).await.map_err(host_error);
    }

    // An empty disk must not take the place of a lost one.
    if block::size(pool, &volume).is_none() {
        return Ok(());
    }
    extend_and_record(ctx, pool, instance).await
}

/// Gives a block disk its length, as the last step of a job that has replaced the volume.
pub async fn finish(ctx: &Context, pool: &Pool, id: InstanceId) -> Result<Outcome> {
    let extended = async {
        let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
        if !RootDisk::of(&found).is_block || found.row.node != ctx.node.id() {
            return Ok(());
        }
        extend_and_record(ctx, pool, &found).await
    };

    match Box::pin(extended).await {
        Ok(()) => Ok(Outcome::Complete),
        Err(error) if error.kind == Kind::Unavailable => Err(error),
        // An unfinished job would also block the change that corrects the size.
        Err(error) => {
            Ok(Outcome::Impossible(error.prefix("The root disk was replaced, but not resized")))
        }
    }
}

/// Stores the length of a block disk.
pub fn record(tx: &mut Tx<'_>, id: InstanceId, length: u64) -> Result<()> {
    instances::delete_key(tx, id, DISK_SIZE)?;
    instances::add_keys(tx, id, &Map::from([(DISK_SIZE.to_owned(), length.to_string())]))
}

/// Gives a requested configuration the recorded length, which clients cannot change.
pub fn keep_record(requested: &mut Map, present: &Map) {
    requested.remove(DISK_SIZE);
    requested.extend(present.get(DISK_SIZE).map(|length| (DISK_SIZE.to_owned(), length.clone())));
}

async fn extend_and_record(ctx: &Context, pool: &Pool, instance: &Expanded) -> Result<()> {
    let row = &instance.row;
    let disk = RootDisk::of(instance);
    let length = disk.extend(pool, &instance_volume(&row.project, &row.name)).await?;
    if disk.recorded == Some(length) {
        return Ok(());
    }

    let stored = ctx.db.write_idempotent(|tx| {
        failovers::require_kept(tx, row.id.volume(), row.node)?;
        record(tx, row.id, length)
    });
    stored.await
}

fn bytes(config: &Map, key: &str) -> Option<u64> {
    device::get(config, key)?.parse().ok().map(Size::bytes)
}
