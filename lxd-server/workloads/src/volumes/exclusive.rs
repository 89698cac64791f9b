//! The volumes that belong to an instance or group. Snapshots, restores, copies, exports, moves and backups all take
//! them from [`disks_of`].

use super::attached;
use base::id::InstanceId;
use lxd_member::access::{Action, Caller, authorize};
use lxd_member::db::Tx;
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Result};
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::placement::Together;
use serde::{Deserialize, Serialize};
use shared_api::config::device;
use shared_api::instances::{ALL_EXCLUSIVE, ROOT_ONLY, WHOLE_GROUP};

/// A choice among the volumes that only one instance uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Selection {
    None,
    All,
    /// The volumes that it carries for its group. The other instances of the group take part, too.
    Group,
}

/// A volume with the name of the first device that attaches it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    pub name: String,
    pub volume: Volume,
    /// The instance that the volume belongs to, or `None` if it is shared beyond the group.
    pub carrier: Option<InstanceId>,
}

impl Disk {
    /// Returns whether the volume has data of this instance. ISO volumes never change, so they have none.
    pub(crate) fn is_part_of(&self, instance: InstanceId) -> bool {
        self.carrier == Some(instance) && !self.volume.is_iso
    }

    /// Checks a permission on the volume, which the client may not have named.
    pub(crate) fn authorize(&self, who: &Caller, action: Action) -> Result<()> {
        authorize(who, action, &super::object(&self.volume)).map_err(|error| {
            error.prefix(format_args!(
                "Failed to include the volume of disk \"{}\", which --disk-volumes {ROOT_ONLY} leaves out",
                self.name
            ))
        })
    }
}

impl Selection {
    /// Parses the value of the field or parameter `name`, or returns `default` for an empty one.
    pub(crate) fn parse(name: &str, mode: &str, default: Self) -> Result<Self> {
        match mode {
            "" => Ok(default),
            ROOT_ONLY => Ok(Self::None),
            ALL_EXCLUSIVE => Ok(Self::All),
            _ => Err(Error::invalid(format_args!(
                "Invalid value {mode:?} of \"{name}\"; use \"{ROOT_ONLY}\" or \"{ALL_EXCLUSIVE}\""
            ))),
        }
    }

    /// Like [`Self::parse`], for a request about snapshots, which can apply to a group.
    pub(crate) fn of_snapshot(name: &str, mode: &str) -> Result<Self> {
        if mode == WHOLE_GROUP { Ok(Self::Group) } else { Self::parse(name, mode, Self::None) }
    }

    /// Returns the instances that take part in a request for this one.
    pub(crate) fn group(self, tx: &mut Tx<'_>, instance: &Expanded) -> Result<Together> {
        match self {
            Self::Group => Together::of(tx, instance),
            _ => Ok(Together::alone(instance.row.id)),
        }
    }

    /// Returns the selected volumes of an instance.
    pub(crate) fn disks(self, tx: &mut Tx<'_>, instance: &Expanded) -> Result<Vec<Disk>> {
        if self == Self::None {
            return Ok(Vec::new());
        }

        let group = self.group(tx, instance)?;
        let mut all = disks_of(tx, instance, &group)?;
        all.retain(|disk| disk.is_part_of(instance.row.id));
        Ok(all)
    }
}

/// Returns the existing volumes that an instance of a group attaches, each once and with the instance that it belongs to.
pub fn disks_of(tx: &mut Tx<'_>, instance: &Expanded, group: &Together) -> Result<Vec<Disk>> {
    let row = &instance.row;
    let mut all = Vec::<Disk>::new();
    for (name, pool, source) in device::volumes(&instance.devices) {
        if let Some(volume) = attached(tx, row.node, &row.project, pool, source)?
            && all.iter().all(|known| known.volume.id != volume.id)
        {
            let carrier = carrier(tx, &volume, group)?;
            all.push(Disk { name: name.to_owned(), volume, carrier });
        }
    }
    Ok(all)
}

/// Returns whether a volume belongs to one member, and no other instance uses it.
pub(crate) fn is_exclusive(tx: &mut Tx<'_>, volume: &Volume, instance: InstanceId) -> Result<bool> {
    belongs_to(tx, volume, &Together::alone(instance))
}

/// Returns whether a volume belongs to one member, and no instance outside of a group uses it.
pub(crate) fn belongs_to(tx: &mut Tx<'_>, volume: &Volume, group: &Together) -> Result<bool> {
    Ok(carrier(tx, volume, group)?.is_some())
}

fn carrier(tx: &mut Tx<'_>, volume: &Volume, group: &Together) -> Result<Option<InstanceId>> {
    if volume.is_shared { Ok(None) } else { group.carrier_of(tx, volume.id) }
}
