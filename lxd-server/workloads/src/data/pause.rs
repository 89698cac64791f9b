//! Pausing instances while their files are copied. Overlapping jobs share a pause, which lasts until the last one ends.

use super::file_leases::FileLeases;
use super::shared;
use base::id::InstanceId;
use base::limits::GUEST_FREEZE_TIMEOUT;
use futures::FutureExt;
use host::instance::{Control, Freeze, Machine};
use host::storage::Pool;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Locked, Object, Undo};
use lxd_resources::model::host_parts::OnHost;
use parking_lot::MutexGuard;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::{Arc, Weak};
use tokio::time::timeout;

/// The pause of an instance that jobs rely on.
pub(crate) struct Pause {
    /// The lock of [`exclude`], which these jobs hold together.
    users: Weak<Locked>,
    /// Whether a job has frozen the instance. Otherwise it is stopped, or a client has frozen it.
    is_temporary: bool,
}

/// Runs a step of a job while the processes of instances are paused. Files that change while they are copied would be
/// damaged or missing. The caller has locked the instances or their volumes, so that none of them starts.
///
/// The step can open the files of the instances in `pools` without waiting for a paused process.
pub async fn during<T>(
    ctx: &Context,
    job: &mut Job,
    ids: &[InstanceId],
    pools: &[Pool],
    step: impl Future<Output = Result<T>>,
) -> Result<T> {
    let mut leases = FileLeases::new(ctx, ids, pools);
    let shares = begin(ctx, job, ids, &mut leases).boxed().await?;

    let done = step.await;
    end(ctx, job, shares).boxed().await?;
    done
}

/// Like [`during`], after the guests of machines have frozen their file systems.
///
/// A guest without an agent is only paused, so its disks are as after a power failure.
pub async fn with_frozen_guests<T>(
    ctx: &Context,
    job: &mut Job,
    ids: &[InstanceId],
    pools: &[Pool],
    step: impl Future<Output = Result<T>>,
) -> Result<T> {
    let _freezes = freeze_guests(ctx, ids).boxed().await;
    during(ctx, job, ids, pools, step).await
}

/// The requests to freeze the file systems of guests, which are thawed when this is dropped.
pub struct Freezes {
    _requests: Vec<Freeze>,
    /// Whether a guest has an agent that has failed or not answered in time.
    pub has_failed: bool,
}

/// Freezes the guests in one order, because the requests for each take turns.
pub async fn freeze_guests(ctx: &Context, ids: &[InstanceId]) -> Freezes {
    let mut requests = Vec::new();
    let mut has_failed = false;
    for &id in BTreeSet::from_iter(ids) {
        let machine = Machine::new(ctx.runtime().as_ref(), id);
        if !machine.is_running() || is_indefinite(ctx, id) {
            continue;
        }

        // The supervisor of 0.4 rejects the request.
        let Ok(mut freeze) = machine.freeze().await else { continue };
        if timeout(GUEST_FREEZE_TIMEOUT, freeze.has_failed()).await.unwrap_or(true) {
            tracing::warn!(%id, "The guest has not frozen its file systems");
            has_failed = true;
        }
        requests.push(freeze);
    }
    Freezes { _requests: requests, has_failed }
}

/// Waits until no job relies on the pause of an instance, and keeps new ones waiting. Only then may the caller freeze or
/// resume it.
pub(crate) async fn exclude(ctx: &Context, id: InstanceId) -> Locked {
    ctx.jobs.lock([Object::named("processes of instance", &id.to_string())]).await
}

/// Returns whether an instance is frozen until a client resumes it.
pub fn is_indefinite(ctx: &Context, id: InstanceId) -> bool {
    let pauses = pauses(ctx);
    !pauses.get(&id).is_some_and(|pause| pause.is_temporary) && ctx.runtime().is_frozen(id)
}

/// Continues the processes of an instance after a crash.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Unpause(InstanceId);

impl Undo for Unpause {
    const NAME: &'static str = "continue instance";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let _excluded = exclude(ctx, self.0).await;
        resume(ctx, self.0).await
    }
}

/// Acts on the processes of a running instance.
pub(crate) async fn control(ctx: &Context, id: InstanceId, action: Control) -> Result<()> {
    ctx.runtime().control(id, action).await.map_err(control_error)
}

pub(crate) fn control_error(error: io::Error) -> Error {
    Error::internal("Failed to control the instance").caused_by(error)
}

/// One job's part in a [`Pause`]. If it is dropped, the rollback of the job resumes the instance.
struct Share {
    id: InstanceId,
    users: Arc<Locked>,
}

impl Share {
    async fn take(ctx: &Context, job: &mut Job, id: InstanceId) -> Result<Self> {
        let _turn = ctx.jobs.lock([users_lock(id)]).await;
        let present = pauses(ctx).get(&id).and_then(|pause| pause.users.upgrade());
        let users = match present {
            Some(users) => users,
            None => Arc::new(exclude(ctx, id).await),
        };

        // Each job records the undo action, because any of them can be the last one.
        let is_temporary = ctx.runtime().is_running(id) && !is_indefinite(ctx, id);
        if is_temporary {
            job.undo(&Unpause(id)).await?;
        }

        pauses(ctx).insert(id, Pause { users: Arc::downgrade(&users), is_temporary });
        if is_temporary && !ctx.runtime().is_frozen(id) {
            control(ctx, id, Control::Freeze).await?;
        }
        Ok(Self { id, users })
    }

    async fn release(self, ctx: &Context, job: &mut Job) -> Result<()> {
        let Self { id, users } = self;
        let _turn = ctx.jobs.lock([users_lock(id)]).await;
        let is_temporary = pauses(ctx).get(&id).is_some_and(|pause| pause.is_temporary);
        if is_temporary && Arc::strong_count(&users) == 1 {
            resume(ctx, id).await?;
        }

        // The next job counts the users as soon as it has its turn.
        drop(users);
        job.forget(&Unpause(id))
    }
}

/// Pauses instances at a moment at which their processes have no leases on files.
async fn begin(
    ctx: &Context,
    job: &mut Job,
    ids: &[InstanceId],
    leases: &mut FileLeases<'_>,
) -> Result<Vec<Share>> {
    loop {
        leases.recall().await?;

        let mut shares = Vec::new();
        for &id in BTreeSet::from_iter(ids) {
            shares.push(Share::take(ctx, job, id).await?);
        }

        // A process can take another lease until it is paused.
        if leases.are_returned().await? {
            return Ok(shares);
        }
        end(ctx, job, shares).await?;
    }
}

async fn end(ctx: &Context, job: &mut Job, shares: Vec<Share>) -> Result<()> {
    for share in shares {
        share.release(ctx, job).await?;
    }
    Ok(())
}

async fn resume(ctx: &Context, id: InstanceId) -> Result<()> {
    // The pause of a machine may still be in progress, so the instance need not be frozen.
    if ctx.runtime().is_running(id) { control(ctx, id, Control::Unfreeze).await } else { Ok(()) }
}

/// Returns what is locked while a job joins or leaves a pause.
fn users_lock(id: InstanceId) -> Object {
    Object::named("users of the pause of instance", &id.to_string())
}

fn pauses(ctx: &Context) -> MutexGuard<'_, HashMap<InstanceId, Pause>> {
    let mut pauses = shared::state(ctx).pauses.lock();
    pauses.retain(|_, pause| pause.users.strong_count() > 0);
    pauses
}
