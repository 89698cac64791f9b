//! The comparison of this member's stores with the database.

use super::holder::UNRECORDED;
use super::mirror::tails;
use super::{is_lent, labels, replica_lock, retention, store, store_error, stranded};
use base::id::{InstanceId, MemberId, Segment};
use futures::FutureExt;
use host::storage::Pool;
use host::storage::volumes::points;
use lxd_member::context::Context;
use lxd_member::db::tables::replicas::{self, PointContents, Replica, Replicated};
use lxd_member::db::tables::{failovers, instances};
use lxd_member::db::{Changes, Tx};
use lxd_member::error::{Error, Result};
use lxd_member::tasks::{LastRun, Task};
use lxd_resources::pools::{all_on_host, available_on_host};
use std::collections::BTreeSet;
use std::time::Duration;

/// Shortest time between two runs, each of which reads the database for every store.
const PAUSE: Duration = Duration::from_secs(10);

const MISSING: &str = "The replica was missing in its storage pool, and is sent again";
const DAMAGED: &str = "The writes since the last round are damaged in this replica; a forced failover continues without them";

/// The task that deletes stores without a replica, and reports replicas without data, which their owners then send again.
pub struct StoreCleanup {
    changes: Changes,
    /// Whether the last run has skipped a store that was in use.
    is_delayed: bool,
}

impl StoreCleanup {
    pub fn new(ctx: &Context) -> Self {
        Self { changes: ctx.db.changes(), is_delayed: false }
    }
}

impl Task<Context> for StoreCleanup {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(120));
    const RETRY: Option<Duration> = Some(PAUSE);

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        tokio::time::sleep(PAUSE).await;
        if !self.is_delayed {
            self.changes.next().await;
        }
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        self.is_delayed = false;
        self.changes.follow(compare_all(ctx, &mut self.is_delayed).boxed()).await
    }
}

/// Reads the tail of a locked replica on this member, before any of it is applied. If it is damaged, the replica is
/// recorded as a stale one that only has its point.
pub async fn require_intact_tail(ctx: &Context, row: &Replica) -> Result<()> {
    let Some(PointContents { volumes, tail: Some(start), .. }) = row.complete() else {
        return Ok(());
    };
    let start = *start;

    for volume in volumes {
        let store = store(ctx, row.instance, volume).await?;
        if tails::blocking(move || store.is_tail_damaged(start)).await? {
            verify(ctx, row, None).await?;
            return Err(Error::conflict(DAMAGED));
        }
    }
    Ok(())
}

/// Compares all stores with the database. Sets `is_delayed` if one of them is in use.
async fn compare_all(ctx: &Context, is_delayed: &mut bool) -> Result<()> {
    let node = ctx.node.id();
    let pools = available_on_host(ctx).await?;
    let mut ids = BTreeSet::new();
    for pool in &pools {
        // A pool that is not mounted has no stores.
        ids.extend(points::instances(pool).await.unwrap_or_default());
    }

    let rows = ctx.db.read_local(replicas::list).await?;
    ids.extend(rows.iter().filter(|row| row.node == node).map(|row| row.instance));
    if ids.is_empty() || !ctx.node.is_clustered() {
        return Ok(());
    }

    // The local reads below then see all replicas that have data.
    ctx.db.read(|_| Ok(())).await?;

    let mut result = Ok(());
    for id in ids {
        if ctx.jobs.is_locked(&replica_lock(id, node)) || is_lent(ctx, id) {
            *is_delayed = true;
            continue;
        }
        if let Err(error) = stranded::adopt(ctx, id).boxed().await {
            result = Err(error);
            continue;
        }

        let _locked = ctx.jobs.lock([replica_lock(id, node)]).await;
        if is_lent(ctx, id) {
            *is_delayed = true;
            continue;
        }
        result = result.and(compare(ctx, &pools, id).await);
    }
    result.inspect_err(|error| tracing::warn!("Replicas were not checked: {}", error.chain()))
}

/// Compares the stores of a locked replica with the database.
async fn compare(ctx: &Context, pools: &[Pool], id: InstanceId) -> Result<()> {
    let node = ctx.node.id();
    let row = ctx.db.read_local(|tx| replicas::get(tx, id, node)).await?;
    let row = row.filter(|row| row.complete().is_some());
    let is_unrecorded = labels::unrecorded_among(ctx, pools, id).await?.is_some();

    match row {
        Some(row) if is_unrecorded => return reset(ctx, &row, UNRECORDED).await,
        None if is_unrecorded => return Ok(()),
        // The label may be in the pool that is unavailable.
        None if all_on_host(ctx).await?.len() > pools.len() => return Ok(()),
        Some(row) => verify(ctx, &row, row.complete().and_then(|held| held.tail)).await?,
        None => {
            for pool in pools {
                labels::remove(pool, id).await?;
            }
        }
    }
    clean(ctx, pools, id).await
}

