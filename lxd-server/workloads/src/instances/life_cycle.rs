//! The commands of `oci.post_start` and `oci.pre_stop`. Their output is discarded, as it may have secrets.

use super::{exec, shared, state};
use base::id::InstanceId;
use base::limits::LIFE_CYCLE_TIMEOUT;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::history::Entry;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::names::instance_url;
use shared_api::config::device::get;
use shared_api::config::life_cycle::{self, POST_START, PRE_STOP, Step};
use shared_api::instances::InstanceExecPost;
use shared_api::instances::application::is_application;
use std::time::Duration;
use tokio::time::timeout;

/// Begins the commands of an instance that has just started. They run in the background, so that they cannot delay the
/// other starts of a host.
pub(super) fn after_start(ctx: &Context, found: &Expanded) {
    let mut all = shared::state(ctx).post_starts.lock();
    all.remove(&found.row.id);
    if get(&found.config, POST_START).is_none() {
        return;
    }

    let own = ctx.clone();
    let started = found.clone();
    let work = async move { run(&own, &started, POST_START, LIFE_CYCLE_TIMEOUT).await };
    all.insert(found.row.id, tokio::spawn(work));
}

/// Waits for the commands of a start that a client has requested. After a failure, the instance is stopped, so that the next
/// start repeats them.
pub(super) async fn complete_start(ctx: &Context, who: &Caller, found: &Expanded) -> Result<()> {
    let id = found.row.id;
    let task = shared::state(ctx).post_starts.lock().remove(&id);
    let Some(task) = task else { return Ok(()) };
    let Ok(Err(error)) = task.await else { return Ok(()) };

    // A later start has its own commands.
    let is_repeated = shared::state(ctx).post_starts.lock().contains_key(&id);
    if !is_repeated {
        // The instance may have ended already.
        let _ = state::kill(ctx, who, found).await;
    }
    Err(error)
}

/// Runs the commands of an instance that is about to shut down. Their failure does not prevent the stop.
pub(super) async fn before_stop(ctx: &Context, id: InstanceId, limit: Option<Duration>) {
    let Ok(found) = ctx.db.read_local(|tx| expand::by_id(tx, id)).await else { return };
    if get(&found.config, PRE_STOP).is_some() && !ctx.runtime().is_frozen(id) {
        let _ = run(ctx, &found, PRE_STOP, limit.unwrap_or(LIFE_CYCLE_TIMEOUT)).await;
    }
}

/// Runs the commands of a key until one fails, and records that in the history.
async fn run(ctx: &Context, found: &Expanded, key: &str, limit: Duration) -> Result<()> {
    // A profile can give the keys to other instances.
    let value = get(&found.config, key).filter(|_| is_application(&found.config));
    let Some(value) = value else { return Ok(()) };

    let all = async {
        for (step, number) in life_cycle::parse(value)?.into_iter().zip(1..) {
            let done = run_step(ctx, found, step).await;
            done.map_err(|problem| format!("Command {number} of \"{key}\" {problem}"))?;
        }
        Ok::<(), String>(())
    };
    let problem = match timeout(limit, all).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(problem)) => problem,
        Err(_) => format!("The commands of \"{key}\" take longer than {} seconds", limit.as_secs()),
    };

    let source = instance_url(&found.row.project, &found.row.name);
    let entry = Entry::new("operation-failed", source, &Caller::Daemon);
    ctx.events.record(entry.detail("Executing command").error(&problem));
    Err(Error::invalid(problem))
}

async fn run_step(ctx: &Context, found: &Expanded, step: Step) -> Result<(), String> {
    let Step { command, user, cwd, environment } = step;
    let account = Some(user);
    let request = InstanceExecPost { command, environment, cwd, account, ..Default::default() };
    let program = exec::program_in(ctx, found, &request);

    let exit = async { ctx.runtime().access(found.row.id)?.run(&program, None)?.wait().await };
    match exit.await {
        Ok(exit) if exit.code == 0 => Ok(()),
        Ok(exit) => Err(format!("ends with exit code {}", exit.code)),
        Err(error) => Err(format!("cannot run: {error}")),
    }
}
