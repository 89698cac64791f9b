//! Health checks of the running containers of this member. Their results are only in memory, and cause no failover.

use super::{exec, shared, withdrawal};
use base::id::InstanceId;
use host::instance::Exec;
use host::instance::application::Check;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::error::Result;
use lxd_member::tasks::{AUTOSTART, WARNINGS, WITHDRAWALS};
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::names::instance_url;
use parking_lot::MutexGuard;
use shared_api::health::Code;
use shared_api::instances::InstanceExecPost;
use shared_api::instances::application::{HealthStatus, InstanceHealth};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// The pause between the checks of an instance that is starting or frozen, so that its dependents start soon.
const STARTING_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest pause between the checks of a starting instance for which requests wait.
const AWAITED_INTERVAL: Duration = Duration::from_millis(20);

/// The checks of one run of a container.
pub(super) struct Checker {
    check: Check,
    verdict: Verdict,
    /// Whether the checks have begun with the start, and not after a change or a restart of the daemon.
    is_since_start: bool,
    _task: AbortOnDropHandle<()>,
}

/// The results of the checks so far.
#[derive(Clone, Debug, Default)]
struct Verdict {
    health: InstanceHealth,
    /// The time of the last failure that has counted, since the start.
    counted: Duration,
    /// The reason for that failure.
    reason: String,
}

impl Verdict {
    /// Adds the result of a check that has ended at this time since the start.
    fn add(&mut self, check: &Check, time: Duration, result: Result<(), String>) {
        let Err(reason) = result else {
            self.health = InstanceHealth { status: HealthStatus::Healthy, failures: 0 };
            return;
        };

        // The additional checks of a starting instance must not use up its retries.
        let is_early = time < check.start_period || time < self.counted + check.interval;
        if self.health.status == HealthStatus::Starting && is_early {
            return;
        }

        self.counted = time;
        self.reason = reason;
        self.health.failures = self.health.failures.saturating_add(1);
        if self.health.failures >= check.retries {
            self.health.status = HealthStatus::Unhealthy;
        }
    }
}

/// Returns the health of a running instance of this member, if it has a check.
pub fn of(ctx: &Context, id: InstanceId) -> Option<InstanceHealth> {
    let health = checkers(ctx).get(&id)?.verdict.health.clone();
    ctx.runtime().is_running(id).then_some(health)
}

/// Returns a warning for each unhealthy instance.
pub async fn conditions(ctx: &Context) -> Result<Vec<Condition>> {
    let verdicts =
        Vec::from_iter(checkers(ctx).iter().map(|(id, checker)| (*id, checker.verdict.clone())));

    let mut all = Vec::new();
    for (id, Verdict { health, reason, .. }) in verdicts {
        if health.status != HealthStatus::Unhealthy {
            continue;
        }
        let row = ctx.db.read_local(|tx| instances::by_id(tx, id)).await?;
        all.extend(row.map(|row| {
            let url = instance_url(&row.project, &row.name);
            Condition::new(Code::InstanceUnhealthy, reason).about(url).in_project(row.project)
        }));
    }
    Ok(all)
}

/// Returns whether an instance has been checked since its start. Otherwise, it may be ready although it counts as starting.
pub(super) fn is_since_start(ctx: &Context, id: InstanceId) -> bool {
    checkers(ctx).get(&id).is_some_and(|checker| checker.is_since_start)
}

/// Begins the checks of an instance that the caller has locked and just started.
pub(super) fn begin(ctx: &Context, found: &Expanded) {
    follow(ctx, found);
    if let Some(checker) = checkers(ctx).get_mut(&found.row.id) {
        checker.is_since_start = true;
    }
}

/// Begins the checks of a running instance that the caller has locked. A changed check begins anew.
pub(super) fn follow(ctx: &Context, found: &Expanded) {
    let id = found.row.id;
    let wanted = check_of(ctx, found);
    if checkers(ctx).get(&id).map(|present| &present.check) == wanted.as_ref() {
        return;
    }

    forget(ctx, id);
    ctx.tasks.wake(WITHDRAWALS);
    let Some(check) = wanted else { return };
    let stop = ctx.stop.clone();
    let checks = stop.run_until_cancelled_owned(repeat(ctx.clone(), id, check.clone()));

    // The task must find its entry, so the lock is taken first.
    let mut all = checkers(ctx);
    let task = AbortOnDropHandle::new(tokio::spawn(async { checks.await.unwrap_or_default() }));
    all.insert(
        id,
        Checker { check, verdict: Verdict::default(), is_since_start: false, _task: task },
    );
}

