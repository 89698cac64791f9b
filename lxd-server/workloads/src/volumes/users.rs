//! The instances and profiles that use custom volumes as disks.

use super::exclusive::{Disk, disks_of};
use super::iso_copies;
use crate::data::daemon_storage;
use base::id::{InstanceId, MemberId, VolumeId};
use host::path::Directory;
use host::storage::volumes::block;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::volumes::{self as table, Volume};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Locked;
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::volume_lock;
use lxd_resources::model::placement::Together;
use lxd_resources::model::volume_users::{find, has_other_users, namesakes, users_of};
use lxd_resources::pools;
use shared_api::config::{Devices, Effective, Map, device, disk_source, setting};
use shared_api::instances::InstanceKind;
use std::path::PathBuf;

/// Number of users that an error names.
const NAMED_USERS_MAX: usize = 3;

/// An instance that attaches volumes. A new one is not stored yet.
#[derive(Clone, Copy)]
pub(crate) struct Consumer<'a> {
    pub id: InstanceId,
    pub kind: InstanceKind,
    pub node: MemberId,
    pub project: &'a str,
}

impl<'a> Consumer<'a> {
    pub(crate) fn of(row: &'a Instance) -> Self {
        Self { id: row.id, kind: row.kind, node: row.node, project: &row.project }
    }

    /// Returns the volume of the device `name`, if the instance can use it.
    pub(super) fn usable(
        self,
        tx: &mut Tx<'_>,
        found: Option<Volume>,
        devices: &Devices,
        name: &str,
    ) -> Result<Volume> {
        let Some(volume) = found else {
            return Err(self.missing(tx, devices, name)?);
        };
        let has_path = device::get(&devices[name], "path").is_some();
        let is_repeated = device::volumes(devices).any(|(other, pool, source)| {
            other != name && pool == volume.pool && source == volume.name
        });

        let problem = match volume.is_block {
            false if self.kind.has_block_disks() && !has_path => "require a path to be defined",
            true if !self.kind.has_block_disks() => "cannot be used on containers",
            true if has_path => "cannot have a path defined",
            true if !volume.is_iso && (is_repeated || has_other_users(tx, volume.id, self.id)?) => {
                "can only be attached once, and this one is already in use"
            }
            _ => return Ok(volume),
        };
        Err(Error::invalid(format_args!("Custom {} volumes {problem}", volume.content_type())))
    }

    /// Returns LXD's error for a device without a volume, and names the member of a namesake.
    fn missing(self, tx: &mut Tx<'_>, devices: &Devices, name: &str) -> Result<Error> {
        let mut text = String::from("Failed loading custom volume: Storage volume not found");
        if let Some((_, pool, source)) = device::volumes(devices).find(|disk| disk.0 == name)
            && let Some(Volume { member, .. }) = namesakes(tx, self.project, pool, source)?.first()
        {
            text = format!(
                "{text} on the member of the instance. It is on \"{member}\"; move it with \"lxc storage volume move\""
            );
        }
        Ok(Error::invalid(text))
    }
}

/// Returns the names of the devices that attach a volume.
pub(crate) fn devices_of(devices: &Devices, pool: &str, volume: &str) -> Vec<String> {
    let own = device::volumes(devices).filter(|disk| (disk.1, disk.2) == (pool, volume));
    own.map(|(name, ..)| name.to_owned()).collect()
}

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
    let users = local_users(ctx, id, action).await?;
    if users.iter().any(|user| ctx.runtime().is_running(*user)) {
        return Err(Error::invalid(format_args!(
            "Cannot {action} custom volume used by running instances"
        )));
    }
    // The sessions of `lxc file` would keep them too, as would the idle helper of a former user.
    for user in users.into_iter().chain([id.instance()]) {
        ctx.runtime().close_files(user).await;
    }
    Ok(())
}

/// Returns the instances that use a volume, or an error for the `action` if one is on another member.
pub(crate) async fn local_users(
    ctx: &Context,
    id: VolumeId,
    action: &str,
) -> Result<Vec<InstanceId>> {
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
    Ok(users.iter().filter_map(|user| user.instance).collect())
}

