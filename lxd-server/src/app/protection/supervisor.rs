//! Automatic failovers, which the leader begins when a member no longer renews its lease.
//!
//! The reports of renewals only decide when a fence is written. A fence for a healthy member is harmless, because its next
//! renewal deletes the fence.

use super::failover::{self, Request};
use super::shared;
use crate::app::model::cache;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::{config, reports};
use crate::error::Result;
use crate::tasks::{LastRun, Task};
use base::id::MemberId;
use base::limits::FENCE_AFTER;
use futures::FutureExt;
use replicated_sqlite::leases::{Fence, LEASE, MARGIN};
use shared_api::config::{Effective, setting};
use std::collections::HashMap;
use std::future::pending;
use std::sync::{MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

/// Pause between two checks while members are watched.
const POLL: Duration = Duration::from_millis(500);
/// Pause before the next attempt for instances that have stayed down.
const RETRY: Duration = Duration::from_secs(5);

/// The task that watches the other members with guarded instances. It is idle unless this member is the leader.
#[derive(Default)]
pub struct Supervisor(HashMap<MemberId, Watch>);

struct Watch {
    /// The last sign of life before the watch began.
    since: Instant,
    fence: Option<Fence>,
    /// The attempt to fail over, including the pause after it.
    attempt: Option<AbortOnDropHandle<()>>,
}

impl Task<Context> for Supervisor {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(1));

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        if self.0.is_empty() { pending().await } else { sleep(POLL).await }
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let members = cache::list(ctx, |tx, _| reports::guarded_members(tx)).await?;
        let status = (!members.is_empty()).then(|| ctx.db.status());
        let Some(status) = status.filter(|status| status.leads() && !status.peers.is_empty())
        else {
            self.0.clear();
            return Ok(());
        };

        let settings = ctx.db.read_local(config::all).await?;
        let threshold = Duration::from_secs(
            Effective::server(&settings).parsed(setting::server::CLUSTER_HEALING_THRESHOLD),
        );
        let patience = threshold.saturating_sub(LEASE + MARGIN).max(FENCE_AFTER);

        self.0.retain(|node, _| members.contains(node));
        for node in members.iter().copied().filter(|node| *node != status.node) {
            let heard = status.peers.get(&node).and_then(|peer| peer.last_ack);
            let since = heard.unwrap_or_else(Instant::now);
            let watch = self.0.entry(node).or_insert(Watch { since, fence: None, attempt: None });
            let renewed = renewals(ctx).get(&node).copied().unwrap_or(watch.since);
            if renewed.max(watch.since).elapsed() < patience {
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
        let holds = |tx: &mut Tx<'_>| Ok(self.fence.map(|fence| fence.holds(tx)).transpose()?);
        if ctx.db.read_local(holds).await? != Some(true) {
            tracing::warn!(
                node = node.get(),
                "A member with guarded instances has not renewed its lease"
            );
            self.fence = Some(ctx.db.replica().fence_member(node.get()).await?);
            self.attempt = None;
        }

        let Some(fence) = self.fence else { return Ok(()) };
        let ctx = ctx.clone();
        if self.attempt.as_ref().is_none_or(AbortOnDropHandle::is_finished) {
            let attempt = async move {
                if let Err(error) =
                    failover::run(&ctx, fence.wait().await, Request::AUTOMATIC).await
                {
                    tracing::warn!(
                        node = node.get(),
                        "A failover was postponed: {}",
                        error.chain()
                    );
                }
                sleep(RETRY).await;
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
    shared::state(ctx).renewals.lock().unwrap_or_else(PoisonError::into_inner)
}
