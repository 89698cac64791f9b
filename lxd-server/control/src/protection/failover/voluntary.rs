//! Failovers from an owner that responds, because its disk has failed or an operator wants the replica.
//!
//! The owner revokes the instance, and then writes a report whose version takes the place of a fence. The mark is only
//! removed after the next report (`guarding`), so the instance cannot start here while a holder can still take over.

use super::guarding;
use super::new_owner::Proof;
use super::{Extent, Request};
use crate::protection::failover;
use crate::protection::plan::{self, IfTied, Step};
use base::id::{InstanceId, MemberId};
use base::limits::LAST_ROUNDS_TIMEOUT;
use futures::FutureExt;
use lxd_member::context::Context;
use lxd_member::db::new_id;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::tasks::{GUARDING, Task};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_workloads::instances::{dependencies, state};
use lxd_workloads::replicas::scope::{self, Scope};
use lxd_workloads::replicas::{replicate_now, retention};
use shared_api::protection::PlannedFailover;
use std::time::Duration;
use tokio::time::timeout;

/// The task that gives up the instances with automatic failover that have a volume in a failed pool.
pub struct DiskFailures;

impl Task<Context> for DiskFailures {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(2));
    const RETRY: Option<Duration> = Some(Duration::from_secs(5));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let scopes = scope::own(ctx).await?;
        let failed =
            scopes.iter().filter(|scope| scope.needs_guard() && scope.has_failed_pool(ctx));
        let failed = Vec::from_iter(failed.map(|scope| scope.group.first()));

        let is_due = |scope: &&Scope| failed.contains(&scope.group.first());
        let due = Vec::from_iter(scopes.iter().filter(is_due).cloned());
        if due.is_empty() {
            return Ok(());
        }

        let steps = plan::plan(ctx, due, IfTied::Stay).await?;
        let outcomes = run(ctx, &steps, Extent::Guarded).await;
        match outcomes.iter().find(|outcome| outcome.target.is_empty()) {
            Some(left) => Err(Error::unavailable(&left.reason).prefix(&left.name)),
            None => Ok(()),
        }
    }
}

/// Lets holders take over instances of this member, and returns the outcomes. That continues if the future is dropped.
pub async fn surrender(ctx: &Context, request: Request) -> Result<Vec<PlannedFailover>> {
    let ctx = ctx.clone();
    let work = async move {
        let steps = steps(&ctx, ctx.node.id(), request).await?;
        Ok(run(&ctx, &steps, request.extent).await)
    };
    tokio::spawn(work.boxed()).await.context("give up the instances")?
}

/// Plans the failover of instances of the responding member `node`.
pub(crate) async fn steps(ctx: &Context, node: MemberId, request: Request) -> Result<Vec<Step>> {
    let mut steps = failover::steps(ctx, node, request).await?;
    if request.force {
        return Ok(steps);
    }

    let mut damaged = Vec::new();
    for Step { scope, .. } in &steps {
        if is_damaged(ctx, scope).await? {
            damaged.push(scope.group.first());
        }
    }
    steps.retain(|step| damaged.contains(&step.scope.group.first()));
    Ok(steps)
}

/// Returns whether the owner of an instance lacks some of its data.
async fn is_damaged(ctx: &Context, scope: &Scope) -> Result<bool> {
    let ids = Vec::from_iter(scope.volumes.iter().map(|volume| volume.id));
    Ok(retention::last_copy(ctx, &ids, &[]).await?.is_some())
}

/// Gives up the instances of these steps, and returns the outcomes.
async fn run(ctx: &Context, steps: &[Step], extent: Extent) -> Vec<PlannedFailover> {
    let outcomes = failover::in_order(steps, |group| give_up(ctx, group, extent).boxed()).await;

    // Instances that no holder has taken over lose their mark, and start here again.
    ctx.tasks.wake(GUARDING);
    outcomes
}

/// Ends the instances of a group, and asks its targets to take over.
async fn give_up(ctx: &Context, group: Vec<&Step>, extent: Extent) -> Vec<PlannedFailover> {
    let mut outcomes = Vec::from_iter(group.iter().map(|step| step.show(None)));
    if group.iter().all(|step| step.targets.is_empty()) {
        return outcomes;
    }

    // A new report would invalidate the proof, so the lock lasts until the targets have answered.
    let scopes = Vec::from_iter(group.iter().map(|step| &step.scope));
    let ids = Vec::from_iter(scopes.iter().map(|scope| scope.id()));
    let _locked = guarding::lock_reports(ctx, &ids).await;

    match release(ctx, &scopes, extent).await {
        Ok(proof) => failover::take(ctx, proof, Extent::All, group).await,
        Err(error) => {
            outcomes.iter_mut().for_each(|outcome| outcome.reason = error.chain());
            outcomes
        }
    }
}

/// Ends the instances of a group, and returns the proof that they stay stopped.
async fn release(ctx: &Context, scopes: &[&Scope], extent: Extent) -> Result<Proof> {
    if scopes.iter().any(|scope| scope.is_remote) {
        // A takeover would cut this host off from the volumes of all its instances.
        return Err(Error::conflict("Its member responds; use \"lxc move\""));
    }

    let mut has_damage = false;
    for scope in scopes {
        has_damage |= scope.has_failed_pool(ctx) || is_damaged(ctx, scope).await?;
    }
    if has_damage && extent == Extent::Removal {
        for scope in scopes {
            require_nothing_intact(ctx, scope).await?;
        }
    }

    let version = new_id();
    let instances = scopes.iter().map(|scope| scope.instance.clone()).collect();
    for id in dependencies::stop_sequence(instances) {
        if has_damage {
            // The instance is not locked, because a job can hang on the failed disk.
            let report =
                scopes.iter().find(|scope| scope.id() == id).and_then(|scope| scope.report);
            let has_run = report.is_some_and(|report| report.is_running);
            guarding::revoke(ctx, id, has_run || state::is_active(ctx, id).await?, version).await?;
        } else {
            shut_down(ctx, id, version).await?;
        }
    }

    // The last round locks the instances itself. The marks keep them stopped in the meantime.
    if !has_damage && extent == Extent::Removal {
        // A removed member cannot deliver its newer data afterwards.
        let rounds = replicate_now(ctx, |id| scopes.iter().any(|scope| scope.id() == id));
        timeout(LAST_ROUNDS_TIMEOUT, rounds).await.context("send the last changes")??;
    }
    Ok(Proof::Revoked { node: ctx.node.id(), version })
}

/// Shuts down an instance whose data is intact, and revokes it with a report of this version.
async fn shut_down(ctx: &Context, id: InstanceId, version: i64) -> Result<()> {
    let _locked = ctx.jobs.lock([instance_lock(id)]).await;
    let is_running = state::is_active(ctx, id).await?;
    let shutdown = async {
        ctx.runtime().interrupt(id).await?;
        ctx.runtime().end(id)?.await
    };
    if ctx.runtime().is_running(id) {
        // The mark kills a container that does not react.
        let _ = timeout(state::STOP_TIMEOUT, shutdown).await;
    }

    guarding::revoke(ctx, id, is_running, version).await
}

/// Returns an error if this member has a volume of a damaged instance, whose last changes no round can send.
async fn require_nothing_intact(ctx: &Context, scope: &Scope) -> Result<()> {
    for volume in &scope.volumes {
        if retention::damage(ctx, volume.id).await?.is_none() {
            return Err(Error::conflict(format_args!(
                "Its volume \"{}\" is intact, and may be newer than the replica; fail over and replace the disk first",
                volume.name.name
            )));
        }
    }
    Ok(())
}
