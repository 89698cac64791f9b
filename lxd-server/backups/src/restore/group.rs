//! Restoring all instances of a group from the backups of one run.

use super::{Present, Restore, present, restored};
use crate::access::Access;
use crate::catalog::Entry;
use crate::lineage::Lineage;
use crate::{announce, check as observation};
use base::id::InstanceId;
use futures::FutureExt;
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::error::{Error, Result};
use lxd_member::operations::Progress;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_locks;
use lxd_resources::model::placement::Together;
use lxd_resources::model::projects::Place;
use lxd_workloads::instances::exports::from_backup::Touched;
use lxd_workloads::instances::require_group_start;
use shared_api::backups::{Backup, Kind, RestorePost, Selector};
use shared_api::config::Map;
use shared_api::config::instance::PARTLY_RESTORED;
use shared_api::paths;
use std::collections::BTreeSet;

/// The restore of one instance of the group.
struct Step {
    backup: Backup,
    request: RestorePost,
    present: Option<Box<Expanded>>,
}

/// Checks a request for a group.
pub(super) fn check(request: &RestorePost) -> Result<()> {
    let subject = &request.source.subject;
    if subject.kind != Kind::Instance {
        return Err(Error::invalid("Only instances belong to groups"));
    }
    if !["", subject.name.as_str()].contains(&request.name.as_str()) {
        return Err(Error::invalid(
            "The instances of a group keep their names; restore a copy into another project",
        ));
    }
    Ok(())
}

/// Creates or replaces the instances that were saved together with the `chosen` backup, the oldest first.
pub(super) async fn run(
    ctx: &Context,
    place: Place<'_>,
    access: &Access,
    request: &RestorePost,
    chosen: &Entry,
    progress: &Progress,
) -> Result<()> {
    let backups = of_run(ctx, place, access, chosen).await?;
    let steps = ctx.db.read(|tx| plan(ctx, tx, place, request, &backups)).await?;

    // Once the first instance has older data, the others must not start until they have it, too.
    let later = steps.iter().skip(1).filter_map(|step| step.present.as_ref());
    let unmarked = later.filter(|found| !found.row.config.contains_key(PARTLY_RESTORED));
    let marked = Vec::from_iter(unmarked.map(|found| found.row.id));
    let mark = Map::from([(PARTLY_RESTORED.to_owned(), "true".to_owned())]);
    let written = ctx.db.write_idempotent(|tx| {
        marked.iter().try_for_each(|id| instances::add_keys(tx, *id, &mark))
    });
    written.await?;

    let touched = Touched::default();
    let mut volumes = Vec::new();
    let mut active = Vec::new();
    for (number, Step { backup, request, present }) in steps.iter().enumerate() {
        let restore = async {
            let mut restore = Restore::begin(ctx, place, access, backup.clone(), progress).await?;
            restore.of_group = Some(volumes.clone());
            restore.touched = touched.clone();
            restore.retarget().await?;

            let attached = restore.instance(request, present.as_deref()).boxed().await;
            let attached = observation::observe(ctx, access, backup, attached).await?;
            Ok::<_, Error>((attached, restore.manifest.was_running))
        };
        let new = restored(place, request);
        let (attached, was_running) = match restore.boxed().await {
            Ok(done) => done,
            Err(error) if number == 0 && !touched.get() => {
                return unmark(ctx, &marked).await.and(Err(error));
            }
            Err(error) => return Err(error.prefix(format_args!(
                "Only a part of the group was restored, so repeat the restore with --replace: {}",
                new.name
            ))),
        };
        volumes.extend(attached);

        if was_running {
            active.push(ctx.db.read(|tx| expand::find(tx, &new.project, &new.name)).await?.row.id);
        }
        let source = paths::target_backup(&access.target.name, &backup.id);
        announce(ctx, place.who, "offsite-backup-restored", source, &new);
    }

    active.retain(|_| request.start);
    let _locked = ctx.jobs.lock(instance_locks(&active)).await;
    require_group_start(ctx, &active).boxed().await
}

