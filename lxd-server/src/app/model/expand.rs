//! Expansion: an instance has the keys and devices of its profiles, in order, and then its own.

use super::projects;
use crate::db::Tx;
use crate::db::tables::instances::{self, Instance};
use crate::db::tables::profiles::{self, Profile};
use crate::db::tables::scope::Scope;
use crate::error::{Error, Result};
use base::id::InstanceId;
use shared_api::config::{Devices, Map, device};
use shared_api::size::Size;
use std::collections::HashMap;

/// An instance with the configuration and the devices that apply to it.
#[derive(Clone, Debug)]
pub(in crate::app) struct Expanded {
    pub row: Instance,
    pub config: Map,
    pub devices: Devices,
    /// The project in which its devices name networks and ACLs.
    pub scope: Scope,
}

/// Returns a ready instance.
pub(in crate::app) fn find(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<Expanded> {
    let row = instances::by_name(tx, project, name)?;
    let row = row.ok_or_else(|| Error::not_found("Instance not found"))?;
    Ok(expand_all(tx, vec![row])?.remove(0))
}

/// Returns the instance with this id, in every state.
pub(in crate::app) fn by_id(tx: &mut Tx<'_>, id: InstanceId) -> Result<Expanded> {
    let row = instances::by_id(tx, id)?.ok_or_else(|| Error::not_found("Instance not found"))?;
    Ok(expand_all(tx, vec![row])?.remove(0))
}

/// Expands instances of any projects.
pub(in crate::app) fn expand_all(tx: &mut Tx<'_>, rows: Vec<Instance>) -> Result<Vec<Expanded>> {
    let mut by_project: HashMap<String, (Vec<Profile>, Scope)> = HashMap::new();
    for row in &rows {
        if !by_project.contains_key(&row.project) {
            let home = projects::home(tx, &row.project)?;
            let known = (profiles::list(tx, home.id)?, Scope::of(tx, &row.project)?);
            by_project.insert(row.project.clone(), known);
        }
    }
    let expand = |row: Instance| {
        let (known, scope) = &by_project[&row.project];
        let named = |name: &String| known.iter().find(|profile| profile.name == *name);
        let (config, devices) =
            apply(row.profiles.iter().filter_map(named), &row.config, &row.devices);
        Expanded { row, config, devices, scope: scope.clone() }
    };
    Ok(rows.into_iter().map(expand).collect())
}

/// Returns the own devices of an instance with a root disk in this pool, or `None` if its devices already have that.
pub(in crate::app) fn with_pool(own: &Devices, expanded: &Devices, pool: &str) -> Option<Devices> {
    let (name, root) = device::root(expanded).ok()?;
    if device::get(root, "pool") == Some(pool) {
        return None;
    }
    let (name, mut root) = (name.to_owned(), root.clone());
    root.insert("pool".to_owned(), pool.to_owned());
    let mut devices = own.clone();
    devices.insert(name, root);
    Some(devices)
}

/// Applies profiles in order and then an instance's own keys and devices.
pub(in crate::app) fn apply<'a>(
    profiles: impl Iterator<Item = &'a Profile>,
    config: &Map,
    devices: &Devices,
) -> (Map, Devices) {
    let (mut all, mut all_devices) = (Map::new(), Devices::new());
    for profile in profiles {
        all.extend(profile.config.clone());
        all_devices.extend(profile.devices.clone());
    }
    all.extend(config.clone());
    all_devices.extend(devices.clone());
    (all, all_devices)
}

/// Returns the size limit of the root disk in bytes.
pub(in crate::app) fn root_size(devices: &Devices) -> Option<u64> {
    let (_, root) = device::root(devices).ok()?;
    device::get(root, "size")?.parse().ok().map(Size::bytes)
}
