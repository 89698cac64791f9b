//! The suspension of automatic failovers. Members take leases that outlast it, so their instances need no quorum.

use super::long_lease_of;
use base::clock;
use base::id::MemberId;
use base::limits::SUSPENSION_MAX;
use futures::FutureExt;
use futures::future::join_all;
use jiff::Timestamp;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::leases;
use lxd_member::db::tables::members::{self, Member};
use lxd_member::db::tables::warnings::Condition;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use lxd_resources::model::{cache, member};
use lxd_workloads::replicas::lease;
use lxd_workloads::replicas::terms::Terms;
use replicated_sqlite::leases::{LEASE, Lengths};
use shared_api::health::{self, Code};
use shared_api::paths;
use shared_api::protection::{Protection, Suspension};
use std::collections::HashMap;
use std::time::Duration;

/// Suspends automatic failovers for this time from now, and waits until the responding members have their long leases.
pub async fn begin(ctx: &Context, who: &Caller, duration: Duration) -> Result<Suspension> {
    member::require_clustered(ctx)?;
    if duration.is_zero() || duration > SUSPENSION_MAX {
        return Err(Error::invalid("A suspension must last between 1 second and 24 hours"));
    }

    let until = clock::now() + duration;
    let until = ctx.db.write("suspend", |tx| leases::suspend(tx, until).and(Ok(until))).await?;
    ctx.events.lifecycle("failover-suspended", paths::PROTECTION, who, None);

    confirm_all(ctx, Some(until)).await
}

/// Ends a suspension, and waits until the responding members have their usual leases.
pub async fn end(ctx: &Context, who: &Caller) -> Result<Suspension> {
    member::require_clustered(ctx)?;
    if ctx.db.read(leases::suspension).await?.is_some() {
        ctx.db.write("resume", leases::resume).await?;
        ctx.events.lifecycle("failover-resumed", paths::PROTECTION, who, None);
    }

    confirm_all(ctx, None).await
}

/// Returns the warning about a suspension.
pub async fn condition(ctx: &Context) -> Option<Condition> {
    let stored =
        cache::list(ctx, |tx, _| Ok(Vec::from_iter(leases::suspension(tx)?))).await.ok()?;
    let until = stored.first().filter(|until| **until > clock::now())?;

    let message = format!("Automatic failovers are suspended until {}", health::minute(*until));
    Some(Condition::new(Code::FailoverSuspended, message))
}

/// The terms, and the leases that the members have recorded.
pub(crate) struct Leases {
    terms: Terms,
    lengths: HashMap<MemberId, Lengths>,
}

impl Leases {
    pub(crate) fn read(tx: &mut Tx<'_>) -> Result<Self> {
        let mut lengths = HashMap::new();
        for node in lease::members(tx)? {
            lengths.insert(node, Lengths::of(tx, node.get())?);
        }
        Ok(Self { terms: Terms::read(tx)?, lengths })
    }

    /// Adds the suspension to the status of an instance, and the ways in which its owner's lease departs from the terms.
    pub(crate) fn describe(&self, shown: &mut Protection, owner: &Member, now: Timestamp) {
        let Some(lengths) = self.lengths.get(&owner.id).filter(|_| shown.guarded) else { return };

        match self.terms.suspended_until(now) {
            Some(until) if now + lengths.length >= until => shown.suspended_until = Some(until),
            Some(_) => shown.problems.push("Its member has not received the suspension".to_owned()),
            None => {}
        }

        if !owner.online && self.is_long(owner.id) {
            shown.problems.push(long_lease_of(&owner.name));
        }
    }

    /// Returns whether the lease of a member outlasts the usual one, so that only a forced failover is possible.
    pub(crate) fn is_long(&self, node: MemberId) -> bool {
        let usual = self.terms.timing.lease.max(LEASE);
        self.lengths.get(&node).is_some_and(|lengths| lengths.bound > usual)
    }
}

/// Asks all members that need a lease to renew it. Their rows do not prove that, because the guards are updated later.
async fn confirm_all(ctx: &Context, until: Option<Timestamp>) -> Result<Suspension> {
    let ids = ctx.db.read_local(lease::members).await?;
    let mut all = ctx.db.read_local(members::list).await?;
    all.retain(|member| ids.contains(&member.id));

    let requests = Vec::from_iter(all.iter().map(|member| confirm(ctx, member.id, until).boxed()));
    let outcomes = join_all(requests).await;

    let by_member = all.into_iter().zip(outcomes);
    let failures =
        by_member.filter_map(|(member, outcome)| Some((member.name, outcome.err()?.chain())));
    Ok(Suspension { until, unconfirmed: failures.collect() })
}

async fn confirm(ctx: &Context, node: MemberId, until: Option<Timestamp>) -> Result<()> {
    let remaining = if node == ctx.node.id() {
        lease::confirm(ctx).await?
    } else {
        let member = lookup::existing(ctx, node).await?;
        tokio::select! {
            remaining = member.remote.post(paths::INTERNAL_LEASE_RENEWAL, &()) => remaining?,
            () = lookup::silent(ctx, node) => return Err(member.remote.lost()),
        }
    };

    if until.is_some_and(|until| clock::now() + remaining < until) {
        return Err(Error::conflict("Its lease ends before the suspension; check its clock"));
    }
    Ok(())
}
