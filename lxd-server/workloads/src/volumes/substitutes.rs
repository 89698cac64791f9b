//! Custom volumes that an instance or its copy would use at a new place only because they have the same names.

use super::devices_of;
use base::id::{MemberId, VolumeId};
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::State;
use lxd_member::db::tables::volume_imports::{self, Import};
use lxd_member::db::tables::volumes::{self as table, Volume};
use lxd_member::error::{Error, Result};
use lxd_member::operations::{Notes, Progress};
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::volume_users::{find as attached, users_of};
use shared_api::config::{Devices, device, disk_source};
use shared_api::exports::Index;
use shared_api::volumes::REPLACES;

/// The new place of an instance or of its copy, and its devices there.
#[derive(Clone, Copy)]
pub struct Destination<'a> {
    pub node: MemberId,
    pub project: &'a str,
    pub devices: &'a Devices,
}

/// The relation of an existing volume to the one that an exported instance had.
enum Identity {
    /// It is that volume, or was imported from it.
    Same,
    Different,
    /// It was imported, and no instance has left data in it since. One of the exports has no id.
    Imported,
    Unknown,
}

impl<'a> Destination<'a> {
    pub fn of(instance: &'a Expanded) -> Self {
        Self { node: instance.row.node, project: &instance.row.project, devices: &instance.devices }
    }
}

/// Checks that an instance would use no other volumes at a new place than it does now.
///
/// # Errors
/// Conflict if the place has a different volume with the name of one of them.
pub fn reject(tx: &mut Tx<'_>, present: &Expanded, to: Destination<'_>) -> Result<()> {
    find(tx, present, to)?.first().map_or(Ok(()), |volume| Err(different(volume)))
}

/// Like [`reject`], for a client that has chosen to attach volumes by their names. Returns the different ones.
///
/// # Errors
/// Conflict if an instance uses one of them.
pub(crate) fn accept_unused(
    tx: &mut Tx<'_>,
    present: &Expanded,
    to: Destination<'_>,
) -> Result<Vec<Volume>> {
    let all = find(tx, present, to)?;
    for volume in &all {
        if is_used(tx, volume)? {
            return Err(different(volume));
        }
    }
    Ok(all)
}

/// Returns the volumes that an exported instance attaches although no id proves that they are its former ones. These are
/// read-only, or were imported for it as far as an export of LXD can show.
///
/// # Errors
/// Conflict for any other volume without such a proof, or if the instance has not shared a volume and another one uses it.
pub(crate) fn find_imported(
    tx: &mut Tx<'_>,
    index: &Index,
    to: Destination<'_>,
) -> Result<Vec<Volume>> {
    let exported = index.config.as_ref().and_then(|config| config.container.as_ref());
    let Some(exported) = exported else { return Ok(Vec::new()) };
    let mut disks = exported.expanded_devices.clone();
    disks.extend(exported.devices.clone());

    let mut all = Vec::new();
    for (disk, pool, name) in device::volumes(to.devices) {
        let Some(volume) = attached(tx, to.node, to.project, pool, name)? else { continue };
        let saved =
            device::volumes(&disks).find(|(_, used, source)| *used == pool && *source == name);
        // The client may have chosen another pool for the disk.
        let is_unchanged = disks.get(disk).and_then(disk_source::volume) == Some(name);
        let Some(saved) = saved.map(|(saved, ..)| saved).or(is_unchanged.then_some(disk)) else {
            continue;
        };

        let original = index.volume_ids.get(saved).copied().map(VolumeId::new);
        let may_share = volume.is_iso
            || volume.is_shared
            || index.shared_disks.iter().any(|disk| disk == saved);

        let problem = match identify(tx, &volume, original)? {
            Identity::Different => "is not the original one",
            _ if !may_share && is_used(tx, &volume)? => "belongs to another instance",
            Identity::Same => continue,
            Identity::Unknown if !volume.is_iso => "is not known to be the original one",
            Identity::Unknown | Identity::Imported => {
                all.push(volume);
                continue;
            }
        };
        return Err(Error::conflict(format_args!(
            "Storage volume \"{name}\" of project \"{}\" on member \"{}\" {problem}; choose it or another \
             one with --device {disk},source=VOLUME, or none with --device {disk},type=none",
            volume.project, volume.member
        )));
    }
    Ok(all)
}

