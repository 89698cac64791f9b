//! The requests of the API that create and change objects of any kind, for imports and restores.

use crate::db::inventory::{Kind, Object, Objects, State};
use crate::error::{Error, Result};
use serde_json::{Value, json};
use shared_api::cluster::WITNESS;
use shared_api::config::pool::{INITIAL_SOURCE, WIPE};
use shared_api::config::{Map, fan, project};
use shared_api::offsite::PlannedRequest;
use shared_api::paths;
use shared_api::projects::DEFAULT;

/// Returns the names of the members, except for witnesses. A standalone server is called `none`.
pub fn members(objects: &Objects) -> Vec<&str> {
    let members = objects.values().filter(|object| object.kind == Kind::Member);
    let members = members.filter(|member| member.text("role") != WITNESS);
    members.map(|member| member.name.as_str()).collect()
}

/// Returns the settings of an object for comparisons, without empty values and the keys that the server sets.
pub fn settings(object: &Object) -> Value {
    let mut object = object.clone();
    object.config.retain(|key, _| !is_volatile(key));
    let mut settings = object.body();
    prune(&mut settings);
    settings
}

pub fn is_volatile(key: &str) -> bool {
    key.starts_with("volatile.")
}

/// Returns the requests that create an object, or give these settings to the present one.
///
/// # Errors
/// The API cannot do that.
pub fn requests(object: &Object, present: &Objects) -> Result<Vec<PlannedRequest>> {
    let current = present.get(&object.id());
    let is_pending = current.is_none_or(|current| current.state == State::Pending);
    match (object.kind, current) {
        (Kind::Unknown, _) => Err(Error::invalid("Only a later release can restore it")),
        (Kind::Member | Kind::Image, _) => {
            Err(Error::invalid("Members and images are only restored with the whole cluster"))
        }
        (Kind::Instance | Kind::Volume, None) => {
            Err(Error::invalid("It no longer exists, and the backup does not contain its files"))
        }
        (Kind::Pool | Kind::Network, _) if is_pending => {
            Ok(create_everywhere(object, current, &members(present)))
        }
        (Kind::Config | Kind::Pool | Kind::Network, Some(current)) => patch(object, current),
        (_, Some(current)) => Ok(vec![replace(object, &current.config)]),
        // This profile is created with its project.
        (Kind::Profile, None) if object.name == DEFAULT => Ok(vec![replace(object, &Map::new())]),
        (_, None) => Ok(vec![create(object.clone())]),
    }
}

/// Returns the URL of the collection to which an object belongs, and that of the object.
pub fn urls(object: &Object) -> [String; 2] {
    let Object { kind, name, parent, project, member, .. } = object;
    let urls = match kind {
        Kind::Config | Kind::Unknown => [paths::API.into(), paths::API.into()],
        Kind::Member => [paths::CLUSTER_MEMBERS.into(), paths::cluster_member(name)],
        Kind::Group => [paths::CLUSTER_GROUPS.into(), paths::cluster_group(name)],
        Kind::Pool => [paths::STORAGE_POOLS.into(), paths::storage_pool(name)],
        Kind::Acl => [paths::NETWORK_ACLS.into(), paths::network_acl(name)],
        Kind::Zone => [paths::NETWORK_ZONES.into(), paths::network_zone(name)],
        Kind::Record => {
            [paths::network_zone_records(parent), paths::network_zone_record(parent, name)]
        }
        Kind::Network => [paths::NETWORKS.into(), paths::network(name)],
        Kind::Forward => [paths::network_forwards(parent), paths::network_forward(parent, name)],
        Kind::LoadBalancer => {
            [paths::network_load_balancers(parent), paths::network_load_balancer(parent, name)]
        }
        Kind::Policy => [paths::PROTECTION_POLICIES.into(), paths::protection_policy(name)],
        Kind::Project => [paths::PROJECTS.into(), paths::project(name)],
        Kind::Certificate => [paths::CERTIFICATES.into(), paths::certificate(name)],
        Kind::Image => [paths::IMAGES.into(), paths::image(name)],
        Kind::Volume => [
            paths::storage_volumes(parent) + "/custom",
            paths::storage_volume(parent, "custom", name),
        ],
        Kind::Profile => [paths::PROFILES.into(), paths::profile(name)],
        Kind::Instance => [paths::INSTANCES.into(), paths::instance(name)],
    };
    // An instance may have moved.
    let target = if *kind == Kind::Instance || member == "none" { "" } else { member };
    let mut query = vec![("project", project.as_str()), ("target", target)];
    query.retain(|(_, value)| !value.is_empty());
    urls.map(|url| paths::with_query(&url, &query))
}

