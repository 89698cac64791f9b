//! The leader's control loop. It upgrades the schema, adds and removes replicas, assigns roles, records which members
//! are online, and cancels joins that have timed out. Each iteration takes one step, computed from the database, so a
//! new leader continues where the previous one stopped.

use super::handover::is_stopping;
use super::joiners::Joiners;
use super::roles::{self, MemberView, Step, View};
use super::{shutdown, upgrade};
use crate::cluster;
use base::clock;
use base::id::MemberId;
use base::timers::scaled;
use futures::FutureExt;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::members::{self, Member, State};
use lxd_member::db::tables::{config, tokens};
use lxd_member::db::{Status, status_of};
use lxd_member::error::{Error, Result};
use lxd_member::tasks::{LastRun, Task};
use lxd_resources::model::member;
use replicated_sqlite::Db;
use shared_api::cluster::MemberRoles;
use shared_api::config::{Effective, setting};
use shared_api::health::LAG_MAX;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::sleep;

/// Delay after a change, so that changes in quick succession are handled together. Joins are not delayed.
const DEBOUNCE: Duration = Duration::from_millis(20);
/// Pause between iterations while a step can become due without a change of the database or of the connections.
const POLL: Duration = Duration::from_millis(500);
/// Time limit for one step, after which the next iteration starts.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// A member that responded within this time is online.
pub const ONLINE_WITHIN: Duration = Duration::from_secs(3);
/// Time for which a witness keeps the leadership. If the other members cannot reach each other, they elect it again after
/// each transfer, and some of them can only use the database while it leads.
const WITNESS_TERM: Duration = Duration::from_secs(5);

/// The state of the cluster in the database.
pub(super) struct Stored {
    members: Vec<Member>,
    joins: Vec<tokens::Join>,
    settings: BTreeMap<String, String>,
}

/// The task of the control loop. Members that do not lead only follow the schema and report their return.
#[derive(Default)]
pub struct ControlLoop {
    led_since: Option<Instant>,
    joiners: Joiners,
    /// The input of the last iteration, unless that has taken a step.
    seen: Option<Seen>,
}

/// A replica as it was when an iteration began.
struct Seen {
    replica: Db,
    status: watch::Receiver<replicated_sqlite::Status>,
    applied: u64,
    is_settled: bool,
}

/// The result of an iteration.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Stepped,
    /// A member is joining, silent or behind, or a step is postponed.
    Waiting,
    Settled,
}

impl Task<Context> for ControlLoop {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(5));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let replica = ctx.db.replica();
        let watched = replica.watch();
        let status = status_of(&replica);
        let upgraded = follow_schema(ctx).await;
        shutdown::report_return(ctx).await;
        let may_lead = member::is_clustered(ctx) && ctx.db.require_supported().is_ok();
        let stepped = if status.leads() && may_lead {
            let since = *self.led_since.get_or_insert_with(Instant::now);
            run_step(ctx, &replica, since, &mut self.joiners).await
        } else {
            *self = Self::default();
            Ok(Outcome::Settled)
        };
        let is_idle = !matches!(stepped, Ok(Outcome::Stepped));
        let is_settled = upgraded.is_ok() && matches!(stepped, Ok(Outcome::Settled));
        let applied = status.applied;
        self.seen = is_idle.then_some(Seen { replica, status: watched, applied, is_settled });
        if let Err(error) = &stepped {
            tracing::debug!("Cluster maintenance postponed: {}", error.chain());
        }
        stepped.and(upgraded)
    }

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        let Some(Seen { replica, status, applied, is_settled }) = &mut self.seen else { return };
        let debounce = if self.joiners.is_empty() { DEBOUNCE } else { Duration::ZERO };
        // Other members only follow the schema, which is not urgent.
        let delay = if self.led_since.is_some() { debounce } else { POLL };
        tokio::select! {
            () = status.changed().then(|_| sleep(debounce)) => {}
            () = replica.applied_after(*applied).then(|_| sleep(delay)) => {}
            () = sleep(POLL), if !*is_settled => {}
        }
    }
}

/// Upgrades an older schema, and gives up the leadership if this release cannot serve with the schema.
async fn follow_schema(ctx: &Context) -> Result<()> {
    let advanced = upgrade::advance(&ctx.db).await;
    if ctx.db.require_supported().is_err() {
        transfer_leadership(ctx).await;
    }
    advanced.inspect_err(|error| tracing::debug!("Database upgrade postponed: {}", error.chain()))
}

