//! The side of a move that receives the instance, becomes its owner and starts it.

use super::{Move, MovingData, destination, live, log, replica};
use crate::data::claims;
use crate::data::moves::{Location, OldPlace, cancelled};
use crate::data::original::Original;
use crate::data::transfer::{Purpose, fetch_together};
use crate::instances::values::check_privileges_of;
use crate::instances::{addresses, admission, dependencies, state};
use crate::instances::{require_group_start, require_shared_paths};
use crate::volumes::moving::{Arriving, MovingVolume};
use crate::volumes::substitutes::{self, Destination};
use crate::volumes::{Consumer, check_attached, iso_copies};
use base::failpoint::reached;
use base::id::{InstanceId, MemberId};
use host::storage::Pool;
use host::storage::volumes::{Claim, Quota};
use lxd_member::context::Context;
use lxd_member::db::tables::failovers;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::moves::{self, Place};
use lxd_member::db::tables::snapshots::{self, Saved};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::Result;
use lxd_member::jobs::{Job, Undo};
use lxd_member::operations::{NewOperation, Progress};
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::links;
use lxd_resources::model::locks::{data_lock, instance_locks, place_lock};
use lxd_resources::model::project_limits;
use lxd_resources::model::root_disk::{self, RootDisk};
use lxd_resources::pools::{self, mounted_pool, no_pool};
use serde::{Deserialize, Serialize};
use shared_api::config::usable::{Changes, changed};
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
        let legs = new.legs(id);
        let ids = Vec::from_iter(legs.iter().map(|(id, _)| *id));
        let _locked = own.jobs.lock(instance_locks(&ids)).await;

        let mut objects = Vec::new();
        for (id, new) in &legs {
            objects.extend([data_lock(id.volume()), place_lock(*id)]);
            objects.extend(new.volumes.iter().map(MovingVolume::receiver_lock));
        }
        let steps = async |job: &mut Job| receive(&own, job, id, &new, &progress).await;
        own.jobs.run(&own, DESCRIPTION, objects, steps).await?;

        // A group does not return if one of its instances fails, because the others may have written since their start.
        let active = legs.iter().filter(|(_, leg)| leg.is_active && !new.rest_of_group.is_empty());
        let active = Vec::from_iter(active.map(|(id, _)| *id));
        require_group_start(&own, &active).await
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

/// Receives an instance and the rest of its group, which the caller has locked. An instance without a group is also started.
pub(super) async fn receive(
    ctx: &Context,
    job: &mut Job,
    id: InstanceId,
    new: &Move,
    progress: &Progress,
) -> Result<()> {
    // A stopped instance can carry a volume that a running one uses.
    let legs = new.legs(id);
    let is_in_use = legs.iter().any(|(_, new)| new.is_active);

    let mut reserved = Vec::new();
    for (id, new) in legs {
        let purpose = match is_in_use {
            true => Purpose::Precopy { id: new.id, is_last: false },
            false => Purpose::Move(new.id),
        };
        reserved.push(Box::pin(Reserved::new(ctx, job, id, new, purpose, progress)).await?);
    }
    if new.replica.is_none() {
        Box::pin(fetch(ctx, &reserved)).await?;
    }

    let mut all = Vec::new();
    for arrival in reserved {
        all.push(Box::pin(arrival.complete(ctx, job, progress)).await?);
    }
    reached("move: received");

    // A shared volume can only follow when all its users have moved.
    let written = ctx.db.write_idempotent(|tx| {
        let arrived =
            all.iter().map(|arrival| arrival.move_instance(tx)).collect::<Result<Vec<_>>>()?;
        all.iter()
            .flat_map(|arrival| &arrival.volumes)
            .try_for_each(|volume| volume.take_over(tx))?;
        all.iter().zip(&arrived).try_for_each(|(arrival, arrived)| arrival.adapt(tx, arrived))
    });
    written.await?;
    reached("move: completed");

    if new.blueprint.is_some() {
        live::stay(ctx, id).await?;
    }
    for Handover { id, new, .. } in &all {
        ctx.local.set_last_used(*id, &new.last_used).await?;
    }

    match &all[..] {
        [only] if new.is_active && new.blueprint.is_none() => only.start_or_return(ctx).await,
        _ => Ok(()),
    }
}

/// The places of a moving instance and its volumes on this member, before they have any data.
struct Reserved<'a> {
    new: &'a Move,
    /// The instance before and after the move.
    former: Instance,
    arrived: Expanded,
    original: Original<Saved>,
    pool: Pool,
    /// The pool with the size that the new volume needs.
    sized: Pool,
    claim: Claim,
    volumes: Vec<Arriving>,
}

