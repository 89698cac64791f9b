//! Metrics of the background tasks.

use lxd_member::context::Context;
use lxd_member::metrics::openmetrics::{Family, Text};
use shared_api::tasks::TaskStatus;

/// Adds the status of each task.
pub(super) fn add(ctx: &Context, text: &mut Text) {
    let all = ctx.tasks.statuses();
    let add = |mut family: Family<'_>, value: fn(&TaskStatus) -> Option<u64>| {
        for (name, status) in &all {
            if let Some(value) = value(status) {
                family.sample(&[("task", name)], value);
            }
        }
    };
    add(text.counter("lxd_task_runs", "Runs of the background task."), |task| Some(task.runs));
    let help = "Runs of the background task that returned an error.";
    add(text.counter("lxd_task_failures", help), |task| Some(task.failures));
    let help = "Restarts of the background task after a panic.";
    add(text.counter("lxd_task_panics", help), |task| Some(task.panics));
    let help = "Whether the background task has failed for a minute, except for outages.";
    add(text.gauge("lxd_task_failing", help), |task| Some(task.keeps_failing().into()));
    let help = "End of the last run of the background task, in seconds since 1970.";
    let end = |task: &TaskStatus| task.last_run?.as_second().try_into().ok();
    add(text.gauge("lxd_task_last_run_timestamp_seconds", help), end);
}
