//! The side of a move that gives a group of instances away. An instance outside of a group is a group of one.

use super::replica::Holder;
use super::restart::{StartMoved, pause_again, start_moved};
use super::{Leg, Move, MovingData, Relocation, live, precopy, record};
use crate::data::moves::{Departure, Handover, OldPlace, awaited, settle};
use crate::data::{claims, pause};
use crate::instances::{require_here, state};
use crate::replicas::round::Occasion;
use crate::replicas::scope::{self, Scope};
use crate::volumes::moving::MovingVolume;
use base::id::InstanceId;
use lxd_member::access::{Object, authorize_move};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Job;
use lxd_member::operations::Notes;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, instance_locks, place_lock, volume_lock};
use lxd_resources::model::placement::Together;
use shared_api::paths;
use tokio_util::sync::CancellationToken;

/// The instances that move together.
#[derive(Clone, Copy)]
pub(super) struct Convoy<'a> {
    pub ctx: &'a Context,
    /// The request for one of them.
    pub request: Relocation<'a>,
    pub group: &'a Together,
}

impl<'a> Convoy<'a> {
    /// Moves the instances. Unless the move is live, those that run stop for their last changes, and start again wherever
    /// they are then. `requested` is the move of the instance that the client has named.
    pub(super) async fn run(self, requested: Move) -> Result<()> {
        let Self { ctx, request, group } = self;
        let instances = ctx.db.read(|tx| group.expand(tx)).await?;
        let legs = self.legs(&instances, &requested).await?;

        let mut is_live = false;
        let mut entries = Vec::new();
        for Leg { instance, new } in &legs {
            // This also reports that a machine has to restart, as those of groups do.
            is_live |= Box::pin(self.of(*instance).is_live(ctx, new)).await?;
            entries.extend(Box::pin(record::entries(ctx, self.of(*instance), new)).await?);
        }
        let holder = Box::pin(self.prepare_holder(&instances, &legs, is_live)).await?;

        let mut paused = Vec::new();
        let steps = async |job: &mut Job| {
            paused.extend(group.ids.iter().copied().filter(|id| pause::is_indefinite(ctx, *id)));
            Box::pin(self.depart(job, legs, holder.as_ref())).await
        };
        let moved = ctx.jobs.run(ctx, "Moving instance", instance_locks(&group.ids), steps).await;

        let notes = Notes::new(request.progress);
        for id in paused {
            if let Err(error) = Box::pin(pause_again(ctx, id)).await {
                notes.add(error.prefix("An instance is no longer paused").message);
            }
        }
        moved?;

        entries.into_iter().for_each(|entry| ctx.events.record(entry));
        if !group.is_alone() {
            let names = Vec::from_iter(instances.iter().map(|instance| instance.row.name.as_str()));
            notes.add(format!(
                "The whole group \"{}\" has moved: {}",
                group.name,
                names.join(", ")
            ));
        }
        Ok(())
    }