/// Returns the check that an instance should have.
pub(super) fn check_of(ctx: &Context, found: &Expanded) -> Option<Check> {
    let check = Check::of(exec::defaults(ctx, found).as_ref(), &found.config);
    check.filter(|_| !found.row.kind.needs_hypervisor())
}

/// Ends the checks of an instance.
pub(super) fn forget(ctx: &Context, id: InstanceId) {
    let former = checkers(ctx).remove(&id);
    if former.is_some_and(|former| former.verdict.health.status == HealthStatus::Unhealthy) {
        ctx.tasks.wake(WARNINGS);
    }
}

async fn repeat(ctx: Context, id: InstanceId, check: Check) {
    let start = Instant::now();
    let mut status = HealthStatus::Starting;

    while ctx.runtime().is_running(id) {
        let Some(result) = probe(&ctx, id, &check).await else {
            sleep(STARTING_INTERVAL).await;
            continue;
        };

        let former = status;
        if let Some(Checker { verdict, .. }) = checkers(&ctx).get_mut(&id) {
            verdict.add(&check, start.elapsed(), result);
            status = verdict.health.status;
        }
        if status != former {
            ctx.tasks.wake(WITHDRAWALS);
        }
        if status != former && status == HealthStatus::Healthy {
            // Other instances may wait for this one.
            ctx.tasks.wake(AUTOSTART);
        }
        if status != former && [status, former].contains(&HealthStatus::Unhealthy) {
            ctx.tasks.wake(WARNINGS);
        }

        let pause = match status {
            // The pause adds at most a tenth to the time that the requests have waited.
            HealthStatus::Starting if withdrawal::is_awaited(&ctx, id).await => {
                (start.elapsed() / 10).clamp(AWAITED_INTERVAL, STARTING_INTERVAL)
            }
            HealthStatus::Starting => STARTING_INTERVAL,
            _ => check.interval,
        };
        sleep(pause).await;
    }
}

/// Runs a check once. There is no result while the instance is frozen. Its output is discarded, as it may have secrets.
async fn probe(ctx: &Context, id: InstanceId, check: &Check) -> Option<Result<(), String>> {
    if ctx.runtime().is_frozen(id) {
        return None;
    }
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await.ok()?;
    let request =
        InstanceExecPost { command: check.command.clone(), ..InstanceExecPost::default() };
    let program =
        Exec { account: check.account.clone(), ..exec::program_in(ctx, &found, &request) };

    let run = async { ctx.runtime().access(id)?.run(&program, None)?.wait().await };
    let problem = match timeout(check.timeout, run).await {
        Ok(Ok(exit)) if exit.code == 0 => return Some(Ok(())),
        Ok(Ok(exit)) => format!("ends with exit code {}", exit.code),
        Ok(Err(error)) => format!("cannot run: {error}"),
        Err(_) => format!("takes longer than {} seconds", check.timeout.as_secs()),
    };
    (!ctx.runtime().is_frozen(id)).then(|| Err(format!("Its health check {problem}")))
}

fn checkers(ctx: &Context) -> MutexGuard<'_, BTreeMap<InstanceId, Checker>> {
    shared::state(ctx).health.lock()
}

#[cfg(test)]
mod tests {
    use super::*;
    use HealthStatus::{Healthy, Starting, Unhealthy};

    /// Returns the verdict after checks with these results, one in each second.
    fn after(start_period: u64, results: impl IntoIterator<Item = bool>) -> (HealthStatus, u32) {
        let check = Check {
            command: Vec::new(),
            account: None,
            interval: Duration::from_secs(10),
            timeout: Duration::from_secs(1),
            start_period: Duration::from_secs(start_period),
            retries: 3,
        };

        let mut verdict = Verdict::default();
        for (second, has_passed) in (1..).zip(results) {
            let result = if has_passed { Ok(()) } else { Err(String::new()) };
            verdict.add(&check, Duration::from_secs(second), result);
        }
        (verdict.health.status, verdict.health.failures)
    }

    #[test]
    fn the_frequent_checks_of_a_start_count_once_in_each_interval() {
        assert_eq!(after(0, [false; 29]), (Starting, 2));
        assert_eq!(after(0, [false; 30]), (Unhealthy, 3));
        assert_eq!(after(60, [false; 59]), (Starting, 0));
        assert_eq!(after(60, [false; 80]), (Unhealthy, 3));
    }

    #[test]
    fn a_success_ends_the_start_period_and_resets_the_failures() {
        assert_eq!(after(60, [true, false, false]), (Healthy, 2));
        assert_eq!(after(60, [true, false, false, false]), (Unhealthy, 3));
        assert_eq!(after(0, [true, false, false, false, true]), (Healthy, 0));
    }
}
