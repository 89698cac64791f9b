//! The work of this member that may hold a lock in a repository, and its limit for parallel jobs.

use super::access::Access;
use super::report;
use super::shared;
use base::id::RunId;
use lxd_member::context::Context;
use lxd_member::db::tables::backup_records::{Duty, Key, Run};
use lxd_member::error::Result;
use lxd_member::operations::Progress;
use lxd_member::peers::lookup;
use shared_api::paths;
use std::collections::HashSet;

/// A run that has begun. It ends when this is dropped.
pub(super) struct Turn {
    ctx: Context,
    id: RunId,
}

impl Turn {
    /// Begins a run, or returns those in its way: the same work, or too many jobs. Prunes and checks are no jobs.
    pub(super) fn try_take(ctx: &Context, access: &Access, key: Key) -> Result<Self, Vec<RunId>> {
        let is_job = |other: &Key| {
            other.target == key.target && matches!(other.duty, Duty::Backup | Duty::Test)
        };

        // The check and the insertion share the lock of the channel, so two runs cannot take the last place.
        let mut obstacles = Vec::new();
        let is_taken = shared::state(ctx).runs.send_if_modified(|runs| {
            let jobs = runs.values().filter(|other| is_job(other)).count();
            let is_full = is_job(&key) && jobs >= access.settings.jobs;
            let found = runs.iter().filter(|(_, other)| **other == key || is_full && is_job(other));
            obstacles.extend(found.map(|(id, _)| *id));
            obstacles.is_empty() && runs.insert(access.run.id, key).is_none()
        });

        is_taken.then(|| Self { ctx: ctx.clone(), id: access.run.id }).ok_or(obstacles)
    }

    /// Waits until a run can begin.
    pub(super) async fn take(
        ctx: &Context,
        access: &Access,
        key: Key,
        progress: &Progress,
    ) -> Result<Self> {
        // The subscription precedes the first attempt, so the end of a run cannot be missed.
        let mut changes = shared::state(ctx).runs.subscribe();
        loop {
            if let Ok(turn) = Self::try_take(ctx, access, key) {
                return Ok(turn);
            }

            report(progress, "Waiting for other jobs");
            // The context keeps the sender.
            let _ = progress.unless_cancelled(changes.changed()).await?;
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        shared::state(&self.ctx).runs.send_modify(|runs| runs.retain(|id, _| *id != self.id));
    }
}

/// Returns the runs of this member.
pub fn alive(ctx: &Context) -> Vec<RunId> {
    shared::state(ctx).runs.borrow().keys().copied().collect()
}

/// Returns whether a run is still going on, or `None` if its member does not answer.
pub(super) async fn is_alive(ctx: &Context, run: Run) -> Option<bool> {
    if run.node == ctx.node.id() {
        return Some(alive(ctx).contains(&run.id));
    }

    let member = lookup::by_id(ctx, run.node).await.ok()??;
    let runs: Vec<RunId> = lookup::ask(ctx, &member, paths::INTERNAL_BACKUP_RUNS).await?;
    Some(runs.contains(&run.id))
}

/// Waits until one of these runs of this member has ended.
pub(super) async fn any_ends(ctx: &Context, ids: &HashSet<RunId>) {
    let mut changes = shared::state(ctx).runs.subscribe();
    let _ = changes.wait_for(|runs| ids.iter().any(|id| !runs.contains_key(id))).await;
}
