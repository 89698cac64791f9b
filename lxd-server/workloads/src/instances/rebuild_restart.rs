//! A rebuild that stops, changes and starts its instance, so that the instance is only down for the exchange of its files.

use super::list::{show, writable};
use super::{
    admission, change, life_cycle, lock_named, rebuild, rehearsal, require_here, snapshots, state,
};
use base::failpoint::reached;
use futures::FutureExt;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::Instance;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Job;
use lxd_resources::model::delete_protection;
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, files_lock};
use lxd_resources::model::names::instance_url;
use lxd_resources::model::projects::Place;
use shared_api::config::start_protection;
use shared_api::config::usable::{self, Changes};
use shared_api::instances::identity::image_keys;
use shared_api::instances::{InstancePut, RebuildRestart};
use std::collections::HashMap;
use std::time::Duration;

/// Rebuilds and changes an instance, and starts it again if it was running.
///
/// # Errors
/// The instance then runs with its former files if it still has them. Otherwise it stays stopped, because the new files may
/// need the new configuration.
pub(super) async fn run(
    ctx: &Context,
    who: &Caller,
    named: &Instance,
    image: Option<&str>,
    request: &RebuildRestart,
) -> Result<()> {
    let id = named.id;
    let (locked, found) = lock_named(ctx, named).await?;
    let was_running = ctx.runtime().is_running(id);
    check(ctx, who, &found, request).boxed().await?;

    let objects = [data_lock(id.volume()), files_lock(id)];
    let rebuilt = ctx.jobs.run(ctx, "Rebuilding instance", objects, async |job: &mut Job| {
        rebuild::require_data(ctx, &found).boxed().await?;
        let mut new = rebuild::begin(ctx, job, &found, image).boxed().await?;
        let stopped = async {
            new.flush().await?;
            state::stop_or_kill(ctx, id, Duration::from_secs(request.timeout)).await
        };
        if let Err(error) = stopped.boxed().await {
            new.discard().await;
            return Err(error);
        }

        let action = new.complete(ctx, &found).boxed().await?.without_deletion();
        let former = action.files.clone();
        reached("rebuild: prepared");
        job.must_finish(action).await.map(|()| former)
    });
    let former = match rebuilt.await {
        Err(error) if was_running && is_merely_stopped(ctx, &found.row).await => {
            // The daemon repeats a failed start, and reports it.
            let _ = state::start_again(ctx, id).boxed().await;
            return Err(error);
        }
        rebuilt => rebuilt?,
    };
    rebuild::announce(ctx, who, named);

    let started = resume(ctx, who, &found, request, was_running).boxed().await;
    drop(locked);
    let deleted = async {
        let _locked = ctx.jobs.lock([data_lock(id.volume())]).await;
        former.delete(ctx).await
    };
    started.and(deleted.await)?;

    if was_running {
        life_cycle::complete_start(ctx, who, &found).boxed().await?;
        snapshots::take_at_startup(ctx, &found).boxed().await;
    }
    Ok(())
}

/// Returns an error if the change would be rejected, or if a running instance would not start again.
async fn check(
    ctx: &Context,
    who: &Caller,
    present: &Expanded,
    request: &RebuildRestart,
) -> Result<()> {
    delete_protection::check(present, "rebuild it")?;

    let mut changed = present.clone();
    if let Some(new) = &request.instance {
        let new = with_image_of(&writable(&show(present.clone(), &HashMap::new()).instance), new);
        changed = ctx.db.read(|tx| change::checked(tx, who, present, new.clone(), None)).await?;

        let changes = Changes::of(
            &usable::changed(&present.config, &changed.config),
            &usable::changed(&present.devices, &changed.devices),
        );
        let Expanded { row, config, devices, .. } = &changed;
        admission::check_on_host(ctx, row.kind, config, devices, &changes).await?;
    }
    if !ctx.runtime().is_running(present.row.id) {
        return Ok(());
    }

    start_protection::check_restart(&changed.config).map_err(Error::invalid)?;
    rehearsal::before_restart(ctx, &changed).await
}

/// Returns whether a failed rebuild has stopped an instance, and has left it the same image.
async fn is_merely_stopped(ctx: &Context, former: &Instance) -> bool {
    if ctx.runtime().is_running(former.id) || ctx.jobs.is_unfinished(&files_lock(former.id)) {
        return false;
    }

    let present = require_here(ctx, former.id, &former.project).await;
    present.is_ok_and(|present| image_keys(&present.row.config) == image_keys(&former.config))
}

/// Changes and starts an instance that has its new files.
async fn resume(
    ctx: &Context,
    who: &Caller,
    found: &Expanded,
    request: &RebuildRestart,
    was_running: bool,
) -> Result<()> {
    let Instance { id, project, name, .. } = &found.row;
    if let Some(new) = &request.instance {
        let former = require_here(ctx, *id, project).await?;
        let place = Place { project, who };
        let edit = |present: &InstancePut| with_image_of(present, new);
        let changed = change::change_locked(ctx, place, &former, &|_| Ok(()), &edit).await;
        changed.map_err(|error| error.prefix("The instance was rebuilt, but not changed"))?;
    }
    if !was_running {
        return Ok(());
    }

    let started = state::start_again(ctx, *id).await;
    started.map_err(|error| error.prefix("The instance was rebuilt, but has not started"))?;
    ctx.events.lifecycle_in(project, "instance-restarted", instance_url(project, name), who, None);
    Ok(())
}

/// Returns the requested instance with the image and the architecture that it has now.
fn with_image_of(present: &InstancePut, requested: &InstancePut) -> InstancePut {
    let mut new = InstancePut { architecture: present.architecture.clone(), ..requested.clone() };
    let former = image_keys(&new.config);
    new.config.retain(|key, _| !former.contains_key(key));
    new.config.extend(image_keys(&present.config));
    new
}
