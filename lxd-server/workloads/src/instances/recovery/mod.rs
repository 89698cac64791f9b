//! `lxd recover`: adopts instances, custom volumes and snapshots that are in a pool of this member but not in the database.
//!
//! An adoption only writes rows, and each of them is ready from the start. So no failure and no rollback can reach the data.
//! Names come from the directories and the snapshots from the disk. The descriptions beside the volumes add the rest.

mod adopt;
mod describe;
mod instance;
mod pools;
mod replicas;
mod survey;
mod warnings;
mod writer;

pub use replicas::RecoveredReplica;
pub use warnings::{unknown_data, unknown_volumes};
pub use writer::Descriptions;

use crate::replicas::labels;
use base::id::VolumeId;
use host::storage::Pool;
use host::storage::descriptions::{self, Description};
use host::storage::volumes::Volume;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::volumes::Kind;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Object;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, instance_lock, name_lock, volume_lock};
use lxd_resources::pools::{all_on_host, find_on_host};
use serde::{Deserialize, Serialize};
use shared_api::storage::PoolsPost;
use std::collections::BTreeSet;
use std::path::Path;

/// Locked while pools are compared with the database, and while a description is written.
const RECOVERY: Object = Object::only("recovery of volumes");

/// A request of `lxd recover`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recovery {
    /// The pools that exist on this host although the database does not list them.
    pub pools: Vec<PoolsPost>,
    pub step: RecoveryStep,
}

/// The steps of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RecoveryStep {
    /// Mounts the pools and reports their contents.
    Scan,
    /// Also adopts the pools and their contents, unless objects are missing.
    Adopt,
}

/// The result of a [`Recovery`], in lines for the operator.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecoveryReport {
    /// The volumes that can be adopted, or were.
    pub found: Vec<String>,
    /// The projects, profiles and networks that these need.
    pub missing: BTreeSet<String>,
    /// The data that stays unknown, with the reasons.
    pub skipped: Vec<String>,
}

/// Returns the pools of this member.
pub async fn known_pools(ctx: &Context) -> Result<Vec<PoolsPost>> {
    let shown = |Pool { name, driver, config, .. }| PoolsPost {
        name: name.into(),
        driver,
        config,
        ..PoolsPost::default()
    };
    Ok(all_on_host(ctx).await?.into_iter().map(shown).collect())
}

/// Takes a step of a recovery.
pub async fn recover(ctx: &Context, who: &Caller, request: Recovery) -> Result<RecoveryReport> {
    let _only = ctx.jobs.lock([RECOVERY]).await;
    // The reads of this member's database replica below must see every acknowledged change.
    ctx.db.read(|_| Ok(())).await?;
    let mut all = all_on_host(ctx).await?;
    let mut new = Vec::new();
    for pool in request.pools {
        let pool = pools::open(ctx, pool, &all).await?;
        all.push(pool.clone());
        new.push(pool);
    }
    let survey = survey::take(ctx, &all).await?;
    let unrecorded = labels::all_unrecorded(ctx, &all).await?;
    let mut report = adopt::check(ctx, &survey).await?;
    for label in &unrecorded {
        report.found.push(replicas::describe(ctx, label).await?);
    }
    if request.step == RecoveryStep::Scan || !report.missing.is_empty() {
        return Ok(report);
    }
    for pool in &new {
        pools::adopt(ctx, pool, &survey).await?;
    }
    if unrecorded.is_empty() {
        return adopt::adopt(ctx, who, survey).await;
    }

    drop(survey);
    let mut skipped = Vec::new();
    for label in &unrecorded {
        if let Err(error) = Box::pin(replicas::activate(ctx, label.instance)).await {
            skipped.push(format!("{label}: {}", error.chain()));
        }
    }

    let mut report = adopt::adopt(ctx, who, survey::take(ctx, &all).await?).await?;
    report.skipped.extend(skipped);
    Ok(report)
}

/// Returns an error if a later instance with the same name runs from the volume of an instance, as it can after the restore
/// of an older database. Nothing may start, replace or delete these files.
pub(super) async fn require_no_successor(ctx: &Context, row: &Instance) -> Result<()> {
    let pool = find_on_host(ctx, &row.pool).await?;
    let Some(pool) = pool.filter(|pool| pools::problem(ctx, pool).is_none()) else { return Ok(()) };
    let volume = lxd_member::volume_names::instance_volume(&row.project, &row.name);
    let Ok(Some(description)) = descriptions::read(&pool, &volume).await else { return Ok(()) };
    if has_successor(ctx, row.id.volume(), &volume.path(&pool.path()), &description) {
        return Err(Error::conflict(
            "A container that the database does not list runs from the volume of this instance; run \"lxd recover\" \
             on this member to adopt it",
        ));
    }
    Ok(())
}

/// Returns whether the description in the volume of an instance is that of another one, which runs from it.
fn has_successor(ctx: &Context, id: VolumeId, volume: &Path, description: &Description) -> bool {
    description.id.filter(|other| *other != id).is_some_and(|other| {
        ctx.runtime()
            .running(&|id| id == other.instance())
            .iter()
            .any(|container| container.volume == volume)
    })
}

/// Returns whether the volumes of a pool are described and recovered. Shared volumes do not show their member.
fn is_supported(pool: &Pool) -> bool {
    !pool.capabilities().shares_volumes
}

/// Returns the volume of an instance or custom volume.
fn on_host(kind: Kind, project: &str, name: &str) -> Volume {
    match kind {
        Kind::Container => lxd_member::volume_names::instance_volume(project, name),
        Kind::Custom => Volume::custom(project, name),
    }
}

/// Returns the lock of an instance or custom volume.
fn lock_of(volume: &Volume, id: VolumeId) -> Object {
    match volume {
        Volume::Instance(_) => instance_lock(id.instance()),
        Volume::Custom { .. } => volume_lock(id),
    }
}

/// Returns whether a job works on a volume that can have these ids. Its directories can then differ from the database.
fn is_busy(ctx: &Context, volume: &Volume, ids: &[VolumeId]) -> bool {
    let objects = ids.iter().flat_map(|id| [lock_of(volume, *id), data_lock(*id)]);
    let mut objects = objects.chain([name_lock(volume)]);
    objects.any(|object| ctx.jobs.is_locked(&object) || ctx.jobs.is_unfinished(&object))
}