/// Takes the next step, if there is one.
async fn run_step(
    ctx: &Context,
    db: &Db,
    led_since: Instant,
    joiners: &mut Joiners,
) -> Result<Outcome> {
    // Not a local read, because a new leader may not have applied all committed entries yet.
    let stored = ctx.db.read(stored).await?;
    let status = status_of(db);
    let now = clock::now();
    if joiners.cancel_timed_out(ctx, &stored.joins).await?
        || update_online_state(ctx, &stored, &status, led_since, now).await?
    {
        return Ok(Outcome::Stepped);
    }
    let view = view(&stored, &status);
    let Some(step) = roles::plan(&view) else {
        let is_current =
            |member: &MemberView| member.id == status.node || member.online && member.caught_up;
        let is_settled =
            stored.joins.is_empty() && !view.changing && view.members.iter().all(is_current);
        return Ok(if is_settled { Outcome::Settled } else { Outcome::Waiting });
    };
    let is_witness = stored.members.iter().any(|member| member.id == status.node && member.witness);
    if is_witness && matches!(step, Step::Transfer(_)) && led_since.elapsed() < WITNESS_TERM {
        return Ok(Outcome::Waiting);
    }
    tracing::debug!(?step, "Changing database roles");
    if matches!(step, Step::SetVoters(_)) {
        // No time limit: an unfinished change of voters requires a majority of both the old and the new ones.
        return apply(ctx, db, step).await.map(|()| Outcome::Stepped);
    }
    let applied = tokio::time::timeout(STEP_TIMEOUT, apply(ctx, db, step)).await;
    // If a replica did not respond, the next iteration takes that into account.
    applied.map_or(Ok(Outcome::Waiting), |applied| applied.map(|()| Outcome::Stepped))
}

pub(super) fn stored(tx: &mut Tx<'_>) -> Result<Stored> {
    Ok(Stored {
        members: members::list(tx)?,
        joins: tokens::joins(tx)?,
        settings: config::all(tx)?,
    })
}

/// Combines the tables with the leader's knowledge of the replicas, as input for [`roles::plan`].
pub(super) fn view(stored: &Stored, status: &Status) -> View {
    let settings = Effective::server(&stored.settings);
    let member_view = |member: &Member| MemberView {
        id: member.id,
        address: member.address.clone(),
        joining: member.state == State::Joining,
        online: member.online,
        evacuated: member.state == State::Evacuated || is_stopping(status, member.id),
        shut_down: member.shut_down,
        standby: member.standby,
        witness: member.witness,
        caught_up: status.peers.get(&member.id).is_some_and(|peer| {
            peer.connected
                && !is_stopping(status, member.id)
                && peer.matched.is_some_and(|matched| matched + LAG_MAX >= status.committed)
        }),
        failure_domain: member.failure_domain.clone(),
    };
    View {
        leader: status.node,
        voters: status.voters.clone(),
        learners: status.learners.clone(),
        addresses: status.addresses.clone(),
        changing: status.changing,
        members: stored.members.iter().map(member_view).collect(),
        voters_max: settings.parsed(setting::server::CLUSTER_MAX_VOTERS),
        standbys_max: settings.parsed(setting::server::CLUSTER_MAX_STANDBY),
    }
}

pub(super) async fn apply(ctx: &Context, db: &Db, step: Step) -> Result<()> {
    match step {
        Step::AddReplicas(addresses) => {
            let addresses = addresses.into_iter().map(|(id, address)| (id.get(), address));
            db.add_learners(&addresses.collect()).await?;
        }
        Step::Remove(id) => db.remove(id.get()).await?,
        Step::SetVoters(voters) => {
            db.change_voters(voters.into_iter().map(MemberId::get).collect()).await?;
        }
        Step::Transfer(to) => db.transfer_leader(to.get()).await?,
        Step::AddStandby(id) => ctx.db.write_idempotent(|tx| members::add_standby(tx, id)).await?,
        Step::DropStandby(id) => {
            ctx.db.write_idempotent(|tx| members::remove_standby(tx, id)).await?;
        }
    }
    Ok(())
}

/// Records members that came online or have been silent for `cluster.offline_threshold`. A new leader measures the
/// silence of each member from its own election.
async fn update_online_state(
    ctx: &Context,
    stored: &Stored,
    status: &Status,
    led_since: Instant,
    now: Timestamp,
) -> Result<bool> {
    let threshold =
        Effective::server(&stored.settings).parsed(setting::server::CLUSTER_OFFLINE_THRESHOLD);
    let threshold = scaled(Duration::from_secs(threshold));
    // Joins have a separate timeout. A member that waits for a new replica cannot respond either.
    let replica = ctx.db.replica();
    let is_monitored = |member: &&Member| {
        let is_known =
            status.addresses.contains_key(&member.id) || replica.has_removed(member.id.get());
        member.state != State::Joining && is_known
    };
    for member in stored.members.iter().filter(is_monitored) {
        let heard = status.peers.get(&member.id).and_then(|peer| peer.last_ack);
        let silence = heard.unwrap_or(led_since).max(led_since).elapsed();
        let online = match heard {
            _ if member.id == status.node => true,
            // A recovery has given up its replica.
            _ if replica.has_removed(member.id.get()) => false,
            Some(heard) if heard.elapsed() < ONLINE_WITHIN => true,
            _ => member.online && silence < threshold,
        };
        if online != member.online {
            let last = now.saturating_sub(silence).unwrap_or(now);
            ctx.db.write_idempotent(|tx| members::set_online(tx, member.id, online, last)).await?;
            return Ok(true);
        }
    }
    Ok(false)
}

