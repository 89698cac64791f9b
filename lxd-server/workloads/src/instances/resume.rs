//! Instances when the daemon starts, and when the host shuts down.

use super::outages::{self, Cause};
use super::state::{self, Stop};
use super::{apply, autorestart, delete, dependencies, ports, unlisted, watch};
use crate::replicas::{lease, scope};
use base::id::InstanceId;
use futures::StreamExt;
use futures::stream;
use host::instance::{ConsoleLog, Mark};
use host::{instance, network};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::{self, State};
use lxd_member::db::tables::members;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::history::Entry;
use lxd_member::tasks::{LastRun, Task};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{instance_lock, place_lock};
use lxd_resources::model::names::instance_url;
use lxd_resources::model::{member, protect};
use lxd_resources::pools::mounted_pool;
use shared_api::config::{Effective, Setting, device, is_true, setting};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::{self, DirEntry};
use std::future::pending;
use std::io;
use std::time::Duration;

/// Containers that are started or stopped at the same time.
pub(super) const AT_ONCE: usize = 4;
/// Time for which a starting daemon waits for a quorum before it starts instances, if some have replicas.
const CATCH_UP: Duration = Duration::from_secs(5);
/// Pause after which an instance that waits for its dependencies is examined again, if a job or the lease was in the way.
const BLOCKED_PAUSE: Duration = Duration::from_millis(50);
/// The record that a container is stopped because the host shuts down.
const SHUTDOWN: &str = "host-shutdown";

/// The time of a start without a client.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// `boot.autostart` also starts instances that were stopped.
    Boot,
    Later,
}

/// Watches the containers that run, cleans up after those that ended while the daemon was down, and starts those that ran
/// when the host went down.
pub async fn resume(ctx: &Context) {
    catch_up(ctx).await;
    let all = stored(ctx).await;
    unlisted::find(ctx, &all).await;

    let resumed = stream::iter(all).map(async |instance| {
        let resumed = match instance.row.state {
            State::Ready => resume_one(ctx, &instance).await,
            State::Creating | State::Deleting => {
                delete::complete(ctx, &instance.row).await.and(Ok(false))
            }
        };
        let must_start = resumed.unwrap_or_else(|error| {
            report(&instance, &error);
            false
        });
        must_start.then_some(instance)
    });
    let stopped: Vec<_> = resumed.buffer_unordered(AT_ONCE).collect().await;
    if is_evacuated(ctx).await {
        // The instances start when the member is restored.
        return;
    }
    start_in_order(ctx, stopped.into_iter().flatten().collect(), Occasion::Boot).await;
}

/// Gives this member a short time to learn of failovers, if it has instances with replicas.
async fn catch_up(ctx: &Context) {
    if let Err(error) = lease::hold_back(ctx).await {
        // Each start repeats the call, and fails with it.
        tracing::warn!("The protected instances could not be read: {}", error.chain());
    }

    let renewed = async {
        while scope::own(ctx).await.is_ok_and(|own| !own.is_empty())
            && lease::renew(ctx).await.is_err()
        {
            tokio::time::sleep(CATCH_UP / 50).await;
        }
    };
    if tokio::time::timeout(CATCH_UP, renewed).await.is_err() {
        tracing::warn!("Instances with replicas only start when this member has a quorum");
    }
}

async fn start_in_order(ctx: &Context, all: Vec<Expanded>, occasion: Occasion) {
    for group in by_priority(all) {
        let delay =
            |instance: &Expanded| seconds(instance, setting::instance::BOOT_AUTOSTART_DELAY);
        let has_delay = group.iter().any(|instance| !delay(instance).is_zero());
        let at_once = if has_delay { 1 } else { AT_ONCE };
        let each = stream::iter(group);
        each.for_each_concurrent(at_once, async |instance| {
            if start(ctx, &instance, occasion).await {
                tokio::time::sleep(delay(&instance)).await;
            }
        })
        .await;
    }
}

/// The task that starts protected instances that should run: after the return of the lease, and after a takeover whose
/// outcome was unknown at first.
pub struct GuardedStarts;

