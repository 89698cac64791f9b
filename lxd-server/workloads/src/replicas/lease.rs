//! The lease of this member, with which its guarded instances and floating addresses end. `replicated_sqlite::leases` has
//! the rule that makes it safe to start them elsewhere afterwards.

use super::terms::Terms;
use super::{scope, shared};
use base::clock;
use base::id::{InstanceId, MemberId};
use base::limits::PEER_TIMEOUT;
use futures::FutureExt;
use host::instance::Mark;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::{failovers, floating_addresses, reports};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::lookup;
use lxd_member::tasks::{GUARDED_STARTS, LastRun, Task};
use lxd_resources::model::cache;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::networks::floating;
use parking_lot::MutexGuard;
use replicated_sqlite::leases::{LEASE, Lengths, Timing, Wanted};
use shared_api::paths;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Longest time for the read and the write of a renewal.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Longest time between two renewals.
const PERIOD: Duration = Duration::from_secs(1);

/// The lease as this daemon knows it. The guard may have a longer one from the previous daemon.
#[derive(Default)]
pub(super) struct Lease {
    /// The end, as time since the boot of the host.
    until: Option<Duration>,
    /// Whether the instances were asked to shut down for this end.
    is_announced: bool,
    /// The timing at the last renewal.
    timing: Timing,
    /// Whether the host shuts down, so that a long lease would only delay the failover.
    is_given_up: bool,
    /// Whether a floating address may still have an earlier lease.
    has_stale_address: bool,
}

/// The state of the database at a renewal.
struct Seen {
    timing: Timing,
    taken_over: Vec<InstanceId>,
}

/// The task that renews the lease while this member has guarded or [held back](hold_back) instances, or floating addresses.
#[derive(Default)]
pub struct Renewal {
    /// One of these instances. While it is guarded, the marks of the others need not be read.
    example: Option<InstanceId>,
}

impl Renewal {
    /// Returns whether this member needs a lease.
    async fn is_needed(&mut self, ctx: &Context) -> bool {
        let is_guarded = |id: &InstanceId| ctx.runtime().mark(*id) == Some(Mark::Guarded);
        self.example = self.example.filter(is_guarded).or_else(|| guarded(ctx).pop());

        // Only a renewal ends the effect of `keep_running`.
        self.example.is_some()
            || is_kept_running(ctx)
            || unconfirmed(ctx).as_ref().is_some_and(|all| !all.is_empty())
            || floating::needs_lease(ctx).await
    }
}

impl Task<Context> for Renewal {
    const PERIOD: Option<Duration> = Some(PERIOD);

    async fn wake_up(&mut self, ctx: &Context, last: LastRun) {
        match timing(ctx).period {
            PERIOD => std::future::pending().await,
            shorter => sleep(shorter.saturating_sub(last.duration)).await,
        }
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        if !self.is_needed(ctx).await {
            *lease(ctx) = Lease::default();
            // Instances without a guard may have been failed over by hand.
            return revoke(ctx, cache::list(ctx, taken_over).await?.to_vec()).await;
        }

        if is_kept_running(ctx) {
            extend(ctx, clock::since_boot() + LEASE).await?;
        }

        let ending = async {
            let Timing { period, shutdown, .. } = timing(ctx);
            sleep(remaining(ctx).saturating_sub(shutdown).max(period)).await;
            announce_end(ctx).await;
            std::future::pending().await
        };
        let renewed = tokio::select! {
            renewed = renew(ctx) => renewed,
            never = ending => never,
        };
        announce_end(ctx).await;
        renewed
    }
}

/// Renews the lease until the future is dropped. It replaces the task while the daemon stops.
pub async fn keep(ctx: &Context) -> ! {
    loop {
        // The end of the lease is logged.
        let _ = Renewal::default().run(ctx).await;
        sleep(timing(ctx).period).await;
    }
}

/// Renews the lease, after it has ended the instances that other members have taken over.
pub async fn renew(ctx: &Context) -> Result<()> {
    let lengths = take(ctx).boxed().await?;

    // A bound that stays high only delays a failover, and the next renewal tries again.
    let _ = timeout(timing(ctx).period, lower_bound(ctx, lengths)).await;
    Ok(())
}

/// Adapts the lease and its bound to the present terms, and returns the time for which instances keep running with it.
pub async fn confirm(ctx: &Context) -> Result<Duration> {
    let lengths = take(ctx).boxed().await?;
    lower_bound(ctx, lengths).await?;
    Ok(remaining(ctx).saturating_sub(timing(ctx).shutdown))
}

/// Cuts a long lease to the default length, because the host shuts down.
pub async fn give_up(ctx: &Context) {
    lease(ctx).is_given_up = true;
    if remaining(ctx) > LEASE {
        // After a failure, the failover waits for the long lease.
        let _ = timeout(TIMEOUT, confirm(ctx)).await;
    }
}

