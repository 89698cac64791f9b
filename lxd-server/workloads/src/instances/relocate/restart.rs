//! Stopping the instances of a move, and starting them again at their old or their new place.

use crate::data::pause;
use crate::instances::{dependencies, state, withdrawal};
use base::id::InstanceId;
use base::limits;
use host::instance::Control;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::Undo;
use lxd_member::peers::reconnect::perform;
use lxd_member::peers::{Method, lookup};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{instance_lock, place_lock};
use lxd_resources::model::placement::Together;
use lxd_resources::model::projects;
use serde::{Deserialize, Serialize};
use serde_json::json;
use shared_api::paths;
use shared_api::reason::Reason;
use tokio::time::timeout;

/// Starts an instance that was stopped for a move or a restore, after a failure or a crash.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct StartMoved(pub(in crate::instances) InstanceId);

impl Undo for StartMoved {
    const NAME: &'static str = "start moved instance";

    async fn undo(self, ctx: &Context) -> Result<()> {
        if !*ctx.ready.borrow() {
            return Err(Error::unavailable("Storage and networks have not been started yet"));
        }

        match start_moved(ctx, self.0).await {
            Err(error)
                if [Kind::Unavailable, Kind::Unreachable].contains(&error.kind)
                    || ctx.jobs.is_unfinished(&place_lock(self.0)) =>
            {
                Err(error)
            }
            Err(error) => {
                let id = self.0;
                tracing::warn!(%id, "A moved instance was not started: {}", error.chain());
                Ok(())
            }
            Ok(()) => Ok(()),
        }
    }
}

/// Stops the locked instances of a group for their last changes.
pub(super) async fn stop_group(ctx: &Context, group: &Together) -> Result<()> {
    let instances = ctx.db.read_local(|tx| group.expand(tx)).await?;
    // A backend would fail its requests without the instances that stop before it.
    let _withdrawn = withdrawal::before_stop(ctx, &group.ids).await;
    for id in dependencies::stop_sequence(instances) {
        state::stop_in_time(ctx, id).await?;
        ctx.runtime().close_files(id).await;
    }
    Ok(())
}

/// Starts an instance that has moved or not, unless it is running.
pub(super) async fn start_moved(ctx: &Context, id: InstanceId) -> Result<()> {
    // An unfinished move ends first.
    let started = ctx.jobs.run(ctx, "Starting instance", [place_lock(id)], async |_| {
        let Some(row) = ctx.db.read(|tx| instances::by_id(tx, id)).await? else { return Ok(()) };
        if row.node == ctx.node.id() {
            // A container that an interrupted move has asked to shut down would end later, and stay stopped.
            if !ctx.local.is_running(id).await? {
                state::stop_in_time(ctx, id).await?;
            }
            if ctx.runtime().is_running(id) || state::waits_after_move(ctx, id).await? {
                return Ok(());
            }
            return state::start_again(ctx, id).await;
        }
        let owner = lookup::existing(ctx, row.node).await?;
        let query = [("project", row.project.as_str())];
        let path = paths::with_query(&paths::instance_state(&row.name), &query);
        let start = perform(ctx, &owner, Method::PUT, &path, json!({"action": "start"}));
        // The owner may be waiting for this job, to move the instance back.
        match timeout(limits::START_TIMEOUT, start).await.map_err(|_| owner.remote.lost())? {
            Err(error) if error.reason == Some(Reason::AlreadyRunning) => Ok(()),
            started => started,
        }
    });
    started.await
}

/// Pauses an instance that has moved or not, because a client had paused it before.
pub(super) async fn pause_again(ctx: &Context, id: InstanceId) -> Result<()> {
    let Some(row) = ctx.db.read(|tx| instances::by_id(tx, id)).await? else { return Ok(()) };
    if row.node != ctx.node.id() {
        let owner = lookup::existing(ctx, row.node).await?;
        let path = projects::url(paths::instance_state(&row.name), &row.project);
        return perform(ctx, &owner, Method::PUT, &path, json!({"action": "freeze"})).await;
    }

    let _locked = ctx.jobs.lock([instance_lock(id)]).await;
    let _excluded = pause::exclude(ctx, id).await;
    if !ctx.runtime().is_running(id) || ctx.runtime().is_frozen(id) {
        return Ok(());
    }
    pause::control(ctx, id, Control::Freeze).await
}
