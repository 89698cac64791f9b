//! Replaces the failed disk of a local pool on this member.
//!
//! The job records no undo action. After a crash the pool is still unavailable, and the request can be repeated.

use super::{Pools, failure, health, no_pool, on_host};
use crate::everywhere::gate;
use crate::everywhere::kind::{HostObject, ObjectKind, exists_on};
use crate::model::errors::host_error;
use crate::model::expand::{self, Expanded};
use crate::model::host_parts::OnHost;
use base::failpoint::reached;
use host::storage::volumes::Volume;
use host::storage::{Pool, replacement};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::objects::{POOLS, State};
use lxd_member::db::tables::places::{self, Place};
use lxd_member::db::tables::replicas;
use lxd_member::db::tables::volumes::Kind;
use lxd_member::error::{Error, Result};
use lxd_member::tasks;
use lxd_member::volume_names::instance_volume;
use shared_api::config::pool::{self, WIPE};
use shared_api::config::{Map, device, usable};
use shared_api::storage::{MissingData, MissingInstance, MissingVolume};

/// Creates a failed pool again on a new disk, and returns the objects whose data is not on it. `keys` replace
/// member-specific keys.
pub async fn replace_disk(
    ctx: &Context,
    who: &Caller,
    name: &str,
    keys: &Map,
) -> Result<MissingData> {
    let replaced = ctx.jobs.run(ctx, "Replacing disk", [Pools::RULES.lock(name)], async |_| {
        let _permit = gate::enter(ctx).await?;
        let failed = find(ctx, name).await?;
        check_keys(&failed, keys)?;
        require_failed(ctx, &failed).await?;
        require_stopped(ctx, &failed).await?;
        replace(ctx, &failed, keys).await
    });
    let pool = Box::pin(replaced).await?;

    if *ctx.ready.borrow() {
        // The placement avoids this member until the warning is resolved. The task repeats a failed run.
        let _ = ctx.tasks.run_once(tasks::WARNINGS).await;
    }
    let missing = missing_data(ctx, &pool).await?;

    Pools::RULES.publish(ctx, who, "updated", name);
    Ok(missing)
}

async fn find(ctx: &Context, name: &str) -> Result<Pool> {
    let node = ctx.node.id();
    let object = ctx.db.read(|tx| Pools::RULES.find(tx, name)).await?;
    if !exists_on(&object, node) || object.state == State::Deleting {
        return Err(no_pool());
    }

    let pool = on_host(ctx, &HostObject::of(&object, node))?;
    if pool.capabilities().is_remote {
        return Err(Error::invalid(format_args!("Storage pool \"{name}\" has no local disk")));
    }
    Ok(pool)
}

fn check_keys(failed: &Pool, keys: &Map) -> Result<()> {
    if keys.contains_key(WIPE) {
        return Err(Error::invalid("A replacement never wipes a disk; erase it first with wipefs"));
    }
    if let Some(key) =
        keys.keys().find(|key| !pool::is_member_key(key) || key.starts_with("volatile."))
    {
        return Err(Error::invalid(format_args!(
            "Config key \"{key}\" may not be used as member-specific key"
        )));
    }

    usable::check_keys(keys).map_err(Error::invalid)?;
    pool::validate(&failed.driver, keys).map_err(Error::invalid)
}

/// Probes a pool again, because its disk may have failed or returned since the last probe.
async fn require_failed(ctx: &Context, pool: &Pool) -> Result<()> {
    match health::start(ctx, pool).await {
        Err(_) if failure(ctx, pool.name.as_str()).is_some() => Ok(()),
        Err(error) => Err(error),
        Ok(()) => Err(Error::conflict(format_args!(
            "Storage pool \"{}\" works on this member; only a failed disk can be replaced",
            pool.name
        ))),
    }
}

/// Rejects a pool that running instances use, because they would continue to write to the former disk.
async fn require_stopped(ctx: &Context, pool: &Pool) -> Result<()> {
    let node = ctx.node.id();
    let all = ctx.db.read_local(|tx| {
        let rows = instances::on_member(tx, node)?;
        expand::expand_all(tx, rows)
    });

    let runs = |instance: &Expanded| {
        ctx.runtime().is_running(instance.row.id)
            && device::pools(&instance.devices).any(|(_, used)| used == pool.name.as_str())
    };
    match all.await?.into_iter().find(runs).map(|instance| instance.row) {
        Some(Instance { name, project, .. }) => Err(Error::conflict(format_args!(
            "Instance \"{name}\" of project \"{project}\" still runs from the failed disk; stop it first"
        ))),
        None => Ok(()),
    }
}

async fn replace(ctx: &Context, failed: &Pool, keys: &Map) -> Result<Pool> {
    let planned = replacement::plan(failed, keys).await.map_err(host_error)?;
    store_keys(ctx, &planned.pool).await?;
    reached("pool: planned");

    if let Err(error) = replacement::apply(&planned).await {
        store_keys(ctx, failed).await?;
        return Err(host_error(&error));
    }
    reached("pool: created");

    health::start(ctx, &planned.pool).await?;
    Ok(planned.pool)
}

/// Stores the member-specific keys of a pool.
async fn store_keys(ctx: &Context, pool: &Pool) -> Result<()> {
    let node = ctx.node.id();
    let own = Pools::RULES.split(&pool.driver, &pool.config).0;
    let stored = ctx.db.write_idempotent(|tx| {
        let id = Pools::RULES.find(tx, pool.name.as_str())?.id;
        POOLS.set_config(tx, id, node, &own)
    });
    stored.await
}

async fn missing_data(ctx: &Context, pool: &Pool) -> Result<MissingData> {
    let is_missing = |volume: Volume| !volume.path(&pool.path()).exists();

    let mut missing = MissingData::default();
    for Place { id, kind, project, name, .. } in places_in(ctx, pool).await? {
        match kind {
            Kind::Container if is_missing(instance_volume(&project, &name)) => {
                let holders = ctx.db.read_local(|tx| replicas::holders(tx, id.instance())).await?;
                let has_replica = !holders.is_empty();
                missing.instances.push(MissingInstance { project, name, has_replica });
            }
            Kind::Custom if is_missing(Volume::custom(&project, &name)) => {
                missing.volumes.push(MissingVolume { project, name });
            }
            Kind::Container | Kind::Custom => {}
        }
    }
    Ok(missing)
}

/// Returns this member's complete instances and custom volumes in a pool, sorted by project and name.
async fn places_in(ctx: &Context, pool: &Pool) -> Result<Vec<Place>> {
    let node = ctx.node.id();
    let mut all = ctx.db.read_local(|tx| places::on_member(tx, node)).await?;

    all.retain(|place| place.is_ready && place.pool == pool.name.as_str());
    all.sort_by(|instance, other| {
        (&instance.project, &instance.name).cmp(&(&other.project, &other.name))
    });
    Ok(all)
}
