//! The data for a drill: temporary copies of the copies at a standby, which rounds keep changing meanwhile.

pub use crate::instances::standby::copy_for_drill as copy_instance;

use super::change_site;
use super::unit::Unit;
use crate::volumes::AttachedCopy;
use base::clock;
use base::id::{InstanceId, VolumeId};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::sites::{self, Phase, Site};
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Locked;
use lxd_member::operations::Progress;
use lxd_resources::model::names::of_restore_test;
use lxd_resources::model::projects::Place;
use shared_api::sites::Drill;

/// Returns an error unless a project is a standby with an instance that a promotion would start.
pub async fn require_standby(ctx: &Context, project: &str) -> Result<()> {
    let read = ctx.db.read(|tx| Ok((sites::get(tx, project)?, sites::records(tx, project)?)));
    let (site, records) = read.await?;
    if site.is_none_or(|site| site.phase != Phase::Standby) {
        return Err(Error::invalid(format_args!("Project \"{project}\" is not a standby")));
    }

    match records.values().any(|record| record.is_running && !record.is_deleted) {
        true => Ok(()),
        false => Err(Error::invalid("The standby has no copy of a running instance")),
    }
}

/// Returns the units of this member, each with only the instances that a promotion would start.
pub async fn units(ctx: &Context, project: &str) -> Result<Vec<Unit>> {
    let read = ctx.db.read(|tx| {
        let records = sites::records(tx, project)?;
        let starts = |id: InstanceId| {
            records.get(&id.volume()).is_some_and(|record| record.is_running && !record.is_deleted)
        };

        let mut all = Vec::new();
        for whole in Unit::all(ctx, tx, project)? {
            let mut instances = whole.instances.clone();
            instances.retain(|instance| starts(instance.row.id));
            let mut custom = whole.custom().to_vec();
            custom
                .retain(|own| instances.iter().any(|user| user.uses_volume(&own.pool, &own.name)));
            all.push(Unit::of(tx, instances, custom)?);
        }
        all.retain(|unit| !unit.instances.is_empty());
        Ok(all)
    });
    read.await
}

/// Keeps rounds away from a unit, so that its copies are from one point.
pub async fn hold(ctx: &Context, unit: &Unit) -> Locked {
    ctx.jobs.lock(unit.copy_locks()).await
}

/// Copies a custom volume of this member, with the keys of `original`, to a temporary one with this id.
pub async fn copy_volume(
    ctx: &Context,
    original: Volume,
    id: VolumeId,
    progress: &Progress,
) -> Result<()> {
    let project = original.project.clone();
    let name = of_restore_test(id);
    let copy = AttachedCopy { original, id, name, snapshot: None, has_snapshots: false };
    copy.create(ctx, Place { project: &project, who: &Caller::Daemon }, progress).await
}

/// Stores the result of a drill.
pub async fn record(ctx: &Context, project: &str, error: Option<&Error>) -> Result<()> {
    let error = error.map(|error| error.message.clone()).unwrap_or_default();
    let drill = Drill { date: clock::now(), error };

    let change = |site: &mut Site| {
        site.last_drill = Some(drill.clone());
        Ok(())
    };
    ctx.db.write_idempotent(|tx| change_site(tx, project, change)).await
}