impl Task<Context> for GuardedStarts {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(10));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let mut all = Vec::new();
        for instance in scope::own(ctx).await?.iter().map(|scope| &scope.instance) {
            let id = instance.row.id;
            let is_due = !ctx.runtime().is_running(id)
                && may_start(ctx, id)
                && !outages::is_retried(ctx, id);
            if is_due && state::is_active(ctx, id).await? {
                all.push(instance.clone());
            }
        }
        if !all.is_empty() && !is_evacuated(ctx).await {
            start_in_order(ctx, all, Occasion::Later).await;
        }
        Ok(())
    }
}

/// Returns whether a marked instance has been stopped by its guard or with its host, and not from inside.
pub(super) fn is_interrupted(ctx: &Context, id: InstanceId) -> bool {
    !ctx.runtime().is_running(id)
        && ctx.runtime().ended(id).is_none()
        && ctx.runtime().mark(id).is_some()
}

async fn is_evacuated(ctx: &Context) -> bool {
    member::own(ctx).await.is_ok_and(|own| own.state == members::State::Evacuated)
}

/// Returns whether the pools of all disks of an instance are available, and OVN if its interfaces need that.
async fn can_start(ctx: &Context, instance: &Expanded) -> bool {
    for (_, pool) in Vec::from_iter(device::pools(&instance.devices)) {
        if !matches!(mounted_pool(ctx, pool).await, Ok(Some(_))) {
            return false;
        }
    }
    ports::are_available(ctx, instance).await
}

/// The task that repeats failed starts, restarts instances, and starts those whose dependencies are ready. An instance whose
/// storage pools or OVN are missing waits for them.
#[derive(Default)]
pub struct LateStarts {
    /// Whether the last run could not examine the dependencies of a waiting instance.
    is_blocked: bool,
}

impl Task<Context> for LateStarts {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(5));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        unlisted::schedule(ctx).await;

        self.is_blocked = false;
        let due = outages::due(ctx);
        if due.is_empty() || is_evacuated(ctx).await {
            return Ok(());
        }

        let mut all = Vec::new();
        for id in due {
            if !may_start(ctx, id) {
                self.is_blocked |= outages::waiting(ctx, id).is_some();
                continue;
            }

            // The instance may just have been deleted.
            let Ok(one) = ctx.db.read_local(|tx| expand::by_id(tx, id)).await else { continue };
            if one.row.node == ctx.node.id() && can_start(ctx, &one).await {
                all.push(one);
            }
        }
        start_in_order(ctx, all, Occasion::Later).await;
        Ok(())
    }

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        if self.is_blocked { tokio::time::sleep(BLOCKED_PAUSE).await } else { pending().await }
    }
}

/// Returns whether neither the lease nor a job prevents the start of an instance.
fn may_start(ctx: &Context, id: InstanceId) -> bool {
    ctx.runtime().mark(id).is_none_or(|mark| mark == Mark::Guarded && lease::is_held(ctx))
        && !lease::is_held_back(ctx, id)
        && !ctx.jobs.is_locked(&instance_lock(id))
        && !ctx.jobs.is_unfinished(&place_lock(id))
}

/// Locks and starts an instance that should run, and returns whether it has started.
async fn start(ctx: &Context, instance: &Expanded, occasion: Occasion) -> bool {
    let id = instance.row.id;
    let _locked = ctx.jobs.lock([instance_lock(id)]).await;

    autorestart::follow_key(ctx, instance);

    // A client may have stopped the instance in the meantime.
    let is_wanted = occasion == Occasion::Boot || state::is_active(ctx, id).await.unwrap_or(false);
    is_wanted && !ctx.stop.is_cancelled() && start_unattended(ctx, instance).await
}

