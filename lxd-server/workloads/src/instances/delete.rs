//! Deleting instances.

use super::state::{self, Stop};
use super::{abandon, apply, lock_named, outages, task};
use crate::data::delete::delete_volumes;
use crate::data::exports;
use crate::replicas::retention;
use crate::volumes::substitutes;
use base::failpoint::reached;
use base::id::InstanceId;
use host::path::gone;
use host::storage::volumes::Volume;
use host::{instance, network};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::failovers;
use lxd_member::db::tables::instances::{self, Instance, State};
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::jobs::{Finish, Job, Outcome, Undo};
use lxd_member::operations::Notes;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::delete_protection;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::links;
use lxd_resources::model::locks::{data_lock, instance_lock};
use lxd_resources::model::names::instance_url;
use lxd_resources::model::protect;
use lxd_resources::networks::targets;
use serde::{Deserialize, Serialize};
use shared_api::config::Devices;
use shared_api::operations::Operation;
use std::fs;

/// The treatment of an instance that may be running when it is to be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfRunning {
    Reject,
    Kill,
}

/// Deletes an instance of this member, or with [`IfRunning::Kill`] one of an offline member.
pub async fn delete(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    if_running: IfRunning,
) -> Result<Operation> {
    let found = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?;
    retention::before_deletion(ctx, found.row.id).await?;
    if if_running == IfRunning::Kill && found.row.node != ctx.node.id() {
        return abandon::abandon(ctx, who, &found.row).await;
    }
    if if_running == IfRunning::Reject && ctx.runtime().is_running(found.row.id) {
        return Err(Error::invalid("Instance is running"));
    }
    let task = task("Deleting instance", project, name);
    let ctx = ctx.clone();
    let who = who.clone();
    let operations = ctx.operations.clone();
    operations.spawn(task, move |progress| async move {
        let is_killed = if_running == IfRunning::Kill && interrupt(&ctx, &who, &found).await?;
        let (_locked, found) = match lock_named(&ctx, &found.row).await {
            // An ephemeral instance is deleted when it has ended.
            Err(error) if is_killed && found.row.ephemeral && error.kind == Kind::NotFound => {
                return Ok(());
            }
            locked => locked?,
        };
        if delete_protection::is_on(&found.config) {
            return Err(Error::invalid("Container is protected"));
        }

        let Instance { id, project, name, .. } = &found.row;
        let source = instance_url(project, name);
        if ctx.runtime().is_running(*id) {
            if if_running == IfRunning::Reject {
                return Err(Error::invalid("Instance is running"));
            }
            unless_ended(&ctx, *id, state::stop(&ctx, *id, Stop::Forced).await)?;
            ctx.events.lifecycle_in(project, "instance-stopped", &source, &who, None);
        }

        let losses = ctx.db.read_local(|tx| targets::losses(tx, &found)).await?;
        delete_locked(&ctx, &found.row).await?;
        losses.into_iter().for_each(|text| Notes::new(&progress).add(text));
        ctx.events.lifecycle_in(project, "instance-deleted", source, &who, None);
        Ok(())
    })
}

/// Deletes a new instance whose first start has failed, unless another request has started it.
pub(super) async fn discard(ctx: &Context, who: &Caller, id: InstanceId) -> Result<()> {
    let created = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    let (_locked, Expanded { row, .. }) = lock_named(ctx, &created.row).await?;
    if ctx.runtime().is_running(id) {
        return Err(Error::invalid("Instance is running"));
    }

    delete_locked(ctx, &row).await?;
    let source = instance_url(&row.project, &row.name);
    ctx.events.lifecycle_in(&row.project, "instance-deleted", source, who, None);
    Ok(())
}

/// Kills an instance during a clean stop, which may never release its lock. Returns whether it has.
async fn interrupt(ctx: &Context, who: &Caller, found: &Expanded) -> Result<bool> {
    let id = found.row.id;
    if !ctx.jobs.is_locked(&state::clean_stop_lock(id)) || delete_protection::is_on(&found.config) {
        return Ok(false);
    }

    unless_ended(ctx, id, Box::pin(state::kill(ctx, who, found)).await).map(|()| true)
}

/// Returns the outcome of a forced stop, which fails if the instance has crashed just before.
fn unless_ended(ctx: &Context, id: InstanceId, stopped: Result<()>) -> Result<()> {
    if ctx.runtime().is_running(id) { stopped } else { Ok(()) }
}

