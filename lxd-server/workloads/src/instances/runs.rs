//! The results of applications with `boot.schedule`. They are in the volume, so they describe its data wherever it is.

use super::{directory, scheduled_starts};
use base::clock;
use host::instance::application;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::tasks::WARNINGS;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::names::instance_url;
use lxd_resources::pools;
use shared_api::config::scheduled;
use shared_api::health::Code;
use shared_api::instances::application::{InstanceRun, is_application};

/// Returns a warning for each application whose last run has failed, unless its schedule is paused.
pub async fn conditions(ctx: &Context) -> Result<Vec<Condition>> {
    let condition = |row: &Instance| {
        let code = of(ctx, row).first().map(|run| run.exit_code).filter(|code| *code != 0)?;
        let message = format!("Its last run has ended with exit code {code}");
        let condition = Condition::new(Code::ScheduledRunFailed, message);
        Some(condition.about(instance_url(&row.project, &row.name)).in_project(row.project.clone()))
    };

    let all = scheduled_starts::list(ctx).await?;
    Ok(all.iter().filter(|row| !scheduled::is_paused(&row.config)).filter_map(condition).collect())
}

/// Returns the last runs of an instance of this member, the latest first.
pub(super) fn of(ctx: &Context, row: &Instance) -> Vec<InstanceRun> {
    if are_kept(ctx, row) { application::runs(&directory(ctx, row)) } else { Vec::new() }
}

/// Returns whether the end of an instance is the result of a run. It is then no outage, even if it has failed.
pub(super) fn has_result(ctx: &Context, row: &Instance) -> bool {
    are_kept(ctx, row) && ctx.runtime().ended(row.id).is_some()
}

/// Records the run of a locked application that has just ended, whoever has started it.
pub(super) async fn record(ctx: &Context, row: &Instance, exit_code: i32) -> Result<()> {
    if !are_kept(ctx, row) {
        return Ok(());
    }

    // The run may have ended while the daemon was down.
    let end = ctx.runtime().end_time(row.id).unwrap_or_else(clock::now);
    let start = ctx.local.last_used().await?.remove(&row.id);
    let started_at = start.and_then(|time| time.parse::<Timestamp>().ok()).unwrap_or(end);
    let seconds = end.duration_since(started_at).as_secs().try_into().unwrap_or_default();

    let run = InstanceRun { started_at, seconds, exit_code };
    application::record_run(&directory(ctx, row), run).await.context("record the run")?;
    ctx.tasks.wake(WARNINGS);
    Ok(())
}

fn are_kept(ctx: &Context, row: &Instance) -> bool {
    // A failed disk may hang.
    scheduled::of(&row.config).is_some()
        && is_application(&row.config)
        && pools::failure(ctx, &row.pool).is_none()
}