    /// Returns the request for an instance of the group.
    fn of(self, instance: InstanceId) -> Relocation<'a> {
        Relocation { instance, ..self.request }
    }

    /// Returns the move of each instance. A new pool applies to all of them.
    async fn legs(self, instances: &[Expanded], requested: &Move) -> Result<Vec<Leg>> {
        let Self { ctx, request, group } = self;
        if group.is_alone() {
            return Ok(vec![Leg { instance: request.instance, new: requested.clone() }]);
        }

        let named = instances.iter().find(|instance| instance.row.id == request.instance);
        let named = &named.ok_or_else(changed)?.row;
        if named.name != requested.name || !requested.keeps_data(&requested.pool) {
            return Err(Error::invalid(format_args!(
                "The instance moves together with the group \"{}\"; change its name, configuration or snapshots in a separate step",
                group.name
            )));
        }

        let mut legs = Vec::new();
        for Expanded { row, .. } in instances {
            authorize_move(request.who, &Object::instance(&row.project, &row.name), &row.project)?;
            let mut new = Move::to_member(ctx, row).await?;
            if requested.pool != named.pool {
                new.pool.clone_from(&requested.pool);
            }
            legs.push(Leg { instance: row.id, new });
        }
        Ok(legs)
    }

    /// Brings the replicas on the receiver up to date, if they can carry the data. The instances are not locked yet.
    async fn prepare_holder(
        self,
        instances: &[Expanded],
        legs: &[Leg],
        is_live: bool,
    ) -> Result<Option<Holder<'a>>> {
        let Self { ctx, request: Relocation { receiver, progress, .. }, group } = self;
        let Some(member) = receiver else { return Ok(None) };

        // The receiver gets no data for a move that is not allowed.
        ctx.db.read(|tx| self.plan(tx, legs)).await?;
        Holder::require_no_remains(ctx, group, member).await?;

        if is_live {
            return Holder::create(ctx, group, member, Occasion::LiveMove, progress)
                .await
                .map(Some);
        }
        if !instances.iter().zip(legs).all(|(instance, leg)| leg.new.keeps_data(&instance.row.pool))
        {
            return Ok(None);
        }
        match group.is_alone() {
            true => Holder::existing(ctx, group, member, progress).await,
            false => {
                Holder::create(ctx, group, member, Occasion::Regular, progress).await.map(Some)
            }
        }
    }

    /// Checks the instances at their new place, and returns their moves with the volumes that each carries.
    fn plan(self, tx: &mut Tx<'_>, legs: &[Leg]) -> Result<Vec<Leg>> {
        let scopes = if self.group.is_alone() { Vec::new() } else { self.read_group(tx, legs)? };

        let mut planned = legs.to_vec();
        for Leg { instance, new } in &mut planned {
            new.volumes = self.of(*instance).check(tx, self.ctx, new)?;
        }

        // Each user of a shared volume has found it.
        for (scope, Leg { new, .. }) in scopes.iter().zip(&mut planned) {
            new.volumes.retain(|volume| scope.volumes.iter().any(|own| own.id == volume.original));
        }
        Ok(planned)
    }

    /// Returns the instances of a group of several, which must be the same as in `legs`.
    fn read_group(self, tx: &mut Tx<'_>, legs: &[Leg]) -> Result<Vec<Scope>> {
        let scopes = scope::with_group(tx, self.group.first())?;
        let is_same = |(scope, leg): (&Scope, &Leg)| {
            scope.group.ids == self.group.ids && scope.instance.row.name == leg.new.name
        };
        if !scopes.iter().zip(legs).all(is_same) {
            return Err(changed());
        }

        if let Some(member) = self.request.receiver
            && scopes.iter().any(|scope| scope.occupied.contains(&member.id))
        {
            return Err(Error::conflict(format_args!(
                "Member \"{}\" has a storage volume with the name of one of the group \"{}\"",
                member.name, self.group.name
            )));
        }
        Ok(scopes)
    }

    /// Moves the locked instances, and records how they start again after a failure.
    async fn depart(
        self,
        job: &mut Job,
        mut legs: Vec<Leg>,
        mut holder: Option<&Holder<'_>>,
    ) -> Result<()> {
        let Self { ctx, request, group } = self;
        for Leg { instance, new } in &mut legs {
            require_here(ctx, *instance, request.project).await?;
            new.is_active = state::is_active(ctx, *instance).await?;
        }

        let mut legs = ctx.db.read(|tx| self.plan(tx, &legs)).await?;
        let is_live = holder.is_some_and(Holder::is_mirrored);
        for Leg { instance, new } in &mut legs {
            if is_live {
                let blueprint = live::check(ctx, *instance, new, request.receiver);
                new.blueprint = Some(Box::new(Box::pin(blueprint).await?));
            } else if new.is_active {
                ctx.db.read_local(|tx| self.of(*instance).check_restart(tx, new)).await?;
            }
        }
        if let Some(found) = holder.filter(|_| !is_live)
            && !found.suits(&legs).await?
        {
            holder = None;
        }

        // A rollback runs in reverse order, so it starts the oldest instance first.
        let active =
            Vec::from_iter(legs.iter().filter(|leg| leg.new.is_active).map(|leg| leg.instance));
        for &id in active.iter().rev() {
            if ctx.runtime().is_running(id) && !ctx.local.is_running(id).await? {
                // The record is left from an interrupted stop. The undo would take it for a stop by this move.
                ctx.local.set_running(id, true).await?;
            }
            job.undo(&StartMoved(id)).await?;
        }

        let stopped = &CancellationToken::new();
        let moved = Box::pin(self.move_data(&legs, holder, stopped));
        let handover = if holder.is_some() || active.is_empty() {
            moved.await?
        } else {
            let ids = Vec::from_iter(legs.iter().map(|leg| leg.new.id));
            precopy::Sender { ctx, group, stopped }.serve(&ids, moved).await?
        };

        for id in active.into_iter().filter(|_| handover == Handover::Unconfirmed) {
            start_moved(ctx, id).await?;
        }
        Ok(())
    }

    /// Moves the data in a separate job, which ends before an instance may start. `stopped` is cancelled when the running
    /// ones stop.
    ///
    /// An instance may only start when its location is certain, so the lock of the place prevents starts until the move is
    /// closed. The lock of the data orders the move after unfinished work on the volume.
    async fn move_data(
        self,
        legs: &[Leg],
        holder: Option<&Holder<'_>>,
        stopped: &CancellationToken,
    ) -> Result<Handover> {
        let ctx = self.ctx;
        let mut objects = Vec::new();
        for Leg { instance, new } in legs {
            objects.extend([data_lock(instance.volume()), place_lock(*instance)]);
            objects.extend(new.volumes.iter().map(|volume| volume_lock(volume.original)));
            if self.request.receiver.is_none() {
                objects.extend(new.volumes.iter().map(MovingVolume::receiver_lock));
            }
        }

        let steps = async |job: &mut Job| {
            let mut legs = self.confirm(legs).await?;
            if let Some(holder) = holder {
                stopped.cancel();
                let point = Box::pin(holder.finish()).await?;
                for leg in &mut legs {
                    leg.new.replica = Some(point);
                }
            }
            Box::pin(self.hand_over(job, legs, stopped)).await
        };
        ctx.jobs.run(ctx, "Moving data of instance", objects, steps).await
    }

    /// Repeats the checks after the volumes were locked.
    async fn confirm(self, legs: &[Leg]) -> Result<Vec<Leg>> {
        let ctx = self.ctx;
        let planned = ctx.db.read(|tx| self.plan(tx, legs)).await?;
        if planned.iter().zip(legs).any(|(now, before)| now.new.volumes != before.new.volumes) {
            return Err(Error::conflict(
                "The volumes of the instance were changed in the meantime",
            ));
        }

        for Leg { instance, new } in legs {
            if new.has_snapshots {
                claims::require_known(ctx, instance.volume()).await?;
            }
            for volume in &new.volumes {
                claims::require_known(ctx, volume.original).await?;
            }
        }
        Ok(planned)
    }

    /// Lets the receiver take over all instances in one write.
    async fn hand_over(
        self,
        job: &mut Job,
        mut rest_of_group: Vec<Leg>,
        stopped: &CancellationToken,
    ) -> Result<Handover> {
        let Self { ctx, request: Relocation { receiver, progress, .. }, .. } = self;
        let mut places = Vec::new();
        for Leg { instance, new } in &rest_of_group {
            let row = ctx.db.read_local(|tx| expand::by_id(tx, *instance)).await?.row;
            places.push(MovingData::new(new, &row));
        }
        let first = rest_of_group.remove(0);
        let old = places.remove(0);

        // The receiver's write needs all reservations, so closing any of the moves decides about all.
        let node = receiver.map_or(ctx.node.id(), |member| member.id);
        let _awaited = ctx
            .jobs
            .lock(Vec::from_iter(rest_of_group.iter().map(|leg| awaited(leg.new.id))))
            .await;
        for (place, leg) in places.iter().zip(&rest_of_group) {
            job.undo(place).await?;
            place.begin(ctx, &leg.new, node).await?;
        }

        let departure = Departure {
            id: first.new.id,
            volume: first.instance.volume(),
            has_snapshots: first.new.has_snapshots,
            old,
            receiver,
            path: &paths::internal_instance_move(first.instance.get()),
            request: &Move { rest_of_group, ..first.new },
            progress,
            urgent: stopped,
        };
        let handover = departure.run(ctx, job).await?;

        for place in &places {
            settle(ctx, place).await?;
        }
        Ok(handover)
    }
}

fn changed() -> Error {
    Error::conflict("The group was changed in the meantime")
}