/// Records that an instance gives up its volumes that are not in the `remaining` devices. They may have its data, so
/// imported instances no longer get them by name.
pub(crate) fn release(tx: &mut Tx<'_>, present: &Expanded, remaining: &Devices) -> Result<()> {
    let row = &present.row;
    for (_, pool, name) in device::volumes(&present.devices) {
        if devices_of(remaining, pool, name).is_empty()
            && let Some(volume) = attached(tx, row.node, &row.project, pool, name)?
        {
            volume_imports::delete(tx, volume.id)?;
        }
    }
    Ok(())
}

/// Returns the warning about a volume of which only the name is known to be that of the original.
pub(crate) fn describe(instance: &str, volume: &Volume) -> String {
    let Volume { name, project, member, .. } = volume;
    format!(
        "Instance \"{instance}\" uses the existing storage volume \"{name}\" of project \"{project}\" on member \
         \"{member}\", which may not be the original one"
    )
}

/// Adds a warning about each such volume to an operation.
pub(crate) fn report(progress: &Progress, instance: &str, all: &[Volume]) {
    for volume in all {
        Notes::new(progress).add(describe(instance, volume));
    }
}

/// Returns the volumes that would replace those of an instance. The copies of `lxc cluster replace` count as their originals.
fn find(tx: &mut Tx<'_>, present: &Expanded, to: Destination<'_>) -> Result<Vec<Volume>> {
    let from = &present.row;
    let mut all = Vec::new();
    for (_, pool, name) in device::volumes(to.devices) {
        let Some(volume) = attached(tx, to.node, to.project, pool, name)? else { continue };
        let former = attached(tx, from.node, &from.project, pool, name)?;
        let is_same = former.is_some_and(|former| stands_for(&volume, &former));
        if !is_same && present.uses_volume(pool, name) {
            all.push(volume);
        }
    }
    Ok(all)
}

/// Compares a volume with the `original` one, if an export has the id of that.
fn identify(tx: &mut Tx<'_>, volume: &Volume, original: Option<VolumeId>) -> Result<Identity> {
    let import = volume_imports::get(tx, volume.id)?;
    if original.is_some() && import == Some(Import { original }) {
        return Ok(Identity::Same);
    }

    let former = original.map(|id| table::by_id(tx, id)).transpose()?.flatten();
    Ok(match (former.filter(|former| former.state == State::Ready), import) {
        (Some(former), _) if stands_for(volume, &former) => Identity::Same,
        (Some(_), _) => Identity::Different,
        (None, Some(import)) if import.original.is_none() || original.is_none() => {
            Identity::Imported
        }
        // A move between the two exports has given the same volume another id.
        (None, _) => Identity::Unknown,
    })
}

fn stands_for(volume: &Volume, former: &Volume) -> bool {
    let is_copy =
        volume.project == former.project && volume.config.get(REPLACES) == Some(&former.member);
    volume.id == former.id || is_copy
}

fn is_used(tx: &mut Tx<'_>, volume: &Volume) -> Result<bool> {
    Ok(users_of(tx, volume.id)?.iter().any(|user| user.instance.is_some()))
}

fn different(volume: &Volume) -> Error {
    let Volume { name, pool, project, member, .. } = volume;
    Error::conflict(format_args!(
        "Member \"{member}\" has a different storage volume \"{name}\" in project \"{project}\". Rename it with \
         \"lxc storage volume rename {pool} {name} NEW-NAME --target {member} --project {project}\". To use it instead \
         of the original, detach that first, and attach this one afterwards"
    ))
}
