//! The volumes of a stack that only the snapshots of its services still use, such as former copies of local files.
//!
//! They travel in moves and replicas, because a rollback needs them. Other detached volumes are objects of their own,
//! and stay on their member.

use super::attached;
use base::id::VolumeId;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::snapshots;
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::Result;
use lxd_resources::model::placement::Together;
use lxd_resources::model::volume_users::users_of;
use shared_api::config::{device, stack};
use std::collections::BTreeSet;

/// Returns the volumes that an instance carries for its group. The oldest instance with a snapshot that needs one does.
pub(crate) fn carried(tx: &mut Tx<'_>, row: &Instance, group: &Together) -> Result<Vec<Volume>> {
    let mut own = needed(tx, row)?;
    for &id in group.ids.iter().take_while(|id| **id != row.id) {
        if own.is_empty() {
            break;
        }
        let Some(older) = instances::by_id(tx, id)? else { continue };
        let taken: Vec<VolumeId> = needed(tx, &older)?.iter().map(|volume| volume.id).collect();
        own.retain(|volume| !taken.contains(&volume.id));
    }
    Ok(own)
}

/// Returns the volumes of its stack that the snapshots of an instance name, and that nothing else uses.
fn needed(tx: &mut Tx<'_>, row: &Instance) -> Result<Vec<Volume>> {
    let Some(name) = stack::name(&row.config) else { return Ok(Vec::new()) };

    let all = snapshots::of_instance(tx, row.id)?;
    let disks = all.iter().flat_map(|snapshot| device::volumes(&snapshot.saved.devices));
    let mut sources = BTreeSet::from_iter(disks.map(|(_, pool, source)| (pool, source)));
    for (_, pool, source) in device::volumes(&row.devices) {
        sources.remove(&(pool, source));
    }

    let mut volumes = Vec::new();
    for (pool, source) in sources {
        if let Some(volume) = attached(tx, row.node, &row.project, pool, source)?
            && stack::name(&volume.config) == Some(name)
            && !volume.is_shared
            && users_of(tx, volume.id)?.is_empty()
        {
            volumes.push(volume);
        }
    }
    Ok(volumes)
}
