//! Instances whose member has lost their root disk, and gives them to a member that has downloaded a backup.
//!
//! The former owner deletes no data, so a disk that returns still has everything for `lxd recover`.

use crate::instances::state::{self, Stop};
use crate::instances::{follow_move, forget_container, lock_named};
use base::id::{InstanceId, MemberId};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::{replicas, snapshots};
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::pools;
use serde::{Deserialize, Serialize};
use shared_api::paths;

/// A request to give up an instance.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Handover {
    instance: InstanceId,
    /// The project and the name under which the receiver has the data.
    project: String,
    name: String,
    /// The node id of the receiver.
    node: MemberId,
}

/// Returns whether an instance belongs to this member, and its root disk is missing or in a failed pool.
pub async fn is_lost(ctx: &Context, id: InstanceId) -> Result<bool> {
    let row = ctx.db.read(|tx| instances::by_id(tx, id)).await?;
    let Some(row) = row.filter(|row| row.node == ctx.node.id()) else { return Ok(false) };
    if pools::failure(ctx, &row.pool).is_some() {
        return Ok(true);
    }

    let pool = pools::mounted_pool(ctx, &row.pool).await?.ok_or_else(pools::no_pool)?;
    let volume = instance_volume(&row.project, &row.name);
    Ok(pools::require_data(&pool, &volume, &row.name).is_err())
}

/// Stops a lost instance, and gives it to another member without its snapshots. Returns whether it is meant to run.
pub async fn hand_over(ctx: &Context, request: Handover) -> Result<bool> {
    let Handover { instance: id, project, name, node } = request;
    let row = ctx.db.read(|tx| expand::by_id(tx, id)).await?.row;
    let _locked = lock_named(ctx, &Instance { project, name, ..row }).await?;
    if !is_lost(ctx, id).await? {
        return Err(Error::conflict("The root disk of the instance has returned"));
    }

    let should_run = ctx.local.is_running(id).await?;
    if ctx.runtime().is_running(id) {
        state::stop(ctx, id, Stop::Forced).await?;
    }
    ctx.runtime().close_files(id).await;

    let former = ctx.node.id();
    ctx.db.write_idempotent(|tx| change_owner(tx, id, former, node)).await?;
    forget_container(ctx, id).await?;
    Ok(should_run)
}

/// Returns whether the owner of an instance confirms that it [is lost](is_lost).
pub async fn ask(ctx: &Context, project: &str, name: &str) -> Result<bool> {
    let Some(row) = ctx.db.read(|tx| instances::by_name(tx, project, name)).await? else {
        return Ok(false);
    };
    if row.node == ctx.node.id() {
        return is_lost(ctx, row.id).await;
    }

    let others = lookup::answering(ctx).await?;
    let Some(owner) = others.iter().find(|member| member.id == row.node) else { return Ok(false) };
    Ok(owner.remote.compute(paths::INTERNAL_BACKUP_LOSS, &row.id).await.unwrap_or(false))
}

/// Makes this member the owner of a lost instance. Returns whether it is meant to run.
pub(super) async fn take(ctx: &Context, row: &Instance) -> Result<bool> {
    let Instance { id, project, name, .. } = row.clone();
    let request = Handover { instance: id, project, name, node: ctx.node.id() };
    let owner = lookup::existing(ctx, row.node).await?;
    owner.remote.compute(paths::INTERNAL_BACKUP_HANDOVER, &request).await
}

/// Returns an error if an instance has a replica, which is its last copy, or if the member `node` is about to get one.
pub(in crate::instances) fn require_no_replica(
    tx: &mut Tx<'_>,
    id: InstanceId,
    node: MemberId,
) -> Result<()> {
    let all = replicas::of_instance(tx, id)?;
    if all.iter().any(|replica| replica.complete().is_some()) {
        return Err(Error::invalid(
            "The instance has a replica; run \"lxc protect failover\" first",
        ));
    }
    if all.iter().any(|replica| replica.node == node) {
        return Err(Error::invalid(
            "This member has an incomplete replica of the instance; choose another one, or set replicas.count=0",
        ));
    }
    Ok(())
}

fn change_owner(tx: &mut Tx<'_>, id: InstanceId, from: MemberId, to: MemberId) -> Result<()> {
    let row = expand::by_id(tx, id)?.row;
    if row.node == to {
        return Ok(());
    }
    if row.node != from {
        return Err(Error::conflict("The instance has failed over to another member"));
    }
    require_no_replica(tx, id, to)?;

    for snapshot in snapshots::ids(tx, id.volume())? {
        snapshots::delete(tx, snapshot)?;
    }
    instances::set_owner(tx, id, to)?;
    follow_move(tx, id, &row.config)
}
