//! The tasks that keep OVN equal to the database, after the changes that no request applies and after changes by hand.

use super::{apply, clones, host_side, northbound, problem, topology};
use crate::model::member;
use futures::FutureExt;
use lxd_member::context::Context;
use lxd_member::db::Changes;
use lxd_member::db::tables::logical_networks;
use lxd_member::error::Result;
use lxd_member::tasks::{LastRun, Task};
use std::time::Duration;

/// Shortest time in which changes are collected. It is longer if there are many instances.
const INTERVAL_MIN: Duration = Duration::from_millis(50);

/// The task with which the leader writes the topology whenever it changes.
pub struct Follower(Changes);

impl Follower {
    /// Creates the task.
    pub fn new(ctx: &Context) -> Self {
        Self(ctx.db.changes())
    }
}

impl Task<Context> for Follower {
    async fn run(&mut self, ctx: &Context) -> Result<()> {
        self.0.follow(write_changes(ctx).boxed()).await
    }

    async fn wake_up(&mut self, _: &Context, last: LastRun) {
        tokio::time::sleep((last.duration * 2).max(INTERVAL_MIN)).await;
        self.0.next().await;
    }
}

/// The task that repairs this host's connections and, on the leader, the northbound database. Another member only
/// repeats its own failed attempt, to learn when its problem has ended.
pub struct Repair;

impl Task<Context> for Repair {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(15));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        // The networks of this host report such a failure, because they start again.
        let _ = host_side::repair(ctx).await;
        // Members that never write also need the record of their machine. A write reports the failure.
        let _ = clones::detect(ctx).await;

        if ctx.db.read_local(|tx| logical_networks::uplinks(tx, None)).await?.is_empty() {
            if leads(ctx) && northbound::has_networks(ctx) {
                update(ctx).await;
            }
            northbound::forget(ctx);
        } else if leads(ctx) || problem(ctx).is_some() {
            update(ctx).await;
        }
        Ok(())
    }
}

/// Updates the northbound database if this member leads, and the topology differs from the last written one.
async fn write_changes(ctx: &Context) -> Result<()> {
    // After a failure, the other task makes the attempts.
    if !leads(ctx) || problem(ctx).is_some() {
        return Ok(());
    }

    let cluster = &member::cluster_id(ctx);
    let wanted = ctx.db.read_local(|tx| topology::read(tx, cluster)).await?;
    let is_unused = wanted.networks.is_empty() && !northbound::has_networks(ctx);
    if !is_unused && !northbound::has_written(ctx, &wanted) {
        update(ctx).await;
    }
    Ok(())
}

/// Updates the northbound database. A failure becomes a warning, and is logged when it is new.
async fn update(ctx: &Context) {
    let known = problem(ctx);
    if let Err(error) = apply(ctx).await
        && known != problem(ctx)
    {
        tracing::warn!("OVN networks may be outdated: {}", error.chain());
    }
}

fn leads(ctx: &Context) -> bool {
    ctx.db.status().leads()
}
