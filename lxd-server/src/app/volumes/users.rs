//! The instances and profiles that use custom volumes as disks.

use crate::app::data::daemon_storage;
use crate::app::model::expand::Expanded;
use crate::app::model::locks::volume_lock;
use crate::app::model::volume_users::{find, users_of};
use crate::app::pools;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::volumes::{self as table, Volume};
use crate::error::{Error, Result};
use crate::jobs::Locked;
use base::id::{MemberId, VolumeId};
use shared_api::config::{Devices, Effective, device, setting};

/// Number of users that an error names.
const NAMED_USERS_MAX: usize = 3;

/// Returns an error if a volume has users.
pub(super) fn require_unused(tx: &mut Tx<'_>, id: VolumeId) -> Result<()> {
    let users = users_of(tx, id)?;
    if users.is_empty() {
        return Ok(());
    }
    // The client may not be allowed to know about other projects that share the volume.
    let project = table::by_id(tx, id)?.map(|volume| volume.project).unwrap_or_default();
    let own = users.iter().filter(|user| user.project == project);
    let named: Vec<_> = own.take(NAMED_USERS_MAX).map(|user| user.url.as_str()).collect();
    if named.is_empty() {
        return Err(Error::invalid("The storage volume is still in use by other projects"));
    }
    let more = if users.len() > named.len() { ", …" } else { "" };
    let text = format_args!("The storage volume is still in use by {}{more}", named.join(", "));
    Err(Error::invalid(text))
}

/// Returns an error if running instances use a volume. They would keep the files that `action` replaces.
pub(super) async fn require_stopped_users(ctx: &Context, id: VolumeId, action: &str) -> Result<()> {
    let users = ctx.db.read(|tx| users_of(tx, id)).await?;
    for user in &users {
        let Some(instance) = user.instance else { continue };
        // This member neither knows whether it runs nor can prevent its start.
        let root = ctx.db.read_local(|tx| table::by_id(tx, instance.volume())).await?;
        if root.is_some_and(|root| root.node != ctx.node.id()) {
            let volume = ctx.db.read_local(|tx| table::by_id(tx, id)).await?;
            let is_own = volume.is_some_and(|volume| volume.project == user.project);
            return Err(Error::invalid(format_args!(
                "Cannot {action} custom volume used on other cluster members; detach it from {} first",
                if is_own { user.url.as_str() } else { "the instances of other projects" }
            )));
        }
    }
    let is_running = |id| ctx.runtime.is_running(id);
    if users.iter().filter_map(|user| user.instance).any(is_running) {
        return Err(Error::invalid(format_args!(
            "Cannot {action} custom volume used by running instances"
        )));
    }
    Ok(())
}

/// Checks that the volumes of an instance or its copy exist on a member.
pub fn check_attached(
    tx: &mut Tx<'_>,
    node: MemberId,
    project: &str,
    devices: &Devices,
) -> Result<()> {
    for (name, pool, source) in device::volumes(devices) {
        let found = find(tx, node, project, pool, source)?;
        usable(found, &format!("Failed add validation for device \"{name}\""))?;
    }
    Ok(())
}

/// Returns an instance that is about to start or to change, with the paths of its volumes as the sources of its disks. No
/// volume is restored or copied until the returned lock is dropped.
pub(in crate::app) async fn attach(
    ctx: &Context,
    mut found: Expanded,
) -> Result<(Expanded, Locked)> {
    let node = ctx.node.id();
    let attached = ctx.db.read_local(|tx| {
        let mut attached = Vec::new();
        for (name, pool, source) in device::volumes(&found.devices) {
            let volume = find(tx, node, &found.row.project, pool, source)?;
            attached.push((name.to_owned(), volume));
        }
        Ok(attached)
    });
    let mut volumes = Vec::new();
    for (name, volume) in attached.await? {
        let volume = usable(volume, &format!("Failed to start device \"{name}\""))?;
        let pool = super::pool(ctx, &volume.pool).await?;
        pools::require_data(&pool, &volume.on_host(), &volume.name)?;
        let is_unmapped =
            Effective::volume(&volume.config).is_on(setting::volume::SECURITY_UNMAPPED);
        let path = pools::volume_path(ctx, &volume.pool, &volume.on_host());
        let disk = found.devices.entry(name).or_default();
        disk.remove("pool");
        disk.insert("source".to_owned(), path.to_string_lossy().into_owned());
        disk.insert("shift".to_owned(), (!is_unmapped).to_string());
        volumes.push(volume);
    }
    let locks = Vec::from_iter(volumes.iter().map(|volume| volume_lock(volume.id)));
    let locked = ctx.jobs.lock(locks).await;
    volumes.iter().try_for_each(|volume| daemon_storage::require_unreserved(ctx, volume))?;
    Ok((found, locked))
}

/// Returns the volume of a disk if a container can use it. `action` is the start of the error.
pub(super) fn usable(found: Option<Volume>, action: &str) -> Result<Volume> {
    let text = match found {
        Some(volume) if !volume.is_block => return Ok(volume),
        Some(_) => "Custom block volumes cannot be used on containers",
        None => "Failed loading custom volume: Storage volume not found",
    };
    Err(Error::invalid(text).prefix(action))
}
