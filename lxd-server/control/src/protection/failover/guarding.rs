//! Keeps the guard of this host and the reports in the database in step with the protected instances.
//!
//! A *mark* on the host makes the guard end an instance with the lease, and a *report* tells the leader about it. An
//! instance is marked before a report says so, and until a report says otherwise, so the leader can rely on the reports.

use base::id::{InstanceId, MemberId};
use base::limits::LAST_ROUNDS_TIMEOUT;
use futures::FutureExt;
use host::instance::Mark;
use lxd_member::context::Context;
use lxd_member::db::tables::reports::{self, Report};
use lxd_member::db::tables::{failovers, instances};
use lxd_member::db::{Changes, Tx, new_id};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::{Locked, Object};
use lxd_member::tasks::{GUARDED_STARTS, LastRun, Task};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_workloads::instances::{self as app_instances, state};
use lxd_workloads::replicas::scope::{self, Scope};
use lxd_workloads::replicas::{lease, replicate_now};
use std::time::Duration;
use tokio::time::timeout;

/// Shortest time between two runs for changes of the database.
const PAUSE: Duration = Duration::from_secs(1);

/// Locked while marks and reports change.
const GUARDING: Object = Object::only("the reports on protected instances");

/// The task that guards and releases the instances of this member.
pub struct Guarding(Changes);

impl Guarding {
    pub fn new(ctx: &Context) -> Self {
        Self(ctx.db.changes())
    }
}

/// A report that this member is about to replace.
struct Change {
    id: InstanceId,
    old: Option<Report>,
    new: Report,
}

impl Task<Context> for Guarding {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(5));
    const RETRY: Option<Duration> = Some(PAUSE);

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        tokio::time::sleep(PAUSE).await;
        self.0.next().await;
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        self.0.follow(reconcile(ctx).boxed()).await
    }
}

/// Ends automatic failovers until the next daemon has started, so that its instances outlast a restart of any length.
pub async fn suspend(ctx: &Context) -> Result<()> {
    let _locked = ctx.jobs.lock([GUARDING]).await;
    let node = ctx.node.id();
    let version = new_id();
    let mut guarded = lease::guarded(ctx);
    guarded.retain(|id| !ctx.jobs.is_locked(&surrender_lock(*id)));
    if guarded.is_empty() {
        return Ok(());
    }

    let unguard = |tx: &mut Tx<'_>| {
        let mut free = Vec::new();
        for &id in &guarded {
            // Another instance may be about to be taken over by this member.
            if instances::is_on_member(tx, id, node)? {
                free.extend(unguard(tx, id, node, version)?);
            }
        }
        Ok(free)
    };

    for id in ctx.db.write_idempotent(unguard).await? {
        set_mark(ctx, id, None).await?;
    }
    Ok(())
}

/// Stops the guarded instances and sends their last changes, because the host shuts down. They then fail over without loss.
pub async fn hand_over(ctx: &Context) {
    let guarded = lease::guarded(ctx);
    if guarded.is_empty() {
        return;
    }

    let handed = async {
        app_instances::stop_all(ctx, |id| guarded.contains(&id)).await;
        timeout(LAST_ROUNDS_TIMEOUT, replicate_now(ctx, |id| guarded.contains(&id)))
            .await
            .context("send them in time")?
    };
    let handed: Result<()> = tokio::select! {
        handed = handed => handed,
        never = lease::keep(ctx) => never,
    };
    if let Err(error) = handed {
        tracing::warn!("Replicas lack the last changes of their instances: {}", error.chain());
    }

    lease::give_up(ctx).await;
}

/// Keeps the task and a stopping daemon from changing the marks and the reports of instances.
pub(crate) async fn lock_reports(ctx: &Context, ids: &[InstanceId]) -> Locked {
    let locked = ctx.jobs.lock(Vec::from_iter(ids.iter().copied().map(surrender_lock))).await;
    // Work that has not seen the lock ends first.
    drop(ctx.jobs.lock([GUARDING]).await);
    locked
}

/// Ends an instance of this member, and reports that it stays stopped while its report has this version. `is_running`
/// says whether it starts on the member that takes over. The caller has used [`lock_reports`].
pub(crate) async fn revoke(
    ctx: &Context,
    id: InstanceId,
    is_running: bool,
    version: i64,
) -> Result<()> {
    lease::revoke(ctx, vec![id]).await?;

    let node = ctx.node.id();
    let old = ctx.db.read(|tx| reports::get(tx, id)).await?;
    let new = Report { is_running, version, ..old.unwrap_or_default() };
    let written = ctx.db.write_idempotent(|tx| {
        // After an error, this write can still take effect. It must not overtake a later release.
        let present = reports::get(tx, id)?;
        if !instances::is_on_member(tx, id, node)? || present != old && present != Some(new) {
            return Err(Error::conflict("The instance was changed in the meantime"));
        }
        reports::store(tx, id, new)
    });
    written.await
}

