//! Starting, stopping and pausing instances.

use super::outages::{self, Cause};
use super::{
    addresses, apply, autorestart, dependencies, ephemeral, exports, health, identities,
    life_cycle, lock_here, parents, provider, reconnect, recovery, rehearsal, require_here,
    require_root_disk, snapshots, standby, task, tenancy, watch, withdrawal,
};
use crate::data::pause::{self, control, control_error};
use crate::replicas::{lease, mirror};
use crate::volumes;
use base::id::InstanceId;
use host::instance::{ConsoleLog, Control, Ending, application, records};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::quorum_wait;
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::jobs::Object;
use lxd_member::tasks::{GUARDING, WITHDRAWALS};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{files_lock, place_lock};
use lxd_resources::model::names::instance_url;
use shared_api::config::{Effective, setting, start_protection};
use shared_api::instances::InstanceStatePut;
use shared_api::instances::application::is_application;
use shared_api::operations::Operation;
use shared_api::reason::Reason;
use std::time::Duration;
use tokio::time::timeout;

/// Changes the power state of an instance of this member.
pub async fn change_state(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    request: InstanceStatePut,
) -> Result<Operation> {
    let action = Action::parse(&request)?;
    let found = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?;
    let task = task(action.description(), project, name);
    let ctx = ctx.clone();
    let who = who.clone();
    let operations = ctx.operations.clone();
    let work = async move { run(&ctx, &who, &found, &action).await };

    // Instances start and stop without a quorum, so waiting for one would only delay them.
    operations.spawn(task, |_| quorum_wait::since(None, work))
}

/// Starts an instance that a request has created or renamed.
pub async fn start_new(ctx: &Context, who: &Caller, id: InstanceId) -> Result<()> {
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    run(ctx, who, &found, &Action::Start).await
}

/// Returns what is locked during a clean stop that a client has requested, which may have no time limit.
pub(super) fn clean_stop_lock(id: InstanceId) -> Object {
    Object::named("clean stop of instance", &id.to_string())
}

/// Kills an instance that the caller has not locked. Unlike [`stop`], this does not wait for a clean stop in progress.
pub(super) async fn kill(ctx: &Context, who: &Caller, found: &Expanded) -> Result<()> {
    change(ctx, who, found, &Action::Stop(Stop::Forced)).await
}

/// A change of the power state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Start,
    Stop(Stop),
    Restart(Stop),
    Freeze,
    Unfreeze,
}

/// How an instance is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// Its first process is asked to end, and has this time for it.
    Clean(Option<Duration>),
    Forced,
}

impl Action {
    pub(super) fn parse(request: &InstanceStatePut) -> Result<Self> {
        if request.stateful {
            return Err(Error::invalid("Saving the state of running instances is not supported"));
        }
        // Clients send 0 for no limit when they act on several instances, as well as a negative number.
        let limit = u64::try_from(request.timeout).ok().filter(|seconds| *seconds > 0);
        let stop = match request.force {
            true => Stop::Forced,
            false => Stop::Clean(limit.map(Duration::from_secs)),
        };
        match request.action.as_str() {
            "start" => Ok(Self::Start),
            "stop" => Ok(Self::Stop(stop)),
            "restart" => Ok(Self::Restart(stop)),
            "freeze" => Ok(Self::Freeze),
            "unfreeze" => Ok(Self::Unfreeze),
            other => Err(Error::invalid(format_args!("Unknown action: '{other}'"))),
        }
    }

    pub(super) fn description(self) -> &'static str {
        match self {
            Self::Start => "Starting instance",
            Self::Stop(_) => "Stopping instance",
            Self::Restart(_) => "Restarting instance",
            Self::Freeze => "Freezing instance",
            Self::Unfreeze => "Unfreezing instance",
        }
    }
}

/// Changes the state of an instance. Some have a snapshot taken when they start.
pub(super) async fn run(
    ctx: &Context,
    who: &Caller,
    found: &Expanded,
    action: &Action,
) -> Result<()> {
    change(ctx, who, found, action).await?;
    if matches!(action, Action::Start | Action::Restart(_)) {
        Box::pin(life_cycle::complete_start(ctx, who, found)).await?;
        snapshots::take_at_startup(ctx, found).await;
    }
    Ok(())
}

