//! The end of mirrors and links that nothing needs.

use super::super::scope::{self, Scope};
use super::super::{live_move_lock, replica_lock};
use super::{Mirror, all, end, end_locked, find, mirror_lock, record_stale};
use base::id::InstanceId;
use futures::future::join_all;
use host::instance::{Machine, Mark};
use lxd_member::context::Context;
use lxd_member::db::tables::replicas::Replica;
use lxd_member::error::{Error, Result};
use lxd_member::tasks::Task;
use lxd_resources::model::host_parts::OnHost;
use std::time::Duration;

/// The task that releases the writes which wait for an earlier daemon, and follows changes of the replicas.
#[derive(Default)]
pub struct Mirrors {
    /// Whether all mirrors of earlier daemons have ended.
    has_taken_over: bool,
}

impl Task<Context> for Mirrors {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(1));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let mut result = Ok(());
        if !self.has_taken_over {
            let is_mirrored = |id| Machine::new(ctx.runtime().as_ref(), id).is_mirrored();
            for running in ctx.runtime().running(&is_mirrored) {
                result = result.and(end_inherited(ctx, running.id).await);
            }
            self.has_taken_over = result.is_ok();
        }

        let mirrors = Vec::from_iter(all(ctx).values().cloned());
        for mirror in mirrors {
            result = result.and(prune(ctx, &mirror).await);
        }
        result = result.and(correct_records(ctx).await);
        result.inspect_err(|error| tracing::debug!("A mirror has not ended: {}", error.chain()))
    }
}

/// Ends all mirrors, so that the guests can write while the daemon restarts.
pub async fn end_all(ctx: &Context) -> Result<()> {
    let ids = Vec::from_iter(all(ctx).keys().copied());
    join_all(ids.into_iter().map(|id| end(ctx, id))).await.into_iter().collect()
}

/// Ends the mirror of a machine, unless this daemon has started it.
async fn end_inherited(ctx: &Context, id: InstanceId) -> Result<()> {
    let _locked = ctx.jobs.lock([mirror_lock(id)]).await;
    if find(ctx, id).is_none() { end_locked(ctx, id).await } else { Ok(()) }
}

/// Records a replica as stale if it counts as in sync although a guest can write past it.
async fn correct_records(ctx: &Context) -> Result<()> {
    for scope in scope::own(ctx).await?.iter() {
        for replica in &scope.replicas {
            if replica.is_in_sync() && is_bypassed(ctx, scope, replica) {
                record_stale(ctx, scope.id(), Some(replica.node)).await?;
            }
        }
    }
    Ok(())
}

fn is_bypassed(ctx: &Context, scope: &Scope, replica: &Replica) -> bool {
    let id = scope.id();
    if !ctx.runtime().is_running(id) {
        // Another machine can use a detached volume, and then return it.
        return replica
            .volume_ids()
            .iter()
            .any(|held| scope.volumes.iter().all(|volume| volume.id != *held));
    }

    find(ctx, id).is_none_or(|mirror| mirror.link(replica.node).is_none())
        && ctx.runtime().mark(id) != Some(Mark::Revoked)
}

/// Removes the links without a synchronous replica, and the mirror if the machine needs none.
async fn prune(ctx: &Context, mirror: &Mirror) -> Result<()> {
    let id = mirror.id;
    if ctx.jobs.is_locked(&live_move_lock(id)) || !ctx.runtime().is_running(id) {
        return Ok(());
    }

    let scopes = scope::own(ctx).await?;
    let is_wanted = |scope: &&Scope| scope.id() == id && scope.is_synchronous();
    let Some(scope) = scopes.iter().find(is_wanted) else { return end(ctx, id).await };

    let links = Vec::from_iter(mirror.links().values().cloned());
    for link in links {
        let has_replica = scope.replicas.iter().any(|replica| replica.node == link.holder);
        if !has_replica && !ctx.jobs.is_locked(&replica_lock(id, link.holder)) {
            mirror.abandon(ctx, &link, &Error::not_found("It was deleted")).await?;
        }
    }
    Ok(())
}
