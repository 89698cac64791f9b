//! Requests to restore snapshots, and their checks.

use super::find;
use super::replace::{RestoreGroup, RestoreSnapshot};
use super::volumes::{changed_volumes, counterpart, restorable, restored, warnings};
use crate::instances::state::{self, Stop};
use crate::instances::{
    available_pool, create, lock_all_named, rehearsal, require_group_start, task,
};
use crate::volumes::exclusive::Selection;
use crate::volumes::parts::Part;
use crate::volumes::substitutes;
use base::id::InstanceId;
use host::storage::volumes::{Origin, require_room};
use lxd_member::access::{Action, Caller, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::snapshots::Snapshot;
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::operations::{Notes, Progress};
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, files_lock};
use lxd_resources::model::names::instance_url;
use lxd_resources::model::placement::Together;
use lxd_resources::model::projects::Place;
use lxd_resources::model::root_disk::RootDisk;
use lxd_resources::model::{links, project_limits};
use shared_api::config::start_protection;
use shared_api::instances::InstancePut;
use shared_api::operations::Operation;

/// Restores the files and the configuration of an instance of this member. A running instance is restarted.
pub(in crate::instances) async fn restore(
    ctx: &Context,
    place: Place<'_>,
    name: &str,
    request: &InstancePut,
) -> Result<Operation> {
    let mode = &request.restore_disk_volumes_mode;
    let volumes = Selection::of_snapshot("restore_disk_volumes_mode", mode)?;
    // Clients may also send `INSTANCE/SNAPSHOT`.
    let snapshot = request.restore.rsplit('/').next().unwrap_or_default().to_owned();
    let named = ctx.db.read_local(|tx| expand::find(tx, place.project, name)).await?.row;

    let restore = Restore { who: place.who.clone(), named, snapshot, volumes };
    let own = ctx.clone();
    if request.restore_dry_run {
        let task = task("Checking restore", place.project, name);
        return ctx.operations.spawn(task, move |_| async move {
            let (group, _) = own.db.read_local(|tx| restore.participants(tx)).await?;
            restore.check(&own, &group, &[]).await.map(drop)
        });
    }

    let task = task("Restoring snapshot", place.project, name);
    ctx.operations.spawn(task, move |progress| async move { restore.run(&own, &progress).await })
}

/// The restore that a client has requested.
struct Restore {
    who: Caller,
    named: instances::Instance,
    snapshot: String,
    volumes: Selection,
}

/// The outcome of a restore that has passed its checks, for one instance.
struct Plan {
    snapshot: Snapshot,
    restored: Expanded,
    parts: Vec<Part>,
}

/// The plans for all instances of a restore, the oldest first.
struct Plans {
    all: Vec<Plan>,
    warnings: Vec<String>,
}

impl Restore {
    async fn run(&self, ctx: &Context, progress: &Progress) -> Result<()> {
        let Self { who, named, .. } = self;
        let (group, rows) = ctx.db.read_local(|tx| self.participants(tx)).await?;
        let _locked = lock_all_named(ctx, &rows).await?;

        let running =
            || Vec::from_iter(group.ids.iter().copied().filter(|id| ctx.runtime().is_running(*id)));
        let plans = self.check(ctx, &group, &running()).await?;
        plans.warnings.iter().for_each(|text| Notes::new(progress).add(text.clone()));

        // An instance without the snapshot also stops, because it may use a restored volume.
        let stopped = running();
        for id in stopped.iter().rev() {
            state::stop(ctx, *id, Stop::Forced).await?;
        }

        let restored = Box::pin(self.replace(ctx, &group, &plans)).await;
        let started = match stopped[..] {
            [id] if group.is_alone() => state::start(ctx, id).await,
            _ => require_group_start(ctx, &stopped).await,
        };
        restored.and(started)?;

        for Plan { restored, snapshot, parts } in &plans.all {
            let source = instance_url(&named.project, &restored.row.name);
            let detail = format!("from snapshot {}", snapshot.name);
            ctx.events.lifecycle_with(&named.project, "instance-restored", source, who, detail);
            parts.iter().for_each(|part| part.announce_restore(ctx, who));
        }
        Ok(())
    }

    /// Returns the plans, once this host has checked that it can carry them out. Some instances are `restarting`.
    async fn check(
        &self,
        ctx: &Context,
        group: &Together,
        restarting: &[InstanceId],
    ) -> Result<Plans> {
        let plans = ctx.db.read(|tx| self.plans(tx, group, restarting)).await?;
        for Plan { restored, snapshot, parts } in &plans.all {
            Box::pin(check_disk(ctx, restored, &snapshot.name)).await?;
            for part in parts {
                part.check_restore(ctx).await?;
            }
            if restarting.contains(&restored.row.id) {
                Box::pin(rehearsal::before_restore(ctx, restored)).await?;
            }
        }
        Ok(plans)
    }

    /// Returns the instances that the request affects, with the names under which the client may change them.
    fn participants(&self, tx: &mut Tx<'_>) -> Result<(Together, Vec<instances::Instance>)> {
        let found = expand::by_id(tx, self.named.id)?;
        let group = self.volumes.group(tx, &found)?;

        let mut rows = vec![self.named.clone()];
        for Expanded { row, .. } in group.expand(tx)? {
            if row.id != self.named.id {
                authorize(&self.who, Action::Edit, &Object::instance(&row.project, &row.name))?;
                rows.push(row);
            }
        }
        Ok((group, rows))
    }

