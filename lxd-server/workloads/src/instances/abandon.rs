//! Deleting instances whose member is offline. The member deletes their data when it returns.

use super::delete::forget;
use super::state::{self, Stop};
use super::task;
use crate::data::delete::delete_volumes;
use base::id::{InstanceId, VolumeId};
use host::storage::descriptions;
use host::storage::volumes::Volume;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::volumes::Kind;
use lxd_member::db::tables::{deletions, members, places};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Undo};
use lxd_member::tasks::Task;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::delete_protection;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, instance_lock, name_lock};
use lxd_resources::model::names::instance_url;
use lxd_resources::model::protect;
use lxd_resources::model::{expand, links, missed};
use lxd_resources::pools::mounted_pool;
use serde::{Deserialize, Serialize};
use shared_api::operations::Operation;
use std::time::Duration;

/// Deletes the row of an instance whose member is offline, which frees its name and its addresses.
pub(super) async fn abandon(ctx: &Context, who: &Caller, row: &Instance) -> Result<Operation> {
    let deleted = ctx.db.write("abandon instance", |tx| {
        let expand::Expanded { row, config, .. } = expand::by_id(tx, row.id)?;
        if members::get(tx, row.node)?.is_some_and(|member| member.online) {
            return Err(Error::unavailable(format_args!(
                "Cluster member \"{}\" does not respond, but is not offline yet; try again later",
                row.member
            )));
        }
        if delete_protection::is_on(&config) {
            return Err(Error::invalid("Container is protected"));
        }
        let Instance { id, pool, project, name, node, .. } = row;
        missed::record(tx, node, &Abandoned { id, pool, project, name })?;
        protect::bequeath(tx, id, |tx| links::delete_instance(tx, id))
    });
    deleted.await?;
    let Instance { project, name, .. } = row;
    ctx.events.lifecycle_in(project, "instance-deleted", instance_url(project, name), who, None);
    ctx.operations.spawn(task("Deleting instance", project, name), |_| async { Ok(()) })
}

/// The container and the data of an instance that was deleted while this member was offline.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Abandoned {
    id: InstanceId,
    pool: String,
    project: String,
    name: String,
}

impl Undo for Abandoned {
    const NAME: &'static str = "delete abandoned instance";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let Self { id, pool, project, name } = &self;
        let id = *id;
        let node = ctx.node.id();
        let volume = instance_volume(project, name);
        let objects = [instance_lock(id), data_lock(id.volume()), name_lock(&volume)];
        let steps = async |_: &mut Job| {
            let read = ctx.db.read(|tx| {
                Ok((places::is_id_used(tx, id.volume())?, places::on_member(tx, node)?))
            });
            let (is_recovered, places) = read.await?;
            if is_recovered {
                return Ok(());
            }
            if ctx.runtime().is_running(id) {
                state::halt(ctx, id, Stop::Forced).await?;
            }
            forget(ctx, id).await?;
            // Another instance can have the place if an earlier attempt has deleted the data. After the restore of an
            // older database, only its description tells of it.
            let is_taken = places.iter().any(|place| {
                (place.kind, &place.pool, &place.project, &place.name)
                    == (Kind::Container, pool, project, name)
            });
            if is_taken
                || described_id(ctx, pool, &volume).await?.is_some_and(|other| other != id.volume())
            {
                return Ok(());
            }
            delete_volumes(ctx, pool, &volume, id.volume()).await
        };
        ctx.jobs.run(ctx, "Deleting instance", objects, steps).await
    }
}

/// Returns the id in the description of a volume.
async fn described_id(ctx: &Context, pool: &str, volume: &Volume) -> Result<Option<VolumeId>> {
    let Some(pool) = mounted_pool(ctx, pool).await? else { return Ok(None) };
    let description = descriptions::read(&pool, volume).await.map_err(host_error)?;
    Ok(description.and_then(|description| description.id))
}

/// The task that deletes the instances that were deleted while this member was offline.
pub struct AbandonedInstances;

impl Task<Context> for AbandonedInstances {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(5));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let node = ctx.node.id();
        let mut result = Ok(());
        for (id, abandoned) in
            ctx.db.read_local(|tx| missed::of_member::<Abandoned>(tx, node)).await?
        {
            let name = abandoned.name.clone();
            match abandoned.undo(ctx).await {
                Ok(()) => ctx.db.write_idempotent(|tx| deletions::remove(tx, id)).await?,
                Err(error) => {
                    tracing::warn!(name, "A deleted instance still exists: {}", error.chain());
                    result = Err(error);
                }
            }
        }
        result
    }
}
