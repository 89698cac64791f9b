//! Plans the creation and the changes of storage pools, networks, projects and profiles.

use super::{ExistingObject, NewObject, Step, create, json, merged, merged_description, update};
use crate::init::automatic;
use crate::{Request, Versioned};
use lxd_member::db::tables::scope::Scope;
use lxd_member::error::{Error, Result};
use lxd_resources::everywhere;
use lxd_resources::networks::Networks;
use lxd_resources::pools::Pools;
use reqwest::Method;
use shared_api::config::project::PROFILES;
use shared_api::config::{Devices, Map, is_true, network, pool};
use shared_api::init;
use shared_api::name::NetworkName;
use shared_api::{networks, paths, profiles, projects, storage};

/// Returns the step that creates or changes a storage pool. `own` are its keys on this member.
///
/// # Errors
/// The configuration is invalid, or the pool exists with another driver or source.
pub(in crate::init) fn pool(
    pool: &init::Pool,
    current: Option<&Versioned<storage::Pool>>,
    own: &Map,
) -> Result<Option<Step>> {
    let name = &pool.name;
    let label = format!("storage pool \"{name}\"");
    let object = format!("storage_pools/{name}");
    let failed = |verb, error: Error| error.prefix(format_args!("Failed to {verb} {label}"));
    let Some(current) = current else {
        let body = storage::PoolsPost::from(pool.clone());
        everywhere::check::<Pools>(body.clone()).map_err(|error| failed("create", error))?;
        let url = paths::storage_pool(name);
        let action = format!("create {label}");
        let collection = paths::STORAGE_POOLS;
        let new = NewObject { action, object, collection, url };
        return Ok(Some(create(new, &body)));
    };
    let storage::Pool { config, description, driver, .. } = &current.metadata;
    if *driver != pool.driver {
        let requested = &pool.driver;
        return Err(Error::invalid(format_args!(
            "Storage pool \"{name}\" is of type \"{driver}\" instead of \"{requested}\""
        )));
    }
    let subject = format!("Storage pool \"{name}\"");
    // The server may have replaced the source that the pool was created with, for example by a file system's UUID.
    let mut own = own.clone();
    if let Some(source) = own.get(pool::INITIAL_SOURCE).cloned()
        && pool.config.get("source") == Some(&source)
    {
        own.insert("source".to_owned(), source);
    }
    let shared = shared_keys(&subject, &pool.config, &own, pool::is_member_key)?;
    let old = storage::PoolPut { config: config.clone(), description: description.clone() };
    let new = storage::PoolPut {
        config: merged(config, &shared),
        description: merged_description(&pool.description, description),
    };
    if new == old {
        return Ok(None);
    }
    let body = storage::PoolsPost { config: new.config.clone(), ..pool.clone().into() };
    everywhere::check::<Pools>(body.clone()).map_err(|error| failed("update", error))?;
    let url = paths::storage_pool(name);
    let existing = ExistingObject { action: format!("update {label}"), object, url, current };
    Ok(Some(update(existing, &old, &new)))
}

/// Returns the step that creates or changes a network. `own` are its keys on this member.
///
/// # Errors
/// The configuration is invalid, or the network exists with another type or other external interfaces.
pub(in crate::init) fn network(
    network: &init::Network,
    current: Option<&Versioned<networks::Network>>,
    own: &Map,
) -> Result<Option<Step>> {
    let name = &network.name;
    let project = project_of(network);
    let label = format!("local member network \"{name}\" in project \"{project}\"");
    let key = Scope::named(project).key(name);
    let object = format!("networks/{key}");
    let url = network_url(network);
    let check = |body: networks::NetworksPost| {
        name.parse::<NetworkName>().map_err(Error::invalid)?;
        everywhere::check::<Networks>(networks::NetworksPost { name: key.clone(), ..body })
    };
    let failed = |verb, error: Error| error.prefix(format_args!("Failed to {verb} {label}"));
    // An unmanaged interface counts as missing. The server then reports that the name is in use.
    let Some(current) = current.filter(|current| current.metadata.managed) else {
        let body = networks::NetworksPost::from(network.clone());
        check(body.clone()).map_err(|error| failed("create", error))?;
        let collection = &lxd_resources::model::projects::url(paths::NETWORKS.to_owned(), project);
        let action = format!("create {label}");
        let new = NewObject { action, object, collection, url };
        return Ok(Some(create(new, &body)));
    };
    let networks::Network { config, description, kind, .. } = &current.metadata;
    if !network.kind.is_empty() && network.kind != *kind {
        let requested = &network.kind;
        return Err(Error::invalid(format_args!(
            "Network \"{name}\" is of type \"{kind}\" instead of \"{requested}\""
        )));
    }
    let subject = format!("Network \"{name}\"");
    let mut shared =
        shared_keys(&subject, &network.config, own, |key| network::is_member_key_of(kind, key))?;
    // `auto` keeps the address that was chosen when the network was created.
    shared.retain(|key, value| {
        let has_address = config.get(key).is_some_and(|value| value.contains('/'));
        !(value == "auto" && has_address)
    });
    let old = networks::NetworkPut { config: config.clone(), description: description.clone() };
    let new = networks::NetworkPut {
        config: merged(config, &shared),
        description: merged_description(&network.description, description),
    };
    if new == old {
        return Ok(None);
    }
    let config = new.config.clone();
    let kind = kind.clone();
    let body = networks::NetworksPost { config, kind, ..network.clone().into() };
    check(body).map_err(|error| failed("update", error))?;
    let existing = ExistingObject { action: format!("update {label}"), object, url, current };
    Ok(Some(update(existing, &old, &new)))
}

