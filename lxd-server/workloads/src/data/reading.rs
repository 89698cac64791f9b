//! Volumes of this member whose files are read in place, or copied within their pool.

use super::pause;
use super::transfer::Purpose;
use base::id::{InstanceId, TemporaryId, VolumeId};
use host::storage::Pool;
use host::storage::volumes::{self, Claim, Draft, Origin, Prepared, Volume, block};
use lxd_member::context::Context;
use lxd_member::db::tables::snapshots;
use lxd_member::db::tables::volumes::{self as table, Kind};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Job;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::data_lock;
use lxd_resources::model::volume_users;
use lxd_resources::pools::{mounted_pool, no_pool};
use std::path::PathBuf;
use std::slice;

/// A volume of this member whose files are read.
pub(crate) struct LocalVolume {
    pub(super) id: VolumeId,
    pub(crate) volume: Volume,
    /// The instances whose processes can change its files.
    pub(super) users: Vec<InstanceId>,
}

/// The parts of a volume that are read together with those of others.
pub(crate) struct Reading {
    pub(crate) source: LocalVolume,
    pub(crate) pool: Pool,
    /// The names of snapshots, and `None` for the volume.
    pub(crate) parts: Vec<Option<String>>,
}

impl LocalVolume {
    /// Returns the volume of an instance.
    pub(crate) fn instance(id: InstanceId, project: &str, name: &str) -> Self {
        Self { id: id.volume(), volume: instance_volume(project, name), users: vec![id] }
    }

    /// Returns a volume that the caller has locked, and its pool.
    pub(crate) async fn find(
        ctx: &Context,
        id: VolumeId,
        parts: &[Option<String>],
    ) -> Result<(Self, Pool)> {
        let read = ctx.db.read(|tx| {
            let found = table::by_id(tx, id)?;
            Ok((found, snapshots::names(tx, id)?, volume_users::users_of(tx, id)?))
        });
        let (found, present, users) = read.await?;
        let node = ctx.node.id();
        let found = found.filter(|found| found.node == node || found.is_iso);
        let found = found.filter(|_| parts.iter().flatten().all(|name| present.contains(name)));
        let Some(found) = found else {
            return Err(Error::conflict("The volume was changed in the meantime"));
        };
        super::daemon_storage::require_unreserved(ctx, &found)?;

        let pool = mounted_pool(ctx, &found.pool).await?.ok_or_else(no_pool)?;
        let volume = found.stored_on(node);
        if found.is_iso && block::size(&pool, &volume).is_none() {
            return Err(Error::not_found("The data of the ISO volume is missing"));
        }

        let users = match found.kind {
            Kind::Container => vec![id.instance()],
            Kind::Custom if found.is_iso => Vec::new(),
            Kind::Custom => users.into_iter().filter_map(|user| user.instance).collect(),
        };
        Ok((Self { id, volume, users }, pool))
    }

    /// Returns whether running instances can change one of these parts.
    pub(super) fn may_change(&self, ctx: &Context, parts: &[Option<String>]) -> bool {
        let is_running = |id: &InstanceId| ctx.runtime().is_running(*id);
        parts.contains(&None) && self.users.iter().any(is_running)
    }

    /// Copies parts within their pool. The copies share their data if the driver supports that. `parts` contains the
    /// names of snapshots with those of their copies, and `None` for volumes.
    pub(super) async fn copy(
        &self,
        ctx: &Context,
        pool: &Pool,
        claim: &Claim,
        purpose: Purpose,
        parts: impl Iterator<Item = (&Option<String>, &Option<String>)>,
    ) -> Result<()> {
        for (part, name) in parts {
            let origin = match part {
                Some(snapshot) => Origin::Snapshot(&self.volume, snapshot),
                None => Origin::Volume(&self.volume),
            };
            volumes::require_room(pool, &[origin]).await.map_err(host_error)?;

            let id = TemporaryId::random();
            let copy = async {
                Draft::new(pool, claim, name.as_deref(), origin, id).await.map_err(host_error)
            };
            // The job of a move has locked the data, and nothing changes it.
            if part.is_some() || matches!(purpose, Purpose::Move(_)) {
                copy.await?.complete().await.map_err(host_error)?;
                continue;
            }
            let copied = ctx.jobs.run(ctx, "Copying volume", [data_lock(self.id)], async |job| {
                pause::during(ctx, job, &self.users, slice::from_ref(pool), copy).await
            });
            copied.await?.complete().await.map_err(host_error)?;
        }
        Ok(())
    }
}

/// Returns the parts of a transfer or backup: the names of snapshots, and then the source of the volume's contents. That is
/// another snapshot, or `None` for the volume itself.
pub(crate) fn parts<'a>(
    snapshots: impl IntoIterator<Item = &'a String>,
    contents: Option<String>,
) -> Vec<Option<String>> {
    snapshots.into_iter().cloned().map(Some).chain([contents]).collect()
}

/// Reads the files of a volume that the caller has locked, while they do not change. `parts` contains the names of
/// snapshots, and `None` for the volume. Running instances are paused, but only for a moment if the pool can copy the files
/// at once. Temporary copies are named after `id`.
pub(crate) async fn read_volumes(
    ctx: &Context,
    source: &LocalVolume,
    pool: &Pool,
    parts: &[Option<String>],
    id: TemporaryId,
    read: impl AsyncFnOnce(&Prepared) -> Result<()>,
) -> Result<()> {
    let LocalVolume { users, volume, .. } = source;
    let prepare = async {
        let prepared = volumes::prepare(pool, volume, parts, id).await;
        prepared.map_err(host_error)
    };

    if !source.may_change(ctx, parts) {
        let prepared = prepare.await?;
        let done = read(&prepared).await;
        prepared.delete().await.map_err(host_error)?;
        return done;
    }

    let done = ctx.jobs.run(ctx, "Reading volume", [data_lock(source.id)], async |job| {
        let prepared = pause::during(ctx, job, users, &[], prepare).await?;
        let read = read(&prepared);
        let done = match prepared.is_copy() {
            true => read.await,
            false => pause::during(ctx, job, users, slice::from_ref(pool), read).await,
        };
        prepared.delete().await.map_err(host_error)?;
        done
    });
    done.await
}

/// Like [`read_volumes`], for the volumes of one instance at one moment. `read` gets the directories of all parts. The
/// job has locked the volumes.
pub(crate) async fn read_together(
    ctx: &Context,
    job: &mut Job,
    user: InstanceId,
    all: &[Reading],
    read: impl AsyncFnOnce(Vec<PathBuf>) -> Result<()>,
) -> Result<()> {
    let users = &[user];
    let mut prepared = Vec::new();
    let prepare = async {
        for Reading { source, pool, parts } in all {
            let ready = volumes::prepare(pool, &source.volume, parts, TemporaryId::random()).await;
            prepared.push(ready.map_err(host_error)?);
        }
        Ok(())
    };
    let mut done = pause::during(ctx, job, users, &[], prepare).await;

    if done.is_ok() {
        let pools = Vec::from_iter(all.iter().map(|reading| reading.pool.clone()));
        let directories = Vec::from_iter(prepared.iter().flat_map(Prepared::directories));
        let is_still = !ctx.runtime().is_running(user) || prepared.iter().all(Prepared::is_copy);
        done = match is_still {
            true => read(directories).await,
            false => pause::during(ctx, job, users, &pools, read(directories)).await,
        };
    }

    for ready in &prepared {
        done = done.and(ready.delete().await.map_err(host_error));
    }
    done
}
