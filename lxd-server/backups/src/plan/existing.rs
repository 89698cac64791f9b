//! Objects that exist here and in the backups. Only unused or pristine ones receive the settings that they lack.

use super::planner::{Planner, Site, label};
use super::subnets;
use crate::dependencies;
use lxd_member::db::inventory::{Kind, Object};
use lxd_resources::model::objects;
use shared_api::config::{Devices, device};

/// The beginning of the keys that decide which objects a project has.
const FEATURES: &str = "features.";

/// Returns the present object with the saved settings that it may receive.
pub(super) fn merge(planner: &Planner<'_>, present: &Object, saved: &Object) -> Object {
    if objects::is_placeholder(present) {
        return saved.clone();
    }

    if present.kind == Kind::Network {
        return subnets::restore(planner, present, saved);
    }

    let mut merged = present.clone();
    let is_free = match present.kind {
        Kind::Config => true,
        Kind::Project => is_pristine(present) || contents(planner.site, present).next().is_none(),
        Kind::Profile => is_free_profile(planner.site, present),
        _ => false,
    };

    if is_free {
        for (key, value) in saved.config.iter().filter(|(key, _)| !key.starts_with(FEATURES)) {
            merged.config.entry(key.clone()).or_insert_with(|| value.clone());
        }
        merge_devices(planner, &mut merged.devices, saved);
    }
    merged
}

/// Names the saved settings that an object does not have.
pub(super) fn note_differences(planner: &mut Planner<'_>, present: &Object, saved: &Object) {
    let keys = saved.config.iter().filter(|(key, value)| present.config.get(*key) != Some(value));
    let mut names = Vec::from_iter(keys.map(|(key, _)| key.clone()));

    let devices =
        saved.devices.iter().filter(|(name, keys)| present.devices.get(*name) != Some(keys));
    names.extend(devices.map(|(name, _)| format!("device {name}")));

    let fields = saved.fields.as_object().into_iter().flatten();
    let fields =
        fields.filter(|(name, value)| *name != "description" && present.fields[name] != **value);
    names.extend(fields.map(|(name, _)| name.clone()));

    if !names.is_empty() {
        planner.note(format!(
            "Kept {}, which differs from the backup in: {}",
            label(present),
            names.join(", ")
        ));
    }
}

/// Returns whether a restore may change a present profile.
pub(super) fn is_free_profile(site: &Site, profile: &Object) -> bool {
    let id = profile.id();
    let uses = |instance| dependencies::profiles(instance, &site.objects).contains(&id);
    is_pristine(profile) || !site.all(Kind::Instance).any(uses)
}

/// Returns the present instances and volumes of a project.
pub(super) fn contents<'a>(site: &'a Site, project: &Object) -> impl Iterator<Item = &'a Object> {
    let all = site.all(Kind::Instance).chain(site.all(Kind::Volume));
    all.filter(|object| object.project == project.name)
}

/// Returns whether an object has no devices, and no keys except for features.
fn is_pristine(object: &Object) -> bool {
    object.devices.is_empty() && object.config.keys().all(|key| key.starts_with(FEATURES))
}

/// Adds missing devices. The saved root disk and NICs replace those that `lxd init` has chosen, if they work here.
fn merge_devices(planner: &Planner<'_>, present: &mut Devices, owner: &Object) {
    let saved = &owner.devices;
    if let (Ok((old, _)), Ok(_)) = (device::root(present), device::root(saved)) {
        let old = old.to_owned();
        present.remove(&old);
    }

    for (name, keys) in saved {
        let alone = Devices::from([(name.clone(), keys.clone())]);
        let has_network = device::networks(&alone).next().is_some()
            && planner.obstacle(&owner.project, &alone).is_none();
        if has_network || !present.contains_key(name) {
            present.extend(alone);
        }
    }
}
