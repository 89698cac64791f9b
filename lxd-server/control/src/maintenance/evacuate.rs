//! Moving the instances of this member to others.

use super::mobility::mode_of;
use super::plan::{self, Action, Step};
use super::{Failures, MAINTENANCE, forget_origins, report, require_state};
use crate::cluster;
use futures::future::join_all;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::evacuations;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::members::{self, State};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::operations::{NewOperation, Notes, Progress};
use lxd_member::peers::lookup;
use lxd_member::tasks::{FLOATING_ADDRESSES, GUARDING};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_workloads::instances::relocate::{Live, Move, Relocation};
use lxd_workloads::instances::state;
use shared_api::cluster::MemberStatePost;
use shared_api::config::instance::EVACUATED_FROM;
use shared_api::operations::Operation;
use std::collections::BTreeSet;
use std::time::Duration;

/// Time that other members have to take over the leadership and the vote before instances move.
const HANDOVER: Duration = Duration::from_secs(10);
/// Instances that are moved or stopped at the same time.
const STEPS_AT_ONCE: usize = 4;

/// Moves the instances of this member to others, or stops them if they must not move. It receives no new ones until it is
/// restored. `mode` replaces the key `cluster.evacuate` of the instances, unless it is empty.
///
/// # Errors
/// Invalid if the other members would have no quorum, unless the request has `force`. Nothing is changed then.
pub async fn evacuate(ctx: &Context, request: &MemberStatePost) -> Result<Operation> {
    let mode = request.mode.as_str();
    plan::check_mode(ctx, mode)?;
    let node = ctx.node.id();
    let status = ctx.db.status();
    let begun = ctx.db.write_idempotent(|tx| {
        if !request.force {
            cluster::require_dispensable(tx, &status)?;
        }
        members::set_state(tx, node, State::Evacuated)?;
        evacuations::begin(tx, node, mode)
    });
    begun.await?;
    start(ctx, mode.to_owned())
}

/// Continues an evacuation that ended with an earlier run of the daemon.
pub async fn resume_evacuation(ctx: &Context) {
    // Fails if the member is not evacuated, or was restored in the meantime.
    if require_state(ctx, State::Evacuated).await.is_err() {
        return;
    }
    let node = ctx.node.id();
    let Ok(Some(mode)) = ctx.db.read(|tx| evacuations::mode(tx, node)).await else { return };
    tracing::info!("Continuing the evacuation of this member");
    if let Err(error) = start(ctx, mode) {
        tracing::error!("The evacuation does not continue: {}", error.chain());
    }
}

fn start(ctx: &Context, mode: String) -> Result<Operation> {
    let task = NewOperation {
        description: "Evacuating cluster member".to_owned(),
        ..NewOperation::default()
    };
    let own = ctx.clone();
    ctx.operations.spawn(task, |progress| async move {
        let _only = own.jobs.lock([MAINTENANCE]).await;
        cluster::wait_until_stable(&own, HANDOVER).await;
        let ended = take_steps(&own, &mode, &progress).await;
        // Otherwise the next run of the daemon continues.
        if !own.stop.is_cancelled() {
            let node = own.node.id();
            own.db.write_idempotent(|tx| evacuations::end(tx, node)).await?;
            // The instances that stay must lose their guard before the host shuts down.
            own.tasks.run_once(GUARDING).await?;
            own.tasks.run_once(FLOATING_ADDRESSES).await?;
        }
        ended
    })
}

async fn take_steps(ctx: &Context, mode: &str, progress: &Progress) -> Result<()> {
    let mut taken = BTreeSet::new();
    let mut violations = BTreeSet::new();
    let mut failures = Failures::default();
    loop {
        require_state(ctx, State::Evacuated).await?;
        // The plan is read again, because other members may have failed or filled up since the last steps.
        let mut steps = match plan::steps(ctx, mode).await {
            Err(error) if error.kind == Kind::Unavailable => continue,
            steps => steps?,
        };
        if steps.iter().all(|step| taken.contains(&step.instance.row.id)) {
            for row in steps.iter().map(|step| &step.instance.row) {
                if !failures.contains(row) && ctx.runtime().is_running(row.id) {
                    failures.add(row, &Error::conflict("It was started during the evacuation"));
                }
            }

            violations.into_iter().for_each(|text| Notes::new(progress).add(text));
            return failures.check("The member is only partly evacuated");
        }

        steps.retain(|step| !taken.contains(&step.instance.row.id));
        let next =
            concurrent(steps).map(async |Step { instance, action, group, violation, .. }| {
                let live = Live::of_mode(mode_of(&instance, mode));
                let outcome = take(ctx, &instance.row, &group, action, live, progress).await;
                (group, outcome.map(|()| violation))
            });
        for (group, outcome) in join_all(Vec::from_iter(next)).await {
            taken.extend(group.iter().map(|row| row.id));
            match outcome {
                Ok(violation) => violations.extend(violation),
                Err(error) => group.iter().for_each(|row| failures.add(row, &error)),
            }
        }
    }
}

/// Returns the first steps of a plan that can be taken at the same time. Each member receives only one instance, because
/// another transfer to its pool would extend the downtime.
fn concurrent(steps: Vec<Step>) -> impl Iterator<Item = Step> {
    let mut receivers = BTreeSet::new();
    steps.into_iter().take(STEPS_AT_ONCE).take_while(move |step| match &step.action {
        Action::Migrate(target) => receivers.insert(target.id),
        Action::Stop(_) | Action::Fail(_) => true,
    })
}

/// Takes the step of an instance, which also moves the others of its `group`.
async fn take(
    ctx: &Context,
    row: &Instance,
    group: &[Instance],
    action: Action,
    live: Live,
    progress: &Progress,
) -> Result<()> {
    let Instance { id, name, project, .. } = row;
    let is_active = state::is_active(ctx, *id).await?;
    match action {
        Action::Fail(reason) => Err(Error::invalid(reason)),
        Action::Stop(_) if !is_active => Ok(()),
        Action::Stop(_) => {
            report(progress, format!("Stopping \"{name}\" in project \"{project}\""));
            set_origin(ctx, row).await?;
            let _locked = ctx.jobs.lock([instance_lock(*id)]).await;
            state::stop_in_time(ctx, *id).await
        }
        Action::Migrate(target) => {
            let text =
                format!("Migrating \"{name}\" in project \"{project}\" to \"{}\"", target.name);
            report(progress, text);
            let target = lookup::existing(ctx, target.id).await?;
            let mut idle = Vec::new();
            for row in group {
                set_origin(ctx, row).await?;
                let is_own = row.config.get(EVACUATED_FROM).is_none_or(|from| *from == row.member);
                if is_own && !state::is_active(ctx, row.id).await? {
                    idle.push(row.id);
                }
            }

            let new = Move::to_member(ctx, row).await?;
            let who = &Caller::Daemon;
            let receiver = Some(&target);
            let moved = Relocation { who, instance: *id, project, receiver, live, progress };
            let moved = moved.run(ctx, new).await;
            if moved.is_err() && !idle.is_empty() {
                // The restoration starts instances that are still here with this key.
                ctx.db.write_idempotent(|tx| forget_origins(tx, &idle)).await?;
            }
            moved
        }
    }
}

/// Records the member to which an instance returns, unless it is already away from another one.
async fn set_origin(ctx: &Context, row: &Instance) -> Result<()> {
    if row.config.contains_key(EVACUATED_FROM) {
        return Ok(());
    }
    let origin = [(EVACUATED_FROM.to_owned(), row.member.clone())].into();
    ctx.db.write_idempotent(|tx| instances::add_keys(tx, row.id, &origin)).await
}
