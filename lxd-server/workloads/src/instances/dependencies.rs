//! `boot.depends_on`, which orders the starts without a request and the stops of a shutdown. A wait is an outage, so the
//! instance counts as active, and the task for repeated starts ends the wait.

use super::outages::{self, Cause};
use super::{directory, health, state, trial};
use base::id::InstanceId;
use host::instance::application;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::key_users;
use lxd_member::error::{Error, Result};
use lxd_member::tasks::{AUTOSTART, GUARDING};
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::links::{self, Change, Named, Referent};
use lxd_resources::pools;
use shared_api::config::dependencies::{self, Condition, KEY};
use shared_api::config::{Effective, Map, setting, shared_network, start_protection};
use shared_api::instances::application::HealthStatus;
use std::collections::{BTreeMap, BTreeSet};

/// A dependency that exists on this member.
struct Awaited {
    instance: Expanded,
    condition: Condition,
}

/// Returns whether the daemon's start of a locked, stopped instance has to wait. The wait is recorded then, and the jobs
/// that it needs are started, each once.
pub(super) async fn must_wait(ctx: &Context, dependent: &Expanded) -> Result<bool> {
    let id = dependent.row.id;
    // The instances of a restore test have no keys that name others.
    if trial::provider(ctx, id).is_some_and(|provider| !ctx.runtime().is_running(provider)) {
        wait_for(ctx, id, "The instance whose network it uses is stopped".to_owned());
        return Ok(true);
    }
    if dependencies::of(&dependent.row.config).is_empty() {
        return Ok(false);
    }

    let former = outages::cause(ctx, id);
    let mut jobs = match &former {
        Some(Cause::Waiting { jobs, .. }) => jobs.clone(),
        _ => BTreeSet::new(),
    };
    let mut reasons = Vec::new();
    for awaited in ctx.db.read_local(|tx| find(tx, dependent)).await? {
        if awaited.is_open_job(ctx) && jobs.insert(awaited.instance.row.id) {
            request_start(ctx, &awaited, &dependent.row.name).await?;
        }

        let name = &awaited.instance.row.name;
        reasons.extend(awaited.obstacle(ctx).map(|state| format!("Instance \"{name}\" {state}")));
    }
    if reasons.is_empty() {
        return Ok(false);
    }

    wait(ctx, id, Cause::Waiting { reason: reasons.join("; "), jobs });
    Ok(true)
}

/// Lets the waiting instances check their dependencies, because an instance has started or ended.
pub(super) fn notify(ctx: &Context) {
    if outages::has_waiting(ctx) {
        ctx.tasks.wake(AUTOSTART);
    }
}

/// Splits instances into batches that stop one after another: dependents first, and then by `boot.stop.priority`.
pub(super) fn stop_order(mut rest: Vec<Expanded>) -> Vec<Vec<Expanded>> {
    let priority = |instance: &Expanded| {
        Effective::instance(&instance.config).parsed(setting::instance::BOOT_STOP_PRIORITY)
    };

    let mut batches = Vec::new();
    while !rest.is_empty() {
        let mut needed = BTreeSet::new();
        for Expanded { row, .. } in &rest {
            let names = dependencies::of(&row.config).into_iter().map(|dependency| dependency.name);
            needed.extend(names.map(|name| (row.project.clone(), name)));
        }
        let is_free = |instance: &Expanded| {
            !needed.contains(&(instance.row.project.clone(), instance.row.name.clone()))
        };

        // No instance is free if a restore has brought back a cycle.
        let highest = rest.iter().filter(|instance| is_free(instance)).map(priority).max();
        let is_next = |instance: &mut Expanded| {
            highest.is_none_or(|it| is_free(instance) && priority(instance) == it)
        };
        batches.push(rest.extract_if(.., is_next).collect());
    }
    batches
}

/// Returns the order for instances that stop one at a time: dependents first, then by priority, and else the last first.
pub fn stop_sequence(all: Vec<Expanded>) -> Vec<InstanceId> {
    let batches = stop_order(all).into_iter();
    batches.flat_map(|batch| batch.into_iter().rev()).map(|instance| instance.row.id).collect()
}

