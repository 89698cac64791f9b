//! The coordination of a failover, by the leader or for an operator.
//!
//! The leader fences a member that no longer renews its lease (`automatic`), and asks the best holders to take over
//! (`new_owner`). An owner that responds asks them itself (`voluntary`). The former owner delivers its newer data as a
//! snapshot (`former_owner`).

pub(super) mod automatic;
pub(super) mod clones;
pub(super) mod cold_start;
pub(super) mod former_owner;
pub(super) mod guarding;
pub(super) mod new_owner;
pub(super) mod originals;
pub(super) mod owner_change;
pub(super) mod point_contents;
pub mod suspension;
pub(super) mod voluntary;

use super::plan::{self, IfTied, Step, Successor};
use base::id::{InstanceId, MemberId};
use base::limits::TAKEOVERS_MAX;
use base::timers::scaled;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::members::Member;
use lxd_member::db::tables::{failovers, instances};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::NewOperation;
use lxd_member::peers::lookup;
use lxd_resources::model::names::instance_url;
use lxd_resources::model::{expand, member};
use lxd_resources::networks::floating;
use lxd_workloads::replicas::scope::{self, Scope};
use lxd_workloads::replicas::terms::Terms;
use lxd_workloads::replicas::{group, lease};
use new_owner::{Proof, Taken, Takeover, take_over};
use replicated_sqlite::leases::{ExpiredFence, LEASE};
use serde::{Deserialize, Serialize};
use shared_api::config::{Effective, setting};
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::protection::PlannedFailover;
use std::collections::HashSet;
use std::time::Duration;

/// The instances that a request names.
#[derive(Clone, Copy, Debug)]
pub struct Selection<'a> {
    pub project: &'a str,
    /// The name of an instance, or empty.
    pub instance: &'a str,
    /// The name of a member, or empty.
    pub member: &'a str,
    /// Whether the replicas are used even if the owner has the data, or an instance cannot start elsewhere.
    pub force: bool,
}

/// The instances of a member that fail over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Extent {
    /// The guarded instances, which have ended with its lease.
    Guarded,
    /// All instances that can start elsewhere. An operator vouches that the host is off.
    All,
    /// One of these instances with its group.
    Instance(InstanceId),
    /// All that have a replica or need none, because the member is removed.
    Removal,
}

/// A failover of instances of one member.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Request {
    pub(crate) extent: Extent,
    /// Whether it includes instances that cannot start elsewhere, and those whose owner responds and has their data.
    pub(crate) force: bool,
}

impl Request {
    pub(crate) const AUTOMATIC: Self = Self { extent: Extent::Guarded, force: false };
}

/// The treatment of a lease from a suspension, or from a longer `cluster.failover_time` than the present one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LongLease {
    Reject,
    /// The operator vouches that the host is off.
    Ignore,
}

/// A [`Selection`] whose names have been looked up.
struct Resolved {
    /// The owner of the instances.
    member: Member,
    request: Request,
}

impl Selection<'_> {
    fn resolve(self, tx: &mut Tx<'_>) -> Result<Resolved> {
        let request = |extent| Request { extent, force: self.force };
        match (self.instance, self.member) {
            ("", name) if !name.is_empty() => {
                let member = lookup::target(tx, name)?;
                Ok(Resolved { member, request: request(Extent::All) })
            }
            (name, "") if !name.is_empty() => {
                let row = expand::find(tx, self.project, name)?.row;
                let member = lookup::target(tx, &row.member)?;
                Ok(Resolved { member, request: request(Extent::Instance(row.id)) })
            }
            _ => Err(Error::invalid("Name either an instance or a member")),
        }
    }
}

/// Returns what a failover would do now, even if the member is healthy.
pub async fn dry_run(ctx: &Context, selection: Selection<'_>) -> Result<Vec<PlannedFailover>> {
    member::require_clustered(ctx)?;
    let Resolved { member, request } = ctx.db.read(|tx| selection.resolve(tx)).await?;

    let steps = steps(ctx, member.id, request).await?;
    Ok(steps.iter().map(Step::preview).collect())
}