async fn change(ctx: &Context, who: &Caller, found: &Expanded, action: &Action) -> Result<()> {
    let id = found.row.id;
    if matches!(action, Action::Stop(_)) {
        autorestart::disarm(ctx, id);
    }

    let is_killed = *action == Action::Stop(Stop::Forced) && ctx.runtime().is_running(id);
    let _killing = ctx.jobs.lock(is_killed.then(|| watch::kill_lock(id))).await;
    if is_killed {
        require_here(ctx, id, &found.row.project).await?;
        // A clean stop holds the lock for as long as the container takes.
        halt(ctx, id, Stop::Forced).await?;
    }
    let _locked = match lock_here(ctx, &found.row).await {
        // An ephemeral instance may have been deleted since it was killed.
        Err(error) if is_killed && found.row.ephemeral && error.kind == Kind::NotFound => {
            return Ok(());
        }
        locked => locked?,
    };
    let is_clean = matches!(action, Action::Stop(Stop::Clean(_)) | Action::Restart(Stop::Clean(_)));
    let _stopping = ctx.jobs.lock(is_clean.then(|| clean_stop_lock(id))).await;
    let event = match action {
        Action::Stop(_) if is_killed && !ctx.runtime().is_running(id) => {
            ephemeral::end(ctx, id).await?;
            stay_stopped(ctx, id).await?;
            "instance-stopped"
        }
        Action::Stop(_) if !ctx.runtime().is_running(id) && outages::cause(ctx, id).is_some() => {
            stay_stopped(ctx, id).await?;
            "instance-stopped"
        }
        Action::Start => {
            start(ctx, id).await?;
            "instance-started"
        }
        Action::Stop(how) => {
            stop(ctx, id, *how).await?;
            ephemeral::end(ctx, id).await?;
            if *how == Stop::Forced { "instance-stopped" } else { "instance-shutdown" }
        }
        Action::Restart(how) => {
            Box::pin(restart(ctx, id, *how)).await?;
            "instance-restarted"
        }
        Action::Freeze => {
            let _excluded = pause::exclude(ctx, id).await;
            require_running(ctx, id, "The container isn't running")?;
            if ctx.runtime().is_frozen(id) {
                return Err(Error::invalid("The container is already frozen"));
            }
            control(ctx, id, Control::Freeze).await?;
            "instance-paused"
        }
        Action::Unfreeze => {
            require_running(ctx, id, "The container isn't running")?;
            if !ctx.runtime().is_frozen(id) {
                return Err(Error::invalid("The container is already running"));
            }

            let _excluded = pause::exclude(ctx, id).await;
            control(ctx, id, Control::Unfreeze).await?;
            "instance-resumed"
        }
    };
    let project = &found.row.project;
    let name = &found.row.name;
    ctx.events.lifecycle_in(project, event, instance_url(project, name), who, None);
    Ok(())
}

/// Records that a stopped instance has to stay so.
async fn stay_stopped(ctx: &Context, id: InstanceId) -> Result<()> {
    ctx.local.set_running(id, false).await?;
    outages::end(ctx, id)?;
    apply::remove_rules(ctx, id).await
}

/// Stops a locked instance for the other site, also if it only waits for a start.
pub(crate) async fn stop_for_good(ctx: &Context, id: InstanceId) -> Result<()> {
    autorestart::disarm(ctx, id);
    stop_in_time(ctx, id).await?;
    // An open session of SFTP would write after the last round.
    ctx.runtime().close_files(id).await;
    stay_stopped(ctx, id).await
}

async fn restart(ctx: &Context, id: InstanceId, how: Stop) -> Result<()> {
    require_running(ctx, id, "The instance is already stopped")?;
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    rehearsal::before_restart(ctx, &found).await?;

    stop(ctx, id, how).await?;
    start_again(ctx, id).await
}

/// Shortest time that an instance has to stop before it is killed, because it has to leave this host.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Time after which a move, rename or evacuation fails if its instance has not shut down, and must not be killed.
const SHUTDOWN_WAIT: Duration = Duration::from_secs(300);

/// Returns whether an instance is running or waits for a start, or was running when the host went down.
pub async fn is_active(ctx: &Context, id: InstanceId) -> Result<bool> {
    match ctx.runtime().is_running(id) {
        true => Ok(true),
        false if outages::is_retried(ctx, id) => Ok(true),
        false if ctx.runtime().ended(id) == Some(Ending::Stop) => Ok(false),
        false => ctx.local.is_running(id).await,
    }
}