/// Returns the members whose work depends on their leases.
pub fn members(tx: &mut Tx<'_>) -> Result<Vec<MemberId>> {
    let mut all = BTreeSet::from_iter(reports::guarded_members(tx)?);
    let addresses = floating_addresses::list(tx)?;
    all.extend(addresses.iter().filter(|address| !address.is_kept).map(|address| address.node));
    Ok(Vec::from_iter(all))
}

/// Lets the protected instances that are stopped wait for the first renewal, because they may have failed over while this
/// host was down. Only the first call of a daemon has an effect.
pub async fn hold_back(ctx: &Context) -> Result<()> {
    if unconfirmed(ctx).is_none() {
        let own = scope::own(ctx).await?;
        let stopped = own.iter().map(scope::Scope::id).filter(|id| !ctx.runtime().is_running(*id));
        let stopped = stopped.collect();
        unconfirmed(ctx).get_or_insert(stopped);
    }
    Ok(())
}

/// Returns whether [`hold_back`] prevents the start of an instance.
pub fn is_held_back(ctx: &Context, id: InstanceId) -> bool {
    unconfirmed(ctx).as_ref().is_some_and(|all| all.contains(&id)) && !is_kept_running(ctx)
}

/// Returns an error unless an instance may start on this member now.
pub async fn admit(ctx: &Context, id: InstanceId) -> Result<()> {
    hold_back(ctx).await?;
    if ctx.runtime().mark(id).is_none() && is_held_back(ctx, id) {
        let is_renewed = ctx.db.status().quorum && renew(ctx).await.is_ok();
        if !is_renewed {
            return Err(Error::unavailable(
                "The instance may have failed over while this member was down, so it needs a quorum to start; if it runs nowhere else, run \"lxc protect keep-running\"",
            ));
        }
    }

    if ctx.runtime().mark(id) == Some(Mark::Guarded) {
        match is_held(ctx) {
            // This replaces a guard that was killed.
            true => extend(ctx, Duration::ZERO).await?,
            false => renew(ctx).await?,
        }
    }

    match ctx.runtime().mark(id) {
        Some(Mark::Revoked) => {
            Err(Error::not_found("The instance has failed over to another member"))
        }
        Some(Mark::Guarded) | None => Ok(()),
    }
}

/// Returns whether enough of the lease is left to start guarded instances.
pub fn is_held(ctx: &Context) -> bool {
    let Timing { period, shutdown, .. } = timing(ctx);
    remaining(ctx) > shutdown + period
}

/// Gives this member a lease without a quorum, until it can renew one or the host restarts.
///
/// # Errors
/// Invalid if the member has a quorum, because the others would rely on the end of its lease.
pub async fn keep_running(ctx: &Context) -> Result<()> {
    if ctx.db.status().quorum {
        return Err(Error::invalid(
            "This member has a quorum; to keep instances running when it loses the quorum, set replicas.failover=manual",
        ));
    }

    fs::write(kept_running(ctx), clock::boot_id()).context("record the request")?;
    tracing::warn!("Guarded instances run without a quorum, as the operator has requested");
    extend(ctx, clock::since_boot() + LEASE).await
}

/// Returns the instances that end with the lease.
pub fn guarded(ctx: &Context) -> Vec<InstanceId> {
    let marks = ctx.runtime().marks().into_iter();
    marks.filter_map(|(id, mark)| (mark == Mark::Guarded).then_some(id)).collect()
}

/// Returns the instances that were taken over from a member, which still has their data.
fn taken_over(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<InstanceId>> {
    let all = failovers::pending(tx)?.into_iter();
    Ok(all.filter_map(|failover| (failover.node == node).then_some(failover.instance)).collect())
}

/// Ends instances and prevents their start, also one that is in progress.
pub async fn revoke(ctx: &Context, ids: Vec<InstanceId>) -> Result<()> {
    for id in ids {
        if ctx.runtime().mark(id) != Some(Mark::Revoked) || ctx.runtime().is_running(id) {
            let revoked =
                timeout(timing(ctx).period, ctx.runtime().set_mark(id, Some(Mark::Revoked))).await;
            // A process that dies late must not cost the other instances their lease.
            if ctx.runtime().mark(id) != Some(Mark::Revoked) {
                let revoked = revoked.unwrap_or_else(|late| Err(late.into()));
                revoked.context("end an instance that has failed over")?;
            }
        }
    }
    Ok(())
}

/// Takes a lease on the present terms. Afterwards, no more than its length is left of earlier ones.
async fn take(ctx: &Context) -> Result<Lengths> {
    let deadline = Instant::now() + TIMEOUT;
    let turn = timeout_at(deadline, shared::state(ctx).renewal_turn.lock()).await;
    let _turn = turn.ok().ok_or_else(no_lease)?;

    let node = ctx.node.id();
    let now = clock::now();
    let longest = if lease(ctx).is_given_up { LEASE } else { Duration::MAX };
    let read = |tx: &mut Tx<'_>| -> Result<_> {
        let terms = Terms::read(tx)?;
        let seen = Seen { timing: terms.timing, taken_over: taken_over(tx, node)? };
        Ok(Wanted { length: terms.lease(now).min(longest), seen })
    };

    let renewal = timeout_at(deadline, ctx.db.replica().renew_lease(clock::since_boot, read)).await;
    let renewal = renewal.ok().filter(|_| !ctx.node.replica().is_placeholder());
    let renewal = renewal.and_then(Result::ok).ok_or_else(no_lease)?;
    revoke(ctx, renewal.seen.taken_over).await?;
    *unconfirmed(ctx) = Some(BTreeSet::new());

    // A slow renewal must not cut a longer lease more than necessary.
    let latest = clock::since_boot() + renewal.lengths.length;
    lease(ctx).timing = renewal.seen.timing;
    // The file only exists after `keep_running`.
    let _ = fs::remove_file(kept_running(ctx));
    set_end(ctx, |known| known.min(latest).max(renewal.until)).await?;

    if let Some(leader) = lookup::leader(ctx).await? {
        // Without the report, the leader writes a fence, which the next renewal deletes.
        let report = async move { leader.remote.work(paths::INTERNAL_LEASE, &node).await };
        tokio::spawn(timeout(PEER_TIMEOUT, report));
    }
    Ok(renewal.lengths)
}

