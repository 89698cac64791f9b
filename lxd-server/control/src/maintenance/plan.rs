//! The plan of an evacuation. The evacuation takes the first steps of the current plan until none is left, so it does what
//! clients see in the plan.

use super::mobility::{check_substitutes, gets_volumes, mode_of, obstacle, shared_pools};
use crate::cluster;
use futures::{StreamExt, stream};
use host::storage::volumes;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::{self, State};
use lxd_member::db::tables::replicas;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::placement::Groups;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::{member, schema};
use lxd_resources::owned::{Candidate, Candidates, Needs};
use lxd_resources::pools::{mounted_pool, no_pool};
use lxd_workloads::instances::relocate::{Live, Move, check_live};
use lxd_workloads::volumes::companions;
use shared_api::cluster::EvacuationStep;

/// Instances whose data is measured at the same time.
const AT_ONCE: usize = 4;

/// An instance of this member, and what an evacuation does with it.
pub(super) struct Step {
    pub(super) instance: Expanded,
    pub(super) action: Action,
    /// The warnings about its move, or empty.
    warnings: String,
    /// The violation of its placement group that remains after all steps.
    pub(super) violation: Option<String>,
}

pub(super) enum Action {
    /// It moves to this member.
    Migrate(Candidate),
    /// It is stopped, because it must not move for this reason.
    Stop(String),
    /// It stays as it is, because it cannot move for this reason.
    Fail(String),
}

/// Returns the plan for an evacuation of this member, with the size of each instance.
pub async fn plan_evacuation(ctx: &Context, mode: &str) -> Result<Vec<EvacuationStep>> {
    check_mode(ctx, mode)?;
    let status = ctx.db.status();
    ctx.db.read(|tx| cluster::require_dispensable(tx, &status)).await?;
    let steps = stream::iter(steps(ctx, mode).await?).map(async |mut step| {
        let size = size(ctx, &step.instance).await;
        let live = Box::pin(foresee_live(ctx, &mut step, mode)).await;
        let (action, target, reason) = match step.action {
            Action::Migrate(target) => {
                let mut warnings = vec![step.warnings, step.violation.unwrap_or_default()];
                warnings.retain(|warning| !warning.is_empty());
                ("migrate", target.name, warnings.join("; "))
            }
            Action::Stop(reason) => ("stop", String::new(), reason),
            Action::Fail(reason) => ("none", String::new(), reason),
        };
        let name = step.instance.row.name;
        let project = step.instance.row.project;
        EvacuationStep { name, project, action: action.to_owned(), target, live, size, reason }
    });
    Ok(steps.buffered(AT_ONCE).collect().await)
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
    let moves_volumes = schema::require_step(&ctx.db, schema::AFTER_SECOND_RELEASE).is_ok();
    let read = ctx.db.read(|tx| {
        let mut rows = instances::on_member(tx, own.id)?;
        rows.retain(|row| row.state == State::Ready);
        let mut candidates = candidates.clone();
        let mut groups = Groups::read(tx, None)?;
        let mut steps = Vec::new();
        let shared = shared_pools(tx)?;
        for instance in expand::expand_all(tx, rows)? {
            let policy = Policy::of(tx, &Caller::Daemon, &instance.row.project)?;
            let mut movable = companions::movable(tx, &instance)?;
            movable.retain(|_, _| moves_volumes);
            let mode = mode_of(&instance, mode);
            let mut needs = Needs::of_instance(&instance);
            needs.preferred = replicas::holders(tx, instance.row.id)?;
            needs.ratings = groups.rate(&instance).permissive();

            let mut conflicts = Vec::new();
            let suits = |member: &Candidate| {
                if member.id == own.id || !member.is_allowed(&policy) {
                    return false;
                }
                if let Err(error) = check_substitutes(tx, member, &instance) {
                    conflicts.push(error.message);
                    return false;
                }
                gets_volumes(tx, member, &instance, mode, &movable)
            };
            let action = match obstacle(&instance, mode, &shared, &movable) {
                Some(reason) => Action::Stop(reason),
                None => match candidates.choose(&needs, suits) {
                    Ok(target) => Action::Migrate(target),
                    Err(error) if mode == "auto" && !movable.is_empty() => {
                        Action::Stop(explain(error, &conflicts))
                    }
                    Err(error) => Action::Fail(explain(error, &conflicts)),
                },
            };

            let warnings = match &action {
                Action::Migrate(target) => check_substitutes(tx, target, &instance)?,
                Action::Stop(_) | Action::Fail(_) => String::new(),
            };
            if let (Action::Migrate(target), Some(group)) = (&action, groups.of(&instance)) {
                group.place(&instance.row.name, target.id);
            }
            steps.push(Step { instance, action, warnings, violation: None });
        }

        for step in &mut steps {
            step.violation = groups.of(&step.instance).and_then(|group| group.violation());
        }
        Ok(steps)
    });
    read.await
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
        _ if step.warnings.is_empty() => step.warnings = error.message,
        _ => step.warnings = format!("{}; {}", step.warnings, error.message),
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
        counted.map_err(|error| host_error(&error))
    };
    let measured: Result<u64> = measured.await;
    measured.inspect_err(|error| tracing::debug!("No size: {}", error.chain())).ok()
}
