//! Finds all problems of an import before anything is changed.

use super::files::{Files, ORIGIN};
use super::{Problems, has_files, select};
use crate::Client;
use crate::objects::{self, Objects};
use lxd_member::db::inventory::{Kind, Object, State};
use lxd_member::error::{Error, Result};
use lxd_resources::networks::acls;
use serde_json::Value;
use shared_api::config::{acl, device, effect, instance, network, pool};
use shared_api::config::{ovn, peer, project, server, volume, zone};
use shared_api::instances::identity;
use shared_api::networks::NetworkPeer;
use shared_api::paths;
use shared_api::projects::DEFAULT;

/// Returns the objects that have not been imported yet.
///
/// # Errors
/// A list of all conflicts and unsupported settings.
pub(super) async fn plan(
    client: &Client,
    mut wanted: Vec<Object>,
    present: &Objects,
    files: Option<&Files>,
) -> Result<Vec<Object>> {
    wanted.retain(|object| !present.get(&object.id()).is_some_and(|now| is_imported(object, now)));
    let mut future = present.clone();
    future.extend(objects::by_id(wanted.clone()));
    let mut problems = Problems::new();
    for object in &wanted {
        let checked = async {
            check_type(object)?;
            check_settings(object, &future, &mut problems);
            match present.get(&object.id()) {
                Some(current) => check_conflict(object, current, &mut problems)?,
                None => check_interface(client, object).await?,
            }
            check_references(object, &future)?;
            files.filter(|_| has_files(object)).map_or(Ok(()), |files| files.check(object))
        };
        if let Err(error) = checked.await {
            problems.insert(object.id(), error.chain());
        }
    }
    if problems.is_empty() {
        return Ok(wanted);
    }
    let lines = Vec::from_iter(problems.iter().map(|(id, text)| format!("  {id}\n    {text}")));
    Err(Error::invalid(format_args!(
        "Nothing was imported. Solve these problems, or leave out each entry with --skip ENTRY:\n{}",
        lines.join("\n")
    )))
}

fn is_imported(object: &Object, current: &Object) -> bool {
    let shares =
        |key| object.config.get(key).is_some_and(|own| current.config.get(key) == Some(own));
    match object.kind {
        _ if current.state != State::Ready => false,
        // The operator may have prepared it with another driver or source.
        Kind::Pool => true,
        // An instance gets a new UUID if another one has the same.
        Kind::Instance => shares(identity::UUID) || shares(identity::CLOUD_INIT_ID),
        Kind::Volume => shares(ORIGIN),
        _ => objects::settings(object) == objects::settings(current),
    }
}

/// Rejects objects that cannot be imported with any keys.
fn check_type(object: &Object) -> Result<()> {
    let has_source = object.parts.values().any(|keys| keys.contains_key("source"));
    Err(Error::invalid(match object.kind {
        _ if object.state != State::Ready => "LXD has not completed its creation",
        Kind::Zone if !object.project.is_empty() => {
            "It is only supported in the project \"default\""
        }
        Kind::Pool if has_source || !pool::capabilities(object.text("driver")).is_importable => {
            "Its source contains the data of LXD. Create a pool with this name in another place: lxc storage create"
        }
        _ => return Ok(()),
    }))
}

/// Rejects the change of an existing object, unless it is still in its initial state.
fn check_conflict(object: &Object, current: &Object, problems: &mut Problems) -> Result<()> {
    if object.kind == Kind::Config {
        for (key, _) in current.config.iter().filter(|(key, now)| object.config[*key] != **now) {
            problems.insert(format!("config:{key}"), "This server has another value".to_owned());
        }
        return Ok(());
    }
    let is_initial = matches!(object.kind, Kind::Project | Kind::Profile)
        && current.name == DEFAULT
        && current.devices.is_empty()
        && current.config.keys().all(|key| project::FEATURES.contains(&key.as_str()));
    Err(Error::conflict(match current.state {
        State::Unfinished => "Its creation or deletion on this server is not complete",
        State::Ready if !is_initial && !objects::is_placeholder(current) => {
            "This server has a different object with this name"
        }
        State::Ready | State::Pending => return Ok(()),
    }))
}

/// Rejects a new network whose interface would have the name of one of the host.
async fn check_interface(client: &Client, object: &Object) -> Result<()> {
    let name = &object.name;
    if !host::network::capabilities(object.text("type")).has_interface
        || client.find::<Value>(&paths::network(name)).await?.is_none()
    {
        return Ok(());
    }
    Err(Error::conflict(format_args!(
        "This host has an interface with this name. If LXD has left it, run: ip link delete {name}"
    )))
}

