//! The difference between an instance and its service.
//!
//! An instance records which of its keys and devices come from the files. All others were added by hand, and stay.

use std::collections::{BTreeMap, BTreeSet};

use compose::plan;
use shared_api::config::device::get;
use shared_api::config::stack::{DEVICES, RETIRED};
use shared_api::config::{Map, dependencies, oci, placement, protect, scheduled, separation};
use shared_api::instances::{Instance, InstancePut};

use crate::commands::compose::images;

/// The key with the dependencies that have `restart: true`, as a list in JSON.
pub(super) const RESTARTS_WITH: &str = "user.compose.restarts-with";
/// The key of an instance or a route with the names of its translated keys, as a list in JSON.
pub(in crate::commands::compose) const KEYS: &str = "user.compose.keys";

/// The work that makes an instance match its service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    None,
    /// Settings change that the program does not notice.
    Adjust,
    /// The instance stops, and gets fresh files from its image.
    Rebuild,
    Create,
}

/// Returns an instance with the keys and devices of a service in the place of the former ones.
pub(super) fn apply(planned: &plan::Instance, mut instance: InstancePut) -> InstancePut {
    for key in recorded(&instance.config, KEYS)
        .into_iter()
        .chain([RETIRED, RESTARTS_WITH, protect::POLICY].map(str::to_owned))
    {
        instance.config.remove(&key);
    }
    for device in recorded(&instance.config, DEVICES) {
        instance.devices.remove(&device);
    }

    instance.config.extend(planned.config.clone());
    instance.config.insert(KEYS.to_owned(), names(&planned.config));
    instance.config.insert(DEVICES.to_owned(), names(&planned.devices));
    instance.config.insert(images::NAME.to_owned(), planned.image.to_string());
    instance.devices.extend(planned.devices.clone());

    let mut leading = planned.dependencies.clone();
    leading.retain(|_, how| how.restart.0);
    instance
        .config
        .extend((!leading.is_empty()).then(|| (RESTARTS_WITH.to_owned(), names(&leading))));
    instance
}

/// Returns an instance with another value of a key that comes from the files. An empty value removes the key.
pub(super) fn with_key(mut instance: InstancePut, key: &str, value: String) -> InstancePut {
    let mut keys = BTreeSet::from_iter(recorded(&instance.config, KEYS));
    if value.is_empty() {
        keys.remove(key);
        instance.config.remove(key);
    } else {
        keys.insert(key.to_owned());
        instance.config.insert(key.to_owned(), value);
    }

    instance.config.insert(KEYS.to_owned(), serde_json::Value::from_iter(keys).to_string());
    instance
}

/// Returns whether an instance restarts with the one that has this name.
pub(in crate::commands::compose) fn restarts_with(instance: &Instance, other: &str) -> bool {
    recorded(&instance.config, RESTARTS_WITH).iter().any(|name| name == other)
}

/// Returns the work for an existing instance. The `digest` of the wanted image is unknown in a dry run that would pull it.
pub(super) fn compare(
    planned: &plan::Instance,
    present: &Instance,
    digest: Option<&str>,
) -> Change {
    if digest.is_none() || digest != images::digest_of(present) {
        return Change::Rebuild;
    }

    // A job that returns after a rollback must run again.
    if present.config.contains_key(RETIRED) {
        return Change::Rebuild;
    }

    let mut wanted = apply(planned, present.clone().into());
    oci::remove_empty(&mut wanted.config, true);
    let stays_scheduled =
        scheduled::of(&present.config).and(scheduled::of(&wanted.config)).is_some();
    let is_live_key = |key: &str| {
        key.starts_with("user.")
            || stays_scheduled && key.starts_with(scheduled::KEY)
            || [dependencies::KEY, placement::GROUP, separation::BLOCKED].contains(&key)
            || protect::is_protection_key(key)
    };
    let is_live_device = |name: &str| {
        let versions = [&present.devices, &wanted.devices].map(|devices| devices.get(name));
        let [old, new] = versions.map(|device| {
            device.map(|all| {
                Vec::from_iter(all.iter().filter(|(key, _)| *key != separation::INTERNAL))
            })
        });
        old == new
            || versions.into_iter().flatten().all(|device| get(device, "type") == Some("proxy"))
    };

    let keys = differing(&present.config, &wanted.config).map(is_live_key);
    let devices = differing(&present.devices, &wanted.devices).map(is_live_device);
    let changes =
        keys.chain(devices).map(|is_live| if is_live { Change::Adjust } else { Change::Rebuild });
    changes.max().unwrap_or(Change::None)
}

/// Returns the names whose values differ.
fn differing<'a, T: PartialEq>(
    one: &'a BTreeMap<String, T>,
    other: &'a BTreeMap<String, T>,
) -> impl Iterator<Item = &'a str> {
    let names = BTreeSet::from_iter(one.keys().chain(other.keys())).into_iter();
    names.filter(move |name| one.get(*name) != other.get(*name)).map(String::as_str)
}

/// Returns the names in the list of a key.
pub(in crate::commands::compose) fn recorded(config: &Map, key: &str) -> Vec<String> {
    get(config, key).and_then(|list| serde_json::from_str(list).ok()).unwrap_or_default()
}

/// Returns the keys of a map as such a list.
pub(in crate::commands::compose) fn names<T>(map: &BTreeMap<String, T>) -> String {
    serde_json::Value::from_iter(map.keys().cloned()).to_string()
}
