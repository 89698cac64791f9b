//! The instances of this member that should run and do not. An outage ends when its instance starts, is stopped by a client,
//! or leaves the member.

use super::shared;
use base::id::InstanceId;
use base::limits::{DEPENDENCY_WAIT, START_BACKOFF};
use host::instance;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::tasks::{GUARDING, WARNINGS};
use lxd_resources::model::names::instance_url;
use parking_lot::MutexGuard;
use serde::{Deserialize, Serialize};
use shared_api::health::Code;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The reason why an instance does not run. It is also stored with the records of its container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Cause {
    /// The instance stays stopped.
    Crash(String),
    /// The start is repeated.
    FailedStart(String),
    /// The instance has ended, and starts again because of `boot.autorestart`.
    Restart(String),
    /// The instance starts when `boot.depends_on` allows it.
    Waiting {
        reason: String,
        /// The jobs that were started during this wait. The next daemon starts them again.
        #[serde(skip)]
        jobs: BTreeSet<InstanceId>,
    },
}

impl Cause {
    fn is_retried(&self) -> bool {
        !matches!(self, Self::Crash(_))
    }

    fn is_waiting(&self) -> bool {
        matches!(self, Self::Waiting { .. })
    }
}

pub(super) struct Outage {
    cause: Cause,
    /// The time of the last failure, or the beginning of a wait.
    since: Instant,
    /// The pause between that failure and the next start.
    delay: Duration,
}

/// Records a failure, and returns whether its cause is new. Each further one doubles the delay of the next start. A wait
/// has no delay.
pub(super) fn record(ctx: &Context, id: InstanceId, cause: Cause) -> bool {
    let text = serde_json::to_vec(&cause).expect("plain data is valid JSON");
    let mut all = outages(ctx);
    let former = all.get(&id);
    let is_new = former.is_none_or(|former| former.cause != cause);
    let outage = if cause.is_waiting() {
        let since = former.filter(|former| former.cause.is_waiting()).map(|former| former.since);
        Outage { cause, since: since.unwrap_or_else(Instant::now), delay: Duration::ZERO }
    } else {
        let delay = START_BACKOFF.after(former.map_or(Duration::ZERO, |former| former.delay));
        Outage { cause, since: Instant::now(), delay }
    };
    all.insert(id, outage);
    drop(all);

    if is_new {
        let created = fs::create_dir_all(instance::records(&ctx.dir, id));
        if let Err(error) = created.and_then(|()| fs::write(file(ctx, id), text)) {
            tracing::warn!(%id, %error, "Could not record why an instance is stopped");
        }
        ctx.tasks.wake(WARNINGS);
    }
    is_new
}

/// Lets the next start of an instance begin as soon as its pools and OVN are available.
pub(super) fn skip_delay(ctx: &Context, id: InstanceId) {
    set_delay(ctx, id, Duration::ZERO);
}

/// Replaces the pause between the last failure of an instance and its next start.
pub(super) fn set_delay(ctx: &Context, id: InstanceId, delay: Duration) {
    outages(ctx).entry(id).and_modify(|outage| outage.delay = delay);
}

/// Continues the outage that the previous daemon has recorded.
pub(super) fn load(ctx: &Context, id: InstanceId) {
    let text = fs::read(file(ctx, id)).unwrap_or_default();
    if let Ok(cause) = serde_json::from_slice(&text) {
        outages(ctx).insert(id, Outage { cause, since: Instant::now(), delay: Duration::ZERO });
    }
}

/// Ends the outage of an instance, if it has one.
pub(super) fn end(ctx: &Context, id: InstanceId) -> Result<()> {
    let file = file(ctx, id);
    if file.exists() {
        fs::remove_file(file).context("record the state of the instance")?;
    }

    if outages(ctx).remove(&id).is_some() {
        ctx.tasks.wake(GUARDING);
        ctx.tasks.wake(WARNINGS);
    }
    Ok(())
}

pub(super) fn cause(ctx: &Context, id: InstanceId) -> Option<Cause> {
    outages(ctx).get(&id).map(|outage| outage.cause.clone())
}

/// Returns whether an instance waits for another start.
pub(super) fn is_retried(ctx: &Context, id: InstanceId) -> bool {
    cause(ctx, id).is_some_and(|cause| cause.is_retried())
}

/// Returns the reason why an instance waits for its dependencies, if it does.
pub fn waiting(ctx: &Context, id: InstanceId) -> Option<String> {
    match cause(ctx, id)? {
        Cause::Waiting { reason, .. } => Some(reason),
        Cause::Crash(_) | Cause::FailedStart(_) | Cause::Restart(_) => None,
    }
}

/// Returns whether any instance waits for its dependencies.
pub(super) fn has_waiting(ctx: &Context) -> bool {
    outages(ctx).values().any(|outage| outage.cause.is_waiting())
}

/// Returns the instances whose next start is due.
pub(super) fn due(ctx: &Context) -> Vec<InstanceId> {
    let is_due =
        |outage: &Outage| outage.cause.is_retried() && outage.since.elapsed() >= outage.delay;
    outages(ctx).iter().filter_map(|(id, outage)| is_due(outage).then_some(*id)).collect()
}

/// Returns the reasons of all outages. A wait only counts after [`DEPENDENCY_WAIT`].
pub fn reasons(ctx: &Context) -> BTreeMap<InstanceId, String> {
    let reason = |outage: &Outage| match &outage.cause {
        Cause::Crash(reason) | Cause::FailedStart(reason) | Cause::Restart(reason) => {
            Some(reason.clone())
        }
        Cause::Waiting { reason, .. } => (outage.since.elapsed() >= DEPENDENCY_WAIT)
            .then(|| format!("It waits because of \"boot.depends_on\": {reason}")),
    };
    outages(ctx).iter().filter_map(|(id, outage)| Some((*id, reason(outage)?))).collect()
}

/// Returns a warning for each outage.
pub async fn conditions(ctx: &Context) -> Result<Vec<Condition>> {
    let mut all = Vec::new();
    for (id, message) in reasons(ctx) {
        let code = match cause(ctx, id) {
            Some(Cause::Crash(_)) => Code::InstanceCrashed,
            Some(Cause::FailedStart(_) | Cause::Waiting { .. }) => Code::InstanceStartFailed,
            // The warning about a restart outlasts its outage.
            Some(Cause::Restart(_)) | None => continue,
        };

        let row = ctx.db.read_local(|tx| instances::by_id(tx, id)).await?;
        all.extend(row.filter(|row| row.node == ctx.node.id()).map(|row| {
            let url = instance_url(&row.project, &row.name);
            Condition::new(code, message).about(url).in_project(row.project)
        }));
    }
    Ok(all)
}

fn file(ctx: &Context, id: InstanceId) -> PathBuf {
    instance::records(&ctx.dir, id).join("outage")
}

fn outages(ctx: &Context) -> MutexGuard<'_, BTreeMap<InstanceId, Outage>> {
    let all = &shared::state(ctx).outages;
    all.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_a_limit() {
        let first = START_BACKOFF.after(Duration::ZERO);
        let delays = std::iter::successors(Some(first), |last| Some(START_BACKOFF.after(*last)));
        let seconds = Vec::from_iter(delays.take(8).map(|delay| delay.as_secs()));
        assert_eq!(seconds, [5, 10, 20, 40, 80, 160, 300, 300]);
    }
}
