//! Renaming instances.

use super::{available_pool, dependencies, lock_here, rehearsal, state, task};
use crate::data::claims;
use base::failpoint::reached;
use base::id::InstanceId;
use host::instance;
use host::storage::volumes::{self, Claim};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::failovers;
use lxd_member::db::tables::instances;
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::events::old_name;
use lxd_member::jobs::{Finish, Outcome};
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, name_lock};
use lxd_resources::model::names::{check_new_name, instance_url};
use lxd_resources::model::project_limits;
use lxd_resources::model::projects::Place;
use lxd_resources::pools::{mounted_pool, no_pool, volume_path};
use serde::{Deserialize, Serialize};
use shared_api::name::InstanceName;
use shared_api::operations::Operation;

/// Whether a running instance may stop for its rename, and start again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    Allowed,
    Forbidden,
}

/// Renames an instance. A running one starts again even if the rename fails.
pub async fn rename(
    ctx: &Context,
    place: Place<'_>,
    old: &str,
    new: &str,
    restart: Restart,
) -> Result<Operation> {
    let new: InstanceName = new.parse().map_err(Error::invalid)?;
    let found = ctx.db.read_local(|tx| expand::find(tx, place.project, old)).await?.row;
    project_limits::require_permanent(&found)?;
    check_new_name(found.id.volume(), new.as_str())?;
    let taken = ctx.db.read(|tx| instances::by_name(tx, place.project, new.as_str())).await?;
    if taken.is_some() {
        return Err(Error::conflict(format_args!("Name \"{new}\" already in use")));
    }
    let task = task("Renaming instance", place.project, old);
    let who = place.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |_| async move {
        let id = found.id;
        let project = &found.project;
        let names =
            [&*found.name, new.as_str()].map(|name| name_lock(&instance_volume(project, name)));
        let restarts = restart == Restart::Allowed && ctx.runtime().is_running(id);
        if restarts {
            Box::pin(stop(&ctx, &who, &found)).await?;
        }

        let renamed = ctx.jobs.run(&ctx, "Renaming instance", names, async |job| {
            let (_locked, present) = lock_here(&ctx, &found).await?;
            if present.row.name != found.name {
                return Err(Error::conflict("The instance was renamed in the meantime"));
            }
            if ctx.runtime().is_running(id) {
                return Err(Error::invalid("Renaming of running container not allowed"));
            }
            // An unfinished job refers to the volume by its present name.
            ctx.jobs.settle(&ctx, data_lock(id.volume())).await?;
            let pool = available_pool(&ctx, &present).await?;
            let new = new.as_str().to_owned();
            Claim::volume(&pool, &instance_volume(project, &new)).map_err(claims::error)?;
            job.must_finish(RenameInstance { id, old: present.row.name, new }).await
        });
        let renamed = renamed.await;
        if renamed.is_ok() {
            let context = old_name(&found.name);
            let source = instance_url(project, new.as_str());
            ctx.events.lifecycle_in(project, "instance-renamed", source, &who, Some(context));
        }

        if restarts {
            let started = Box::pin(state::start_new(&ctx, &who, id)).await;
            return renamed
                .and(started.map_err(|error| {
                    error.prefix("The instance was renamed, but does not start")
                }));
        }
        renamed
    })
}

/// Shuts down an instance, unless it could not start again.
async fn stop(ctx: &Context, who: &Caller, row: &instances::Instance) -> Result<()> {
    let (_locked, present) = lock_here(ctx, row).await?;
    rehearsal::before_restart(ctx, &present).await?;
    state::stop_in_time(ctx, row.id).await?;

    let source = instance_url(&row.project, &row.name);
    ctx.events.lifecycle_in(&row.project, "instance-shutdown", source, who, None);
    Ok(())
}

/// Renames an instance in the database and then its volume. Jobs that create volumes wait until both are done.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RenameInstance {
    id: InstanceId,
    old: String,
    new: String,
}

impl Finish for RenameInstance {
    const NAME: &'static str = "rename instance";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        let Self { id, old, new } = self;
        let node = ctx.node.id();
        let renamed = ctx.db.write_idempotent(|tx| {
            let Some(row) = instances::by_id(tx, id)? else { return Ok(None) };
            // If the row was renamed before a failover, the data is delivered under the new name.
            if row.name != new {
                failovers::require_kept(tx, id.volume(), node)?;
            }
            instances::rename(tx, id, &new)?;
            dependencies::follow_rename(tx, &row, &new)?;
            Ok(Some(row))
        });
        let row = match renamed.await {
            Ok(Some(row)) => row,
            Ok(None) => return Ok(Outcome::Complete),
            Err(error) if [Kind::Conflict, Kind::Invalid].contains(&error.kind) => {
                return Ok(Outcome::Impossible(error));
            }
            Err(error) => return Err(error),
        };
        reached("instance: renamed");
        let pool = mounted_pool(ctx, &row.pool).await?.ok_or_else(no_pool)?;
        let [from, to] = [&old, &new].map(|name| instance_volume(&row.project, name));
        if let Err(error) = volumes::rename_volume(&pool, &from, &to).await {
            if row.node == node {
                let renamed = instances::Instance { name: new, ..row };
                let undone = ctx.db.write_idempotent(|tx| {
                    instances::rename(tx, id, &old)?;
                    dependencies::follow_rename(tx, &renamed, &old)
                });
                undone.await?;
            }
            return Ok(Outcome::Impossible(host_error(&error)));
        }
        let renamed = volume_path(ctx, &row.pool, &to);
        instance::defer_templates(&renamed, "rename").await.context("prepare the templates")?;
        Ok(Outcome::Complete)
    }
}
