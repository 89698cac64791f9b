//! Starting, stopping and pausing instances.

use super::relocate::place_lock;
use super::{
    addresses, apply, available_pool, ephemeral, identities, lock_here, on_host, parents, recovery,
    snapshots, task, watch,
};
use crate::access::Caller;
use crate::app::data::dates;
use crate::app::data::pause::{blocking, control_error};
use crate::app::model::errors::host_error;
use crate::app::model::expand::{self, Expanded};
use crate::app::model::names::instance_url;
use crate::app::volumes;
use crate::context::Context;
use crate::db::tables::instances;
use crate::error::{Error, Kind, Result};
use crate::operations::NewOperation;
use base::id::InstanceId;
use host::instance::{self, Container, Running, end_of, host_names};
use shared_api::instances::InstanceStatePut;
use shared_api::operations::Operation;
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
    let (ctx, who) = (ctx.clone(), who.clone());
    let operations = ctx.operations.clone();
    operations.spawn(task, move |_| async move { run(&ctx, &who, &found, &action).await })
}

/// Changes the power state of all instances of a project on this member that can take the action.
pub async fn change_all(
    ctx: &Context,
    who: &Caller,
    project: &str,
    request: InstanceStatePut,
) -> Result<Operation> {
    let action = Action::parse(&request)?;
    let node = ctx.node.id();
    let found = ctx.db.read_local(|tx| {
        let rows = instances::list(tx, Some(project))?;
        expand::expand_all(tx, rows.into_iter().filter(|row| row.node == node).collect())
    });
    let found = found.await?;
    let urls = found.iter().map(|one| instance_url(&one.row.project, &one.row.name)).collect();
    let task = NewOperation {
        description: action.description().to_owned(),
        resources: [("instances".to_owned(), urls)].into(),
        project: Some(project.to_owned()),
        may_cancel: false,
    };
    let (ctx, who) = (ctx.clone(), who.clone());
    let operations = ctx.operations.clone();
    operations.spawn(task, move |_| async move {
        for one in &found {
            match run(&ctx, &who, one, &action).await {
                // It is in the wanted state already.
                Err(error) if error.kind == Kind::Invalid => {}
                done => done.map_err(|error| error.prefix(&one.row.name))?,
            }
        }
        Ok(())
    })
}