/// Rejects the configuration of an instance if the instance would depend on itself.
pub(super) fn check(tx: &mut Tx<'_>, project: &str, name: &str, config: &Map) -> Result<()> {
    let own = dependencies::of(config);
    if own.is_empty() {
        return Ok(());
    }

    let others = [key_users::list(tx, KEY)?, key_users::list(tx, shared_network::KEY)?].concat();
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for user in others.into_iter().filter(|user| user.project == project) {
        all.entry(user.name).or_default().extend(dependencies::parse(&user.value));
    }
    all.insert(name.to_owned(), own);

    let Some(cycle) = dependencies::cycle(&all, name) else { return Ok(()) };
    Err(Error::invalid(format_args!("\"{KEY}\" would form a cycle: {}", cycle.join(" -> "))))
}

/// Updates the dependents of an instance that has got a new name in its project. `former` has the old one.
pub(super) fn follow_rename(tx: &mut Tx<'_>, former: &Instance, new: &str) -> Result<()> {
    let Instance { project, name, config, .. } = former;
    if name == new {
        return Ok(());
    }

    links::apply(tx, Named { kind: Referent::Instance, project, name }, Change::RenameTo(new))?;
    check(tx, project, new, config)
}

/// Returns the dependencies of an instance. Missing ones and those of other members are ignored, because they would keep
/// it stopped after each move. The instances of a group arrive in one write.
fn find(tx: &mut Tx<'_>, dependent: &Expanded) -> Result<Vec<Awaited>> {
    let mut all = Vec::new();
    for dependency in dependencies::of(&dependent.row.config) {
        let row = instances::by_name(tx, &dependent.row.project, &dependency.name)?;
        if let Some(row) = row.filter(|row| row.node == dependent.row.node) {
            let instance = expand::by_id(tx, row.id)?;
            all.push(Awaited { instance, condition: dependency.condition });
        }
    }
    Ok(all)
}

/// Lets the task start a job for the instance `dependent`, unless it is active anyway.
async fn request_start(ctx: &Context, job: &Awaited, dependent: &str) -> Result<()> {
    let id = job.instance.row.id;
    // A job that has just ended is recorded as running until its exit code is stored.
    let is_active = state::is_active(ctx, id).await? || ctx.local.is_running(id).await?;

    if !is_active && job.is_open_job(ctx) && !start_protection::is_on(&job.instance.config) {
        wait_for(ctx, id, format!("It is about to start for instance \"{dependent}\""));
    }
    Ok(())
}

/// Lets the task start a stopped instance as soon as its dependencies allow it.
pub(super) fn wait_for(ctx: &Context, id: InstanceId, reason: String) {
    wait(ctx, id, Cause::Waiting { reason, jobs: BTreeSet::new() });
}

fn wait(ctx: &Context, id: InstanceId, cause: Cause) {
    if outages::record(ctx, id, cause) {
        // A dependency may have changed since it was examined, without an instance to notify.
        ctx.tasks.wake(AUTOSTART);
        ctx.tasks.wake(GUARDING);
    }
}

impl Awaited {
    /// Returns the end of a sentence about the instance, unless it meets the condition.
    fn obstacle(&self, ctx: &Context) -> Option<&'static str> {
        let id = self.instance.row.id;
        let is_running = ctx.runtime().is_running(id);
        match self.condition {
            Condition::Started if is_running => None,
            Condition::Healthy if is_running => match health::of(ctx, id).map(|it| it.status) {
                Some(HealthStatus::Healthy) => None,
                Some(HealthStatus::Unhealthy) => Some("is unhealthy"),
                // The checks only begin at the end of a start.
                None if health::check_of(ctx, &self.instance).is_none() => None,
                Some(HealthStatus::Starting) | None => Some("is not healthy yet"),
            },
            Condition::Completed if is_running => Some("has not completed yet"),
            Condition::Started | Condition::Completed if self.has_completed(ctx) => None,
            _ => Some(match outages::cause(ctx, id) {
                Some(Cause::Waiting { .. }) => "has not started yet",
                Some(_) => "has failed",
                None => "is stopped",
            }),
        }
    }

    /// Returns whether the instance is a job that still has to complete.
    fn is_open_job(&self, ctx: &Context) -> bool {
        self.condition == Condition::Completed && !self.has_completed(ctx)
    }

    fn has_completed(&self, ctx: &Context) -> bool {
        let row = &self.instance.row;
        // A failed disk may hang.
        pools::failure(ctx, &row.pool).is_none() && application::has_completed(&directory(ctx, row))
    }
}
