//! The exit codes of applications that have ended without a request. Code 0 completes a job.

use super::{autorestart, directory, runs};
use base::id::InstanceId;
use host::instance::{Crash, Ending, application};
use lxd_member::context::Context;
use lxd_member::db::tables::instances::Instance;
use lxd_member::tasks::AUTOSTART;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::pools;
use shared_api::instances::InstanceState;
use shared_api::instances::application::HealthStatus;

/// Records the exit code of a locked instance that has just ended. A failure, as on a full disk, only loses the record.
pub(super) async fn record(ctx: &Context, row: &Instance) {
    let Some(code) = observe(ctx, row) else { return };

    match application::record_exit(&directory(ctx, row), code).await {
        // Other instances may wait for the job.
        Ok(()) if code == 0 => ctx.tasks.wake(AUTOSTART),
        Ok(()) => {}
        Err(error) => tracing::warn!(instance = row.name, %error, "Could not record an exit code"),
    }
    if let Err(error) = runs::record(ctx, row, code).await {
        tracing::warn!(instance = row.name, "Could not record a run: {}", error.chain());
    }
}

/// Returns the exit code of a stopped application of this member.
pub(super) async fn of(ctx: &Context, row: &Instance) -> Option<i32> {
    // The record is written before the instance stops counting as running, so this order misses no code.
    let is_new = ctx.local.is_running(row.id).await.unwrap_or(false);
    let new = is_new.then(|| observe(ctx, row)).flatten();
    new.or_else(|| is_readable(ctx, row).then(|| application::exit_code(&directory(ctx, row)))?)
}

/// Returns whether an application of this member has failed or is unhealthy, after the kernel has killed one of its
/// processes for lack of memory.
pub(super) fn is_out_of_memory(ctx: &Context, id: InstanceId, state: &InstanceState) -> bool {
    match (state.exit_code, state.health.as_ref().map(|health| health.status)) {
        (Some(code @ 1..), _) => ctx.runtime().crash(id) == Some(Crash::OutOfMemory(code)),
        (None, Some(HealthStatus::Unhealthy)) => {
            ctx.runtime().statistics(id).is_ok_and(|statistics| statistics.memory_kills > 0)
        }
        _ => false,
    }
}

/// Reads the exit code of an ended application from the records of its container.
fn observe(ctx: &Context, row: &Instance) -> Option<i32> {
    let id = row.id;
    let is_own_end =
        ctx.runtime().ended(id) == Some(Ending::Stop) && !autorestart::is_disarmed(ctx, id);
    let applies = is_own_end && is_readable(ctx, row) && application::exists(&directory(ctx, row));

    applies.then(|| ctx.runtime().crash(id).map_or(0, Crash::exit_code))
}

/// Returns whether the volume of an instance can be read. A failed disk may hang.
fn is_readable(ctx: &Context, row: &Instance) -> bool {
    pools::failure(ctx, &row.pool).is_none()
}
