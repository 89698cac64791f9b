//! The last steps of a restore, which replace the files and the configuration and continue after a crash.

use super::expand_saved;
use super::volumes::{changed_volumes, restored};
use crate::data::failed_over;
use crate::data::replacement::failed_exchange;
use crate::instances::exports::from_backup::{give_up, require_complete, resize};
use crate::instances::{addresses, available_pool, change, identities, loopback_ports};
use crate::volumes::parts::Part;
use base::failpoint::reached;
use base::id::{InstanceId, SnapshotId, VolumeId};
use host::storage::volumes;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::snapshots::{self, Snapshot};
use lxd_member::db::tables::{failovers, instances, replicas, volumes as volume_table};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::{Finish, Outcome};
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::delete_protection;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::placement::Together;
use lxd_resources::model::root_disk::RootDisk;
use serde::{Deserialize, Serialize};
use shared_api::config::idmap::IS_ISOLATED;
use shared_api::config::instance::{EVACUATED_FROM, PARTLY_RESTORED, remove_state_keys};
use shared_api::config::{interface_names, placement, protect, start_protection};
use shared_api::instances::identity::is_own_key;

/// Restores the stopped instances of a group, one after the other. None of them starts before all are complete.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreGroup(pub(super) Vec<RestoreSnapshot>);

impl Finish for RestoreGroup {
    const NAME: &'static str = "restore snapshots of group";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        let ids = Vec::from_iter(self.0.iter().map(|replacement| replacement.instance));

        for (number, replacement) in self.0.into_iter().enumerate() {
            let is_first_step = number == 0 && replacement.is_first_attempt;
            let error = match Box::pin(replacement.replace(ctx)).await? {
                Outcome::Complete => continue,
                Outcome::Impossible(error) => error,
            };

            if is_first_step && !is_marked(ctx, ids[0]).await? {
                return Ok(Outcome::Impossible(error));
            }

            let text = format!(
                "Only a part of the group was restored, so repeat the restore: {}",
                error.message
            );
            for id in ids {
                give_up(ctx, id, Error::conflict(&text)).await?;
            }
            return Ok(Outcome::Impossible(Error::conflict(text)));
        }

        // An earlier attempt has also marked the instances without volumes.
        let unmark = |tx: &mut Tx<'_>| {
            ids.iter().try_for_each(|id| instances::delete_key(tx, *id, PARTLY_RESTORED))
        };
        ctx.db.write_idempotent(unmark).await?;

        // A disk that keeps its former length still has the data of the snapshot.
        resize_all(ctx, &ids).await
    }
}

/// Gives the disks of restored instances their lengths. The outcome names each instance for which that is impossible.
async fn resize_all(ctx: &Context, ids: &[InstanceId]) -> Result<Outcome> {
    let mut outcome = Outcome::Complete;

    for id in ids {
        let Outcome::Impossible(error) = resize(ctx, *id).await? else { continue };
        let name = ctx.db.read(|tx| expand::by_id(tx, *id)).await?.row.name;
        let mut error = error.prefix(format_args!("Instance \"{name}\""));

        if let Outcome::Impossible(former) = outcome {
            error.message = format!("{}; {}", former.message, error.message);
        }
        outcome = Outcome::Impossible(error);
    }
    Ok(outcome)
}

/// Returns whether a restore has left the parts of an instance at different times.
async fn is_marked(ctx: &Context, id: InstanceId) -> Result<bool> {
    let row = ctx.db.read(|tx| instances::by_id(tx, id)).await?;
    Ok(row.is_some_and(|row| require_complete(&row).is_err()))
}

/// Replaces the files of a stopped instance, then those of its volumes, then its configuration.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreSnapshot {
    pub(super) instance: InstanceId,
    pub(super) snapshot: SnapshotId,
    /// The id of the first restored device.
    pub(super) device: i64,
    /// The attached volumes that get their parts of the snapshot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) volumes: Vec<VolumeId>,
    /// False in a stored job, whose earlier attempt may have replaced some of the volumes.
    #[serde(skip)]
    pub(super) is_first_attempt: bool,
}

impl Finish for RestoreSnapshot {
    const NAME: &'static str = "restore snapshot";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        match Box::pin(self.replace(ctx)).await? {
            Outcome::Complete => resize(ctx, self.instance).await,
            impossible @ Outcome::Impossible(_) => Ok(impossible),
        }
    }
}