/// Starts an instance that the caller has locked, with its present configuration.
pub async fn start(ctx: &Context, id: InstanceId) -> Result<()> {
    if ctx.runtime().is_running(id) {
        return Err(Error::because(Kind::Invalid, Reason::AlreadyRunning));
    }
    // Without a majority, this member may not know that the instance has moved.
    if ctx.jobs.is_unfinished(&place_lock(id)) {
        let text = "It is not certain yet whether the instance has moved to another member";
        return Err(Error::unavailable(text));
    }
    // An unfinished rebuild, restore or refresh ends first, because it would replace the files of the running instance.
    ctx.jobs.settle(ctx, files_lock(id)).await?;
    lease::admit(ctx, id).await?;
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    if found.row.node != ctx.node.id() {
        return Err(Error::not_found("Instance not found"));
    }
    ctx.db.read_local(|tx| standby::require_leader(tx, &found.row)).await?;
    if is_application(&found.config) {
        // A full disk must not prevent a start.
        let _ = ConsoleLog::mark_start(&records(&ctx.dir, id));
    }
    start_protection::check(&found.config).map_err(Error::invalid)?;
    exports::from_backup::require_complete(&found.row)?;
    if found.row.kind.has_block_disks() {
        Box::pin(mirror::before_start(ctx, id)).await?;
    }
    ephemeral::keep(ctx, id)?;
    autorestart::arm(ctx, id);
    let found = super::loopback_ports::before_start(ctx, found).await?;
    let found = addresses::refresh(ctx, found).await?;
    identities::check_start(ctx, &found).await?;
    Box::pin(super::rehearsal::require_no_ingress(ctx, &found)).await?;
    let devices = Vec::from_iter(found.devices.keys().cloned());
    let found = parents::resolve(ctx, found, &devices).await?;
    let found = Box::pin(super::neighbours::resolve_hosts(ctx, found)).await?;
    let found = Box::pin(provider::resolve(ctx, found)).await?;
    Box::pin(provider::end_dependents(ctx, id)).await?;
    require_root_disk(ctx, &found).await?;
    reconnect::volumes(ctx, &found).await?;
    recovery::require_no_successor(ctx, &found.row).await?;
    apply::grow_disk(ctx, &found).await;
    let (found, _volumes) = volumes::attach(ctx, found).await?;
    let on_host = tenancy::limited(ctx, &found).await?;
    ctx.runtime().prepare(&on_host).await.map_err(host_error)?;
    application::forget_exit(&on_host.volume).await.context("remove the last exit code")?;
    health::forget(ctx, id);

    // With this record, the next daemon completes an interrupted start or removes its rules.
    ctx.local.set_running(id, true).await?;
    let started = async {
        apply::prepare_networks(ctx, &on_host, &devices).await?;
        let _network = provider::lock_network(ctx, &found).await;
        ctx.runtime().start(&on_host).await.map_err(host_error)
    };
    if let Err(error) = started.await {
        // A container that could not be ended still needs its filters.
        if !ctx.runtime().is_running(id) {
            apply::remove_rules(ctx, id).await?;
        }
        ctx.local.set_running(id, false).await?;
        return Err(error);
    }
    health::begin(ctx, &found);
    ctx.tasks.wake(WITHDRAWALS);
    life_cycle::after_start(ctx, &found);
    watch::watch(ctx, id);
    dependencies::notify(ctx);
    outages::end(ctx, id)
}

/// Returns whether the daemon may start a locked instance without a request. An instance with
/// `security.protection.start`, or one that the other site runs, is recorded as stopped instead, so that it does not start
/// when that ends. An instance whose dependencies are not ready is recorded as waiting.
pub async fn admit_unattended(ctx: &Context, id: InstanceId) -> Result<bool> {
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    if ctx.runtime().is_running(id) {
        return Ok(true);
    }
    // The demotion has yet to learn that the instance ran.
    if standby::is_demoting(ctx, &found.row).await? {
        return Ok(false);
    }
    if !start_protection::is_on(&found.config) && standby::may_start(ctx, &found.row).await? {
        return Ok(!Box::pin(dependencies::must_wait(ctx, &found)).await?);
    }

    tracing::info!(instance = found.row.name, "An instance that may not start stays stopped");
    stay_stopped(ctx, id).await?;
    ctx.tasks.wake(GUARDING);
    Ok(false)
}

/// Returns whether the start of a locked instance after its move has to wait for its dependencies, and records that.
pub(super) async fn waits_after_move(ctx: &Context, id: InstanceId) -> Result<bool> {
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    Box::pin(dependencies::must_wait(ctx, &found)).await
}

/// Like [`start`], for an instance that was only stopped for a moment. After an error, the daemon keeps trying.
pub(super) async fn start_again(ctx: &Context, id: InstanceId) -> Result<()> {
    start(ctx, id).await.inspect_err(|error| {
        outages::record(ctx, id, Cause::FailedStart(error.chain()));
    })
}

/// Stops an instance that the caller has locked, and waits until all its processes have ended.
pub(super) async fn stop(ctx: &Context, id: InstanceId, how: Stop) -> Result<()> {
    require_running(ctx, id, "The instance is already stopped")?;
    record_stop(ctx, id, halt(ctx, id, how)).await
}

