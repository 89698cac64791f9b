//! The side of a move that receives the instance, becomes its owner and starts it.

use super::{Move, MovingData, place_lock, with_pool};
use crate::app::data::claims;
use crate::app::data::moves::{Location, OldPlace, cancelled};
use crate::app::data::original::Original;
use crate::app::data::transfer::Purpose;
use crate::app::instances::snapshots::restored;
use crate::app::instances::state;
use crate::app::instances::values::check_privileges;
use crate::app::model::errors::host_error;
use crate::app::model::expand::{self, root_size};
use crate::app::model::locks::{data_lock, instance_lock};
use crate::app::model::names::instance_volume;
use crate::app::pools::{self, mounted_pool, no_pool};
use crate::app::volumes::check_attached;
use crate::context::Context;
use crate::db::tables::instances::{self, Instance};
use crate::db::tables::moves::{self, Place};
use crate::db::tables::snapshots::{self, Saved};
use crate::db::{Tx, new_id};
use crate::error::Result;
use crate::jobs::{Job, Undo};
use crate::operations::{NewOperation, Progress};
use base::failpoint::reached;
use base::id::InstanceId;
use host::storage::volumes::{self, Claim};
use serde::{Deserialize, Serialize};
use shared_api::operations::Operation;

/// Receives an instance that moves to this member.
pub fn receive_instance(ctx: &Context, id: InstanceId, new: Move) -> Result<Operation> {
    const DESCRIPTION: &str = "Receiving instance";
    let task = NewOperation {
        description: DESCRIPTION.to_owned(),
        may_cancel: true,
        ..NewOperation::default()
    };
    let own = ctx.clone();
    ctx.operations.spawn(task, move |progress| async move {
        // The same order as in a move away from this member, which may still be ending.
        let _locked = own.jobs.lock([instance_lock(id)]).await;
        let objects = [data_lock(id.volume()), place_lock(id)];
        let steps = async |job: &mut Job| receive(&own, job, id, &new, &progress).await;
        own.jobs.run(&own, DESCRIPTION, objects, steps).await
    })
}

/// The data of a moving instance at its new place on this host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArrivingData {
    place: MovingData,
    claim: Claim,
}

impl Undo for ArrivingData {
    const NAME: &'static str = "end arrival";

    async fn undo(self, ctx: &Context) -> Result<()> {
        match self.place.close(ctx).await? {
            Location::Here => Ok(()),
            Location::Elsewhere => claims::discard(ctx, &self.place.pool, &self.claim).await,
        }
    }
}

/// Receives an instance that the caller has locked.
pub(super) async fn receive(
    ctx: &Context,
    job: &mut Job,
    id: InstanceId,
    new: &Move,
    progress: &Progress,
) -> Result<()> {
    let found = ctx.db.read(|tx| expand::by_id(tx, id)).await?;
    if new.owner != ctx.node.id() {
        check_privileges(&found.config)?;
    }
    let pool = mounted_pool(ctx, &new.pool).await?.ok_or_else(no_pool)?;
    let pool = pool.with_volume_size(root_size(&found.devices));
    let volume = instance_volume(&found.row.project, &new.name);
    let claim = Claim::volume(&pool, &volume).map_err(claims::error)?;
    let place = MovingData::new(new, &found.row, &new.pool, &new.name);
    job.undo(&ArrivingData { place, claim: claim.clone() }).await?;
    let purpose = match new.is_active {
        true => Purpose::Precopy { id: new.id, is_last: false },
        false => Purpose::Move(new.id),
    };
    let original =
        Original::<Saved>::read(ctx, id.volume(), id.volume(), purpose, progress).await?;
    let mut original =
        original.filter(|found| found.row.node == new.owner).ok_or_else(cancelled)?;
    original.snapshots.retain(|_| new.has_snapshots);
    original.fetch(ctx, &pool, &claim).await?;
    if let Some(size) = root_size(&found.devices) {
        let limited = volumes::set_volume_size(&pool, &volume, Some(size)).await;
        limited.map_err(|error| host_error(&error))?;
    }
    reached("move: received");
    let (node, device) = (ctx.node.id(), new_id());
    ctx.db.write_idempotent(|tx| hand_over(tx, id, new, node, device)).await?;
    reached("move: completed");
    ctx.local.set_last_used(id, &new.last_used).await?;
    if new.is_active { start_or_return(ctx, &found.row, new).await } else { Ok(()) }
}

/// Starts an instance that has arrived. If that fails, it returns to its former place, unless the data there was given up.
async fn start_or_return(ctx: &Context, former: &Instance, new: &Move) -> Result<()> {
    let Err(error) = state::start(ctx, former.id).await else { return Ok(()) };
    if !ctx.runtime.is_running(former.id) {
        let returned = ctx.db.write_idempotent(|tx| match moves::is_open(tx, new.return_id)? {
            true => moves::complete(tx, new.return_id, former.id, &place(former)),
            false => Ok(()),
        });
        returned.await?;
    }
    Err(error.prefix("The instance does not start at its new place"))
}

/// Makes this member the owner, and adapts the root disks of the instance and its snapshots to the new pool.
fn hand_over(tx: &mut Tx<'_>, id: InstanceId, new: &Move, node: u64, device: i64) -> Result<()> {
    let found = expand::by_id(tx, id)?;
    let (project, pool) = (&found.row.project, new.pool.as_str());
    check_attached(tx, node, project, &found.devices)?;
    pools::require_usable(tx, pool)?;
    moves::complete(tx, new.id, id, &Place { node, pool, project, name: &new.name })?;
    // The changes below cannot be undone. If this write is repeated, the instance is already here.
    if new.is_active && found.row.node != node && found.row.pool == pool && new.has_snapshots {
        moves::begin(tx, new.return_id, &place(&found.row))?;
    }
    if let Some(devices) = with_pool(&found, pool) {
        instances::set_devices(tx, device, &found.row, &devices)?;
    }
    for mut snapshot in snapshots::of_instance(tx, id)? {
        if !new.has_snapshots {
            snapshots::delete(tx, snapshot.id)?;
            continue;
        }
        let taken = vec![restored(&found.row, &snapshot)];
        if let Some(devices) = with_pool(&expand::expand_all(tx, taken)?.remove(0), pool) {
            snapshot.saved.devices = devices;
            snapshots::set_saved(tx, snapshot.id, &snapshot.saved)?;
        }
    }
    Ok(())
}

fn place(row: &Instance) -> Place<'_> {
    Place { node: row.node, pool: &row.pool, project: &row.project, name: &row.name }
}
