//! The plan of an evacuation. The evacuation takes the first steps of the current plan until none is left, so it does what
//! clients see in the plan.

use super::mobility::{check_substitutes, gets_volumes, mode_of, obstacle, shared_pools};
use crate::cluster;
use crate::protection::{PlannedMove, foresee_moves};
use base::id::MemberId;
use futures::{StreamExt, stream};
use host::storage::volumes;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, Instance, State};
use lxd_member::db::tables::objects::Object;
use lxd_member::db::tables::replicas;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::member;
use lxd_resources::model::placement::{Groups, Together};
use lxd_resources::model::policy::Policy;
use lxd_resources::owned::{Candidate, Candidates, Needs};
use lxd_resources::pools::{mounted_pool, no_pool};
use lxd_workloads::instances::relocate::{Live, Move, check_live};
use lxd_workloads::volumes::moving;
use shared_api::cluster::EvacuationStep;
use shared_api::config::start_protection;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

/// Instances whose data is measured at the same time.
const AT_ONCE: usize = 4;

/// An instance of this member, and what an evacuation does with it.
pub(super) struct Step {
    pub(super) instance: Expanded,
    pub(super) action: Action,
    /// The instances that its move takes along, and itself.
    pub(super) group: Vec<Instance>,
    /// The warnings about its move.
    warnings: Vec<String>,
    /// The violation of its placement group that remains after all steps.
    pub(super) violation: Option<String>,
}

#[derive(Clone)]
pub(super) enum Action {
    /// It moves to this member.
    Migrate(Candidate),
    /// It is stopped, because it must not move for this reason.
    Stop(String),
    /// It stays as it is, because it cannot move for this reason.
    Fail(String),
}

/// Returns the plan for an evacuation of this member, with the size of each instance, and then the replicas that stay.
pub async fn plan_evacuation(ctx: &Context, mode: &str) -> Result<Vec<EvacuationStep>> {
    check_mode(ctx, mode)?;
    let status = ctx.db.status();
    ctx.db.read(|tx| cluster::require_dispensable(tx, &status)).await?;

    let mut steps = steps(ctx, mode).await?;
    Box::pin(foresee_starts(ctx, &mut steps)).await;
    let steps = stream::iter(steps).map(async |mut step| {
        let size = size(ctx, &step.instance).await;
        let live = Box::pin(foresee_live(ctx, &mut step, mode)).await;
        if !live
            && matches!(step.action, Action::Migrate(_))
            && ctx.runtime().is_running(step.instance.row.id)
            && let Err(error) = start_protection::check_restart(&step.instance.config)
        {
            step.action = Action::Fail(error.to_string());
        }

        let (action, target, reason) = match step.action {
            Action::Migrate(target) => {
                step.warnings.extend(step.violation);
                ("migrate", target.name, step.warnings.join("; "))
            }
            Action::Stop(reason) => ("stop", String::new(), reason),
            Action::Fail(reason) => ("none", String::new(), reason),
        };
        let name = step.instance.row.name;
        let project = step.instance.row.project;
        EvacuationStep { name, project, action: action.to_owned(), target, live, size, reason }
    });
    let mut plan: Vec<_> = steps.buffered(AT_ONCE).collect().await;

    let node = ctx.node.id();
    plan.extend(ctx.db.read_local(|tx| kept_replicas(tx, node)).await?);
    Ok(plan)
}

/// Returns an error if this server cannot be evacuated in a mode. An empty one is valid.
pub(super) fn check_mode(ctx: &Context, mode: &str) -> Result<()> {
    member::require_clustered(ctx)?;
    match mode {
        "" | "auto" | "live-migrate" | "migrate" | "stop" => Ok(()),
        _ => Err(Error::invalid(format_args!("Invalid evacuation mode \"{mode}\""))),
    }
}

/// Returns the steps that evacuate this member. `mode` replaces the key `cluster.evacuate` of the instances, unless it is
/// empty.
pub(super) async fn steps(ctx: &Context, mode: &str) -> Result<Vec<Step>> {
    let own = member::own(ctx).await?;
    let candidates = Candidates::find(ctx, None).await?;
    let read = ctx.db.read(|tx| {
        let mut rows = instances::on_member(tx, own.id)?;
        rows.retain(|row| row.state == State::Ready);
        let shared = shared_pools(tx)?;
        let mut chooser = Chooser { own: own.id, mode, candidates: candidates.clone(), shared };
        let mut groups = Groups::read(tx, None)?;
        let mut actions = HashMap::new();
        let mut steps = Vec::new();
        for instance in expand::expand_all(tx, rows)? {
            let together = Together::of(tx, &instance)?;
            let rest_of_group =
                if together.is_alone() { vec![instance.clone()] } else { together.expand(tx)? };
            let action: Action = match actions.entry(together.first()) {
                Entry::Occupied(known) => Action::clone(known.get()),
                Entry::Vacant(new) => {
                    new.insert(chooser.choose(tx, &rest_of_group, &mut groups)?).clone()
                }
            };

            let mut warnings = Vec::new();
            let mut group = vec![instance.row.clone()];
            if let Action::Migrate(target) = &action {
                // The owner and the holder swap their roles.
                let is_holder = replicas::holders(tx, instance.row.id)?.contains(&target.id);
                warnings.extend(is_holder.then(|| kept_replica(&target.name)));
                group = rest_of_group.into_iter().map(|other| other.row).collect();
            }
            if let (Action::Migrate(target), Some(group)) = (&action, groups.of(&instance)) {
                group.place(&instance.row.name, target.id);
            }
            steps.push(Step { instance, action, group, warnings, violation: None });
        }

        for step in &mut steps {
            step.violation = groups.of(&step.instance).and_then(|group| group.violation());
        }
        Ok(steps)
    });
    read.await
}