/// Starts a locked instance without a client, and returns whether it has started. A failure is reported and retried. A
/// protected instance waits for the lease instead, and any instance for its dependencies. The call does not wait for either.
pub async fn start_unattended(ctx: &Context, instance: &Expanded) -> bool {
    let id = instance.row.id;
    // The start repeats the check, and reports its errors.
    if !state::admit_unattended(ctx, id).await.unwrap_or(true) {
        return false;
    }

    let started = async {
        ports::require_no_outage(ctx, instance).await?;
        state::start(ctx, id).await
    };
    let source = instance_url(&instance.row.project, &instance.row.name);
    let Err(error) = started.await else {
        ctx.events.record(Entry::new("instance-started", source, &Caller::Daemon));
        return true;
    };

    match ctx.runtime().mark(id) {
        Some(Mark::Revoked) => {}
        // A client may have started the instance. If the record stays, the next daemon deletes it.
        _ if ctx.runtime().is_running(id) => drop(outages::end(ctx, id)),
        // If this fails, the instance keeps its former record.
        Some(Mark::Guarded) if !lease::is_held(ctx) => drop(ctx.local.set_running(id, true).await),
        None if lease::is_held_back(ctx, id) => drop(ctx.local.set_running(id, true).await),
        _ => {
            if outages::record(ctx, id, Cause::FailedStart(error.chain())) {
                report(instance, &error);

                let entry = Entry::new("operation-failed", source, &Caller::Daemon);
                ctx.events.record(entry.detail("Starting instance").error(&error.message));
            }
            if !can_start(ctx, instance).await {
                outages::skip_delay(ctx, id);
            }
        }
    }
    false
}

/// Resumes an instance, and returns whether it must be started.
async fn resume_one(ctx: &Context, instance: &Expanded) -> Result<bool> {
    let id = instance.row.id;
    let shutdown = instance::records(&ctx.dir, id).join(SHUTDOWN);
    if shutdown.exists() && ctx.runtime().is_running(id) {
        // The end of the container would otherwise count as a shutdown from inside.
        tracing::warn!(instance = instance.row.name, "Completing an interrupted shutdown");
        let _locked = ctx.jobs.lock([instance_lock(id)]).await;
        stop_one(ctx, instance).await?;
    }
    if ctx.runtime().is_running(id) {
        watch::watch(ctx, id);
        // The daemon may have been killed before it had applied a change.
        let _locked = ctx.jobs.lock([instance_lock(id)]).await;
        outages::end(ctx, id)?;
        return match apply::apply(ctx, id, None).await {
            // The next start of the instance applies all changes.
            Err(error) if is_ending(ctx, id) => {
                let name = &instance.row.name;
                tracing::warn!(
                    instance = name,
                    "An ending instance was not updated: {}",
                    error.chain()
                );
                Ok(false)
            }
            applied => applied.and(Ok(false)),
        };
    }
    if shutdown.exists() {
        // The daemon was killed while it stopped the containers.
        delete_records(ctx, id)?;
    }

    outages::load(ctx, id);
    let is_retried = outages::is_retried(ctx, id);
    // Only a container that has stopped while the host was up leaves this record.
    if ctx.runtime().ended(id).is_some() && !is_retried {
        return watch::clean_up(ctx, id).await.and(Ok(false));
    }
    starts_with_host(ctx, instance).await
}

/// Returns whether a container has ended, or is about to end with the lease of the previous daemon.
fn is_ending(ctx: &Context, id: InstanceId) -> bool {
    !ctx.runtime().is_running(id) || ctx.runtime().mark(id).is_some() && !lease::is_held(ctx)
}

/// Returns whether a stopped instance has to start after the boot of its host.
pub(super) async fn starts_with_host(ctx: &Context, instance: &Expanded) -> Result<bool> {
    let id = instance.row.id;
    match instance.config.get("boot.autostart").filter(|value| !value.is_empty()) {
        Some(value) if is_true(value) => Ok(true),
        // The instance must not count as running.
        Some(_) => ctx.local.set_running(id, false).await.and(outages::end(ctx, id)).and(Ok(false)),
        None => state::is_active(ctx, id).await,
    }
}