/// Returns the step that creates or changes a project.
///
/// # Errors
/// The configuration is invalid.
pub(in crate::init) fn project(
    project: &init::Project,
    current: Option<&Versioned<projects::Project>>,
) -> Result<Option<Step>> {
    let name = &project.name;
    let label = format!("local member project \"{name}\"");
    let object = format!("projects/{name}");
    let failed = |verb, error: Error| error.prefix(format_args!("Failed to {verb} {label}"));
    let url = paths::project(name);
    let Some(current) = current else {
        let body = projects::ProjectsPost::from(project.clone());
        lxd_workloads::projects::checked(body.clone()).map_err(|error| failed("create", error))?;
        let action = format!("create {label}");
        let collection = paths::PROJECTS;
        let new = NewObject { action, object, collection, url };
        return Ok(Some(create(new, &body)));
    };
    let projects::Project { config, description, .. } = &current.metadata;
    let old = projects::ProjectPut { config: config.clone(), description: description.clone() };
    let new = projects::ProjectPut {
        config: merged(config, &project.config),
        description: merged_description(&project.description, description),
    };
    if new == old {
        return Ok(None);
    }
    let checked = lxd_workloads::projects::check_change(name, config, &new.config);
    checked.map_err(|error| failed("update", error))?;
    let existing = ExistingObject { action: format!("update {label}"), object, url, current };
    Ok(Some(update(existing, &old, &new)))
}

/// Returns the step that adds the root disk and the interface that a new project names to its default profile.
pub(in crate::init) fn project_devices(project: &init::Project) -> Option<Step> {
    let mut devices = Devices::new();
    if !project.storage.is_empty() {
        devices.insert("root".to_owned(), automatic::root(&project.storage));
    }
    if !project.network.is_empty() {
        devices.insert("eth0".to_owned(), automatic::nic(&project.network));
    }
    // Without its own profiles, the project would change those of the project `default`.
    if project.config.get(PROFILES).is_some_and(|value| !is_true(value)) {
        return None;
    }
    let name = &project.name;
    let url = paths::with_query(&paths::profile("default"), &[("project", name)]);
    let body = serde_json::json!({ "devices": devices });
    (!devices.is_empty()).then(|| Step {
        action: format!("update the default profile of project \"{name}\""),
        object: format!("projects/{name}/profiles/default"),
        request: Request::new(Method::PATCH, url.clone(), body),
        undo: Request::new(Method::PUT, url, json(&profiles::ProfilePut::default())),
    })
}

/// Returns the step that creates or changes a profile. Devices are merged key by key.
///
/// # Errors
/// The configuration is invalid.
pub(in crate::init) fn profile(
    profile: &init::Profile,
    current: Option<&Versioned<profiles::Profile>>,
) -> Result<Option<Step>> {
    let name = &profile.name;
    let label = format!("profile \"{name}\"");
    let object = format!("profiles/{name}");
    let failed = |verb, error: Error| error.prefix(format_args!("Failed to {verb} {label}"));
    let url = paths::profile(name);
    let Some(current) = current else {
        let body = profiles::ProfilesPost::from(profile.clone());
        lxd_workloads::profiles::check(&body).map_err(|error| failed("create", error))?;
        let action = format!("create {label}");
        let collection = paths::PROFILES;
        let new = NewObject { action, object, collection, url };
        return Ok(Some(create(new, &body)));
    };
    let profiles::Profile { config, description, devices, .. } = &current.metadata;
    let old = profiles::ProfilePut {
        config: config.clone(),
        description: description.clone(),
        devices: devices.clone(),
    };
    let new = profiles::ProfilePut {
        config: merged(config, &profile.config),
        description: merged_description(&profile.description, description),
        devices: merged_devices(devices, &profile.devices),
    };
    if new == old {
        return Ok(None);
    }
    let config = new.config.clone();
    let devices = new.devices.clone();
    let body = profiles::ProfilesPost { config, devices, ..profile.clone().into() };
    lxd_workloads::profiles::check(&body).map_err(|error| failed("update", error))?;
    let existing = ExistingObject { action: format!("update {label}"), object, url, current };
    Ok(Some(update(existing, &old, &new)))
}

/// Returns the URL of a network in its project.
pub(in crate::init) fn network_url(network: &init::Network) -> String {
    lxd_resources::model::projects::url(paths::network(&network.name), project_of(network))
}

/// Returns the name of the project of a network.
pub(in crate::init) fn project_of(network: &init::Network) -> &str {
    if network.project.is_empty() { "default" } else { &network.project }
}

/// Returns the requested keys that are shared by all members.
///
/// # Errors
/// A member-specific key differs from this member's `own` keys, and such keys cannot be changed.
fn shared_keys(
    subject: &str,
    requested: &Map,
    own: &Map,
    is_member_key: impl Fn(&str) -> bool,
) -> Result<Map> {
    let (member_specific, shared): (Map, Map) =
        requested.clone().into_iter().partition(|(key, _)| is_member_key(key));
    for (key, value) in member_specific.iter().filter(|(_, value)| !value.is_empty()) {
        let actual = own.get(key).map_or("", String::as_str);
        if actual != value {
            let text =
                format!("{subject} has {key} \"{actual}\" on this member instead of \"{value}\"");
            return Err(Error::invalid(text));
        }
    }
    Ok(shared)
}

fn merged_devices(current: &Devices, requested: &Devices) -> Devices {
    let mut devices = current.clone();
    for (name, config) in requested {
        let device = devices.entry(name.clone()).or_default();
        // A managed network and an interface of the host exclude each other.
        if config.contains_key("network") {
            device.retain(|key, _| key != "nictype" && key != "parent");
        } else if config.contains_key("nictype") {
            device.remove("network");
        }
        device.extend(config.clone());
    }
    devices
}