/// Checks that the volumes of an instance exist on its member, and that it can use them.
pub(crate) fn check_attached(
    tx: &mut Tx<'_>,
    consumer: Consumer<'_>,
    devices: &Devices,
) -> Result<()> {
    for (name, pool, source) in device::volumes(devices) {
        let found = find(tx, consumer.node, consumer.project, pool, source)?;
        consumer.usable(tx, found, devices, name).map_err(|error| invalid_device(error, name))?;
    }
    Ok(())
}

/// Returns an instance that is about to start or to change, with the paths of its volumes as the sources of its disks. No
/// volume is restored or copied until the returned lock is dropped.
pub(crate) async fn attach(ctx: &Context, mut found: Expanded) -> Result<(Expanded, Locked)> {
    let node = ctx.node.id();
    let attached = ctx.db.read_local(|tx| {
        let mut attached = Vec::new();
        for (name, pool, source) in device::volumes(&found.devices) {
            let volume = find(tx, node, &found.row.project, pool, source)?;
            let volume = Consumer::of(&found.row)
                .usable(tx, volume, &found.devices, name)
                .map_err(|error| error.prefix(format_args!("Failed to start device \"{name}\"")))?;
            attached.push((name.to_owned(), volume));
        }
        Ok(attached)
    });
    let mut volumes = Vec::new();
    for (name, volume) in attached.await? {
        if volume.is_iso {
            iso_copies::provide(ctx, &volume).await?;
        }

        let pool = super::pool(ctx, &volume.pool).await?;
        let on_host = volume.stored_on(node);
        pools::require_data(&pool, &on_host, &volume.name)?;
        // The runtime would follow a link to any file of the host.
        if volume.is_block && block::size(&pool, &on_host).is_none() {
            return Err(Error::invalid(format_args!(
                "The disk of storage volume \"{}\" is missing or not a regular file",
                volume.name
            )));
        }

        let directory = pools::volume_path(ctx, &volume.pool, &on_host);
        resolve(found.devices.entry(name).or_default(), &volume, directory);
        volumes.push(volume);
    }

    // A start does not wait until another member has copied an ISO volume.
    volumes.retain(|volume| !volume.is_iso);
    let locks = Vec::from_iter(volumes.iter().map(|volume| volume_lock(volume.id)));
    let locked = ctx.jobs.lock(locks).await;
    volumes.iter().try_for_each(|volume| daemon_storage::require_unreserved(ctx, volume))?;
    Ok((found, locked))
}

/// Returns an error if a volume of an instance of this member has lost its data.
pub(crate) async fn require_data(ctx: &Context, found: &Expanded) -> Result<()> {
    let group = Together::alone(found.row.id);
    for Disk { volume, .. } in ctx.db.read_local(|tx| disks_of(tx, found, &group)).await? {
        // A start fetches the copy of an ISO volume.
        if !volume.is_iso {
            let pool = super::pool(ctx, &volume.pool).await?;
            pools::require_data(&pool, &volume.on_host(), &volume.name)?;
        }
    }
    Ok(())
}

/// Adds the name of a rejected device to an error.
pub(super) fn invalid_device(error: Error, name: &str) -> Error {
    error.prefix(format_args!("Failed add validation for device \"{name}\""))
}

/// Turns the disk of a volume into one with a path of the host.
pub(super) fn resolve(disk: &mut Map, volume: &Volume, directory: PathBuf) {
    let source = if volume.is_block { directory.entry(block::FILE) } else { directory };
    if !volume.is_block {
        let inside = disk_source::subpath(disk).unwrap_or(".").to_owned();
        disk.insert(disk_source::INSIDE.to_owned(), inside);
    }
    disk.remove("pool");
    disk.insert("source".to_owned(), source.to_string_lossy().into_owned());

    if volume.is_iso {
        disk.insert("readonly".to_owned(), "true".to_owned());
        disk.insert("media".to_owned(), "cdrom".to_owned());
    }
    if !volume.is_block {
        let is_unmapped =
            Effective::volume(&volume.config).is_on(setting::volume::SECURITY_UNMAPPED);
        disk.insert("shift".to_owned(), (!is_unmapped).to_string());
    }
}