/// Creates all volumes with the data of their owner.
async fn fetch(ctx: &Context, all: &[Reserved<'_>]) -> Result<()> {
    let mut deliveries = Vec::new();
    for Reserved { original, sized, claim, volumes, .. } in all {
        deliveries.push(original.delivery(sized, claim));
        deliveries.extend(volumes.iter().map(Arriving::delivery));
    }
    fetch_together(ctx, deliveries).await?;

    for arrival in all {
        for volume in &arrival.volumes {
            volume.resize(ctx).await?;
        }
    }
    Ok(())
}

impl<'a> Reserved<'a> {
    /// Checks an instance, claims the places of its volumes, and fetches their stored backups.
    async fn new(
        ctx: &Context,
        job: &mut Job,
        id: InstanceId,
        new: &'a Move,
        purpose: Purpose,
        progress: &Progress,
    ) -> Result<Self> {
        let node = ctx.node.id();
        let read = ctx.db.read(|tx| {
            let present = expand::by_id(tx, id)?;
            Ok((destination::arrived(tx, &present, new, node)?, present))
        });
        let (arrived, present) = read.await?;
        admit(ctx, new, &present, &arrived).await?;

        // A stopped machine also moves if no member can provide its ISO volumes.
        let provided = iso_copies::attach(ctx, &mut arrived.clone()).await;
        if new.is_active {
            provided?;
        }

        // The rollback runs in reverse order, so it closes the move before it decides about these volumes.
        let mut volumes = Vec::new();
        for volume in &new.volumes {
            volumes.push(volume.reserve(ctx, job, purpose, progress).await?);
        }

        let project = &arrived.row.project;
        let pool = mounted_pool(ctx, &new.pool).await?.ok_or_else(no_pool)?;
        let claim = Claim::volume(&pool, &instance_volume(project, &new.name));
        let claim = claim.map_err(claims::error)?;
        let place = MovingData::new(new, &arrived.row);
        job.undo(&ArrivingData { place, claim: claim.clone() }).await?;

        let original =
            Original::<Saved>::read(ctx, id.volume(), id.volume(), purpose, progress).await?;
        let mut original =
            original.filter(|found| found.row.node == new.owner).ok_or_else(cancelled)?;
        original.snapshots.retain(|_| new.has_snapshots);

        original.fetch_backups(ctx).await?;
        for volume in &volumes {
            volume.original.fetch_backups(ctx).await?;
        }

        let quota = ctx.db.read_local(|tx| project_limits::quota(tx, project, &new.pool, None));
        let sized = RootDisk::of(&arrived).pool_with(&pool, &original.snapshots, quota.await?);
        Ok(Self { new, former: present.row, arrived, original, pool, sized, claim, volumes })
    }

    /// Creates the volumes from the replica unless they were fetched, and receives the memory of a running machine.
    async fn complete(
        self,
        ctx: &Context,
        job: &mut Job,
        progress: &Progress,
    ) -> Result<Handover<'a>> {
        let Self { new, former, arrived, pool, claim, volumes, .. } = self;
        let attached = &volumes;

        let mut replays = Vec::new();
        if let Some(point) = new.replica {
            let place = MovingData::new(new, &arrived.row);
            let arrival =
                replica::Arrival { place, point, instance: former.id, claim: &claim, attached };
            replays = Box::pin(arrival.activate(ctx, job)).await?;
        }

        // A block disk keeps its length, even beyond its size.
        let disk = RootDisk::of(&arrived);
        let volume = claim.volume_name();
        disk.check_volume(&pool, volume, Quota::default())?;
        let length =
            disk.initialize(&pool, volume, Quota { volume: disk.limit(), project: None }).await?;

        if let Some(blueprint) = &new.blueprint {
            let arrival = live::Arrival { new, blueprint, arrived: &arrived, attached, progress };
            Box::pin(arrival.receive(ctx, replays)).await?;
        }

        Box::pin(log::fetch(ctx, &former, &arrived)).await;

        let node = ctx.node.id();
        Ok(Handover { id: former.id, new, node, former, volumes, length, device_id: new_id() })
    }
}

/// Checks that this host can run an instance that comes from another member or changes.
async fn admit(ctx: &Context, new: &Move, present: &Expanded, arrived: &Expanded) -> Result<()> {
    let Expanded { config, devices, .. } = arrived;
    if new.owner != ctx.node.id() {
        check_privileges_of(arrived.row.kind, config)?;
        admission::require_support(ctx, arrived.row.kind).await?;
    }
    let row = &arrived.row;
    if (&present.row.project, &present.row.pool) != (&row.project, &row.pool) {
        crate::instances::tenancy::require_quota(ctx, row.kind, &row.project, devices).await?;
    }
    if new.is_active {
        require_shared_paths(ctx, arrived).await?;
    }
    if new.overrides.is_empty() {
        return Ok(());
    }

    let changes =
        Changes::of(&changed(&present.config, config), &changed(&present.devices, devices));
    admission::check_on_host(ctx, arrived.row.kind, config, devices, &changes).await
}