/// The facts that decide the actions of an evacuation.
struct Chooser<'a> {
    /// The node id of the evacuated member.
    own: MemberId,
    /// The mode of the evacuation, or empty.
    mode: &'a str,
    candidates: Candidates,
    /// The pools whose volumes all members have.
    shared: Vec<Object>,
}

impl Chooser<'_> {
    /// Returns the action for all instances of a group.
    fn choose(
        &mut self,
        tx: &mut Tx<'_>,
        group: &[Expanded],
        groups: &mut Groups,
    ) -> Result<Action> {
        let first = &group[0];
        let mut movables = Vec::new();
        for instance in group {
            let movable = moving::movable(tx, instance)?;

            match obstacle(instance, mode_of(instance, self.mode), &self.shared, &movable) {
                Some(reason) if group.len() == 1 => return Ok(Action::Stop(reason)),
                Some(reason) => {
                    return Ok(Action::Stop(format!("{}: {reason}", instance.row.name)));
                }
                None => movables.push(movable),
            }
        }

        let policy = Policy::of(tx, &Caller::Daemon, &first.row.project)?;
        let mut needs = Needs::of_instance(first);
        needs.preferred = replicas::holders(tx, first.row.id)?;
        needs.ratings = groups.rate(first).permissive();
        let able = |other| {
            Vec::from_iter(
                self.candidates.able(&Needs::of_instance(other)).map(|candidate| candidate.id),
            )
        };
        let able_for_rest = Vec::from_iter(group[1..].iter().map(able));

        let mut conflicts = Vec::new();
        let suits = |member: &Candidate| {
            if member.id == self.own
                || !member.is_allowed(&policy)
                || able_for_rest.iter().any(|able| !able.contains(&member.id))
            {
                return false;
            }

            group.iter().zip(&movables).all(|(instance, movable)| {
                if let Err(error) = check_substitutes(tx, member, instance) {
                    conflicts.push(error.message);
                    return false;
                }
                // The volumes of a group have no substitutes.
                let mode = if group.len() == 1 { mode_of(instance, self.mode) } else { "auto" };
                gets_volumes(tx, member, instance, mode, movable)
            })
        };

        let has_volumes = movables.iter().any(|movable| !movable.is_empty());
        Ok(match self.candidates.choose(&needs, suits) {
            Ok(target) => Action::Migrate(target),
            Err(error) if mode_of(first, self.mode) == "auto" && has_volumes => {
                Action::Stop(explain(error, &conflicts))
            }
            Err(error) => Action::Fail(explain(error, &conflicts)),
        })
    }
}

/// Warns about the running instances that may not start or work on their new members.
async fn foresee_starts(ctx: &Context, steps: &mut [Step]) {
    let mut moves = Vec::new();
    for Step { instance, action, .. } in &*steps {
        if let Action::Migrate(target) = action
            && ctx.runtime().is_running(instance.row.id)
        {
            moves.push(PlannedMove { instance, target });
        }
    }

    let mut warnings = foresee_moves(ctx, &moves).await;
    for step in steps {
        step.warnings.extend(warnings.remove(&step.instance.row.id).unwrap_or_default());
    }
}

/// Lists the instances of other members that could fail over to the member `node`.
fn kept_replicas(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<EvacuationStep>> {
    let mut all = Vec::new();
    for replica in replicas::list(tx)?.iter().filter(|replica| replica.node == node) {
        let row = instances::by_id(tx, replica.instance)?.filter(|row| row.node != node);
        all.extend(row.map(|row| EvacuationStep {
            action: "keep-replica".to_owned(),
            reason: kept_replica(&row.member),
            name: row.name,
            project: row.project,
            ..EvacuationStep::default()
        }));
    }

    all.sort_by_cached_key(|step| (step.project.clone(), step.name.clone()));
    Ok(all)
}

fn kept_replica(owner: &str) -> String {
    format!("This member keeps a replica, which can start here if \"{owner}\" fails")
}

/// Returns whether an instance keeps running during its step, and otherwise adds the obstacle to the step.
async fn foresee_live(ctx: &Context, step: &mut Step, mode: &str) -> bool {
    let row = &step.instance.row;
    let live = Live::of_mode(mode_of(&step.instance, mode));
    let Action::Migrate(target) = &step.action else { return false };
    if !live.applies(ctx, row.id) {
        return false;
    }

    let checked = async {
        let receiver = lookup::existing(ctx, target.id).await?;
        check_live(ctx, row.id, &Move::to_member(ctx, row).await?, Some(&receiver)).await
    };
    let Err(error) = checked.await else { return true };

    match live {
        Live::Required => step.action = Action::Fail(error.message),
        _ => step.warnings.push(error.message),
    }
    false
}

/// Returns the reason why no member suits, with the first conflict of volumes.
fn explain(error: Error, conflicts: &[String]) -> String {
    match conflicts.first() {
        Some(conflict) => format!("{}: {conflict}", error.message),
        None => error.message,
    }
}

/// Returns the size of an instance's data, or `None` if that takes too long.
async fn size(ctx: &Context, instance: &Expanded) -> Option<u64> {
    let row = &instance.row;
    let measured = async {
        let pool = mounted_pool(ctx, &row.pool).await?.ok_or_else(no_pool)?;
        let counted = volumes::count_bytes(&pool, &instance_volume(&row.project, &row.name)).await;
        counted.map_err(host_error)
    };
    let measured: Result<u64> = measured.await;
    measured.inspect_err(|error| tracing::debug!("No size: {}", error.chain())).ok()
}
