//! *Portable* ISO volumes, which the instances of all members can attach. Each member that needs one keeps a copy.
//!
//! A namesake on another member ties a volume to its own, because nothing shows that their contents are the same.

use super::expand::Expanded;
use super::volume_users::{find, users_of};
use base::id::MemberId;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::volumes::{self, Kind, Volume};
use lxd_member::error::{Error, Result};
use shared_api::config::device;
use std::collections::BTreeMap;

/// Returns whether a volume is a portable ISO volume.
pub fn is_portable(tx: &mut Tx<'_>, volume: &Volume) -> Result<bool> {
    if !volume.is_iso {
        return Ok(false);
    }

    Ok(matches!(&namesakes(tx, volume)?[..], [only] if only.id == volume.id))
}

/// Returns the portable volumes that an instance uses, or would use on the member `node`, by the names of its disks.
pub fn of(
    tx: &mut Tx<'_>,
    instance: &Expanded,
    node: MemberId,
) -> Result<BTreeMap<String, Volume>> {
    let mut all = BTreeMap::new();
    for (disk, pool, name) in device::volumes(&instance.devices) {
        if let Some(volume) = find(tx, node, &instance.row.project, pool, name)?
            && is_portable(tx, &volume)?
        {
            all.insert(disk.to_owned(), volume);
        }
    }
    Ok(all)
}

/// Returns an error if a volume that is about to get its name would take an ISO volume away from its remote users.
pub fn check_name(tx: &mut Tx<'_>, new: &Volume) -> Result<()> {
    for other in namesakes(tx, new)? {
        if other.is_iso && other.id != new.id && remote_user(tx, &other)?.is_some() {
            return Err(Error::conflict(format_args!(
                "Instances use the ISO volume \"{}\" of member \"{}\"; choose another name",
                other.name, other.member
            )));
        }
    }
    Ok(())
}

/// Gives each ISO volume of a lost member to another one that uses it, whose copy then becomes the volume.
pub fn hand_over(tx: &mut Tx<'_>, lost: MemberId) -> Result<()> {
    for volume in volumes::on_member(tx, lost)?.iter().filter(|volume| volume.is_iso) {
        if let Some(heir) = remote_user(tx, volume)? {
            volumes::hand_over(tx, volume.id, heir)?;
        }
    }
    Ok(())
}

/// Returns a member other than the owner whose instance uses a volume.
fn remote_user(tx: &mut Tx<'_>, volume: &Volume) -> Result<Option<MemberId>> {
    for id in users_of(tx, volume.id)?.iter().filter_map(|user| user.instance) {
        if let Some(row) = instances::by_id(tx, id)?.filter(|row| row.node != volume.node) {
            return Ok(Some(row.node));
        }
    }
    Ok(None)
}

fn namesakes(tx: &mut Tx<'_>, volume: &Volume) -> Result<Vec<Volume>> {
    volumes::by_name(tx, Kind::Custom, &volume.pool, &volume.project, &volume.name)
}
