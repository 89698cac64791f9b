//! Takes and hands over the floating addresses of this member. The leader also assigns those without a member.

use super::choice::{self, Finding};
use super::held::{self, Terms};
use super::{Floating, Service, ingresses, status};
use crate::everywhere::reconcile::start;
use crate::model::cache;
use crate::model::errors::host_error;
use crate::model::host_parts::OnHost;
use crate::networks::Networks;
use base::failpoint::reached;
use base::id::MemberId;
use futures::FutureExt;
use futures::future::join_all;
use host::network::floating::Addresses;
use lxd_member::context::Context;
use lxd_member::db::Changes;
use lxd_member::db::tables::floating_addresses::{self, Assignment};
use lxd_member::db::tables::members;
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Object;
use lxd_member::tasks::{self, LastRun, Task};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Pause between two checks of the links, and between two attempts to assign an address.
const PAUSE: Duration = Duration::from_secs(1);

/// Locked while this member changes its assignments.
const ASSIGNMENTS: Object = Object::only("the floating addresses of this member");

/// The task that follows the assignments of floating addresses.
pub struct FloatingAddresses {
    changes: Changes,
    /// The assignments whose addresses the host lacked at the first run. They get a new probe, because the database may
    /// be restored from the backup of a cluster that still runs.
    doubtful: Option<Vec<Assignment>>,
    /// Whether the last run depended on the state of hosts.
    polls: bool,
}

/// The part of a member that stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// Only the daemon. The rules and the proxies continue to serve.
    Daemon,
    Host,
}

impl FloatingAddresses {
    pub fn new(ctx: &Context) -> Self {
        Self { changes: ctx.db.changes(), doubtful: None, polls: false }
    }
}

impl Task<Context> for FloatingAddresses {
    const RETRY: Option<Duration> = Some(PAUSE);

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        tokio::select! {
            () = self.changes.next() => {}
            () = sleep(PAUSE), if self.polls => {}
        }
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        if self.doubtful.is_none() {
            self.doubtful = Some(inherit(ctx).await?);
        }

        let doubtful = self.doubtful.as_deref().unwrap_or_default();
        let work = async {
            let has_own = follow_own(ctx, doubtful).await;
            let has_unassigned = assign(ctx).await?;
            Ok(has_own? || has_unassigned)
        };

        self.polls = self.changes.follow(work.boxed()).await.inspect_err(|error| {
            tracing::warn!("The floating addresses are not up to date: {}", error.chain());
        })?;
        Ok(())
    }
}

/// Lets the addresses outlast a restart of any length, or hands them over if the host shuts down.
///
/// The database calls an address kept before it loses its lifetime, so no fence can give it to a second member.
pub async fn leave(ctx: &Context, absence: Absence) -> Result<()> {
    let _locked = ctx.jobs.lock([ASSIGNMENTS]).await;
    let own = held::own_assignments(ctx).await?;

    let each = Vec::from_iter(own.iter().map(|old| leave_one(ctx, *old, absence).boxed()));
    join_all(each).await.into_iter().collect()
}

async fn leave_one(ctx: &Context, old: Assignment, absence: Absence) -> Result<()> {
    if !ctx.db.status().quorum {
        if absence == Absence::Host {
            held::lock(ctx).await.remove(ctx, old.address).await?;
        }
        return Err(Error::unavailable("The cluster has no quorum"));
    }

    let Some(floating) = ctx.db.read_local(|tx| super::find(tx, old.address)).await? else {
        return hand_over(ctx, old, None).await;
    };

    // An address that has not arrived yet may lack its rules or its proxy. The API is better off at a running daemon.
    let present = Addresses::read(&ctx.dir).await.map_err(host_error)?.floating();
    let can_stay = absence == Absence::Daemon && present.contains(&old.address);
    let successor = match can_stay && !floating.settings.has_api {
        true => None,
        false => choice::successor(ctx, &floating, old.node).await,
    };

    match successor {
        None if can_stay => take(ctx, old, terms(ctx, &floating, true)).await,
        _ => hand_over(ctx, old, successor).await,
    }
}

/// Removes the lost addresses of the previous daemon, and returns the assignments whose addresses the host lacks.
async fn inherit(ctx: &Context) -> Result<Vec<Assignment>> {
    held::lock(ctx).await.refresh(ctx).await?;

    let present = Addresses::read(&ctx.dir).await.map_err(host_error)?.floating();
    let own = held::own_assignments(ctx).await?;
    Ok(own.iter().filter(|assignment| !present.contains(&assignment.address)).copied().collect())
}

/// Follows the assignments of this member, and returns whether it has any.
async fn follow_own(ctx: &Context, doubtful: &[Assignment]) -> Result<bool> {
    let _locked = ctx.jobs.lock([ASSIGNMENTS]).await;
    let own = held::own_assignments(ctx).await?;
    if ctx.stop.is_cancelled() || own.is_empty() && held::lock(ctx).await.is_empty() {
        return Ok(false);
    }

    // This list is at least as new as the assignments, so it only lacks deleted addresses.
    let all = super::cached(ctx).await?;
    let mut result = held::lock(ctx).await.refresh(ctx).await;
    for &old in own.iter() {
        let floating = all.iter().find(|floating| floating.address == old.address);
        let followed = match (floating, ctx.db.status().quorum) {
            (Some(floating), true) if !doubtful.contains(&old) => follow(ctx, old, floating).await,
            (_, true) => hand_over(ctx, old, None).await,
            (Some(floating), false) => take_if_forced(ctx, old, floating).await,
            (None, false) => Ok(()),
        };
        result = result.and(followed);
    }
    result.map(|()| true)
}