/// Returns all backups of the run of one, in the order of the group.
pub(super) async fn of_run(
    ctx: &Context,
    place: Place<'_>,
    access: &Access,
    chosen: &Entry,
) -> Result<Vec<Backup>> {
    let mut all = access.list(ctx, &[]).await?.entries;
    all.retain(|entry| {
        entry.run == chosen.run
            && entry.position.is_some()
            && place.who.may(Action::Operate, &entry.scope())
    });

    // A run that has waited for a lock can have repeated its uploads.
    all.retain(|entry| entry.backup.created_at == chosen.backup.created_at);
    if chosen.position.is_some_and(|position| position.count != all.len()) {
        return Err(Error::not_found(
            "Some backups of the group from that moment are missing; choose another one with --at or --id",
        ));
    }

    all.sort_by_key(|entry| entry.position);
    Ok(all.into_iter().map(|entry| entry.backup).collect())
}

/// Returns the steps, or an error before any of them has changed something.
fn plan(
    ctx: &Context,
    tx: &mut Tx<'_>,
    place: Place<'_>,
    request: &RestorePost,
    backups: &[Backup],
) -> Result<Vec<Step>> {
    let lineage = Lineage::read(tx)?;

    let mut steps = Vec::new();
    for backup in backups {
        // An instance may have been renamed since its backup.
        let owner = lineage.owner(backup).map(|owner| &owner.subject);
        let subject =
            owner.filter(|subject| subject.project == place.project).unwrap_or(&backup.subject);
        let source = Selector { subject: subject.clone(), ..Selector::default() };
        let request = RestorePost { source, name: String::new(), start: false, ..request.clone() };

        let present = match present(ctx, tx, place.who, &restored(place, &request), &request)? {
            Some(Present::Instance(found)) => Some(found),
            Some(Present::Volume(_)) | None => None,
        };
        if let Some(Expanded { row, .. }) = present.as_deref() {
            require_idle(ctx, row)?;
        }
        steps.push(Step { backup: backup.clone(), request, present });
    }

    require_distinct(&steps)?;
    require_related(tx, &lineage, &request.source.subject.name, &steps).map(|()| steps)
}

/// Returns an error if an instance was renamed to the name of another one in the backup.
fn require_distinct(steps: &[Step]) -> Result<()> {
    let mut seen = BTreeSet::new();
    let mut names = steps.iter().map(|step| &step.request.source.subject.name);
    let Some(name) = names.find(|name| !seen.insert(*name)) else { return Ok(()) };

    Err(Error::conflict(format_args!(
        "Instance \"{name}\" has the former name of another instance of the group; rename it first"
    )))
}

/// Returns an error if a step would replace an instance that only shares the name of a saved one. The instance that the
/// client has `named` may be replaced, and so may those in the group of a replaced one.
fn require_related(tx: &mut Tx<'_>, lineage: &Lineage, named: &str, steps: &[Step]) -> Result<()> {
    let mut related = Vec::new();
    for Step { backup, present, .. } in steps {
        let Some(found) = present.as_deref() else { continue };
        if found.row.name == named || found.row.id.volume() == lineage.identity(backup) {
            related.extend(Together::of(tx, found)?.ids);
        }
    }

    let mut replaced = steps.iter().filter_map(|step| step.present.as_deref());
    let Some(other) = replaced.find(|found| !related.contains(&found.row.id)) else {
        return Ok(());
    };
    Err(Error::conflict(format_args!(
        "Instance \"{}\" is not the one that was saved with the group; rename or delete it first",
        other.row.name
    )))
}

/// Returns an error unless an instance is stopped on this member.
fn require_idle(ctx: &Context, row: &instances::Instance) -> Result<()> {
    let name = &row.name;
    if row.node != ctx.node.id() {
        return Err(Error::conflict(format_args!(
            "Instance \"{name}\" of the group is on another member; restore the group by that name, or delete the instance"
        )));
    }
    if ctx.runtime().is_running(row.id) {
        return Err(Error::invalid(format_args!(
            "Instance \"{name}\" is running; stop all instances of the group first"
        )));
    }
    Ok(())
}

async fn unmark(ctx: &Context, ids: &[InstanceId]) -> Result<()> {
    let written = ctx.db.write_idempotent(|tx| {
        ids.iter().try_for_each(|id| instances::delete_key(tx, *id, PARTLY_RESTORED))
    });
    written.await
}