/// A change of the power state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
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
    fn parse(request: &InstanceStatePut) -> Result<Self> {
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

    fn description(self) -> &'static str {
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
async fn run(ctx: &Context, who: &Caller, found: &Expanded, action: &Action) -> Result<()> {
    change(ctx, who, found, action).await?;
    if matches!(action, Action::Start) && dates::schedule(&found.config).at_startup {
        snapshots::take_scheduled(ctx, found).await;
    }
    Ok(())
}

async fn change(ctx: &Context, who: &Caller, found: &Expanded, action: &Action) -> Result<()> {
    let id = found.row.id;
    let container = instance::container(&ctx.dir, id);
    let mut is_killed = false;
    if let (Action::Stop(Stop::Forced), Some(running)) = (action, container.running()) {
        // A clean stop holds the lock for as long as the container takes.
        halt(container.clone(), &running, Stop::Forced).await?;
        is_killed = true;
    }
    let _locked = match lock_here(ctx, id).await {
        // An ephemeral instance may have been deleted since it was killed.
        Err(error) if is_killed && found.row.ephemeral && error.kind == Kind::NotFound => {
            return Ok(());
        }
        locked => locked?,
    };
    let event = match action {
        Action::Stop(_) if is_killed && container.running().is_none() => {
            ephemeral::end(ctx, id).await?;
            ctx.local.set_running(id, false).await?;
            apply::remove_rules(ctx, id).await?;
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
            stop(ctx, id, *how).await?;
            start(ctx, id).await?;
            "instance-restarted"
        }
        Action::Freeze => {
            running(&container, "The container isn't running")?;
            if container.is_frozen() {
                return Err(Error::invalid("The container is already frozen"));
            }
            blocking(container, Container::freeze).await?;
            "instance-paused"
        }
        Action::Unfreeze => {
            running(&container, "The container isn't running")?;
            if !container.is_frozen() {
                return Err(Error::invalid("The container is already running"));
            }
            blocking(container, Container::unfreeze).await?;
            "instance-resumed"
        }
    };
    let (project, name) = (&found.row.project, &found.row.name);
    ctx.events.lifecycle_in(project, event, instance_url(project, name), who, None);
    Ok(())
}

/// The error for the start of a running instance.
pub(super) const ALREADY_RUNNING: &str = "The instance is already running";
/// Time that a running instance has to stop before it is moved or its host is evacuated.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns whether an instance is running, or was when the host went down.
pub(in crate::app) async fn is_active(ctx: &Context, id: InstanceId) -> Result<bool> {
    let container = instance::container(&ctx.dir, id);
    match container.running() {
        Some(_) => Ok(true),
        None if container.ended().is_some() => Ok(false),
        None => ctx.local.is_running(id).await,
    }
}

/// Starts an instance that the caller has locked, with its present configuration.
pub(in crate::app) async fn start(ctx: &Context, id: InstanceId) -> Result<()> {
    if instance::container(&ctx.dir, id).running().is_some() {
        return Err(Error::invalid(ALREADY_RUNNING));
    }
    // Without a majority, this member may not know that the instance has moved.
    if ctx.jobs.is_unfinished(&place_lock(id)) {
        let text = "It is not certain yet whether the instance has moved to another member";
        return Err(Error::unavailable(text));
    }
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    ephemeral::keep(ctx, id)?;
    let found = addresses::refresh(ctx, found).await?;
    identities::check_start(ctx, &found).await?;
    let found = parents::resolve(ctx, found).await?;
    available_pool(ctx, &found).await?;
    recovery::require_no_successor(ctx, &found.row).await?;
    let (found, _volumes) = volumes::attach(ctx, found).await?;
    let on_host = on_host(ctx, &found)?;
    let container = instance::container(&ctx.dir, id);
    ctx.files.close(id).await;
    let applied = instance::apply_templates(&on_host, &container, &ctx.files).await;
    applied.map_err(|error| host_error(&error))?;
    host_names::wait_for_removal(&container, id).await;
    // With this record, the next daemon completes an interrupted start or removes its rules.
    ctx.local.set_running(id, true).await?;
    let started = async {
        apply::prepare_networks(ctx, &on_host).await?;
        instance::start(&ctx.dir, &on_host).await.map_err(|error| host_error(&error))
    };
    let running = match started.await {
        Ok(running) => running,
        Err(error) => {
            // A container that has started too late still needs its filters.
            if container.running().is_none() {
                apply::remove_rules(ctx, id).await?;
            }
            ctx.local.set_running(id, false).await?;
            return Err(error);
        }
    };
    watch::watch(ctx, id, running);
    Ok(())
}

/// Stops an instance that the caller has locked, and waits until all its processes have ended.
pub(super) async fn stop(ctx: &Context, id: InstanceId, how: Stop) -> Result<()> {
    let container = instance::container(&ctx.dir, id);
    let found = running(&container, "The instance is already stopped")?;
    ctx.local.set_running(id, false).await?;
    if let Err(error) = halt(container.clone(), &found, how).await {
        ctx.local.set_running(id, true).await?;
        return Err(error);
    }
    // Another instance may use the names of its interfaces as soon as it has stopped.
    apply::remove_rules(ctx, id).await
}

/// Stops an instance that the caller has locked, if it runs, because it has to leave this host. It is killed if it does not stop in time.
pub(in crate::app) async fn stop_in_time(ctx: &Context, id: InstanceId) -> Result<()> {
    if stop(ctx, id, Stop::Clean(Some(STOP_TIMEOUT))).await.is_ok() {
        return Ok(());
    }
    match instance::container(&ctx.dir, id).running() {
        Some(_) => stop(ctx, id, Stop::Forced).await,
        None => Ok(()),
    }
}

/// Ends a container.
pub(super) async fn halt(container: Container, running: &Running, how: Stop) -> Result<()> {
    let ended = end_of(running).map_err(control_error)?;
    if container.is_frozen() {
        blocking(container.clone(), Container::unfreeze).await?;
    }
    let limit = match how {
        Stop::Forced => {
            container.kill().map_err(control_error)?;
            None
        }
        Stop::Clean(limit) => {
            container.halt().map_err(control_error)?;
            limit
        }
    };
    let ended = match limit {
        Some(limit) => timeout(limit, ended).await.map_err(|_| {
            let text = "Failed shutting down instance, status is \"Running\": shutting down the container failed";
            Error::new(Kind::Unavailable, text)
        })?,
        None => ended.await,
    };
    ended.map_err(control_error)
}

fn running(container: &Container, otherwise: &str) -> Result<Running> {
    container.running().ok_or_else(|| Error::invalid(otherwise))
}
