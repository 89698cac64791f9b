//! The first message of a round: the description of a unit, with everything that it needs at the standby.

use super::surroundings::Surroundings;
use super::unit::{self, Unit};
use crate::instances::standby;
use crate::volumes::{self, CUSTOM};
use base::id::{InstanceId, PointId};
use lxd_member::db::Tx;
use lxd_member::db::tables::sites::Name;
use lxd_member::db::tables::volumes::{self as table, Volume};
use lxd_member::error::{Error, Result};
use serde::{Deserialize, Serialize};
use shared_api::config::sites::keep_site_keys;
use shared_api::config::volume::TUNING;
use shared_api::config::{Devices, Map, device};
use shared_api::instances::InstancesPost;
use shared_api::volumes::{REPLACES, VolumesPost};

/// The point that a leader wants to send.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Offer {
    pub generation: u32,
    pub point: PointId,
    pub contents: Contents,
    /// For each name, the point since which the leader knows the changes.
    pub bases: Vec<Option<PointId>>,
}

/// The settings of a unit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Contents {
    pub instances: Vec<OfferedInstance>,
    pub volumes: Vec<OfferedVolume>,
    pub surroundings: Surroundings,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct OfferedInstance {
    pub request: InstancesPost,
    pub is_running: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct OfferedVolume {
    pub request: VolumesPost,
    pub pool: String,
}

impl Contents {
    /// Describes a unit of a project, of which some instances are `running`.
    pub(super) fn read(
        tx: &mut Tx<'_>,
        project: &str,
        unit: &Unit,
        running: &[InstanceId],
    ) -> Result<Self> {
        let mut instances = Vec::new();
        for instance in &unit.instances {
            let request = standby::describe(&instance.row)?;
            instances
                .push(OfferedInstance { request, is_running: running.contains(&instance.row.id) });
        }

        let volumes = unit.custom().iter().map(|volume| describe(tx, volume));
        let volumes = volumes.collect::<Result<_>>()?;
        let surroundings = Surroundings::read(tx, project, &unit.instances)?;
        let mut contents = Self { instances, volumes, surroundings };

        let mut isos = table::in_project(tx, project)?;
        isos.retain(|volume| volume.is_iso);
        contents.devices().for_each(|devices| detach(devices, &isos));
        Ok(contents)
    }

    /// Returns the names of the instances, and then those of the volumes.
    pub(super) fn names(&self) -> Vec<Name> {
        let instances = self.instances.iter().map(|one| Name::Instance(one.request.name.clone()));
        let volumes = self.volumes.iter().map(|one| Name::Volume(one.request.name.clone()));
        instances.chain(volumes).collect()
    }

    /// Returns the devices of each instance and profile.
    pub(super) fn devices(&mut self) -> impl Iterator<Item = &mut Devices> {
        let own = self.instances.iter_mut().map(|one| &mut one.request.instance.devices);
        own.chain(self.surroundings.profiles.iter_mut().map(|profile| &mut profile.devices))
    }
}

/// Removes the keys of a volume for which each site has its own values.
pub(super) fn portable(mut config: Map) -> Map {
    volumes::forget_storage(&mut config);
    keep_site_keys(&mut config, &Map::new());
    config.retain(|key, _| key != REPLACES && TUNING.iter().all(|tuning| tuning.name != key));
    config
}

fn describe(tx: &mut Tx<'_>, volume: &Volume) -> Result<OfferedVolume> {
    let is_namesake = |other: &Volume| other.name == volume.name && other.id != volume.id;
    if unit::replicated_volumes(tx, &volume.project)?.iter().any(is_namesake) {
        return Err(Error::invalid(format_args!(
            "Several volumes are called \"{}\", and would share one copy; rename them",
            volume.name
        )));
    }

    let request = VolumesPost {
        config: portable(volume.config.clone()),
        description: volume.description.clone(),
        name: volume.name.clone(),
        kind: CUSTOM.to_owned(),
        content_type: volume.content_type().to_owned(),
        ..VolumesPost::default()
    };
    Ok(OfferedVolume { request, pool: volume.pool.clone() })
}

/// Removes the disks that attach some volumes.
fn detach(devices: &mut Devices, volumes: &[Volume]) {
    let is_listed =
        |pool, name| volumes.iter().any(|volume| volume.pool == pool && volume.name == name);
    let attached = device::volumes(devices).filter(|(_, pool, name)| is_listed(*pool, *name));
    let names = Vec::from_iter(attached.map(|(disk, ..)| disk.to_owned()));
    devices.retain(|name, _| !names.contains(name));
}