/// Fails over instances of a member. If it responds, only a forced failover includes those whose data it has.
pub async fn fail_over(ctx: &Context, selection: Selection<'_>) -> Result<Operation> {
    member::require_clustered(ctx)?;
    let Resolved { member, request } = ctx.db.read(|tx| selection.resolve(tx)).await?;
    let is_up = member.id == ctx.node.id()
        || lookup::answering(ctx).await?.iter().any(|other| other.id == member.id);

    // This plan only serves to reject the request and to name its instances. The operation plans again.
    let steps = match is_up {
        true => voluntary::steps(ctx, member.id, request).await?,
        false => steps(ctx, member.id, request).await?,
    };
    if is_up && steps.is_empty() {
        return Err(responds(&member.name));
    }
    let is_named = |step: &&Step| request.extent == Extent::Instance(step.scope.id());
    if let Some(Step { reason, targets, .. }) = steps.iter().find(is_named)
        && targets.is_empty()
    {
        return Err(Error::invalid(reason).prefix("The instance cannot fail over"));
    }

    let rows = steps.iter().map(|step| &step.scope.instance.row);
    let urls = rows.map(|row| instance_url(&row.project, &row.name)).collect();
    let task = NewOperation {
        description: "Failing over instances".to_owned(),
        resources: [("instances".to_owned(), urls)].into(),
        ..NewOperation::default()
    };

    let ctx = ctx.clone();
    ctx.operations.clone().spawn(task, move |progress| async move {
        let outcomes = match is_up {
            true => ask_owner(&ctx, &member, request).await?,
            false => fence_and_run(&ctx, &member, request).await?,
        };
        progress.add_metadata("plan", serde_json::to_value(outcomes).context("write the plan")?);
        Ok(())
    })
}

/// Lets holders take over the instances and floating addresses of a member whose lease has ended, and returns the outcomes.
pub(crate) async fn run(
    ctx: &Context,
    fence: ExpiredFence,
    request: Request,
) -> Result<Vec<PlannedFailover>> {
    let is_off = matches!(request.extent, Extent::All | Extent::Removal);
    let addresses = floating::fail_over(ctx, fence, is_off).boxed();
    let instances = async {
        let steps = steps(ctx, MemberId::new(fence.node()), request).await?;
        let proof = Proof::Fence(fence);
        Ok(in_order(&steps, |group| take(ctx, proof, request.extent, group).boxed()).await)
    };

    let (addresses, outcomes) = tokio::join!(addresses, instances);
    if let Err(error) = addresses {
        tracing::warn!("Floating addresses have not failed over: {}", error.chain());
    }
    outcomes
}

/// Calls `take` for each group, in the order of their highest priorities. Those of one priority run concurrently, unless
/// one of them has a boot delay.
pub(crate) async fn in_order<'a>(
    steps: &'a [Step],
    take: impl Fn(Vec<&'a Step>) -> BoxFuture<'a, Vec<PlannedFailover>>,
) -> Vec<PlannedFailover> {
    let groups = group::divide(steps, |step| &step.scope);
    let priority = |group: &[&Step]| group.iter().map(|step| step.priority()).max();

    let mut outcomes = Vec::new();
    for chunk in groups.chunk_by(|group, other| priority(group) == priority(other)) {
        let at_once =
            if chunk.iter().all(|group| delay(group).is_zero()) { TAKEOVERS_MAX } else { 1 };
        let each = Vec::from_iter(chunk.iter().cloned().map(&take));
        outcomes.extend(stream::iter(each).buffer_unordered(at_once).concat().await);
    }
    outcomes
}

/// Fails over instances of a member that does not respond.
pub(crate) async fn fence_and_run(
    ctx: &Context,
    member: &Member,
    request: Request,
) -> Result<Vec<PlannedFailover>> {
    let long_lease = if request.force { LongLease::Ignore } else { LongLease::Reject };
    run(ctx, fence(ctx, member, long_lease).await?, request).await
}

/// Fails over instances of a member that responds.
pub(crate) async fn ask_owner(
    ctx: &Context,
    member: &Member,
    request: Request,
) -> Result<Vec<PlannedFailover>> {
    if member.id == ctx.node.id() {
        return voluntary::surrender(ctx, request).await;
    }

    let owner = lookup::existing(ctx, member.id).await?;
    tokio::select! {
        outcomes = owner.remote.compute(paths::INTERNAL_FAILOVER_SURRENDER, &request) => outcomes,
        () = lookup::silent(ctx, owner.id) => Err(owner.remote.lost()),
    }
}

/// Fences a member and waits for the end of its lease. It is an error if the member returns meanwhile.
pub(crate) async fn fence(
    ctx: &Context,
    member: &Member,
    long_lease: LongLease,
) -> Result<ExpiredFence> {
    let fence = ctx.db.replica().fence_member(member.id.get()).await?;
    let usual = ctx.db.read(Terms::read).await?.timing.lease.max(LEASE);

    // A member that needs no lease does not lower its bound.
    let has_lease = ctx.db.read(lease::members).await?.contains(&member.id);
    if has_lease && fence.bound() > usual && long_lease == LongLease::Reject {
        return Err(Error::conflict(long_lease_of(&member.name)));
    }
    let fence = fence.assume_at_most(if has_lease { usual } else { scaled(LEASE) }).wait().await;

    let is_back = lookup::answering(ctx).await?.iter().any(|other| other.id == member.id);
    if is_back || !ctx.db.read(|tx| Ok(fence.holds(tx)?)).await? {
        return Err(responds(&member.name));
    }
    Ok(fence)
}