    /// Replaces the files and the configurations of the stopped instances.
    async fn replace(&self, ctx: &Context, group: &Together, plans: &Plans) -> Result<()> {
        let parts =
            |plans: &Plans| Vec::from_iter(plans.all.iter().flat_map(|plan| plan.parts.clone()));
        let mut objects = Vec::from_iter(parts(plans).iter().map(Part::lock));
        for id in &group.ids {
            objects.extend([data_lock(id.volume()), files_lock(*id)]);
        }

        let restored = ctx.jobs.run(ctx, "Restoring snapshot", objects, async |job| {
            let planned = parts(plans);
            if !planned.is_empty()
                && parts(&ctx.db.read(|tx| self.plans(tx, group, &[])).await?) != planned
            {
                return Err(changed_volumes());
            }

            let mut actions = Vec::from_iter(plans.all.iter().map(|plan| RestoreSnapshot {
                instance: plan.restored.row.id,
                snapshot: plan.snapshot.id,
                device: new_id(),
                volumes: plan.parts.iter().map(|part| part.volume.id).collect(),
                is_first_attempt: true,
            }));
            match actions.len() {
                1 => job.must_finish(actions.remove(0)).await,
                _ => job.must_finish(RestoreGroup(actions)).await,
            }
        });
        restored.await
    }

    /// Checks the restore of each instance of a group that has the snapshot. Some of them are `restarting`.
    fn plans(&self, tx: &mut Tx<'_>, group: &Together, restarting: &[InstanceId]) -> Result<Plans> {
        let Self { named, snapshot, .. } = self;
        let name = &named.name;
        let found = find(tx, &named.project, name, snapshot);
        let (found, whole) = found.map_err(|error| match error.kind {
            Kind::NotFound => {
                Error::not_found(format_args!("Snapshot {name}/{snapshot} does not exist"))
            }
            _ => error,
        })?;
        if self.volumes.group(tx, &found)?.ids != group.ids {
            return Err(Error::conflict("The group was changed in the meantime"));
        }

        let mut plans = Plans { all: Vec::new(), warnings: Vec::new() };
        for instance in group.expand(tx)? {
            let restarts = restarting.contains(&instance.row.id);
            if restarts {
                start_protection::check_restart(&instance.config).map_err(Error::invalid)?;
            }

            let is_named = instance.row.id == named.id;
            match if is_named { Some(whole.clone()) } else { counterpart(tx, &instance, &whole)? } {
                Some(taken) => self.plan(tx, group, &instance, taken, restarts, &mut plans)?,
                None => plans.warnings.push(format!(
                    "Instance \"{}\" keeps its present contents, because it has no snapshot of that moment",
                    instance.row.name
                )),
            }
        }
        Ok(plans)
    }

    /// Checks the restore of one instance, and adds it to the plans.
    fn plan(
        &self,
        tx: &mut Tx<'_>,
        group: &Together,
        found: &Expanded,
        taken: Snapshot,
        restarts: bool,
        plans: &mut Plans,
    ) -> Result<()> {
        let Self { who, volumes, .. } = self;
        let (restored, omitted) = restored(tx, found, &taken.saved)?;
        plans.warnings.extend(omitted);
        create::check_change(tx, who, &restored)?;
        if restarts {
            start_protection::check_restart(&restored.config).map_err(Error::invalid)?;
        }
        let unknown = links::volumes::check_saved(tx, found, &taken.saved, &restored.devices)?;

        let mut parts = match volumes {
            Selection::All | Selection::Group => {
                restorable(tx, &restored, &taken, *volumes, group)?
            }
            Selection::None => Vec::new(),
        };
        parts.iter().try_for_each(|part| part.authorize(who, Action::Edit))?;

        let describe = |substitute| substitutes::describe(&found.row.name, substitute);
        plans.warnings.extend(warnings(tx, &restored, &taken, *volumes, &parts)?);
        plans.warnings.extend(unknown.iter().map(describe));

        parts.retain(|part| plans.all.iter().all(|earlier| !earlier.parts.contains(part)));
        plans.all.push(Plan { snapshot: taken, restored, parts });
        Ok(())
    }
}

/// Checks the disk in a snapshot against the size that the restored instance has, and against the room in its pool.
async fn check_disk(ctx: &Context, restored: &Expanded, snapshot: &str) -> Result<()> {
    let row = &restored.row;
    let disk = RootDisk::of(restored);
    let quota = ctx
        .db
        .read_local(|tx| project_limits::quota(tx, &row.project, &row.pool, disk.room()))
        .await?;

    let pool = available_pool(ctx, restored).await?;
    let volume = instance_volume(&row.project, &row.name);
    disk.check_snapshot(&pool, &volume, snapshot, quota.of_backup()).await?;

    let origin = [Origin::Snapshot(&volume, snapshot)];
    require_room(&pool, &origin).await.map_err(host_error)
}
