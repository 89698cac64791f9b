//! Custom volumes that move together with the only instance or group that uses them.
//!
//! They are part of the instance's move. Its receiver creates a copy of each, and the write that hands over the instance
//! also replaces the originals by the copies.

use super::copy::gone;
use super::create::{Draft, check_size};
use super::data::{ReleaseVolume, VolumeData, pool_for, resize};
use super::exclusive::{belongs_to, disks_of, is_exclusive};
use super::{CUSTOM, Consumer, NamedVolume, attached, users};
use crate::data::claims::{self, User};
use crate::data::moves::cancelled;
use crate::data::original::Original;
use crate::data::transfer::{Delivery, Purpose};
use base::id::{InstanceId, MoveId, VolumeId};
use host::storage::Pool;
use host::storage::volumes::{self, Claim};
use lxd_member::access::{Caller, authorize_move};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::State;
use lxd_member::db::tables::snapshots::{self, SavedVolume};
use lxd_member::db::tables::volumes::{self as table, Volume};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Object};
use lxd_member::operations::Progress;
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::locks::name_lock;
use lxd_resources::model::placement::Together;
use lxd_resources::model::volume_users::users_of;
use lxd_resources::model::{isos, links};
use lxd_resources::pools::{require_usable, volume_path};
use serde::{Deserialize, Serialize};
use shared_api::config::{Devices, device};
use std::collections::BTreeMap;

/// A volume that moves with an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovingVolume {
    pub original: VolumeId,
    copy: VolumeId,
    /// The project of the copy.
    project: String,
    name: String,
}

/// The copy of a moving volume, on the receiver.
pub(crate) struct Arriving {
    row: Volume,
    pub original: Original<SavedVolume>,
    pool: Pool,
    pub(crate) claim: Claim,
}

/// Returns the volumes that have to move if the instance `present` becomes `arrived`. A volume stays if the new place
/// already has it. The copies get the ids after `id`.
///
/// # Errors
/// A volume is missing or cannot move.
pub fn find(
    tx: &mut Tx<'_>,
    who: &Caller,
    id: MoveId,
    present: &Expanded,
    arrived: &Expanded,
) -> Result<Vec<MovingVolume>> {
    let from = &present.row;
    let to = &arrived.row;
    let group = match to.node != from.node && to.project == from.project {
        true => Together::of(tx, present)?,
        false => Together::alone(from.id),
    };

    let mut all = Vec::<MovingVolume>::new();
    for (number, (device, pool, name)) in (1..).zip(device::volumes(&arrived.devices)) {
        let consumer = Consumer::of(to);
        let invalid = |error| users::invalid_device(error, device);
        if let Some(there) = attached(tx, to.node, &to.project, pool, name)? {
            consumer.usable(tx, Some(there), &arrived.devices, device).map_err(invalid)?;
            continue;
        }
        let volume = attached(tx, from.node, &from.project, pool, name)?;
        let volume = consumer.usable(tx, volume, &arrived.devices, device).map_err(invalid)?;
        if volume.node != from.node || !belongs_to(tx, &volume, &group)? {
            return Err(Error::invalid(format_args!(
                "Storage volume \"{name}\" cannot move with the instance, because it is shared; detach it first"
            )));
        }
        let new = NamedVolume { who, project: &to.project, pool, kind: CUSTOM, name };
        let project = Draft::place(tx, new, to.node)?;
        authorize_move(who, &super::object(&volume), &project)?;
        if all.iter().all(|moving| moving.original != volume.id) {
            let copy = VolumeId::new(id.get() + number);
            all.push(MovingVolume { original: volume.id, copy, project, name: volume.name });
        }
    }

    if to.node != from.node && to.project == from.project {
        let first = id.get() + i64::try_from(arrived.devices.len()).unwrap_or_default() + 1;
        for (copy, volume) in (first..).zip(super::remembered::carried(tx, from, &group)?) {
            let Volume { pool, name, .. } = &volume;
            let new = NamedVolume { who, project: &to.project, pool, kind: CUSTOM, name };
            let project = Draft::place(tx, new, to.node)?;
            authorize_move(who, &super::object(&volume), &project)?;

            let copy = VolumeId::new(copy);
            all.push(MovingVolume { original: volume.id, copy, project, name: volume.name });
        }
    }
    Ok(all)
}

/// Returns the volumes that can move with an instance or are portable, by the names of its devices.
pub fn movable(tx: &mut Tx<'_>, instance: &Expanded) -> Result<BTreeMap<String, VolumeId>> {
    let group = Together::of(tx, instance)?;
    let mut all = BTreeMap::new();
    for disk in disks_of(tx, instance, &group)? {
        if disk.carrier.is_some() || isos::is_portable(tx, &disk.volume)? {
            let names = users::devices_of(&instance.devices, &disk.volume.pool, &disk.volume.name);
            all.extend(names.into_iter().map(|name| (name, disk.volume.id)));
        }
    }
    Ok(all)
}

