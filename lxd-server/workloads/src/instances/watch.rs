//! Notices the end of containers, whoever caused it.

use base::id::InstanceId;

use super::outages::{self, Cause};
use super::{
    apply, autorestart, crash_log, dependencies, ephemeral, exits, health, provider, resume, state,
};
use host::instance::Ending;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::error::Result;
use lxd_member::history::Entry;
use lxd_member::jobs::Object;
use lxd_member::tasks::{GUARDED_STARTS, GUARDING, WITHDRAWALS};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_resources::model::names::instance_url;

/// Watches a running container in the background. Dropping the runtime ends that, and the next daemon watches it again.
pub(super) fn watch(ctx: &Context, id: InstanceId) {
    let end = ctx.runtime().end(id);
    let ctx = ctx.clone();
    ctx.tasks.wake(GUARDING);
    tokio::spawn(async move {
        if let Err(error) = async { end?.await }.await {
            // The container has ended before it could be watched.
            tracing::debug!(%id, %error, "A container could not be watched");
        }
        ctx.tasks.wake(WITHDRAWALS);
        if let Err(error) = clean_up(&ctx, id).await {
            tracing::warn!(%id, "Cleaning up after an instance failed: {}", error.chain());
        }
        ctx.tasks.wake(GUARDING);
        ctx.tasks.wake(GUARDED_STARTS);
        dependencies::notify(&ctx);
    });
}

/// Records that an instance has stopped without a request, and deletes it if it is ephemeral. Starts it again if it has
/// asked for that, or has `boot.autorestart`.
pub(super) async fn clean_up(ctx: &Context, id: InstanceId) -> Result<()> {
    // A job that stops, restarts or deletes the instance ends first.
    let locked = ctx.jobs.lock([instance_lock(id)]).await;
    if ctx.stop.is_cancelled() || ctx.runtime().is_running(id) {
        return Ok(());
    }
    health::forget(ctx, id);
    apply::remove_rules(ctx, id).await?;
    let row = ctx.db.read_local(|tx| instances::by_id(tx, id)).await?;
    // The instance may have moved to another member.
    let Some(row) = row.filter(|row| row.node == ctx.node.id()) else { return Ok(()) };
    if resume::is_interrupted(ctx, id) || outages::is_retried(ctx, id) {
        // A task starts the instance again.
        return Ok(());
    }
    if ctx.local.is_running(id).await? {
        if provider::waits_after_end(ctx, id) {
            return ctx.local.set_running(id, false).await;
        }

        announce_end(ctx, &row);
        if ctx.runtime().ended(id) == Some(Ending::Reboot) {
            if !state::admit_unattended(ctx, id).await? {
                return Ok(());
            }

            state::start_again(ctx, id).await?;
            let source = instance_url(&row.project, &row.name);
            ctx.events.lifecycle_in(
                &row.project,
                "instance-restarted",
                source,
                &Caller::Daemon,
                None,
            );
            return Ok(());
        }

        let is_killed = ctx.jobs.is_locked(&kill_lock(id));
        if !is_killed {
            exits::record(ctx, &row).await;
        }
        if !is_killed && autorestart::is_wanted(ctx, id, crash(ctx, id).is_some()).await? {
            crash_log::save(ctx, id).await;
            let delay = autorestart::schedule(ctx, id, crash(ctx, id));
            ctx.local.set_running(id, false).await?;

            // The task skips locked instances.
            drop(locked);
            tokio::spawn(autorestart::wake_after(ctx.clone(), delay));
            return Ok(());
        }

        if let Some(reason) = crash(ctx, id).filter(|_| !super::runs::has_result(ctx, &row)) {
            outages::record(ctx, id, Cause::Crash(reason));
        }
        ephemeral::end(ctx, id).await?;
        ctx.local.set_running(id, false).await?;
    }
    ephemeral::delete_ended(ctx, id).await
}

/// Returns what is locked while the daemon kills an instance that it has not locked, so that its end is no crash.
pub(super) fn kill_lock(id: InstanceId) -> Object {
    Object::named("forced stop of instance", &id.to_string())
}

/// Publishes the end of a container that was recorded as running. A forced stop has a separate entry with its author.
fn announce_end(ctx: &Context, row: &Instance) {
    let who = &Caller::Daemon;
    let source = instance_url(&row.project, &row.name);
    ctx.events.lifecycle_only(&row.project, "instance-shutdown", &source, who, None);
    if ctx.jobs.is_locked(&kill_lock(row.id)) {
        return;
    }

    ctx.events.record(match crash(ctx, row.id) {
        Some(reason) => Entry::new("instance-crashed", source, who).detail(reason),
        None => Entry::new("instance-shutdown", source, who).detail("from inside"),
    });
}

/// Returns the reason for the end of a container, unless it was shut down.
fn crash(ctx: &Context, id: InstanceId) -> Option<String> {
    match ctx.runtime().ended(id) {
        _ if ctx.jobs.is_locked(&kill_lock(id)) => None,
        Some(_) => ctx.runtime().crash(id).map(|crash| crash.to_string()),
        None => Some("Its monitor process was killed".to_owned()),
    }
}