/// Stops the selected containers of this host because it shuts down. They start with it again.
pub async fn stop_all(ctx: &Context, is_selected: impl Fn(InstanceId) -> bool) {
    let mut all = stored(ctx).await;
    all.retain(|instance| is_selected(instance.row.id));
    for group in dependencies::stop_order(all) {
        let each = stream::iter(group);
        each.for_each_concurrent(None, async |instance| {
            if let Err(error) = stop_one(ctx, &instance).await {
                let name = &instance.row.name;
                tracing::warn!(instance = name, "An instance is still running: {}", error.chain());
            }
            // The file helpers of the instance would keep the storage pool mounted.
            ctx.runtime().close_files(instance.row.id).await;
        })
        .await;
    }
}

/// Returns the instances of this member.
pub(super) async fn stored(ctx: &Context) -> Vec<Expanded> {
    let node = ctx.node.id();
    let all = ctx.db.read_local(|tx| {
        let rows = instances::on_member(tx, node)?;
        let mut all = expand::expand_all(tx, rows)?;
        protect::apply(tx, &mut all).map(|()| all)
    });
    all.await.unwrap_or_else(|error| {
        tracing::error!("The instances could not be read: {}", error.chain());
        Vec::new()
    })
}

/// Groups instances by the priority of their start, highest first.
pub(super) fn by_priority(all: Vec<Expanded>) -> impl Iterator<Item = Vec<Expanded>> {
    let key = setting::instance::BOOT_AUTOSTART_PRIORITY;
    let mut groups: BTreeMap<Reverse<i64>, Vec<Expanded>> = BTreeMap::new();
    for instance in all {
        groups
            .entry(Reverse(Effective::instance(&instance.config).parsed(key)))
            .or_default()
            .push(instance);
    }
    groups.into_values()
}

fn seconds(instance: &Expanded, key: Setting<u64>) -> Duration {
    Duration::from_secs(Effective::instance(&instance.config).parsed(key))
}

fn report(instance: &Expanded, error: &Error) {
    let name = &instance.row.name;
    tracing::error!(instance = name, "An instance could not be restored: {}", error.chain());
}

async fn stop_one(ctx: &Context, instance: &Expanded) -> Result<()> {
    let id = instance.row.id;
    let timeout = seconds(instance, setting::instance::BOOT_HOST_SHUTDOWN_TIMEOUT);
    if !ctx.runtime().is_running(id) {
        return Ok(());
    }
    fs::write(instance::records(&ctx.dir, id).join(SHUTDOWN), "")
        .context("record the shutdown of the host")?;
    state::halt_in_time(ctx, id, timeout).await?;
    apply::remove_rules(ctx, id).await?;
    delete_records(ctx, id)
}

/// Deletes the records of a stopped container, except for its log. Without them it counts as running when the host went
/// down.
fn delete_records(ctx: &Context, id: InstanceId) -> Result<()> {
    let delete = |entry: io::Result<DirEntry>| {
        let entry = entry?;
        match entry.file_name().to_str() {
            Some(name) if ConsoleLog::has_file(name) => Ok(()),
            _ if entry.file_type()?.is_dir() => fs::remove_dir_all(entry.path()),
            _ => fs::remove_file(entry.path()),
        }
    };
    let entries = fs::read_dir(instance::records(&ctx.dir, id));
    entries
        .and_then(|mut all| all.try_for_each(delete))
        .context("delete the records of a container")
}

/// Ends all containers of this host and deletes their records, because this server leaves its cluster.
pub async fn remove_all(ctx: &Context) -> Result<()> {
    let records = fs::read_dir(ctx.dir.join("run")).context("read the containers")?;
    for record in records.flatten() {
        let Some(id) = record.file_name().to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        let _killing = ctx.jobs.lock([watch::kill_lock(id)]).await;
        if ctx.runtime().is_running(id) {
            state::halt(ctx, id, Stop::Forced).await?;
        }
        apply::remove_rules(ctx, id).await?;
        network::remove_leases(&ctx.dir, id).map_err(host_error)?;
        outages::end(ctx, id)?;
        ctx.local.forget_instance(id).await?;
        fs::remove_dir_all(record.path()).context("delete the records of a container")?;
    }
    Ok(())
}
