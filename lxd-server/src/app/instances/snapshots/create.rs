//! Creating snapshots.

use super::{names, snapshot_url};
use crate::app::everywhere::host_error;
use crate::app::instances::claims::{self, User};
use crate::app::instances::expand::{self, Expanded};
use crate::app::instances::{available_pool, data_lock, lock_here, pause, task, volume};
use crate::app::projects;
use crate::caller::Caller;
use crate::clock;
use crate::context::Context;
use crate::db::tables::snapshots::{self as table, Saved, Snapshot};
use crate::error::{Error, Result};
use crate::failpoint::reached;
use crate::host::storage::Pool;
use crate::host::storage::volumes::{self, Volume};
use base::id::{InstanceId, SnapshotId};
use jiff::Timestamp;
use shared_api::config::Map;
use shared_api::expiry::Expiry;
use shared_api::instances::{InstanceSnapshotsPost, NEVER};
use shared_api::operations::Operation;

/// Takes a snapshot of an instance of this member.
pub async fn create_snapshot(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    request: InstanceSnapshotsPost,
) -> Result<Operation> {
    if request.stateful {
        let text = "Unable to create a stateful snapshot. CRIU isn't installed";
        return Err(Error::invalid(text));
    }
    if !request.name.is_empty() {
        names::check(&request.name)?;
    }
    let id = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row.id;
    projects::require_allowed(&ctx.db, project, "snapshot").await?;
    let task = task("Snapshotting instance", project, name);
    let (ctx, who) = (ctx.clone(), who.clone());
    let (project, name) = (project.to_owned(), name.to_owned());
    let operations = ctx.operations.clone();
    operations.spawn(task, move |_| async move {
        let taken = take(&ctx, id, &request).await?;
        let source = snapshot_url(&project, &name, &taken);
        ctx.events.lifecycle_in(&project, "instance-snapshot-created", source, &who, None);
        Ok(())
    })
}

/// Takes a snapshot and returns its name. After a crash, it is complete or does not exist.
pub(super) async fn take(
    ctx: &Context,
    id: InstanceId,
    request: &InstanceSnapshotsPost,
) -> Result<String> {
    let _locked = lock_here(ctx, id).await?;
    let last_used = ctx.local.last_used().await?.remove(&id).unwrap_or_default();
    let taken = ctx.jobs.run(ctx, "Snapshotting instance", [data_lock(id.volume())], async |job| {
        let known = ctx.db.read(|tx| Ok((expand::by_id(tx, id)?, table::names(tx, id.volume())?)));
        let (found, known) = known.await?;
        let pool = available_pool(ctx, &found).await?;
        let volume = volume(&found.row.project, &found.row.name);
        let used = used_names(&pool, &volume, known, &request.name)?;
        let new = describe(&found, &used, request, last_used)?;
        let names = (&volume, vec![new.name.clone()]);
        let claim = claims::snapshots(job, &pool, names, User::Snapshot(new.id)).await?;
        let copy = async {
            let created = volumes::create_snapshot(&pool, &claim, &new.name, new.id.temporary());
            created.await.map_err(|error| host_error(&error))?;
            reached("snapshot: copied");
            Ok(())
        };
        pause::during(ctx, job, &[id], copy).await?;
        ctx.db.write_idempotent(|tx| table::insert(tx, &new)).await?;
        reached("snapshot: stored");
        Ok(new.name)
    });
    taken.await
}

fn describe(
    found: &Expanded,
    present: &[String],
    request: &InstanceSnapshotsPost,
    last_used: String,
) -> Result<Snapshot> {
    let now = clock::now();
    let present: Vec<&str> = present.iter().map(String::as_str).collect();
    let (name, expires) = choose(&found.config, &present, &request.name, request.expires_at, now)?;
    if present.contains(&name.as_str()) {
        return Err(Error::conflict(format_args!(
            "Failed creating instance snapshot record \"{name}\": Add instance snapshot info to the database: \
             This \"instances_snapshots\" entry already exists"
        )));
    }
    let row = &found.row;
    Ok(Snapshot {
        id: SnapshotId::random(),
        volume: row.id.volume(),
        name,
        created: now.to_string(),
        expires,
        saved: Saved {
            architecture: row.architecture,
            ephemeral: row.ephemeral,
            profiles: row.profiles.clone(),
            config: row.config.clone(),
            devices: row.devices.clone(),
            last_used,
        },
    })
}

/// Returns the names that a new snapshot cannot have: those in the database and, if no name is `requested`, also those
/// that only the pool has. Otherwise, one of the latter would stop a schedule.
pub(in crate::app) fn used_names(
    pool: &Pool,
    volume: &Volume,
    mut known: Vec<String>,
    requested: &str,
) -> Result<Vec<String>> {
    if requested.is_empty() {
        known.extend(volumes::snapshot_names(pool, volume).map_err(claims::error)?);
    }
    Ok(known)
}

/// Returns the name of a new snapshot and its expiry date for the database. The configuration of the instance or volume
/// decides about those that the request leaves open.
pub(in crate::app) fn choose(
    config: &Map,
    present: &[&str],
    name: &str,
    expires: Option<Timestamp>,
    now: Timestamp,
) -> Result<(String, String)> {
    let get = |key: &str| config.get(key).map(String::as_str);
    let name = match name {
        "" => names::next(get("snapshots.pattern"), now, present)?,
        name => name.to_owned(),
    };
    let lifetime = get("snapshots.expiry").and_then(|expiry| expiry.parse::<Expiry>().ok());
    let expires = expires.or_else(|| lifetime.map(|lifetime| lifetime.after(now)));
    Ok((name, stored(expires.unwrap_or(NEVER))))
}

/// Returns an expiry date as the database has it.
pub(in crate::app) fn stored(expires: Timestamp) -> String {
    if expires == NEVER { String::new() } else { expires.to_string() }
}
