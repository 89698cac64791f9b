//! Moving the evacuated instances of this member back.

use super::{Failures, MAINTENANCE, forget_origins, report, require_state};
use base::id::InstanceId;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::members::{self, State};
use lxd_member::error::{Error, Result};
use lxd_member::operations::{NewOperation, Progress};
use lxd_member::peers::reconnect::perform;
use lxd_member::peers::{Method, lookup};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_resources::model::member;
use lxd_resources::model::placement::Together;
use lxd_workloads::instances::state;
use serde_json::json;
use shared_api::config::instance::EVACUATED_FROM;
use shared_api::operations::Operation;
use shared_api::paths;

/// Moves the instances of this member back, and starts those that the evacuation stopped. The mode `skip` leaves
/// them as they are.
pub async fn restore(ctx: &Context, mode: &str) -> Result<Operation> {
    member::require_clustered(ctx)?;
    let is_skipped = match mode {
        "skip" => true,
        // A script may send the mode of its evacuation again.
        _ if super::plan::check_mode(ctx, mode).is_ok() => false,
        _ => return Err(Error::invalid(format_args!("Invalid restore mode \"{mode}\""))),
    };

    let node = ctx.node.id();
    ctx.db.write_idempotent(|tx| members::set_state(tx, node, State::Member)).await?;
    let task = NewOperation {
        description: "Restoring cluster member".to_owned(),
        ..NewOperation::default()
    };
    let own = ctx.clone();
    ctx.operations.spawn(task, |progress| async move {
        // Fails if the daemon stops, which ends this task, too.
        let _ = own.ready.subscribe().wait_for(|ready| *ready).await;
        let _only = own.jobs.lock([MAINTENANCE]).await;
        if is_skipped { forget_all(&own).await } else { bring_all_back(&own, &progress).await }
    })
}

/// Ends the evacuation of this member's instances where they are, so that a later restore does not move or start them.
async fn forget_all(ctx: &Context) -> Result<()> {
    require_state(ctx, State::Member).await?;
    let name = member::own(ctx).await?.name;

    let forgotten = ctx.db.write_idempotent(|tx| {
        let mut evacuated = instances::list(tx, None)?;
        evacuated.retain(|row| row.config.get(EVACUATED_FROM) == Some(&name));
        forget_origins(tx, &Vec::from_iter(evacuated.iter().map(|row| row.id)))
    });
    forgotten.await
}

async fn bring_all_back(ctx: &Context, progress: &Progress) -> Result<()> {
    let name = member::own(ctx).await?.name;
    let mut failures = Failures::default();
    let all = ctx.db.read(|tx| instances::list(tx, None)).await?;
    let mut returned = Vec::new();
    for row in all.iter().filter(|row| row.config.get(EVACUATED_FROM) == Some(&name)) {
        if returned.contains(&row.id) {
            continue;
        }

        require_state(ctx, State::Member).await?;
        report(progress, format!("Restoring \"{}\" in project \"{}\"", row.name, row.project));
        match bring_back(ctx, row, &name).await {
            Ok(ids) => returned.extend(ids),
            Err(error) => failures.add(row, &error),
        }
    }
    // These could not be moved, and did not start with their host.
    for row in all
        .iter()
        .filter(|row| row.node == ctx.node.id() && !row.config.contains_key(EVACUATED_FROM))
    {
        let _locked = ctx.jobs.lock([instance_lock(row.id)]).await;
        let is_stopped = !ctx.runtime().is_running(row.id);
        if is_stopped
            && state::is_active(ctx, row.id).await?
            && state::admit_unattended(ctx, row.id).await?
            && let Err(error) = state::start(ctx, row.id).await
        {
            failures.add(row, &error);
        }
    }
    failures.check("The member is only partly restored")
}

/// Starts an instance that the evacuation has stopped, or moves it back with its group. Returns the instances that are
/// back.
async fn bring_back(ctx: &Context, row: &Instance, own: &str) -> Result<Vec<InstanceId>> {
    let mut ids = vec![row.id];
    if row.node == ctx.node.id() {
        let _locked = ctx.jobs.lock([instance_lock(row.id)]).await;
        if !ctx.runtime().is_running(row.id) && state::admit_unattended(ctx, row.id).await? {
            state::start(ctx, row.id).await?;
        }
    } else {
        ids = ctx.db.read(|tx| Together::by_id(tx, row.id)).await?.ids;

        let owner = lookup::existing(ctx, row.node).await?;
        let query = [("project", row.project.as_str()), ("target", own)];
        let path = paths::with_query(&paths::instance(&row.name), &query);
        let request = json!({"migration": true, "maintenance": true});
        perform(ctx, &owner, Method::POST, &path, request).await?;
    }
    ctx.db.write_idempotent(|tx| forget_origins(tx, &ids)).await.map(|()| ids)
}