/// Labels a complete replica of this member, or records which of its data is missing. Only the tail `tail` can be used.
async fn verify(ctx: &Context, row: &Replica, tail: Option<Segment>) -> Result<()> {
    let Some(held) = row.complete() else { return Ok(()) };
    let mut found = PointContents { volumes: Vec::new(), tail, ..held.clone() };
    let mut altered = Vec::new();
    for volume in &held.volumes {
        let store = match store(ctx, row.instance, volume).await {
            Ok(store) => store,
            // The data can return with its disk.
            Err(error) => {
                let error = if row.error.is_empty() { error.message } else { row.error.clone() };
                return replace(ctx, row, &Replica { error, pending: None, ..row.clone() }).await;
            }
        };

        if !store.has(held.point) {
            continue;
        }
        found.tail = found.tail.filter(|start| store.has_tail(*start));
        altered.extend((!store.can_receive_onto(held.point)).then_some(volume.id));

        let mut volume = volume.clone();
        volume.snapshots.retain(|id| store.has(id.point()));
        found.volumes.push(volume);
    }

    // A point to which a part of its tail was applied is only consistent with that tail.
    if found.tail != held.tail {
        found.volumes.retain(|volume| !altered.contains(&volume.id));
    }

    if found == *held {
        return labels::record(ctx, row).await;
    }
    if found.copy_of(row.instance.volume()).is_none() {
        // The root volume may have vanished after the adoption of stranded copies, which the next run repeats.
        let rest = Vec::from_iter(found.volumes.iter().map(|volume| volume.id));
        return match retention::last_copy(ctx, &rest, &[]).await? {
            Some(reason) => Err(Error::conflict(reason)),
            None => reset(ctx, row, MISSING).await,
        };
    }

    // The rest of the point stays usable.
    found.is_in_sync = false;
    let error = MISSING.to_owned();
    replace(ctx, row, &Replica { contents: Some(found), pending: None, error, ..row.clone() }).await
}

/// Records that a replica has no usable data.
async fn reset(ctx: &Context, row: &Replica, error: &str) -> Result<()> {
    let empty = Replica::new(row.instance, row.node);
    replace(ctx, row, &Replica { error: error.to_owned(), ..empty }).await
}

/// Replaces the row of a replica, unless its contents have changed.
async fn replace(ctx: &Context, old: &Replica, new: &Replica) -> Result<()> {
    if old == new {
        return Ok(());
    }
    let written = ctx.db.write_idempotent(|tx| match replicas::get(tx, old.instance, old.node)? {
        Some(present) if present.complete() == old.complete() => replicas::store(tx, new),
        _ => Ok(()),
    });
    written.await
}

async fn clean(ctx: &Context, pools: &[Pool], id: InstanceId) -> Result<()> {
    let node = ctx.node.id();
    let Some(needed) = ctx.db.read_local(|tx| needed(tx, id, node)).await? else { return Ok(()) };
    for pool in pools {
        let here = needed.iter().filter(|volume| volume.pool == pool.name.as_str());
        let kept = Vec::from_iter(here.map(|volume| volume.name.on_host()));
        points::delete(pool, id, &kept).await.map_err(store_error)?;
    }
    Ok(())
}

/// Returns the volumes of an instance whose stores the member `node` needs, or `None` if data may be on its way.
fn needed(tx: &mut Tx<'_>, id: InstanceId, node: MemberId) -> Result<Option<Vec<Replicated>>> {
    let is_owner = instances::is_on_member(tx, id, node)?;
    let mut rows = replicas::of_instance(tx, id)?;
    rows.retain(|row| is_owner || row.node == node);
    let is_busy = rows.iter().any(|row| row.pending.is_some())
        || failovers::of_instance(tx, id)?.iter().any(|failover| failover.summary.pending);
    let volumes = rows.into_iter().filter_map(|row| row.contents).flat_map(|held| held.volumes);
    Ok((!is_busy).then(|| volumes.collect()))
}
