//! The time that members get to boot after all hosts were down. A failover would discard their last writes.
//!
//! A daemon remembers the members that it has heard from. If none has heard from a silent member, they have all started
//! after it went down. Witnesses do not count, because they often have another source of power.

use base::id::MemberId;
use base::timers::scaled;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::members::{self, Member};
use lxd_member::error::Result;
use lxd_member::history::Entry;
use lxd_member::peers::lookup;
use lxd_resources::networks::floating;
use replicated_sqlite::leases::ExpiredFence;
use shared_api::paths;
use std::sync::Once;
use std::time::{Duration, Instant};
use tokio::time::{self, sleep};

/// Time from the fence of a member to its failover. Servers can take minutes to reach their boot loader.
const WAIT_MAX: Duration = Duration::from_secs(300);
/// Pause after which the members are asked again.
const PAUSE: Duration = Duration::from_secs(5);

/// Returns the members that this daemon has heard from since its start.
pub fn contacts(ctx: &Context) -> Vec<MemberId> {
    let peers = ctx.db.status().peers.into_iter();
    peers.filter_map(|(node, peer)| peer.last_ack.map(|_| node)).collect()
}

/// Waits while a member that was fenced at `since` may still be booting. Its floating addresses fail over meanwhile,
/// because they have no data.
pub(super) async fn wait(ctx: &Context, fence: ExpiredFence, since: Instant) -> Result<()> {
    let node = MemberId::new(fence.node());
    let recorded = Once::new();
    let is_awaited = || async {
        let Some(member) = awaited(ctx, node).await? else { return Ok(false) };
        recorded.call_once(|| {
            let source = paths::cluster_member(&member.name);
            let entry = Entry::new("failover-postponed", source, &Caller::Daemon);
            ctx.events.record(entry.detail("all hosts have just started"));
        });

        if let Err(error) = Box::pin(floating::fail_over(ctx, fence, false)).await {
            tracing::warn!("Floating addresses have not failed over: {}", error.chain());
        }
        Ok(true)
    };
    postpone(since.into(), || is_awaited().boxed()).await
}

/// Waits until a member is no longer awaited, or [`WAIT_MAX`] has passed.
async fn postpone<'a>(
    since: time::Instant,
    is_awaited: impl Fn() -> BoxFuture<'a, Result<bool>>,
) -> Result<()> {
    while since.elapsed() < WAIT_MAX && is_awaited().await? {
        sleep(scaled(PAUSE)).await;
    }
    Ok(())
}

/// Returns the member `node`, unless another one has heard from it.
async fn awaited(ctx: &Context, node: MemberId) -> Result<Option<Member>> {
    let hosts = ctx.db.read_local(members::without_witnesses).await?;
    let counts = |id: MemberId| id != node && hosts.iter().any(|host| host.id == id);
    if counts(ctx.node.id()) && contacts(ctx).contains(&node) {
        return Ok(None);
    }

    let mut others = lookup::answering(ctx).await?;
    others.retain(|other| counts(other.id));
    let ask = |other| lookup::ask::<Vec<MemberId>>(ctx, other, paths::INTERNAL_LEASE);
    let answers = join_all(Vec::from_iter(others.iter().map(ask))).await;
    let is_heard = answers.into_iter().flatten().any(|heard| heard.contains(&node));
    Ok(hosts.into_iter().find(|host| host.id == node && !is_heard))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::ready;

    #[tokio::test(start_paused = true)]
    async fn the_wait_ends_when_the_member_returns_or_five_minutes_after_its_fence() {
        for (attempt, returns, expected) in
            [(0, 62, 65), (0, 9999, 300), (200, 9999, 300), (400, 9999, 400)]
        {
            let since = time::Instant::now();
            time::advance(Duration::from_secs(attempt)).await;

            let is_awaited = || ready(Ok(since.elapsed().as_secs() < returns)).boxed();
            postpone(since, is_awaited).await.unwrap();
            assert_eq!(since.elapsed().as_secs(), expected);
        }
    }
}
