//! Moving instances to other members and pools.
//!
//! The new member receives the data and becomes the owner by one write. Each side has recorded before how to clean up: it
//! cancels the move, unless it is complete, and deletes its data, unless the instance is there. So exactly one remains.

mod precopy;
mod receive;

pub use receive::receive_instance;

use super::delete::forget;
use super::{create, require_here, state, task};
use crate::access::Caller;
use crate::app::data::claims;
use crate::app::data::delete::delete_volumes;
use crate::app::data::transfer::no_live_migration;
use crate::app::model::expand::{self, Expanded};
use crate::app::model::locks::{data_lock, instance_lock};
use crate::app::model::names::{instance_url, instance_volume};
use crate::app::model::policy::Policy;
use crate::app::model::projects::Place as Client;
use crate::app::volumes::check_attached;
use crate::app::{owned, pools};
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::instances::{self, Instance};
use crate::db::tables::moves::{self, Place};
use crate::error::{Error, Kind, Result};
use crate::jobs::{Object, Undo};
use crate::operations::{NewOperation, Progress};
use crate::peers::Method;
use crate::peers::lookup::{self, OtherMember};
use crate::peers::reconnect::{delegate, perform};
use base::failpoint::reached;
use base::id::{InstanceId, MoveId};
use base::limits;
use host::storage::volumes::Claim;
use serde::{Deserialize, Serialize};
use serde_json::json;
use shared_api::config::Devices;
use shared_api::instances::InstancePost;
use shared_api::name::InstanceName;
use shared_api::operations::Operation;
use shared_api::paths;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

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
        transfer(&ctx, &who, row.id, member.as_ref(), (new, &progress)).await?;
        let old = [("old_name".to_owned(), row.name.into())].into_iter().collect();
        ctx.events.lifecycle_in(&row.project, "instance-renamed", source, &who, Some(old));
        Ok(())
    })
}

/// Moves an instance of this member. A running one stops for its last changes and starts again, wherever it is then.
pub(in crate::app) async fn transfer(
    ctx: &Context,
    who: &Caller,
    id: InstanceId,
    member: Option<&OtherMember>,
    (mut new, progress): (Move, &Progress),
) -> Result<()> {
    let moved = ctx.jobs.run(ctx, "Moving instance", [instance_lock(id)], async |job| {
        require_here(ctx, id).await?;
        new.is_active = state::is_active(ctx, id).await?;
        let stopped = CancellationToken::new();
        let moved = Box::pin(run(ctx, who, id, member, (&new, progress), &stopped));
        if !new.is_active {
            return moved.await;
        }
        job.undo(&StartMoved(id)).await?;
        precopy::Sender { ctx, job, instance: id, stopped: &stopped }.serve(new.id, moved).await
    });
    moved.await
}

/// Starts an instance that was stopped for a move, after a failure or a crash.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct StartMoved(InstanceId);

impl Undo for StartMoved {
    const NAME: &'static str = "start moved instance";

    async fn undo(self, ctx: &Context) -> Result<()> {
        if !*ctx.ready.borrow() {
            return Err(Error::unavailable("Storage and networks have not been started yet"));
        }
        match start_moved(ctx, self.0).await {
            Err(error)
                if [Kind::Unavailable, Kind::Unreachable].contains(&error.kind)
                    || ctx.jobs.is_unfinished(&place_lock(self.0)) =>
            {
                Err(error)
            }
            Err(error) => {
                let id = self.0;
                tracing::warn!(%id, "A moved instance was not started: {}", error.chain());
                Ok(())
            }
            Ok(()) => Ok(()),
        }
    }
}

/// Starts an instance that has moved or not, unless it is running.
async fn start_moved(ctx: &Context, id: InstanceId) -> Result<()> {
    // An unfinished move ends first.
    let started = ctx.jobs.run(ctx, "Starting instance", [place_lock(id)], async |_| {
        let Some(row) = ctx.db.read(|tx| instances::by_id(tx, id)).await? else { return Ok(()) };
        if row.node == ctx.node.id() {
            let is_running = ctx.runtime.is_running(id);
            return if is_running { Ok(()) } else { state::start(ctx, id).await };
        }
        let owner = lookup::existing(ctx, row.node).await?;
        let query = [("project", row.project.as_str())];
        let path = paths::with_query(&paths::instance_state(&row.name), &query);
        let start = perform(ctx, &owner, (Method::PUT, &path), json!({"action": "start"}));
        // The owner may be waiting for this job, to move the instance back.
        match timeout(limits::START_TIMEOUT, start).await.map_err(|_| owner.remote.lost())? {
            Err(error) if error.message == state::ALREADY_RUNNING => Ok(()),
            started => started,
        }
    });
    started.await
}

/// Returns what is locked until it is certain where an instance is. It must not be started in the meantime.
pub(super) fn place_lock(id: InstanceId) -> Object {
    Object::named("place of instance", &id.to_string())
}

