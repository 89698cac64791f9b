//! The comparison of this member's stores with the database.

use super::{replica_lock, store_error};
use crate::app::model::locks::place_lock;
use crate::app::pools::{all_on_host, problem};
use crate::context::Context;
use crate::db::tables::replicas::{self, Replica, Replicated};
use crate::db::tables::{failovers, instances};
use crate::db::{Changes, Tx};
use crate::error::Result;
use crate::tasks::{LastRun, Task};
use base::id::InstanceId;
use host::storage::Pool;
use host::storage::volumes::replica::{self, Store};
use std::collections::BTreeSet;
use std::time::Duration;

/// Shortest time between two runs, each of which reads the database for every store.
const PAUSE: Duration = Duration::from_secs(10);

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
        let (node, mut pools, mut ids) = (ctx.node.id(), all_on_host(ctx).await?, BTreeSet::new());
        // Each access to a remote pool would wait for the end of its outage.
        pools.retain(|pool| !pool.capabilities().is_remote || problem(ctx, pool).is_none());
        for pool in &pools {
            // A pool that is not mounted has no stores.
            ids.extend(replica::instances(pool).await.unwrap_or_default());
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
            let lock = replica_lock(id, node);
            if ctx.jobs.is_locked(&lock) {
                self.is_delayed = true;
                continue;
            }
            let _locked = ctx.jobs.lock([lock]).await;
            // A takeover or move can have the data of the replica until it is rolled back.
            if ctx.jobs.is_locked(&place_lock(id)) || ctx.jobs.is_unfinished(&place_lock(id)) {
                self.is_delayed = true;
                continue;
            }
            result = result.and(verify(ctx, &pools, id).await).and(clean(ctx, &pools, id).await);
        }
        result.inspect_err(|error| tracing::warn!("Replicas were not checked: {}", error.chain()))
    }
}

/// Resets the replica of an instance on this member if its data is missing.
async fn verify(ctx: &Context, pools: &[Pool], id: InstanceId) -> Result<()> {
    let node = ctx.node.id();
    let row = ctx.db.read_local(|tx| replicas::get(tx, id, node)).await?;
    let Some(held) = row.as_ref().and_then(Replica::complete) else { return Ok(()) };
    for volume in &held.volumes {
        let Some(pool) = pools.iter().find(|pool| pool.name.as_str() == volume.pool) else {
            continue;
        };
        let (store, snapshots) =
            (Store::new(pool, id, &volume.name.on_host()), volume.snapshots.iter());
        // An unavailable pool has its own warning.
        if snapshots.map(|id| id.point()).chain([held.point]).all(|point| store.has(point))
            || !pool.path().join("containers").exists()
        {
            continue;
        }
        let error = "The replica was missing in its storage pool, and is sent again".to_owned();
        let reset = ctx.db.write_idempotent(|tx| match replicas::get(tx, id, node)? {
            Some(present) if present.complete() == Some(held) => {
                replicas::store(tx, &Replica { error: error.clone(), ..Replica::new(id, node) })
            }
            _ => Ok(()),
        });
        return reset.await;
    }
    Ok(())
}

async fn clean(ctx: &Context, pools: &[Pool], id: InstanceId) -> Result<()> {
    let node = ctx.node.id();
    let Some(needed) = ctx.db.read_local(|tx| needed(tx, id, node)).await? else { return Ok(()) };
    for pool in pools {
        let here = needed.iter().filter(|volume| volume.pool == pool.name.as_str());
        let kept = Vec::from_iter(here.map(|volume| volume.name.on_host()));
        replica::delete(pool, id, &kept).await.map_err(store_error)?;
    }
    Ok(())
}

/// Returns the volumes of an instance whose stores the member `node` needs, or `None` if data may be on its way.
fn needed(tx: &mut Tx<'_>, id: InstanceId, node: u64) -> Result<Option<Vec<Replicated>>> {
    let is_owner = instances::is_on_member(tx, id, node)?;
    let mut rows = replicas::of_instance(tx, id)?;
    rows.retain(|row| is_owner || row.node == node);
    let is_busy = rows.iter().any(|row| row.pending.is_some())
        || failovers::of_instance(tx, id)?.iter().any(|one| one.summary.pending);
    let volumes = rows.into_iter().filter_map(|row| row.contents).flat_map(|held| held.volumes);
    Ok((!is_busy).then(|| volumes.collect()))
}