pub(crate) async fn set_mark(ctx: &Context, id: InstanceId, mark: Option<Mark>) -> Result<()> {
    ctx.runtime().set_mark(id, mark).await.context("change the guard of an instance")
}

/// Corrects the marks and the reports of all instances of this member.
async fn reconcile(ctx: &Context) -> Result<()> {
    let _locked = ctx.jobs.lock([GUARDING]).await;
    if ctx.stop.is_cancelled() {
        return Ok(());
    }

    let scopes = scope::own(ctx).await?;
    let marks = ctx.runtime().marks();
    let mut changes = Vec::new();
    for scope in scopes.iter() {
        changes.extend(change(ctx, scope, marks.get(&scope.id()).copied()).await?);
    }
    let mut result = report(ctx, &changes).await;

    // A release writes its own report before it removes the mark, so it is safe after a failed report.
    for (id, mark) in marks {
        let is_guarded = |scope: &Scope| scope.id() == id && scope.needs_guard();
        if mark == Mark::Revoked || !scopes.iter().any(is_guarded) {
            result = result.and(release_unused(ctx, id).await);
        }
    }
    result
}

/// Returns the new report on an instance, unless the present one and its mark are correct.
async fn change(ctx: &Context, scope: &Scope, mark: Option<Mark>) -> Result<Option<Change>> {
    let id = scope.id();
    let old = scope.report;
    let present = old.unwrap_or_default();
    if ctx.jobs.is_locked(&surrender_lock(id)) {
        return Ok(None);
    }

    // A restart or a move stops the instance only for a moment.
    let is_running = match state::is_active(ctx, id).await? {
        false if ctx.jobs.is_locked(&instance_lock(id)) => present.is_running,
        false if scope.has_failed_pool(ctx) => present.is_running,
        is_active => is_active,
    };
    let mut new = Report { is_running, ..present };
    new.is_guarded = scope.needs_guard_with(new);

    let is_correct = old == Some(new) && (mark.is_some() || !new.is_guarded);
    let is_due = !is_correct && mark != Some(Mark::Revoked);
    Ok(is_due.then(|| Change { id, old, new: Report { version: new_id(), ..new } }))
}

/// Puts instances under the guard as necessary, and then stores their reports.
async fn report(ctx: &Context, changes: &[Change]) -> Result<()> {
    if changes.is_empty() {
        return Ok(());
    }

    let guarded = Vec::from_iter(changes.iter().filter(|change| change.new.is_guarded));
    if !guarded.is_empty() {
        lease::renew(ctx).await?;
    }

    for Change { id, .. } in guarded {
        if ctx.runtime().mark(*id) != Some(Mark::Revoked) {
            set_mark(ctx, *id, Some(Mark::Guarded)).await?;
        }
    }
    let node = ctx.node.id();
    let written = ctx.db.write_idempotent(|tx| {
        for Change { id, old, new } in changes {
            // After an error, this write can still take effect. It must not overtake a later release.
            if instances::is_on_member(tx, *id, node)? && reports::get(tx, *id)? == *old {
                reports::store(tx, *id, *new)?;
            }
        }
        Ok(())
    });
    written.await
}

/// Removes the mark of an instance that needs none, unless a job is working on the instance.
async fn release_unused(ctx: &Context, id: InstanceId) -> Result<()> {
    let node = ctx.node.id();
    let version = new_id();
    if ctx.jobs.is_locked(&instance_lock(id))
        || ctx.jobs.is_locked(&surrender_lock(id))
        || ctx.db.read_local(|tx| failovers::is_pending(tx, id, node)).await?
    {
        return Ok(());
    }

    let _locked = ctx.jobs.lock([instance_lock(id)]).await;
    let is_guarded = ctx.runtime().mark(id) == Some(Mark::Guarded);
    let released = ctx.db.write_idempotent(|tx| {
        // The instance may just have been taken over by this member.
        let is_needed = is_guarded
            && instances::is_on_member(tx, id, node)?
            && scope::by_id(tx, id).is_ok_and(|scope| scope.needs_guard());
        if is_needed { Ok(None) } else { unguard(tx, id, node, version) }
    });

    if released.await?.is_some() {
        set_mark(ctx, id, None).await?;
        ctx.tasks.wake(GUARDED_STARTS);
    }
    Ok(())
}

/// Reports that the member `node` does not guard an instance. Returns `None` if its mark has to stay, because the instance
/// has failed over.
fn unguard(
    tx: &mut Tx<'_>,
    id: InstanceId,
    node: MemberId,
    version: i64,
) -> Result<Option<InstanceId>> {
    if instances::is_on_member(tx, id, node)? {
        let old = reports::get(tx, id)?.unwrap_or_default();
        reports::store(tx, id, Report { is_guarded: false, version, ..old })?;
    }
    Ok((!failovers::is_pending(tx, id, node)?).then_some(id))
}

/// Returns what is locked while the owner of an instance waits for a takeover.
fn surrender_lock(id: InstanceId) -> Object {
    Object::named("surrender of instance", &id.to_string())
}
