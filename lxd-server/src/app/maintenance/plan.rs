//! The plan of an evacuation. The evacuation takes the first steps of the current plan until none is left, so it does what
//! clients see in the plan.

use crate::access::Caller;
use crate::app::cluster;
use crate::app::data::transfer;
use crate::app::model::errors::host_error;
use crate::app::model::expand::{self, Expanded};
use crate::app::model::names::instance_volume;
use crate::app::model::policy::Policy;
use crate::app::model::volume_users::has_other_users;
use crate::app::model::{member, schema};
use crate::app::owned::{Candidate, Candidates, Needs};
use crate::app::pools::{mounted_pool, no_pool};
use crate::app::volumes::companions;
use crate::app::volumes::substitutes::{self, Destination};
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::instances::{self, State};
use crate::db::tables::objects::{Object, POOLS};
use crate::db::tables::replicas;
use crate::error::{Error, Result};
use base::id::{MoveId, VolumeId};
use futures::{StreamExt, stream};
use host::storage::volumes;
use shared_api::cluster::EvacuationStep;
use shared_api::config::pool::capabilities;
use shared_api::config::{Effective, Map, device, setting};
use std::collections::{BTreeMap, BTreeSet};

/// Instances whose data is measured at the same time.
const AT_ONCE: usize = 4;

/// An instance of this member, and what an evacuation does with it.
pub(super) struct Step {
    pub(super) instance: Expanded,
    pub(super) action: Action,
    /// The warnings about its move, or empty.
    warnings: String,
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
    let steps = stream::iter(steps(ctx, mode).await?).map(async |step| {
        let size = size(ctx, &step.instance).await;
        let (action, target, reason) = match step.action {
            Action::Migrate(target) => ("migrate", target.name, step.warnings),
            Action::Stop(reason) => ("stop", String::new(), reason),
            Action::Fail(reason) => ("none", String::new(), reason),
        };
        let name = step.instance.row.name;
        let project = step.instance.row.project;
        EvacuationStep { name, project, action: action.to_owned(), target, size, reason }
    });
    Ok(steps.buffered(AT_ONCE).collect().await)
}

/// Returns an error if this server cannot be evacuated in a mode. An empty one is valid.
pub(super) fn check_mode(ctx: &Context, mode: &str) -> Result<()> {
    member::require_clustered(ctx)?;
    match mode {
        "" | "auto" | "migrate" | "stop" => Ok(()),
        "live-migrate" => Err(transfer::no_live_migration()),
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
        let mut steps = Vec::new();
        let mut shared = POOLS.list(tx)?;
        shared.retain(|pool| capabilities(&pool.kind).shares_volumes);
        for instance in expand::expand_all(tx, rows)? {
            let policy = Policy::of(tx, &Caller::Daemon, &instance.row.project)?;
            let mut movable = companions::movable(tx, &instance)?;
            movable.retain(|_, _| moves_volumes);
            let mode = mode_of(&instance, mode);
            let mut needs = Needs::of(&instance.scope, &instance.config, &instance.devices)
                .with_architecture(instance.row.architecture);
            needs.preferred = replicas::holders(tx, instance.row.id)?;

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
            steps.push(Step { instance, action, warnings });
        }
        Ok(steps)
    });
    read.await
}

/// Returns the reason why no member suits, with the first conflict of volumes.
fn explain(error: Error, conflicts: &[String]) -> String {
    match conflicts.first() {
        Some(conflict) => format!("{}: {conflict}", error.message),
        None => error.message,
    }
}

/// Returns the warnings about the volumes that an instance would use on a member instead of its present ones.
///
/// # Errors
/// Conflict if other instances use one of these, or one that stays behind. The instance could not return to that one.
fn check_substitutes(tx: &mut Tx<'_>, member: &Candidate, instance: &Expanded) -> Result<String> {
    let to = Destination { node: member.id, ..Destination::of(instance) };

    let mut warnings = Vec::new();
    for substitute in substitutes::find(tx, instance, to)? {
        if let Some(former) = substitute.former
            && has_other_users(tx, former, instance.row.id)?
        {
            return Err(Error::conflict(format_args!(
                "Storage volume \"{}\" is shared with other instances",
                substitute.volume.name
            )));
        }
        warnings.push(substitute.describe(&instance.row.name));
    }
    Ok(warnings.join("; "))
}

/// Returns the mode of an evacuation, or else that of an instance.
fn mode_of<'a>(instance: &'a Expanded, mode: &'a str) -> &'a str {
    if mode.is_empty() {
        Effective::instance(&instance.config).text(setting::instance::CLUSTER_EVACUATE)
    } else {
        mode
    }
}

/// Returns whether an instance has its volumes after a move to a member. Only in the mode `migrate` may the member's
/// volumes with the same names replace the `movable` ones.
fn gets_volumes(
    tx: &mut Tx<'_>,
    member: &Candidate,
    instance: &Expanded,
    mode: &str,
    movable: &BTreeMap<String, VolumeId>,
) -> bool {
    let mut arrived = instance.clone();
    arrived.row.node = member.id;
    let found = companions::find(tx, &Caller::Daemon, MoveId::default(), instance, &arrived);
    found.is_ok_and(|found| {
        let moving = BTreeSet::from_iter(found.iter().map(|one| &one.original));
        let movable = BTreeSet::from_iter(movable.values());
        if mode == "auto" { moving == movable } else { moving.is_subset(&movable) }
    })
}

/// Returns the reason why an instance must stay on its member. The volumes of the `movable` devices are none.
fn obstacle(
    instance: &Expanded,
    mode: &str,
    shared: &[Object],
    movable: &BTreeMap<String, VolumeId>,
) -> Option<String> {
    match mode {
        "stop" => Some("The evacuation mode is \"stop\"".to_owned()),
        "auto" => {
            let mut devices =
                instance.devices.iter().filter(|(name, _)| !movable.contains_key(*name));
            let (name, _) = devices.find(|(_, device)| is_local(device, shared))?;
            Some(format!("Uses the device \"{name}\" of this member"))
        }
        _ => None,
    }
}

/// Returns whether a device may be missing or different on other members. All have the volumes of the `shared` pools.
fn is_local(device: &Map, shared: &[Object]) -> bool {
    let is_shared = shared.iter().any(|pool| device.get("pool") == Some(&pool.name));
    match device::get(device, "type") {
        Some("disk") => device::get(device, "source").is_some() && !is_shared,
        kind => matches!(kind, Some("gpu" | "unix-block" | "unix-char" | "usb")),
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
