//! Moving instances to other members and pools, with the protocol of `data/moves.rs`. An instance keeps its row and its id.

mod precopy;
mod receive;
mod restart;
mod send;

pub use receive::{ArrivingData, receive_instance};
pub use restart::StartMoved;
pub use send::MovingData;
pub(in crate::app) use send::Relocation;

use super::task;
use crate::app::data::transfer::no_live_migration;
use crate::app::model::expand::{self, Expanded};
use crate::app::model::names::instance_url;
use crate::app::model::projects::Place as Client;
use crate::app::{owned, pools};
use crate::context::Context;
use crate::db::tables::instances::{self, Instance};
use crate::error::{Error, Kind, Result};
use crate::jobs::Object;
use crate::operations::NewOperation;
use base::id::{InstanceId, MoveId};
use serde::{Deserialize, Serialize};
use shared_api::config::Devices;
use shared_api::instances::InstancePost;
use shared_api::name::InstanceName;
use shared_api::operations::Operation;

/// A move, as the owner describes it to the member that receives the instance.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Move {
    /// The id of the reserved volume.
    id: MoveId,
    /// The id with which the former place is reserved until the instance runs at the new one.
    return_id: MoveId,
    /// Whether the instance runs, and has to run at its new place.
    is_active: bool,
    /// The node id of the owner.
    owner: u64,
    /// The new pool.
    pool: String,
    /// The new name.
    name: String,
    has_snapshots: bool,
    /// The last start, RFC 3339, or empty.
    last_used: String,
}

impl Move {
    /// Returns the move of an instance of this member to another one, with its name, pool and snapshots.
    pub(in crate::app) async fn to_member(ctx: &Context, row: &Instance) -> Result<Self> {
        let last_used = ctx.local.last_used().await?.remove(&row.id).unwrap_or_default();
        let (id, owner, pool, name) =
            (MoveId::random(), ctx.node.id(), row.pool.clone(), row.name.clone());
        let (return_id, is_active) = (MoveId::random(), false);
        Ok(Self { id, return_id, is_active, owner, pool, name, has_snapshots: true, last_used })
    }
}

/// Moves an instance of this member to another member or pool. A running one restarts there, and is rejected if the
/// client wants to move its processes, too.
pub async fn relocate(
    ctx: &Context,
    who: Client<'_>,
    name: &str,
    target: Option<&str>,
    request: InstancePost,
) -> Result<Operation> {
    if !request.project.is_empty() && request.project != who.project {
        let text = "Moving instances to other projects is not supported by this server yet";
        return Err(Error::invalid(text));
    }
    let new = if request.name.is_empty() { name } else { &request.name };
    let _: InstanceName = new.parse().map_err(Error::invalid)?;
    let row = ctx.db.read_local(|tx| expand::find(tx, who.project, name)).await?.row;
    let member = match target {
        Some(_) => {
            owned::place_instance(ctx, who, target).await.map_err(|error| match error.kind {
                Kind::NotFound => error.prefix("Failed to get target node"),
                _ => error,
            })?
        }
        None => None,
    };
    let pool = if request.pool.is_empty() { row.pool.clone() } else { request.pool.clone() };
    ctx.db.read_local(|tx| pools::require_instance_support(tx, &pool)).await?;
    let is_there = member.is_none() && pool == row.pool;
    if is_there && new != name {
        return super::rename(ctx, who, name, new).await;
    }
    if new != name {
        let taken = ctx.db.read(|tx| instances::by_name(tx, who.project, new)).await?;
        if taken.is_some() {
            return Err(Error::conflict(format_args!("Name \"{new}\" already in use")));
        }
    }
    let is_targeted = target.is_some();
    let has_snapshots = !request.instance_only && !request.container_only;
    let unchanged = Move::to_member(ctx, &row).await?;
    let new = Move { pool, name: new.to_owned(), has_snapshots, ..unchanged };
    let task =
        NewOperation { may_cancel: true, ..task("Migrating instance", who.project, &row.name) };
    let (ctx, who) = (ctx.clone(), who.who.clone());
    ctx.operations.clone().spawn(task, move |progress| async move {
        if is_there {
            let text = "Target must be different than instance's current location";
            return if is_targeted { Err(Error::invalid(text)) } else { Ok(()) };
        }
        if request.live && ctx.runtime.is_running(row.id) {
            return Err(no_live_migration());
        }
        let source = instance_url(&row.project, &new.name);
        let (instance, receiver, progress) = (row.id, member.as_ref(), &progress);
        Relocation { who: &who, instance, receiver, progress }.run(&ctx, new).await?;
        let old = [("old_name".to_owned(), row.name.into())].into_iter().collect();
        ctx.events.lifecycle_in(&row.project, "instance-renamed", source, &who, Some(old));
        Ok(())
    })
}

/// Returns what is locked until it is certain where an instance is. It must not be started in the meantime.
pub(super) fn place_lock(id: InstanceId) -> Object {
    Object::named("place of instance", &id.to_string())
}

fn with_pool(instance: &Expanded, pool: &str) -> Option<Devices> {
    expand::with_pool(&instance.row.devices, &instance.devices, pool)
}
