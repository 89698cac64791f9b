//! Automatic failovers, which the leader begins when a member no longer renews its lease.
//!
//! The reports of renewals only decide when a fence is written. A fence for a healthy member is harmless, because its next
//! renewal deletes the fence.

use super::{Request, cold_start};
use crate::protection::failover;
use crate::protection::shared;
use base::id::MemberId;
use base::timers::scaled;
use futures::FutureExt;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::error::Result;
use lxd_member::tasks::{LastRun, Task};
use lxd_resources::model::cache;
use lxd_workloads::replicas::lease;
use lxd_workloads::replicas::terms::Terms;
use parking_lot::MutexGuard;
use replicated_sqlite::leases::{Fence, Timing};
use std::collections::HashMap;
use std::future::pending;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

/// Pause before the next attempt for instances that have stayed down.
const RETRY: Duration = Duration::from_secs(5);

/// The task that watches the other members that need leases. It is idle unless this member is the leader.
#[derive(Default)]
pub struct Supervisor {
    watches: HashMap<MemberId, Watch>,
    /// The pause before the next check, if it is shorter than the period.
    pause: Option<Duration>,
}

struct Watch {
    /// The last sign of life before the watch began.
    since: Instant,
    fence: Option<Fenced>,
    /// The attempt to fail over, including the pause after it.
    attempt: Option<AbortOnDropHandle<()>>,
}

/// A fence with the time at which it was written.
#[derive(Clone, Copy)]
struct Fenced {
    fence: Fence,
    at: Instant,
}

impl Task<Context> for Supervisor {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(1));

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        match self.pause {
            Some(pause) => sleep(pause).await,
            None => pending().await,
        }
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let members = cache::list(ctx, |tx, _| lease::members(tx)).await?;
        if members.is_empty() {
            *self = Self::default();
            return Ok(());
        }

        let timing = cache::list(ctx, |tx, _| Ok(vec![Terms::read(tx)?])).await?[0].timing;
        let status = ctx.db.status();
        // With a short time to failover, a voter must notice soon that it has become the leader.
        let is_alert =
            timing.period < Timing::default().period && status.voters.contains(&status.node);
        self.pause = (is_alert || status.leads()).then_some(timing.period / 2);
        if !status.leads() || status.peers.is_empty() {
            self.watches.clear();
            return Ok(());
        }

        self.watches.retain(|node, _| members.contains(node));
        for node in members.iter().copied().filter(|node| *node != status.node) {
            let heard = status.peers.get(&node).and_then(|peer| peer.last_ack);
            let since = heard.unwrap_or_else(Instant::now);
            let watch =
                self.watches.entry(node).or_insert(Watch { since, fence: None, attempt: None });
            let renewed = renewals(ctx).get(&node).copied().unwrap_or(watch.since);
            if renewed.max(watch.since).elapsed() < timing.silence {
                watch.fence = None;
                watch.attempt = None;
            } else {
                watch.advance(ctx, node).await?;
            }
        }
        Ok(())
    }
}

impl Watch {
    /// Takes the next step against a silent member.
    async fn advance(&mut self, ctx: &Context, node: MemberId) -> Result<()> {
        let holds =
            |tx: &mut Tx<'_>| Ok(self.fence.map(|pending| pending.fence.holds(tx)).transpose()?);
        if ctx.db.read_local(holds).await? != Some(true) {
            tracing::warn!(
                node = node.get(),
                "A member with guarded instances has not renewed its lease"
            );
            let fence = ctx.db.replica().fence_member(node.get()).await?;
            self.fence = Some(Fenced { fence, at: Instant::now() });
            self.attempt = None;
        }

        let Some(Fenced { fence, at }) = self.fence else { return Ok(()) };
        let ctx = ctx.clone();
        if self.attempt.as_ref().is_none_or(AbortOnDropHandle::is_finished) {
            let attempt = async move {
                let fence = fence.wait().await;
                let failed_over = async {
                    cold_start::wait(&ctx, fence, at).boxed().await?;
                    failover::run(&ctx, fence, Request::AUTOMATIC).await
                };
                if let Err(error) = failed_over.await {
                    tracing::warn!(
                        node = node.get(),
                        "A failover was postponed: {}",
                        error.chain()
                    );
                }
                sleep(scaled(RETRY)).await;
            };
            self.attempt = Some(AbortOnDropHandle::new(tokio::spawn(attempt.boxed())));
        }
        Ok(())
    }
}

/// Notes that a member has just renewed its lease.
pub fn note_renewal(ctx: &Context, node: MemberId) {
    renewals(ctx).insert(node, Instant::now());
}

fn renewals(ctx: &Context) -> MutexGuard<'_, HashMap<MemberId, Instant>> {
    shared::state(ctx).renewals.lock()
}
