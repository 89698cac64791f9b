//! The data of volumes on this host, and the actions of jobs that create, change, rename and delete it.

use super::pool;
use crate::data::delete::delete_volumes;
use crate::data::exports;
use base::failpoint::reached;
use base::id::VolumeId;
use host::storage::volumes::{self, Volume, block};
use host::storage::{self, Pool};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::State;
use lxd_member::db::tables::volumes as table;
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::jobs::{Finish, Job, Outcome, Undo};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::locks::volume_lock;
use lxd_resources::model::{isos, links};
use serde::{Deserialize, Serialize};
use shared_api::config::device;
use shared_api::size::Size;

/// Deletes the row of a volume that is not ready, and none of its data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReleaseVolume(pub(super) VolumeId);

impl Undo for ReleaseVolume {
    const NAME: &'static str = "roll back storage volume";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let release = ctx.db.write_idempotent(|tx| match table::by_id(tx, self.0)? {
            Some(row) if row.state != State::Ready => table::delete(tx, self.0),
            _ => Ok(()),
        });
        release.await
    }
}

/// The data of a volume that a client deletes or has moved. Its row keeps the name in use until all data is deleted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VolumeData(pub(super) VolumeId);

/// A hidden volume is deleted even if the job ends before its point of no return.
impl Undo for VolumeData {
    const NAME: &'static str = "delete hidden storage volume";

    async fn undo(self, ctx: &Context) -> Result<()> {
        self.delete(ctx).await
    }
}

impl Finish for VolumeData {
    const NAME: &'static str = "delete storage volume";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        self.delete(ctx).await.map(|()| Outcome::Complete)
    }
}

impl VolumeData {
    /// Deletes the data and then the row, unless the volume is ready or gone.
    pub(super) async fn delete(&self, ctx: &Context) -> Result<()> {
        let row = ctx.db.read(|tx| table::by_id(tx, self.0)).await?;
        let Some(row) = row.filter(|row| row.state != State::Ready) else { return Ok(()) };
        exports::delete_all(ctx, row.id)?;
        delete_volumes(ctx, &row.pool, &row.on_host(), row.id).await?;
        ctx.db.write_idempotent(|tx| table::delete(tx, row.id)).await
    }
}

/// Deletes the rows of this member's volumes that are neither ready nor the subject of a job. Without the record of a job,
/// nothing proves that the data with their names belongs to them.
pub async fn resume(ctx: &Context) {
    let node = ctx.node.id();
    let resumed = async {
        let all = ctx.db.read_local(|tx| table::on_member(tx, node)).await?;
        let mut deleted = Ok(());
        for volume in all.iter().filter(|volume| volume.state != State::Ready) {
            let release = async |_: &mut Job| ReleaseVolume(volume.id).undo(ctx).await;
            let released = ctx.jobs.run(ctx, "Removing volume", [volume_lock(volume.id)], release);
            // An unavailable pool must not affect the others.
            deleted = deleted.and(released.await);
        }
        deleted
    };
    if let Err(error) = resumed.await {
        tracing::error!("Unfinished storage volumes are still present: {}", error.chain());
    }
}

/// Limits the size of a volume to that in the database.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ResizeVolume(VolumeId);

impl Undo for ResizeVolume {
    const NAME: &'static str = "restore size of storage volume";

    async fn undo(self, ctx: &Context) -> Result<()> {
        match ctx.db.read(|tx| table::by_id(tx, self.0)).await? {
            Some(row) => match limit(ctx, &row).await? {
                // The database has the smaller size, which applies with the next change.
                Err(storage::Error::OnlyGrows) => Ok(()),
                limited => limited.map_err(host_error),
            },
            None => Ok(()),
        }
    }
}

/// Restores the former size of a block volume, unless the new one is in the database.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GrowVolume {
    id: VolumeId,
    former_bytes: u64,
    new_bytes: Option<u64>,
}

impl Undo for GrowVolume {
    const NAME: &'static str = "restore size of block volume";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let row = ctx.db.read(|tx| table::by_id(tx, self.id)).await?;
        let Some(row) = row.filter(|row| size(row) != self.new_bytes) else { return Ok(()) };
        let pool = pool(ctx, &row.pool).await?;
        let restored = block::set_size(&pool, &row.on_host(), self.former_bytes).await;
        restored.map_err(host_error)
    }
}