/// An instance whose data has arrived on the member `node`.
struct Handover<'a> {
    id: InstanceId,
    new: &'a Move,
    node: MemberId,
    /// The instance before the move.
    former: Instance,
    volumes: Vec<Arriving>,
    /// The length of a block disk in bytes.
    length: Option<u64>,
    /// The first id for changed devices.
    device_id: i64,
}

impl Handover<'_> {
    /// Moves the rows of the instance, adapts its root disk to the new pool, and returns the result.
    fn move_instance(&self, tx: &mut Tx<'_>) -> Result<Expanded> {
        let Self { id, new, node, length, device_id, .. } = *self;
        let present = expand::by_id(tx, id)?;
        if failovers::is_pending(tx, id, new.owner)? {
            return Err(cancelled());
        }

        // If this write is repeated, the instance is already here.
        let is_live = new.blueprint.is_some();
        if is_live && present.row.node != node {
            replica::require_in_sync(tx, id, node, new.replica)?;
        }

        let arrived = destination::arrived(tx, &present, new, node)?;
        pools::require_usable(tx, &new.pool)?;
        destination::check_limits(tx, &present, &arrived)?;

        // The new place may have got a volume with the same name during the transfer.
        substitutes::reject(tx, &present, Destination::of(&arrived))?;
        moves::complete(tx, new.id, id, &place(&arrived.row))?;

        // Changes of the settings and snapshots cannot be undone, and a guest that continues may write at once.
        let is_unchanged = new.keeps_data(&present.row.pool);
        if new.is_active && !is_live && present.row.node != node && is_unchanged {
            moves::begin(tx, new.return_id, &place(&present.row))?;
        }

        destination::store(tx, device_id, &present, &arrived)?;
        if arrived.row.project == present.row.project {
            dependencies::follow_rename(tx, &present.row, &new.name)?;
        } else {
            links::release_instance(tx, &present.row)?;
        }
        dependencies::check(tx, &arrived.row.project, &new.name, &arrived.row.config)?;
        length.map_or(Ok(()), |length| root_disk::record(tx, id, length))?;
        addresses::require_after_move(tx, &present.row).map(|()| arrived)
    }

    /// Checks the volumes of the instance that has `arrived`, and adapts the root disks of its snapshots to the new pool.
    fn adapt(&self, tx: &mut Tx<'_>, arrived: &Expanded) -> Result<()> {
        let Self { id, new, .. } = *self;
        check_attached(tx, Consumer::of(&arrived.row), &arrived.devices)?;

        for mut snapshot in snapshots::of_instance(tx, id)? {
            if !new.has_snapshots {
                snapshots::delete(tx, snapshot.id)?;
                continue;
            }
            let taken = snapshot.saved.applied_to(&arrived.row);
            if let Some(devices) = expand::with_root_disk(tx, &taken, &arrived.devices)? {
                snapshot.saved.devices = devices;
                snapshots::set_saved(tx, snapshot.id, &snapshot.saved)?;
            }
        }
        Ok(())
    }

    /// Starts the instance. If that fails, it returns to its former place, unless the data there was given up.
    async fn start_or_return(&self, ctx: &Context) -> Result<()> {
        if state::waits_after_move(ctx, self.id).await? {
            return Ok(());
        }

        let Err(error) = state::start(ctx, self.id).await else { return Ok(()) };
        if !ctx.runtime().is_running(self.id) {
            ctx.db.write_idempotent(|tx| self.give_back(tx)).await?;
        }
        Err(error.prefix("The instance does not start at its new place"))
    }

    fn give_back(&self, tx: &mut Tx<'_>) -> Result<()> {
        let former = &self.former;
        let mut is_possible = moves::is_open(tx, self.new.return_id)?;
        for volume in &self.volumes {
            is_possible &= volume.can_return(tx, self.id)?;
        }
        if !is_possible {
            return Ok(());
        }

        let arrived = expand::by_id(tx, self.id)?.row;
        moves::complete(tx, self.new.return_id, self.id, &place(former))?;
        dependencies::follow_rename(tx, &arrived, &former.name)?;
        addresses::follow_move(tx, self.id, &former.config)?;
        self.volumes.iter().try_for_each(|volume| volume.give_back(tx))
    }
}

fn place(row: &Instance) -> Place<'_> {
    Place { node: row.node, pool: &row.pool, project: &row.project, name: &row.name }
}