/// Disables the addresses that a network lacks, or the NAT that a Fan lacks, because the server would add them.
pub fn fix_addresses(object: &mut Object) {
    if object.kind != Kind::Network || !host::network::capabilities(object.text("type")).has_subnets
    {
        return;
    }
    let disabled: &[_] = match fan::is_enabled(&object.config) {
        true => &[("ipv4.nat", "false")],
        false => &[("ipv4.address", "none"), ("ipv6.address", "none")],
    };
    for (key, value) in disabled {
        object.config.entry((*key).to_owned()).or_insert_with(|| (*value).to_owned());
    }
}

pub fn request(method: &str, url: String, body: Value) -> PlannedRequest {
    PlannedRequest { method: method.to_owned(), url, body }
}

fn create(mut object: Object) -> PlannedRequest {
    if object.kind == Kind::Project {
        // Omitted features would be enabled.
        for feature in project::INITIAL {
            object.config.entry(feature.to_owned()).or_default();
        }
    }
    let mut body = object.body();
    match object.kind {
        Kind::Certificate => {
            let lines = object.text("certificate").lines();
            let base64: String = lines.filter(|line| !line.starts_with('-')).collect();
            body["certificate"] = json!(base64);
        }
        Kind::Forward | Kind::LoadBalancer => body["listen_address"] = json!(object.name),
        _ => body["name"] = json!(object.name),
    }
    let [collection, _] = urls(&object);
    request("POST", collection, body)
}

/// Creates a storage pool or network, or continues its creation if it is `pending`.
fn create_everywhere(
    object: &Object,
    pending: Option<&Object>,
    members: &[&str],
) -> Vec<PlannedRequest> {
    let keys = |member: &str| {
        let mut keys = object.parts.get(member).cloned().unwrap_or_default();
        let source = keys.remove(INITIAL_SOURCE);
        keys.extend(source.map(|source| ("source".to_owned(), source)));
        // The device may contain other data by now.
        keys.remove(WIPE);
        keys
    };
    let mut shared = object.clone();
    fix_addresses(&mut shared);
    if let ([member], None) = (members, pending) {
        shared.config.extend(keys(member));
        return vec![create(shared)];
    }
    let is_missing = |member: &&str| pending.is_none_or(|known| !known.parts.contains_key(*member));
    let define = |member: &str| {
        create(Object { member: member.to_owned(), config: keys(member), ..object.clone() })
    };
    members.iter().copied().filter(is_missing).map(define).chain([create(shared)]).collect()
}

/// Replaces an object. It keeps the volatile keys of its `current` configuration.
fn replace(object: &Object, current: &Map) -> PlannedRequest {
    let mut object = object.clone();
    object.config.retain(|key, _| !is_volatile(key));
    object.config.extend(current.clone().into_iter().filter(|(key, _)| is_volatile(key)));
    let [_, url] = urls(&object);
    request("PUT", url, object.body())
}

/// Changes an object that has member-specific keys. Only those of networks can be changed back.
fn patch(object: &Object, current: &Object) -> Result<Vec<PlannedRequest>> {
    if ["driver", "type"].iter().any(|field| object.text(field) != current.text(field)) {
        return Err(Error::conflict("It now has another type. Delete it first"));
    }
    let change = |member: &str, old: &Map, new: &Map| {
        let unset = old.keys().map(|key| (key.clone(), String::new()));
        let mut config: Map = unset.chain(new.clone()).collect();
        config.retain(|key, _| !is_volatile(key));
        let changed = Object { member: member.to_owned(), config, ..object.clone() };
        let [_, url] = urls(&changed);
        request("PATCH", url, changed.body())
    };
    let mut requests = vec![change("", &current.config, &object.config)];
    for (member, new) in object.parts.iter().filter(|_| object.kind == Kind::Network) {
        let old = current.parts.get(member).filter(|old| *old != new);
        requests.extend(old.map(|old| change(member, old, new)));
    }
    Ok(requests)
}

/// Removes empty fields at all levels.
fn prune(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(prune),
        Value::Object(fields) => fields.retain(|_, field| {
            prune(field);
            ![Value::Null, json!(""), json!([]), json!({})].contains(field)
        }),
        _ => {}
    }
}