/// Stops an instance that the caller has locked, if it runs, and kills it after a time limit, which may be zero.
pub(super) async fn stop_or_kill(ctx: &Context, id: InstanceId, limit: Duration) -> Result<()> {
    match ctx.runtime().is_running(id) {
        false => Ok(()),
        true if limit.is_zero() => stop(ctx, id, Stop::Forced).await,
        true => record_stop(ctx, id, halt_in_time(ctx, id, limit)).await,
    }
}

/// Records that an instance is stopped on request, and then ends its container.
async fn record_stop(
    ctx: &Context,
    id: InstanceId,
    end: impl Future<Output = Result<()>>,
) -> Result<()> {
    ctx.local.set_running(id, false).await?;
    if let Err(error) = end.await {
        ctx.local.set_running(id, true).await?;
        return Err(error);
    }
    outages::end(ctx, id)?;
    // Another instance may use the names of its interfaces as soon as it has stopped.
    apply::remove_rules(ctx, id).await
}

/// Stops an instance that the caller has locked, if it runs, because it has to leave this host.
///
/// # Errors
/// It has not shut down in time. Only an application, or an instance with `boot.host_shutdown_timeout`, is killed then.
pub async fn stop_in_time(ctx: &Context, id: InstanceId) -> Result<()> {
    stop_within(ctx, id, SHUTDOWN_WAIT).await
}

/// Like [`stop_in_time`], with this time for an instance that must not be killed.
pub async fn stop_within(ctx: &Context, id: InstanceId, wait: Duration) -> Result<()> {
    if !ctx.runtime().is_running(id) {
        return Ok(());
    }

    let Expanded { row, config, .. } = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    let key = setting::instance::BOOT_HOST_SHUTDOWN_TIMEOUT;
    if config.contains_key(key.name) || is_application(&config) {
        let limit = Duration::from_secs(Effective::instance(&config).parsed(key));
        return record_stop(ctx, id, halt_in_time(ctx, id, limit.max(STOP_TIMEOUT))).await;
    }

    let shut_down = async {
        match halt(ctx, id, Stop::Clean(Some(wait))).await {
            Err(error) if ctx.runtime().is_running(id) => Err(error.prefix(format_args!(
                "Instance \"{}\" has not shut down; stop it with \"lxc stop --force\", or set \"{}\" to have it \
                 killed after that many seconds",
                row.name, key.name
            ))),
            _ => Ok(()),
        }
    };
    record_stop(ctx, id, shut_down).await
}

/// Shuts a container down, and kills it after a time limit.
pub(super) async fn halt_in_time(ctx: &Context, id: InstanceId, limit: Duration) -> Result<()> {
    // The instance is not admitted again between the two attempts.
    let _withdrawn = withdrawal::before_stop(ctx, &[id]).await;
    if !ctx.runtime().is_running(id) {
        return Ok(());
    }

    match halt(ctx, id, Stop::Clean(Some(limit))).await {
        Err(_) => halt(ctx, id, Stop::Forced).await,
        ended => ended,
    }
}

/// Time after which the request to shut down is repeated.
const HALT_INTERVAL: Duration = Duration::from_secs(3);

/// Ends a container, after its running requests. All planned stops pass this function.
pub(super) async fn halt(ctx: &Context, id: InstanceId, how: Stop) -> Result<()> {
    let mut ended = ctx.runtime().end(id).map_err(control_error)?;
    let _withdrawn = withdrawal::before_stop(ctx, &[id]).await;
    match how {
        // The container has ended while its requests were awaited.
        _ if !ctx.runtime().is_running(id) => {}
        Stop::Forced => control(ctx, id, Control::Kill).await?,
        Stop::Clean(limit) => {
            Box::pin(life_cycle::before_stop(ctx, id, limit)).await;
            let _excluded = within(how, pause::exclude(ctx, id)).await?;
            if ctx.runtime().is_frozen(id) {
                control(ctx, id, Control::Unfreeze).await?;
            }
            control(ctx, id, Control::Halt).await?;
        }
    }

    let ended = async {
        loop {
            match timeout(HALT_INTERVAL, &mut ended).await {
                Ok(ended) => return ended,
                Err(_) => ctx.runtime().control(id, Control::HaltAgain).await?,
            }
        }
    };
    within(how, ended).await?.map_err(control_error)
}

/// Waits for a step of a stop until its time limit.
async fn within<T>(how: Stop, step: impl Future<Output = T>) -> Result<T> {
    let Stop::Clean(Some(limit)) = how else { return Ok(step.await) };
    let text =
        "Failed shutting down instance, status is \"Running\": shutting down the container failed";
    timeout(limit, step).await.map_err(|_| Error::unavailable(text))
}

fn require_running(ctx: &Context, id: InstanceId, otherwise: &str) -> Result<()> {
    if ctx.runtime().is_running(id) { Ok(()) } else { Err(Error::invalid(otherwise)) }
}