/// Waits until the replica of a removed member has left the group. Returns false if this member was removed itself in
/// the meantime and therefore cannot observe it.
pub(in crate::cluster) async fn wait_for_replica_removal(ctx: &Context, node: MemberId) -> bool {
    let replica = ctx.db.replica();
    loop {
        let status = status_of(&replica);
        if replica.has_removed(node.get()) {
            return true;
        }
        let own = ctx.db.read_local(|tx| members::get(tx, status.node));
        if !own.await.is_ok_and(|own| own.is_some()) {
            return false;
        }
        replica.applied_after(status.applied).await;
    }
}

/// Returns an error if the cluster would lose its quorum while this member is down for maintenance. `status` is that of its
/// replica.
pub fn require_dispensable(tx: &mut Tx<'_>, status: &Status) -> Result<()> {
    let stored = stored(tx)?;
    let own = stored.members.iter().find(|member| member.id == status.node);
    let mut view = observed(&stored, status);
    for member in view.members.iter_mut().filter(|member| member.id != status.node) {
        // The database knows it only some seconds later.
        member.online &= status.peers.get(&member.id).is_some_and(|peer| peer.connected);
    }
    // A repeated evacuation of this member continues with the remaining instances.
    if own.is_some_and(|own| own.state == State::Evacuated) || roles::can_spare(&view, status.node)
    {
        return Ok(());
    }
    Err(Error::invalid(
        "Without this member, the cluster would have no majority. Start or restore other members first",
    ))
}

/// Returns the roles of the members with their reasons.
pub async fn explain_roles(ctx: &Context) -> Result<Vec<MemberRoles>> {
    member::require_clustered(ctx)?;
    let stored = ctx.db.read(stored).await?;
    let status = ctx.db.status();
    if !status.quorum || status.leader.is_none() {
        return Err(Error::unavailable("No roles are assigned while the cluster has no leader"));
    }
    let view = if status.leads() { view(&stored, &status) } else { observed(&stored, &status) };
    let explain = |(member, seen): (Member, &MemberView)| {
        let shown = cluster::listing::show(member, &status, clock::now());
        MemberRoles {
            server_name: shown.server_name,
            roles: shown.roles,
            failure_domain: shown.failure_domain,
            reasons: roles::explain(&view, seen),
        }
    };
    let members = stored.members.into_iter().zip(&view.members);
    Ok(members.filter(|(_, seen)| !seen.joining).map(explain).collect())
}

/// Returns the view of a member that may not be the leader. It does not know which replicas have caught up.
pub(super) fn observed(stored: &Stored, status: &Status) -> View {
    let mut view = view(stored, status);
    view.leader = status.leader.unwrap_or(status.node);
    view.members.iter_mut().for_each(|member| member.caught_up = true);
    view
}

/// Waits until this member sees no pending change of roles, but at most for `limit`.
pub async fn wait_until_stable(ctx: &Context, limit: Duration) {
    let replica = ctx.db.replica();
    let stable = async {
        loop {
            let status = status_of(&replica);
            let Ok(stored) = ctx.db.read_local(stored).await else { return };
            if !stored.members.iter().any(|member| member.id == status.node) {
                // A removed member does not receive the rest.
                return;
            }
            if roles::plan(&observed(&stored, &status)).is_none() {
                return;
            }
            replica.applied_after(status.applied).await;
        }
    };
    let _ = tokio::time::timeout(limit, stable).await;
}

/// Transfers the leadership to another voter that is up to date, if this member is the leader.
pub async fn transfer_leadership(ctx: &Context) {
    let replica = ctx.db.replica();
    let status = status_of(&replica);
    if status.leader != Some(status.node) {
        return;
    }
    let mut others: Vec<_> = status.voters.iter().filter(|id| **id != status.node).collect();
    others.retain(|id| status.peers.get(id).is_none_or(|peer| peer.problem.is_none()));
    others.sort_by_key(|id| std::cmp::Reverse(status.peers.get(id).and_then(|peer| peer.matched)));
    for successor in others {
        match replica.transfer_leader(successor.get()).await {
            Ok(()) => return,
            Err(error) => {
                tracing::debug!(%error, successor = successor.get(), "Could not transfer the leadership");
            }
        }
    }
}