/// Deletes a stopped instance that the caller has locked. From its first step on, this is completed even if the daemon
/// restarts.
pub(super) async fn delete_locked(ctx: &Context, row: &Instance) -> Result<()> {
    let data = InstanceData::of(row);
    let deleted =
        ctx.jobs.run(ctx, "Deleting instance", [data_lock(row.id.volume())], async |job| {
            // Without a quorum, the request fails before anything is recorded.
            let earlier = ctx.db.read(|tx| failovers::of_instance(tx, row.id)).await?;
            // An instance without data is deleted so that `lxd recover` can adopt the copy of a former owner.
            let is_needed =
                !earlier.is_empty() && retention::damage(ctx, row.id.volume()).await?.is_some();

            job.undo(&data).await?;
            let node = ctx.node.id();
            let hidden = |tx: &mut Tx<'_>| {
                failovers::require_kept(tx, row.id.volume(), node)?;
                if !is_needed {
                    failovers::note_deletion(tx, row.id.volume())?;
                }
                let present = expand::by_id(tx, row.id)?;
                targets::keep(tx, &present)?;
                substitutes::release(tx, &present, &Devices::new())?;
                protect::bequeath(tx, row.id, |tx| {
                    instances::set_state(tx, row.id, State::Deleting)
                })
            };
            ctx.db.write_idempotent(hidden).await?;
            reached("instance: hidden");
            job.must_finish(data).await
        });
    deleted.await
}

/// Deletes the row of an instance that is neither ready nor the subject of a job. Without the record of a job, nothing
/// proves that the data with its name belongs to it.
pub(super) async fn complete(ctx: &Context, row: &Instance) -> Result<()> {
    let release = async |_: &mut Job| ReleaseInstance { id: row.id }.undo(ctx).await;
    ctx.jobs
        .run(ctx, "Removing instance", [instance_lock(row.id), data_lock(row.id.volume())], release)
        .await
}

/// Deletes the row of an instance that is not ready, and none of its data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReleaseInstance {
    pub(super) id: InstanceId,
}

impl Undo for ReleaseInstance {
    const NAME: &'static str = "roll back instance";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let release = ctx.db.write_idempotent(|tx| match instances::by_id(tx, self.id)? {
            Some(row) if row.state != State::Ready => links::delete_instance(tx, self.id),
            _ => Ok(()),
        });
        release.await
    }
}

/// The data of an instance that a client deletes. Its row keeps the name in use until all data is deleted, so a new
/// instance with the same name is never affected.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InstanceData {
    id: InstanceId,
    pool: String,
    volume: Volume,
}

/// A hidden instance is deleted even if the job ends before its point of no return.
impl Undo for InstanceData {
    const NAME: &'static str = "delete hidden instance";

    async fn undo(self, ctx: &Context) -> Result<()> {
        self.delete(ctx).await
    }
}

impl Finish for InstanceData {
    const NAME: &'static str = "delete instance";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        self.delete(ctx).await.map(|()| Outcome::Complete)
    }
}

impl InstanceData {
    fn of(row: &Instance) -> Self {
        let volume = instance_volume(&row.project, &row.name);
        Self { id: row.id, pool: row.pool.clone(), volume }
    }

    /// Deletes the data and then the row, unless the instance is ready or gone.
    async fn delete(&self, ctx: &Context) -> Result<()> {
        let row = ctx.db.read(|tx| instances::by_id(tx, self.id)).await?;
        if row.is_none_or(|row| row.state == State::Ready || row.node != ctx.node.id()) {
            return Ok(());
        }
        forget(ctx, self.id).await?;
        delete_volumes(ctx, &self.pool, &self.volume, self.id.volume()).await?;
        ctx.db.write_idempotent(|tx| links::delete_instance(tx, self.id)).await
    }
}

/// Deletes everything that this host knows about an instance, except for its volumes.
pub(super) async fn forget(ctx: &Context, id: InstanceId) -> Result<()> {
    exports::delete_all(ctx, id.volume())?;
    forget_container(ctx, id).await
}

/// Like `forget`, but keeps the stored backups.
pub async fn forget_container(ctx: &Context, id: InstanceId) -> Result<()> {
    outages::end(ctx, id)?;
    apply::remove_rules(ctx, id).await?;
    gone(fs::remove_dir_all(instance::records(&ctx.dir, id)))
        .context("delete the records of the instance")?;
    ctx.local.forget_instance(id).await?;
    network::remove_leases(&ctx.dir, id).map_err(host_error)
}
