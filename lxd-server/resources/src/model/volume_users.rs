//! The instances and profiles that use custom volumes as disks.

use super::{expand, isos, names, projects};
use base::id::{InstanceId, MemberId, VolumeId};
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self as instance_table, State};
use lxd_member::db::tables::volumes::{self as table, Kind, Volume};
use lxd_member::db::tables::{profiles, projects as project_table};
use lxd_member::error::Result;
use shared_api::config::project::{VOLUMES, has};
use shared_api::config::{Devices, device};
use shared_api::paths;
use std::collections::{HashMap, HashSet};

/// A user of a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    pub url: String,
    pub project: String,
    /// The id of an instance, or `None` for a profile.
    pub instance: Option<InstanceId>,
}

/// Returns the users of the custom volumes among these, by the ids of the volumes.
pub fn users(tx: &mut Tx<'_>, volumes: &[Volume]) -> Result<HashMap<VolumeId, Vec<User>>> {
    let volumes = volumes.iter().filter(|volume| volume.kind == Kind::Custom);
    let mut by_name: HashMap<_, Vec<&Volume>> = HashMap::new();
    let mut everywhere = HashSet::new();
    for volume in volumes {
        everywhere.extend(isos::is_portable(tx, volume)?.then_some(volume.id));
        let name = (volume.project.as_str(), volume.pool.as_str(), volume.name.as_str());
        by_name.entry(name).or_default().push(volume);
    }
    let mut users: HashMap<VolumeId, Vec<User>> = HashMap::new();
    if by_name.is_empty() {
        return Ok(users);
    }
    let mut add = |home: &str, devices: &Devices, node: Option<MemberId>, user: User| {
        for (_, pool, source) in device::volumes(devices) {
            let named = by_name.get(&(home, pool, source)).into_iter().flatten();
            for volume in named {
                let is_local = node.is_none_or(|node| volume.is_available_on(node));
                if is_local || everywhere.contains(&volume.id) {
                    users.entry(volume.id).or_default().push(user.clone());
                }
            }
        }
    };
    let sources = Vec::from_iter(by_name.keys().map(|(_, _, name)| *name));
    for project in project_table::list(tx)? {
        let is_own = project.id == project_table::DEFAULT || has(&project.config, VOLUMES);
        let home = if is_own { &project.name } else { projects::DEFAULT };
        let mut rows = instance_table::with_sources(tx, &project.name, &sources)?;
        rows.retain(|row| row.state != State::Deleting);
        for found in expand::expand_all(tx, rows)? {
            let url = names::instance_url(&project.name, &found.row.name);
            let user = User { url, project: project.name.clone(), instance: Some(found.row.id) };
            add(home, &found.devices, Some(found.row.node), user);
        }
        for profile in profiles::list(tx, project.id)? {
            let url = projects::url(paths::profile(&profile.name), &project.name);
            add(
                home,
                &profile.devices,
                None,
                User { url, project: project.name.clone(), instance: None },
            );
        }
    }
    Ok(users)
}

/// Returns the users of a custom volume.
pub fn users_of(tx: &mut Tx<'_>, id: VolumeId) -> Result<Vec<User>> {
    let volume = table::by_id(tx, id)?.filter(|volume| volume.state == State::Ready);
    Ok(users(tx, volume.as_slice())?.remove(&id).unwrap_or_default())
}

/// Returns the volume that a disk of an instance uses, which may be a portable ISO volume of another member.
pub fn find(
    tx: &mut Tx<'_>,
    node: MemberId,
    project: &str,
    pool: &str,
    source: &str,
) -> Result<Option<Volume>> {
    let found = namesakes(tx, project, pool, source)?;
    if let Some(local) = found.iter().find(|volume| volume.is_available_on(node)) {
        return Ok(Some(local.clone()));
    }

    let Some(remote) = found.into_iter().next() else { return Ok(None) };
    Ok(isos::is_portable(tx, &remote)?.then_some(remote))
}

/// Returns the custom volumes that have a name in a project, on any member.
pub fn namesakes(tx: &mut Tx<'_>, project: &str, pool: &str, name: &str) -> Result<Vec<Volume>> {
    let home = projects::owner(tx, project, VOLUMES)?;
    table::by_name(tx, Kind::Custom, pool, &home.name, name)
}

/// Returns whether other instances than this one use a volume.
pub fn has_other_users(tx: &mut Tx<'_>, id: VolumeId, instance: InstanceId) -> Result<bool> {
    Ok(users_of(tx, id)?.iter().filter_map(|user| user.instance).any(|other| other != instance))
}