/// Describes a member that was lost with a long lease.
pub(crate) fn long_lease_of(member: &str) -> String {
    format!(
        "Member \"{member}\" has a long lease and may still run its instances; if its host is off, use \"lxc protect failover --force\""
    )
}

/// Plans the failover of instances of the member `node`.
pub(crate) async fn steps(ctx: &Context, node: MemberId, request: Request) -> Result<Vec<Step>> {
    let read = ctx.db.read(|tx| {
        let rows = instances::on_member(tx, node)?;
        scope::of(tx, rows)
    });
    let mut scopes = read.await?;

    let guarded =
        scopes.iter().filter(|scope| scope.report.is_some_and(|report| report.is_guarded));
    let guarded = HashSet::<InstanceId>::from_iter(guarded.map(|scope| scope.group.first()));
    scopes.retain(|scope: &Scope| match request.extent {
        Extent::Guarded => guarded.contains(&scope.group.first()),
        Extent::Instance(id) => scope.group.ids.contains(&id),
        Extent::All | Extent::Removal => true,
    });

    let if_tied = if request.force { IfTied::Rescue } else { IfTied::Stay };
    plan::plan(ctx, scopes, if_tied).await
}

/// Asks the targets of a group in turn until one takes over, and then waits for the boot delay.
pub(crate) async fn take(
    ctx: &Context,
    proof: Proof,
    extent: Extent,
    group: Vec<&Step>,
) -> Vec<PlannedFailover> {
    let mut outcomes = Vec::from_iter(group.iter().map(|step| step.show(None)));
    let Some(lead) = group.iter().find(|step| !step.targets.is_empty()) else { return outcomes };
    let instance = lead.scope.id();
    let is_automatic = extent == Extent::Guarded;

    // A target whose answer is lost may still take over. Asking the next one is safe, because the write of each
    // takeover requires that the instances are still on the former owner.
    for target in &lead.targets {
        match ask(ctx, target.node, Takeover { instance, proof, is_automatic }).await {
            Ok(taken) => {
                for (step, outcome) in group.iter().zip(&mut outcomes) {
                    if let Some(target) =
                        step.targets.iter().find(|successor| successor.node == target.node)
                    {
                        let failure = taken.failure(step.scope.id(), instance, &target.name);
                        *outcome = conclude(ctx, step, target, failure).await;
                    }
                }

                if outcomes.iter().any(|outcome| outcome.starts) {
                    tokio::time::sleep(delay(&group)).await;
                }
                return outcomes;
            }
            Err(error) => {
                let instance = &lead.scope.instance.row.name;
                let member = &target.name;
                tracing::warn!(instance, member, "A takeover has failed: {}", error.chain());
                for outcome in &mut outcomes {
                    outcome.reason = format!("Member \"{member}\": {error}");
                }
            }
        }
    }
    outcomes
}

/// Returns the outcome for an instance that a target has taken over. `failure` describes its failed start.
async fn conclude(
    ctx: &Context,
    step: &Step,
    target: &Successor,
    failure: Option<String>,
) -> PlannedFailover {
    let mut outcome = step.show(Some(target));
    let stored = ctx.db.read(|tx| failovers::of_instance(tx, step.scope.id())).await;
    if let Some(stored) = stored.ok().and_then(|mut all| all.pop()) {
        outcome.loss = stored.summary.loss;
        outcome.disks_only = stored.summary.disks_only;
        outcome.lacks = stored.summary.lacks;
    }

    match failure {
        Some(reason) => PlannedFailover { starts: false, reason, ..outcome },
        None => outcome,
    }
}

/// Asks the member `node` to take over.
pub(crate) async fn ask(ctx: &Context, node: MemberId, request: Takeover) -> Result<Taken> {
    if node == ctx.node.id() {
        return take_over(ctx, request).await;
    }

    let member = lookup::existing(ctx, node).await?;
    tokio::select! {
        taken = member.remote.compute(paths::INTERNAL_FAILOVER, &request) => taken,
        () = lookup::silent(ctx, member.id) => Err(member.remote.lost()),
    }
}

/// Returns the pause between the start of a group and the next takeover.
fn delay(group: &[&Step]) -> Duration {
    let seconds = group.iter().filter(|step| step.starts()).map(|step| {
        Effective::instance(&step.scope.instance.config)
            .parsed(setting::instance::BOOT_AUTOSTART_DELAY)
    });
    Duration::from_secs(seconds.max().unwrap_or_default())
}

fn responds(member: &str) -> Error {
    Error::conflict(format_args!(
        "Cluster member \"{member}\" responds; use \"lxc move\" or \"lxc cluster evacuate\", which lose no data, or --force"
    ))
}