/// Takes an address of this member, and hands it over if another member suits it better.
async fn follow(ctx: &Context, old: Assignment, floating: &Floating) -> Result<()> {
    // While the daemon starts, the lease alone renews the addresses of the previous one.
    if !*ctx.ready.borrow() {
        return Ok(());
    }

    let finding = choice::own_finding(ctx, floating).await?;
    if finding > Finding::LastResort {
        return hand_over(ctx, old, choice::successor(ctx, floating, old.node).await).await;
    }

    // If no failover is possible, a lease would only end the address when the other member fails.
    let members = cache::list(ctx, |tx, _| members::list(tx)).await?;
    let terms = terms(ctx, floating, members.len() < members::FAILOVER_MIN);
    if old.is_kept != terms.is_kept || !held::lock(ctx).await.has(&terms) {
        // The write causes another run.
        return take(ctx, old, terms).await;
    }

    let preferred = choice::members_with_targets(ctx, floating).await?;
    let is_suitable = finding == Finding::Suitable;
    if is_suitable && (preferred.is_empty() || preferred.contains(&old.node)) {
        return Ok(());
    }

    let is_better = |node| node != old.node && (!is_suitable || preferred.contains(&node));
    match choice::best(ctx, floating, is_better).await {
        Ok(best) if best.finding == Finding::Suitable => hand_over(ctx, old, Some(best.node)).await,
        _ => Ok(()),
    }
}

/// Adds an address to this host. The database calls it kept for as long as it may outlast the lease.
async fn take(ctx: &Context, old: Assignment, terms: Terms) -> Result<()> {
    let is_kept = terms.is_kept;
    update_rules(ctx, &terms.floating).await?;

    // After this write, an earlier handover whose answer was lost can no longer take effect.
    let taken = old.renewed(old.is_kept || is_kept);
    replace(ctx, old, Some(taken)).await?;

    held::want_lease(ctx, !is_kept);
    let added = async {
        if !is_kept {
            ctx.tasks.run_once(tasks::LEASE).await?;
        }
        held::lock(ctx).await.insert(ctx, terms).await?;

        if taken.is_kept != is_kept {
            replace(ctx, taken, Some(taken.renewed(is_kept))).await?;
        }
        Ok(())
    };
    let added = added.await;
    held::want_lease(ctx, false);
    added
}

/// Applies the rules of an address, which depend on the members of its targets, and starts the proxy of an ingress.
///
/// # Errors
/// The host has no rules for the address, so its own services would answer there. The task for networks reports and
/// repeats other failures.
async fn update_rules(ctx: &Context, floating: &Floating) -> Result<()> {
    if ctx.stop.is_cancelled() {
        return Ok(());
    }
    let Service::Network { network: name, .. } = &floating.service else {
        return ingresses::start(ctx, floating).await;
    };

    let network = ctx.db.read_local(|tx| NETWORKS.by_name(tx, name)).await?;
    let Some(network) = network else { return Ok(()) };
    match start::<Networks>(ctx, &network).boxed().await {
        Err(error) if !ctx.networks().has_rules_for(name, floating.address).await => Err(error),
        _ => Ok(()),
    }
}

/// Adds an address without a quorum, if the operator has vouched that the other hosts are off.
async fn take_if_forced(ctx: &Context, old: Assignment, floating: &Floating) -> Result<()> {
    let terms = terms(ctx, floating, old.is_kept);
    let is_forced = held::lease(ctx).is_forced;
    if !is_forced || held::lock(ctx).await.has(&terms) {
        return Ok(());
    }

    update_rules(ctx, floating).await?;
    held::lock(ctx).await.insert(ctx, terms).await
}

/// Removes an address from this host, and only then gives it to a successor or to no member.
async fn hand_over(ctx: &Context, old: Assignment, successor: Option<MemberId>) -> Result<()> {
    held::lock(ctx).await.remove(ctx, old.address).await?;
    reached("floating address: removed");

    replace(ctx, old, successor.map(|node| Assignment::new(old.address, node))).await?;
    tracing::info!(address = %old.address, "This member has given up a floating address");
    Ok(())
}

/// On the leader, assigns the addresses that have no member. Returns whether any are left.
async fn assign(ctx: &Context) -> Result<bool> {
    let all = if ctx.db.status().leads() { super::cached(ctx).await? } else { Arc::default() };

    let mut reasons = BTreeMap::new();
    for floating in all.iter() {
        let address = floating.address;
        if ctx.db.read_local(|tx| floating_addresses::get(tx, address)).await?.is_some() {
            continue;
        }

        match choice::first(ctx, floating).await {
            Ok(new) => ctx.db.write_idempotent(|tx| floating_addresses::add(tx, new)).await?,
            Err(error) => drop(reasons.insert(address, error.chain())),
        }
    }

    let has_unassigned = !reasons.is_empty();
    *status::reasons(ctx) = reasons;
    Ok(has_unassigned)
}

async fn replace(ctx: &Context, old: Assignment, new: Option<Assignment>) -> Result<()> {
    ctx.db.write_idempotent(|tx| floating_addresses::replace(tx, old, new)).await
}

fn terms(ctx: &Context, floating: &Floating, is_kept: bool) -> Terms {
    Terms { floating: floating.clone(), is_kept, api: ctx.listeners.addresses() }
}
