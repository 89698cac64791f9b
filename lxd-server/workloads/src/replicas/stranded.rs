//! Copies of custom volumes that no failover can use, because the instance has left the volume on another member, or
//! because the replica has lost its root volume. If such a copy may be the last one, its holder turns it into a volume.

use super::activation::{Activation, insert_copy};
use super::{is_lent, labels, pool, reclaim, replica_lock, retention};
use crate::data::claims;
use base::id::{InstanceId, PointId, VolumeId};
use futures::FutureExt;
use host::storage::volumes::Claim;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::replicas::{self, Replica, Replicated};
use lxd_member::db::tables::volumes::{self, Kind, Volume};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::{Job, Object, Undo};
use lxd_resources::model::locks::{instance_lock, name_lock, place_lock};
use serde::{Deserialize, Serialize};

/// Runs `adopt` for another member, whose writes this one may not have applied yet.
pub async fn serve(ctx: &Context, id: InstanceId) -> Result<()> {
    ctx.db.read(|_| Ok(())).await?;

    // A separate task continues the adoption if the request is dropped.
    let ctx = ctx.clone();
    tokio::spawn(async move { adopt(&ctx, id).await }.boxed()).await.context("keep a replica")?
}

/// Turns the stranded last copies in this member's replica of an instance into volumes. The replica must not be locked.
pub async fn adopt(ctx: &Context, id: InstanceId) -> Result<()> {
    let _locked = ctx.jobs.lock([Object::named("stranded copies", &id.to_string())]).await;

    let node = ctx.node.id();
    let row = ctx.db.read_local(|tx| replicas::get(tx, id, node)).await?;
    let Some(row) = row.filter(|row| row.volume_ids().len() > 1) else { return Ok(()) };

    // The root volume in an unavailable pool can return with its disk.
    let has_root = retention::has_copy(ctx, &row, id.volume()).await.unwrap_or(true);
    let stranded = if has_root || is_lent(ctx, id) {
        let left = ctx.db.read_local(|tx| left_behind(tx, &row)).await?;
        Vec::from_iter(left.iter().map(|volume| volume.id))
    } else {
        row.volume_ids().split_off(1)
    };

    let held = row.complete().ok_or_else(changed)?;
    for volume in stranded {
        // A lent copy would count as missing.
        reclaim(ctx, id).await?;
        if let Some(reason) = retention::last_copy(ctx, &[volume], &[]).await?
            && retention::has_copy(ctx, &row, volume).await?
            && labels::unrecorded_for(ctx, id, &held.volumes).await?.is_none()
        {
            let name = adopt_one(ctx, id, volume).boxed().await?;
            tracing::warn!("{reason}, so the replica of a volume is kept as \"{name}\"");
        }
    }
    Ok(())
}

/// Returns the custom volumes of a replica that are not on the member of its instance.
pub fn left_behind(tx: &mut Tx<'_>, replica: &Replica) -> Result<Vec<Volume>> {
    let mut left = Vec::new();
    for id in replica.volume_ids().into_iter().skip(1) {
        if let Some(volume) = volumes::by_id(tx, id)?
            && !instances::is_on_member(tx, replica.instance, volume.node)?
        {
            left.push(volume);
        }
    }
    Ok(left)
}

/// The volume that a holder has created from a stranded copy. It becomes the copy again unless it has its row.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AdoptedCopy {
    instance: InstanceId,
    attempt: PointId,
    /// The id of the new volume.
    volume: VolumeId,
    activation: Activation,
    claim: Claim,
}

impl Undo for AdoptedCopy {
    const NAME: &'static str = "end adoption of stranded copy";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let node = ctx.node.id();

        // After this write, that of the adoption can no longer take effect.
        let closed = ctx.db.write_idempotent(|tx| {
            replicas::cancel(tx, self.instance, node, self.attempt)?;
            Ok(volumes::by_id(tx, self.volume)?.is_some())
        });
        if closed.await? {
            return Ok(());
        }

        self.activation.undo(ctx, &self.claim).await?;
        claims::discard(ctx, &self.activation.volume.pool, &self.claim).await
    }
}

/// Turns the copy of the volume `original` into a new volume, and returns its name.
async fn adopt_one(ctx: &Context, id: InstanceId, original: VolumeId) -> Result<String> {
    let node = ctx.node.id();
    let attempt = PointId::random();
    let volume = VolumeId::random();

    // This ends a round that still waits for the owner's data.
    let begun = ctx.db.write_idempotent(|tx| {
        let row = replicas::get(tx, id, node)?.ok_or_else(changed)?;
        let held = row.complete().ok_or_else(changed)?;
        let copy = held.copy_of(original).ok_or_else(changed)?;
        let activation = Activation::of(tx, id, held, copy)?;

        replicas::store(tx, &Replica { pending: Some(attempt), ..row })?;
        Ok(activation)
    });

    let activation = begun.await?.without_lost_snapshots(ctx).await?;
    let new = ctx.db.read_local(|tx| with_free_name(tx, &activation.volume)).await?;

    // A move to this member locks the instance, the place and the replica in that order.
    let _locked = ctx.jobs.lock([instance_lock(id), replica_lock(id, node)]).await;
    let steps = async |job: &mut Job| {
        let pool = pool(ctx, &new).await?;
        let claim = Claim::volume(&pool, &new.name.on_host()).map_err(claims::error)?;
        let adopted = AdoptedCopy { instance: id, attempt, volume, activation, claim };
        job.undo(&adopted).await?;
        adopted.activation.run(ctx, &adopted.claim).await?;

        // One write takes the copy from the replica and adds the volume, so the data always belongs to one row.
        let written = ctx.db.write_idempotent(|tx| {
            let row = replicas::get(tx, id, node)?.filter(|row| row.pending == Some(attempt));
            let mut row = Replica { pending: None, ..row.ok_or_else(changed)? };
            let held = row.contents.as_mut().ok_or_else(changed)?;
            held.volumes.retain(|copy| copy.id != original);
            replicas::store(tx, &row)?;

            insert_copy(tx, &new, node, &mut (volume.get()..))
        });
        written.await
    };

    let locks = [name_lock(&new.name.on_host()), place_lock(id)];
    ctx.jobs.run(ctx, "Keeping replica of storage volume", locks, steps).await?;
    Ok(new.name.name)
}

/// Returns a copy with a name that no member uses, so that no instance takes it for the original.
fn with_free_name(tx: &mut Tx<'_>, copy: &Replicated) -> Result<Replicated> {
    let original = volumes::by_id(tx, copy.id)?.context("read a volume")?;
    let name = original.full_name().or_free(|name| {
        let namesakes = volumes::by_name(tx, Kind::Custom, &copy.pool, &original.project, name)?;
        Ok(name == original.name || !namesakes.is_empty())
    })?;
    Ok(Replicated { name, ..copy.clone() })
}

fn changed() -> Error {
    Error::conflict("The replica was changed in the meantime")
}