/// Moves an instance that the caller has locked. `member` is `None` if only the pool changes. `stopped` is cancelled when a
/// running instance stops.
async fn run(
    ctx: &Context,
    who: &Caller,
    id: InstanceId,
    member: Option<&OtherMember>,
    (new, progress): (&Move, &Progress),
    stopped: &CancellationToken,
) -> Result<()> {
    let node = member.map_or(ctx.node.id(), |member| member.id);
    let moved = ctx.jobs.run(
        ctx,
        "Moving data of instance",
        [data_lock(id.volume()), place_lock(id)],
        async |job| {
            let row = ctx.db.read(|tx| check(tx, who, id, (node, &new.pool))).await?;
            if new.has_snapshots {
                claims::require_known(ctx, id.volume()).await?;
            }
            let old = MovingData::new(new, &row, &row.pool, &row.name);
            job.undo(&old).await?;
            let to = Place { node, pool: &new.pool, project: &row.project, name: &new.name };
            ctx.db.write_idempotent(|tx| moves::begin(tx, new.id, &to)).await?;
            reached("move: begun");
            ctx.runtime.close_files(id).await;
            let path = paths::internal_instance_move(id.get());
            let received = match member {
                None => receive::receive(ctx, job, id, new, progress).await,
                Some(member) => {
                    // An instance that should run cannot wait until the network is repaired.
                    let gone = async {
                        stopped.cancelled().await;
                        lookup::gone(ctx, member.id).await;
                    };
                    tokio::select! {
                        done = delegate(ctx, member, (&path, new), progress) => done,
                        () = gone => Err(member.remote.lost()),
                    }
                }
            };
            reached("move: answered");
            Ok((received, old.settle(ctx).await?))
        },
    );
    match moved.await? {
        (Err(error), true) => Err(error),
        // The answer may have been lost after the instance had moved.
        (Err(_), false) if new.is_active => start_moved(ctx, id).await,
        _ => Ok(()),
    }
}

/// Checks the instance at its new place, and returns it as it is.
fn check(
    tx: &mut Tx<'_>,
    who: &Caller,
    id: InstanceId,
    (node, pool): (u64, &str),
) -> Result<Instance> {
    let mut found = expand::by_id(tx, id)?;
    check_attached(tx, node, &found.row.project, &found.devices)?;
    if node != found.row.node {
        Policy::of(tx, who, &found.row.project)?.check_member(tx, node)?;
    }
    let present = found.row.clone();
    if let Some(devices) = with_pool(&found, pool) {
        found.devices.extend(devices.clone());
        found.row.devices = devices;
        create::check_change(tx, who, &found)?;
    }
    Ok(present)
}

fn with_pool(instance: &Expanded, pool: &str) -> Option<Devices> {
    expand::with_pool(&instance.row.devices, &instance.devices, pool)
}

/// The data of a moving instance at its old place on this host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MovingData {
    /// The id of the move.
    id: MoveId,
    /// The id of the move that returns the instance if it does not start.
    #[serde(default)]
    return_id: MoveId,
    instance: InstanceId,
    project: String,
    pool: String,
    name: String,
}

impl Undo for MovingData {
    const NAME: &'static str = "end move";

    async fn undo(self, ctx: &Context) -> Result<()> {
        self.settle(ctx).await.map(drop)
    }
}

/// The data of a moving instance at its new place on this host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArrivingData {
    place: MovingData,
    claim: Claim,
}

impl Undo for ArrivingData {
    const NAME: &'static str = "end arrival";

    async fn undo(self, ctx: &Context) -> Result<()> {
        if self.place.end(ctx).await? {
            return Ok(());
        }
        claims::discard(ctx, &self.place.pool, &self.claim).await
    }
}

impl MovingData {
    fn new(new: &Move, row: &Instance, pool: &str, name: &str) -> Self {
        let [project, pool, name] = [row.project.as_str(), pool, name].map(str::to_owned);
        Self { id: new.id, return_id: new.return_id, instance: row.id, project, pool, name }
    }

    /// Ends the move, and deletes the data unless the instance is still here. Returns whether it is.
    async fn settle(&self, ctx: &Context) -> Result<bool> {
        let is_here = self.end(ctx).await?;
        if !is_here {
            let volume = instance_volume(&self.project, &self.name);
            delete_volumes(ctx, &self.pool, &volume, self.instance.volume()).await?;
        }
        Ok(is_here)
    }

    /// Cancels the move, unless it is complete. Returns whether the instance is at this place.
    async fn end(&self, ctx: &Context) -> Result<bool> {
        let Self { id, return_id, instance, project, pool, name } = self;
        let place = Place { node: ctx.node.id(), pool, project, name };
        let settled = ctx.db.write_idempotent(|tx| {
            moves::cancel(tx, *id)?;
            moves::cancel(tx, *return_id)?;
            let row = instances::by_id(tx, *instance)?;
            Ok((moves::is_at(tx, &place)?, row.is_some_and(|row| row.node == place.node)))
        });
        let (is_here, is_owner) = settled.await?;
        if !is_here && !is_owner {
            ctx.runtime.close_files(*instance).await;
            forget(ctx, *instance).await?;
        }
        Ok(is_here)
    }
}