/// Applies a size that is not in the database yet, as a step of a job.
pub(super) async fn change_size(ctx: &Context, job: &mut Job, new: &table::Volume) -> Result<()> {
    if new.is_iso {
        return Err(Error::invalid("ISO volumes cannot be resized"));
    }

    if new.is_block {
        // A guest only learns the size when it attaches its volumes, which waits for this job. The rollback therefore
        // cuts off no data.
        super::users::local_users(ctx, new.id, "resize").await?;

        let former = block::size(&pool(ctx, &new.pool).await?, &new.on_host());
        let former_bytes = former.context("find the file of the block volume")?;
        job.undo(&GrowVolume { id: new.id, former_bytes, new_bytes: size(new) }).await?;
    } else {
        job.undo(&ResizeVolume(new.id)).await?;
    }
    resize(ctx, new).await
}

/// Enlarges a block volume to its size after it has received the data of a smaller one.
pub(crate) async fn restore_size(ctx: &Context, volume: &table::Volume) -> Result<()> {
    if volume.is_block { resize(ctx, volume).await } else { Ok(()) }
}

/// Limits the size of a volume to its key `size`.
pub(super) async fn resize(ctx: &Context, volume: &table::Volume) -> Result<()> {
    limit(ctx, volume).await?.map_err(host_error)
}

pub(super) async fn limit(
    ctx: &Context,
    volume: &table::Volume,
) -> Result<Result<(), storage::Error>> {
    let pool = pool(ctx, &volume.pool).await?;
    if let Some(bytes) = block_size(volume) {
        return Ok(block::grow(&pool, &volume.on_host(), bytes).await);
    }
    Ok(volumes::set_volume_size(&pool, &volume.on_host(), size(volume)).await)
}

/// Returns the limit for the files of a volume in bytes. The file of a block volume needs none.
pub(crate) fn quota(volume: &table::Volume) -> Option<u64> {
    size(volume).filter(|_| !volume.is_block)
}

/// Returns the pool of a volume, in which new file systems have room for that volume.
pub(super) async fn pool_for(ctx: &Context, volume: &table::Volume) -> Result<Pool> {
    Ok(pool(ctx, &volume.pool).await?.with_volume_size(capacity(volume)))
}

/// Returns the size of a new volume's file system in bytes, for drivers that need one.
pub(crate) fn capacity(volume: &table::Volume) -> Option<u64> {
    block_size(volume).map(block::capacity).or(size(volume))
}

/// Returns the size of a block volume in bytes, or `None` for other volumes.
pub(crate) fn block_size(volume: &table::Volume) -> Option<u64> {
    volume.is_block.then(|| size(volume).unwrap_or(block::DEFAULT_BYTES))
}

fn size(volume: &table::Volume) -> Option<u64> {
    device::get(&volume.config, "size")?.parse().ok().map(Size::bytes)
}

/// Renames a volume without users, in the database and then on the host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RenameVolume {
    pub(super) id: VolumeId,
    pub(super) old: String,
    pub(super) new: String,
}

impl Finish for RenameVolume {
    const NAME: &'static str = "rename storage volume";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        let Self { id, old, new } = self;
        let renamed = ctx.db.write_idempotent(|tx| {
            let Some(row) = table::by_id(tx, id)? else { return Ok(None) };
            // After a crash, the new name may already have users.
            if row.name != new {
                super::users::require_unused(tx, id)?;
                isos::check_name(tx, &table::Volume { name: new.clone(), ..row.clone() })?;
                rename_row(tx, id, &new)?;
            }
            Ok(Some(row))
        });
        let row = match renamed.await {
            Ok(Some(row)) if !row.is_shared => row,
            // The directory of a shared volume is named after its id.
            Ok(_) => return Ok(Outcome::Complete),
            Err(error) if matches!(error.kind, Kind::Conflict | Kind::Invalid) => {
                return Ok(Outcome::Impossible(error));
            }
            Err(error) => return Err(error),
        };
        reached("volume: renamed");
        let [from, to] = [&old, &new].map(|name| Volume::custom(&row.project, name));
        let pool = pool(ctx, &row.pool).await?;
        if let Err(error) = volumes::rename_volume(&pool, &from, &to).await {
            ctx.db.write_idempotent(|tx| rename_row(tx, id, &old)).await?;
            return Ok(Outcome::Impossible(host_error(&error)));
        }
        Ok(Outcome::Complete)
    }
}

/// Renames a volume in the database, also in the snapshots of its former users.
fn rename_row(tx: &mut Tx<'_>, id: VolumeId, name: &str) -> Result<()> {
    let Some(old) = table::by_id(tx, id)? else { return Ok(()) };
    table::rename(tx, id, name)?;

    let new = table::Volume { name: name.to_owned(), ..old.clone() };
    links::volumes::follow(tx, &old, &new)
}