impl RestoreSnapshot {
    /// Restores everything but the length of a block disk. If that is impossible in the first attempt, the instance is
    /// either unchanged or marked.
    async fn replace(&self, ctx: &Context) -> Result<Outcome> {
        if let Some(outcome) = failed_over::outcome(ctx, self.instance.volume()).await? {
            return Ok(outcome);
        }
        let read = ctx.db.read(|tx| {
            let found = expand::by_id(tx, self.instance)?;
            let Some(snapshot) = snapshots::by_id(tx, self.snapshot)? else { return Ok(None) };
            let after = expand_saved(tx, vec![snapshot.saved.applied_to(&found.row)])?.remove(0);
            Ok(Some((found, snapshot, RootDisk::of(&after).limit())))
        });
        let Some((found, snapshot, size)) = read.await? else {
            return Ok(Outcome::Impossible(Error::not_found("InstanceSnapshot not found")));
        };
        let pool = available_pool(ctx, &found).await?;
        // The file helpers of the instance would still use the old files.
        ctx.runtime().close_files(self.instance).await;
        let volume = instance_volume(&found.row.project, &found.row.name);
        let id = self.snapshot.temporary();
        let replaced = volumes::replace_volume(&pool, &volume, &snapshot.name, size, None, id);
        if let Err(error) = replaced.await {
            return match failed_exchange(error)? {
                Outcome::Impossible(error)
                    if !self.is_first_attempt && !self.volumes.is_empty() =>
                {
                    self.end_halfway(ctx, &error).await
                }
                outcome => Ok(outcome),
            };
        }
        reached("snapshot: restored");

        for id in &self.volumes {
            if let Outcome::Impossible(error) = Box::pin(restore_part(ctx, *id, &snapshot)).await? {
                return self.end_halfway(ctx, &error).await;
            }
        }

        let node = ctx.node.id();
        let stored = ctx.db.write_idempotent(|tx| {
            failovers::require_kept(tx, self.instance.volume(), node)?;
            replicas::outdate(tx, self.instance.volume())?;

            let mut row = restored(tx, &found, &snapshot.saved)?.0.row;
            // A copied snapshot has no addresses. The image is that of the files, which a rebuild may have replaced since.
            row.config
                .extend(found.row.config.clone().into_iter().filter(|(key, _)| is_own_key(key)));
            if !self.volumes.is_empty() {
                row.config.remove(PARTLY_RESTORED);
            }
            store_restored(tx, self.device, row)
        });
        stored.await?;

        Box::pin(loopback_ports::after_write(ctx, self.instance)).await;
        Ok(Outcome::Complete)
    }

    /// Keeps the instance from starting with disks from different moments. An unfinished job would also do so, but would
    /// block the restore that repairs the instance.
    async fn end_halfway(&self, ctx: &Context, cause: &Error) -> Result<Outcome> {
        ctx.db.write_idempotent(|tx| replicas::outdate(tx, self.instance.volume())).await?;

        let error = Error::conflict(format_args!(
            "Only some volumes were restored, so repeat the restore: {}",
            cause.message
        ));
        give_up(ctx, self.instance, error).await
    }
}

/// Gives a locked volume the files of its part of a snapshot.
async fn restore_part(ctx: &Context, id: VolumeId, whole: &Snapshot) -> Result<Outcome> {
    let read = ctx.db.read(|tx| match volume_table::by_id(tx, id)? {
        Some(volume) => Part::find(tx, &volume, whole),
        None => Ok(None),
    });
    let Some(part) = read.await? else { return Ok(Outcome::Impossible(changed_volumes())) };

    match part.restore(ctx).await {
        Ok(Ok(())) => Ok(Outcome::Complete),
        Ok(Err(error)) => failed_exchange(error),
        Err(error) if error.kind == Kind::Invalid => Ok(Outcome::Impossible(error)),
        Err(error) => Err(error),
    }
}

/// Stores the restored configuration of an instance. Its devices get ids from `device` on.
pub(in crate::instances) fn store_restored(
    tx: &mut Tx<'_>,
    device: i64,
    mut row: instances::Instance,
) -> Result<()> {
    let former = expand::by_id(tx, row.id)?;
    keep_protection(tx, &mut row, &former)?;
    crate::instances::hardware::renew_generation(&mut row.config, &device.to_string());
    remove_state_keys(&mut row.config);

    let Expanded { mut row, config, devices, scope } = expand_saved(tx, vec![row])?.remove(0);
    let holder = addresses::Recipient { id: row.id, node: row.node, scope };
    addresses::add(tx, &holder, &mut row.config, &devices)?;

    // A profile may have added interfaces since the snapshot.
    let mut inherited = former.row.config.clone();
    inherited.retain(|key, _| {
        interface_names::device_of(key).is_some_and(|name| !row.devices.contains_key(name))
    });
    interface_names::keep(&mut row.config, &inherited, &devices);
    interface_names::separate(&mut row.config, &devices);

    if delete_protection::is_on(&former.config) && !delete_protection::is_on(&config) {
        row.config.insert(delete_protection::KEY.to_owned(), "true".to_owned());
    }
    if start_protection::is_on(&former.config) && !start_protection::is_on(&config) {
        row.config.insert(start_protection::KEY.to_owned(), "true".to_owned());
    }
    // The snapshot of a copy or an import can be from a container with shared ids.
    if let Some(value) = former.row.config.get(IS_ISOLATED) {
        row.config.insert(IS_ISOLATED.to_owned(), value.clone());
    }
    // The snapshot may have been taken during an evacuation that has ended, or before a restore was completed.
    for key in [EVACUATED_FROM, PARTLY_RESTORED] {
        if !former.row.config.contains_key(key) {
            row.config.remove(key);
        }
    }

    change::store(tx, device, &row)?;
    identities::update_cloud_init_id(tx, row.id, &former)
}

/// Gives a restored instance its present protection, which includes the group with which it fails over. Keys that
/// its restored profiles do not supply become its own.
fn keep_protection(
    tx: &mut Tx<'_>,
    restored: &mut instances::Instance,
    present: &Expanded,
) -> Result<()> {
    protect::keep(&mut restored.config, &present.row.config);

    let expanded = expand_saved(tx, vec![restored.clone()])?.remove(0);
    for (key, value) in &present.config {
        if protect::is_protection_key(key) && expanded.config.get(key) != Some(value) {
            restored.config.insert(key.clone(), value.clone());
        }
    }

    let group = present.config.get(placement::GROUP);
    let is_together = |group: Together| !group.name.is_empty();
    if expanded.config.get(placement::GROUP) != group
        && (is_together(Together::of(tx, present)?) || is_together(Together::of(tx, &expanded)?))
    {
        restored.config.remove(placement::GROUP);
        restored.config.extend(group.map(|name| (placement::GROUP.to_owned(), name.clone())));
    }
    Ok(())
}