impl MovingVolume {
    /// Returns what the job of the receiver locks. The id of the copy stays unlocked, because the instance starts with it.
    pub(crate) fn receiver_lock(&self) -> Object {
        name_lock(&volumes::Volume::custom(&self.project, &self.name))
    }

    /// Creates the row of the copy, and claims its place.
    pub(crate) async fn reserve(
        &self,
        ctx: &Context,
        job: &mut Job,
        purpose: Purpose,
        progress: &Progress,
    ) -> Result<Arriving> {
        let original = Original::read(ctx, self.original, self.copy, purpose, progress).await?;
        let original: Original<SavedVolume> = original.ok_or_else(gone)?;
        let id = self.copy;
        let project = self.project.clone();
        let node = ctx.node.id();
        let row = Volume { id, project, node, state: State::Creating, ..original.row.clone() };
        let pool = pool_for(ctx, &row).await?;
        job.undo(&ReleaseVolume(id)).await?;
        let inserted = ctx.db.write_idempotent(|tx| {
            require_usable(tx, &row.pool)?;
            table::insert(tx, &row)?;
            if row.project == original.row.project { Ok(()) } else { check_size(tx, &row) }
        });
        inserted.await?;
        let claim = claims::volume(job, &pool, &row.on_host(), User::CustomVolume(id)).await?;
        Ok(Arriving { row, original, pool, claim })
    }

    /// Deletes the original if its copy has replaced it. The move must be closed.
    pub(crate) async fn delete_original(&self, ctx: &Context) -> Result<()> {
        VolumeData(self.original).delete(ctx).await
    }
}

impl Arriving {
    /// Returns the data for the copy. Once it has arrived, the caller continues with [`Self::resize`].
    pub(crate) fn delivery(&self) -> Delivery<'_> {
        self.original.delivery(&self.pool, &self.claim)
    }

    /// Gives the copy the size of the original.
    pub(crate) async fn resize(&self, ctx: &Context) -> Result<()> {
        resize(ctx, &self.row).await
    }

    /// Makes the copy the source of the disks with its name, for a machine that starts before the handover.
    pub(crate) fn attach(&self, ctx: &Context, devices: &mut Devices) {
        let row = &self.row;
        let own = device::volumes(devices)
            .filter(|(_, pool, name)| *pool == row.pool && *name == row.name);

        for name in Vec::from_iter(own.map(|(name, ..)| name.to_owned())) {
            let directory = volume_path(ctx, &row.pool, &row.on_host());
            users::resolve(devices.entry(name).or_default(), row, directory);
        }
    }

    /// Replaces the original by the copy, after the instance has moved in the same write.
    pub(crate) fn take_over(&self, tx: &mut Tx<'_>) -> Result<()> {
        match table::by_id(tx, self.row.id)?.map(|row| row.state) {
            Some(State::Creating) => {}
            // The write is repeated.
            Some(State::Ready) => return Ok(()),
            Some(State::Deleting) | None => return Err(cancelled()),
        }
        let original = &self.original.row;
        if users_of(tx, original.id)?.iter().any(|user| user.instance.is_some()) {
            return Err(Error::conflict(format_args!(
                "Storage volume \"{}\" was attached to another instance in the meantime",
                original.name
            )));
        }
        self.original.snapshots.iter().try_for_each(|snapshot| snapshots::insert(tx, snapshot))?;
        links::volumes::follow(tx, original, &self.row)?;
        table::supersede(tx, original.id, self.row.id)?;
        table::set_state(tx, self.row.id, State::Ready)
    }

    /// Returns whether nothing is lost if the original replaces the copy again.
    pub(crate) fn can_return(&self, tx: &mut Tx<'_>, instance: InstanceId) -> Result<bool> {
        let Some(copy) = table::by_id(tx, self.row.id)? else { return Ok(false) };
        Ok((&copy.config, &copy.description) == (&self.row.config, &self.row.description)
            && snapshots::names(tx, copy.id)?.len() == self.original.snapshots.len()
            && is_exclusive(tx, &copy, instance)?)
    }

    /// Replaces the copy by the original. The rollback of the receiver's job deletes the copy.
    pub(crate) fn give_back(&self, tx: &mut Tx<'_>) -> Result<()> {
        links::volumes::follow(tx, &self.row, &self.original.row)?;
        table::supersede(tx, self.row.id, self.original.row.id)?;
        table::set_state(tx, self.original.row.id, State::Ready)
    }
}