/// Records that no more than the present length is left of any lease.
async fn lower_bound(ctx: &Context, lengths: Lengths) -> Result<()> {
    if lease(ctx).has_stale_address {
        return Err(Error::internal("A floating address has not received the lease"));
    }
    Ok(ctx.db.replica().lower_bound(lengths).boxed().await?)
}

/// Passes the later one of this end and the known one to the guard.
async fn extend(ctx: &Context, until: Duration) -> Result<()> {
    set_end(ctx, |known| known.max(until)).await
}

/// Passes a new end of the lease to the guard and the floating addresses. `choose` receives the known end, and may return
/// an earlier one.
async fn set_end(ctx: &Context, choose: impl FnOnce(Duration) -> Duration) -> Result<()> {
    let _turn = shared::state(ctx).guard_turn.lock().await;
    let until = choose(lease(ctx).until.unwrap_or_default());
    if until <= clock::since_boot() {
        return Err(no_lease());
    }

    ctx.runtime().set_lease(until).await.context("pass the lease to the guard")?;

    let was_held = is_held(ctx);
    let former = lease(ctx).until.replace(until);
    if former < Some(until) {
        lease(ctx).is_announced = false;
    }
    if !was_held {
        ctx.tasks.wake(GUARDED_STARTS);
    }

    // A slow or failed address must not cost the instances their lease. The task for addresses logs the cause.
    lease(ctx).has_stale_address = true;
    let new = floating::Lease { until, is_forced: is_kept_running(ctx) };
    let followed = timeout(timing(ctx).period, floating::follow_lease(ctx, new)).await;
    lease(ctx).has_stale_address = !matches!(followed, Ok(Ok(Ok(()))));
    Ok(())
}

/// Asks the guarded instances to shut down if the lease is about to end.
async fn announce_end(ctx: &Context) {
    let is_ending = lease(ctx).until.is_some() && remaining(ctx) <= timing(ctx).shutdown;
    if !is_ending || std::mem::replace(&mut lease(ctx).is_announced, true) {
        return;
    }

    tracing::warn!("The lease could not be renewed, so guarded instances are stopped");
    let running = guarded(ctx).into_iter().filter(|id| ctx.runtime().is_running(*id));
    // The guard kills those that do not react.
    futures::future::join_all(Vec::from_iter(running.map(|id| ctx.runtime().interrupt(id)))).await;
}

fn timing(ctx: &Context) -> Timing {
    lease(ctx).timing
}

fn remaining(ctx: &Context) -> Duration {
    lease(ctx).until.unwrap_or_default().saturating_sub(clock::since_boot())
}

fn lease(ctx: &Context) -> MutexGuard<'_, Lease> {
    shared::state(ctx).lease.lock()
}

fn unconfirmed(ctx: &Context) -> MutexGuard<'_, Option<BTreeSet<InstanceId>>> {
    shared::state(ctx).unconfirmed.lock()
}

fn is_kept_running(ctx: &Context) -> bool {
    fs::read_to_string(kept_running(ctx)).is_ok_and(|boot| boot == clock::boot_id())
}

/// Returns the file with the id of the boot in which [`keep_running`] was called.
fn kept_running(ctx: &Context) -> PathBuf {
    ctx.dir.join("keep-running")
}

fn no_lease() -> Error {
    Error::unavailable(
        "The instance fails over automatically, so it only runs while its member has a quorum; if the other hosts are off, run \"lxc protect keep-running\"",
    )
}