/// Rejects an object that needs a skipped one.
fn check_references(object: &Object, future: &Objects) -> Result<()> {
    let Object { kind, project, parent, devices, .. } = object;
    let mut needed = vec![(Kind::Project, project.as_str())];
    needed.extend(object.names("projects").map(|name| (Kind::Project, name)));
    needed.extend(device::pools(devices).map(|(_, name)| (Kind::Pool, name)));
    let mut ids = Vec::from_iter(objects::selected_acls(object).iter().map(Object::id));
    match kind {
        Kind::Record => needed.push((Kind::Zone, parent)),
        Kind::Forward | Kind::Peer => ids.push(objects::network_id(object)),
        Kind::Network => {
            needed.extend(ovn::uplink(&object.config).map(|name| (Kind::Network, name)));
        }
        _ => needed.push((Kind::Pool, parent)),
    }
    needed.retain(|(_, name)| !name.is_empty());
    ids.splice(..0, needed.iter().map(|(kind, name)| kind.id(name)));
    let scoped = |kind, name| objects::scoped_id(kind, project, name, future);
    ids.extend(device::networks(devices).map(|(_, name)| scoped(Kind::Network, name)));
    for keys in devices.values().chain([&object.config]) {
        ids.extend(acls::names(keys).map(|name| scoped(Kind::Acl, name)));
    }
    ids.extend(profiles(object, future));
    let home = home(object, project::VOLUMES, future);
    for (_, pool, name) in device::volumes(devices).filter(|_| *kind == Kind::Instance) {
        ids.push(format!("{}/{}/{home}/{pool}/{name}", Kind::Volume.name(), object.member));
    }
    match ids.iter().find(|id| !future.contains_key(*id)) {
        Some(id) => Err(Error::invalid(format_args!("It needs {id}, which is left out"))),
        None => Ok(()),
    }
}

/// Reports all invalid keys and devices of an object, and of the profiles of an instance.
fn check_settings(object: &Object, future: &Objects, problems: &mut Problems) {
    let profiles = profiles(object, future);
    let layers = Vec::from_iter(profiles.iter().filter_map(|id| future.get(id)).chain([object]));
    let mut expanded = Object { snapshots: Vec::new(), ..object.clone() };
    for layer in &layers {
        expanded.config.extend(layer.config.clone());
        expanded.devices.extend(layer.devices.clone());
    }
    expanded.config.extend(object.parts.clone().into_values().flatten());
    expanded.config.retain(|key, _| !objects::is_volatile(key));
    // Validation ends at the first error, so its cause is removed to find the next one.
    while let Some(error) = first_error(&expanded, future) {
        let is_cause = |name: &&String| {
            let mut without = expanded.clone();
            select::remove(&mut without, name);
            first_error(&without, future).as_ref() != Some(&error)
        };
        let names = expanded.config.keys().chain(expanded.devices.keys());
        let Some(cause) = names.filter(|name| error.contains(*name)).find(is_cause).cloned() else {
            problems.insert(object.id(), error);
            return;
        };
        for layer in layers.iter().filter(|layer| select::remove(&mut Object::clone(layer), &cause))
        {
            problems.insert(format!("{}:{cause}", layer.id()), error.clone());
        }
        select::remove(&mut expanded, &cause);
    }
}

/// Validates an object as the daemon does.
fn first_error(object: &Object, future: &Objects) -> Option<String> {
    let Object { name, config, devices, .. } = object;
    let checked = match object.kind {
        Kind::Config => {
            // Values of unsupported keys can be secrets, such as that of maas.api.key.
            let invalid = config.iter().find(|(key, value)| server::checked(key, value).is_err());
            return invalid
                .map(|(key, _)| format!("This server does not support {key} or its value"));
        }
        Kind::Pool => pool::validate(object.text("driver"), config),
        Kind::Acl => match serde_json::from_value(object.body()) {
            Ok(mut rules) => acl::validate(&mut rules, &|_| true),
            Err(error) => return Some(error.to_string()),
        },
        Kind::Peer => match serde_json::from_value(object.body()) {
            Ok(fields) => peer::validate(&NetworkPeer { name: name.clone(), ..fields }),
            Err(error) => return Some(error.to_string()),
        },
        Kind::Zone => zone::validate_name(name).and_then(|()| zone::validate(config)),
        Kind::Network => network::validate(name, object.text("type"), config),
        Kind::Project => project::validate(name, config),
        Kind::Volume => volume::validate(name, config),
        Kind::Profile => instance::validate_profile(config)
            .and_then(|()| device::validate(devices))
            .and_then(|()| effect::check_syscalls(config)),
        Kind::Instance => instance::validate(config)
            .and_then(|()| device::validate(devices))
            .and_then(|()| effect::check(object.instance_kind(), config, devices))
            .and_then(|()| {
                device::networks(devices).try_for_each(|(nic, network)| {
                    let id = objects::scoped_id(Kind::Network, &object.project, network, future);
                    let Some(found) = future.get(&id) else { return Ok(()) };
                    effect::check_on_network(nic, &devices[nic], found.text("type"))
                })
            }),
        _ => Ok(()),
    };
    checked.err().map(|error| error.to_string())
}

/// Returns the ids of the profiles of an instance.
fn profiles(object: &Object, future: &Objects) -> Vec<String> {
    let home = home(object, project::PROFILES, future);
    object.names("profiles").map(|name| format!("{}/{home}/{name}", Kind::Profile.name())).collect()
}

/// Returns the project whose profiles or volumes an instance uses.
fn home<'a>(object: &'a Object, feature: &str, future: &Objects) -> &'a str {
    let own = future.get(&format!("{}/{}", Kind::Project.name(), object.project));
    if own.is_some_and(|own| project::has(&own.config, feature)) {
        &object.project
    } else {
        DEFAULT
    }
}
