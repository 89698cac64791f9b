//! The description of all keys for clients: `/1.0/metadata/configuration`. Objects and groups have LXD's names.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Key, Scope, Table, Type, Usage, pool, tables, volume};
use crate::auth::{Entitlement, EntityType};

/// The keys of all kinds of objects.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Metadata {
    /// The groups of keys by kind of object.
    pub configs: BTreeMap<String, BTreeMap<&'static str, Group>>,
    /// The possible permissions by entity type.
    pub entities: BTreeMap<&'static str, EntityDescription>,
}

/// The entitlements of one kind of object.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct EntityDescription {
    /// Whether each object belongs to a project.
    pub project_specific: bool,
    pub entitlements: Vec<EntitlementDescription>,
}

/// The name and the effect of an entitlement.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct EntitlementDescription {
    pub name: &'static str,
    pub description: &'static str,
}

/// Related keys. Each map has a single entry.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Group {
    pub keys: Vec<BTreeMap<&'static str, Description>>,
}

/// The description of a key. Its texts are Markdown.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Description {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub defaultdesc: String,
    pub longdesc: String,
    /// `global` or `local`.
    pub scope: &'static str,
    pub shortdesc: &'static str,
    /// `bool`, `integer` or `string`.
    #[serde(rename = "type")]
    pub kind: &'static str,
}

/// Returns the description of all keys that this server accepts.
pub fn describe() -> Metadata {
    let entities = EntityType::ALL.map(|kind| (kind.name(), entity(kind)));
    let mut metadata = Metadata { entities: entities.into(), ..Metadata::default() };
    for Table { object, keys } in tables() {
        if let Some((object, group)) = place(&object) {
            for key in keys {
                metadata.add(&object, group.unwrap_or_else(|| group_by_prefix(key.name)), key);
            }
        }
    }
    for driver in pool::DRIVERS {
        let object = format!("storage-{}", driver.name);
        for (group, keys) in [("pool-conf", pool::COMMON), ("volume-conf", volume::KEYS)] {
            for key in keys.iter().filter(|key| key.usage != Usage::Unsupported) {
                metadata.add(&object, group, key);
            }
        }
    }
    metadata
}

impl Metadata {
    fn add(&mut self, object: &str, group: &'static str, key: &Key) {
        let groups = self.configs.entry(object.to_owned()).or_default();
        groups.entry(group).or_default().keys.push([(key.name, description(key))].into());
    }
}

/// Returns LXD's names for the object of a table and for its group, unless that depends on the key. The tables that all
/// storage drivers share have no object.
fn place(table: &str) -> Option<(String, Option<&'static str>)> {
    let (object, group) = match table.split_once(' ').unwrap_or((table, "")) {
        ("instance" | "server", _) => return Some((table.to_owned(), None)),
        ("pool" | "volume", "") => return None,
        ("pool", driver) => (format!("storage-{driver}"), "pool-conf"),
        ("network", kind) => (format!("network-{kind}"), "network-conf"),
        ("device", "bridged" | "ipvlan" | "macvlan" | "ovn" | "p2p" | "physical" | "routed") => {
            (table.replace(' ', "-nic-"), "device-conf")
        }
        ("device", "gpu") => ("device-gpu-physical".to_owned(), "device-conf"),
        ("device", "usb") => ("device-unix-usb".to_owned(), "device-conf"),
        ("device", kind) => (format!("device-{kind}"), "device-conf"),
        ("ingress" | "route", _) => (table.to_owned(), "config-options"),
        ("cluster", "link") => ("cluster".to_owned(), "link-conf"),
        ("replicator", _) => (table.to_owned(), "conf"),
        ("member", _) => ("cluster".to_owned(), "cluster"),
        ("placement", _) => ("placement-group".to_owned(), "placement-group"),
        ("project", _) => ("project".to_owned(), "specific"),
        ("restrictions", _) => ("project".to_owned(), "restricted"),
        _ => (format!("network-{}", table.replace(' ', "-")), "config-options"),
    };
    Some((object, Some(group)))
}

fn entity(kind: EntityType) -> EntityDescription {
    let entitlements = Entitlement::of(kind)
        .map(|Entitlement { name, description, .. }| EntitlementDescription { name, description });
    EntityDescription {
        project_specific: kind.is_in_project(),
        entitlements: entitlements.collect(),
    }
}

fn group_by_prefix(name: &'static str) -> &'static str {
    match name.split('.').next().unwrap_or_default() {
        "limits" => "resource-limits",
        prefix @ ("boot" | "cloud-init" | "cluster" | "core" | "images" | "oidc" | "placement"
        | "raw" | "security" | "snapshots" | "volatile") => prefix,
        _ => "miscellaneous",
    }
}

fn description(key: &Key) -> Description {
    let longdesc = match (key.usage, key.kind) {
        (Usage::Ignored, _) => "This key has no effect.".to_owned(),
        (Usage::Fixed, _) => "This key only accepts its default.".to_owned(),
        (_, Type::OneOf(words)) => format!("Possible values are `{}`.", words.join("`, `")),
        _ => String::new(),
    };
    Description {
        defaultdesc: match key.default {
            "" => String::new(),
            value => format!("`{value}`"),
        },
        longdesc,
        scope: if key.scope == Scope::Local { "local" } else { "global" },
        shortdesc: key.description,
        kind: match key.kind {
            Type::Boolean => "bool",
            Type::Integer => "integer",
            Type::Size | Type::OneOf(_) | Type::Text(_) => "string",
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::network;

    fn find(object: &str, group: &str, name: &str) -> Description {
        let keys = describe().configs[object][group].keys.clone();
        keys.into_iter().find_map(|mut key| key.remove(name)).unwrap()
    }

    #[test]
    fn keys_are_where_lxd_ui_looks_for_them() {
        let address = find("server", "core", "core.https_address");
        assert_eq!((address.scope, address.kind, &*address.defaultdesc), ("local", "string", ""));
        let nesting = find("instance", "security", "security.nesting");
        assert_eq!((nesting.kind, &*nesting.defaultdesc), ("bool", "`false`"));
        assert_eq!(find("project", "specific", "features.images").kind, "bool");
        assert_eq!(find("device-disk", "device-conf", "readonly").kind, "bool");
        assert_eq!(find("device-nic-bridged", "device-conf", "hwaddr").kind, "string");
    }

    #[test]
    fn entities_list_their_entitlements() {
        let entities = describe().entities;
        assert!(entities["instance"].project_specific && !entities["project"].project_specific);
        assert_eq!(entities["server"].entitlements[0].name, "admin");
    }

    #[test]
    fn each_driver_and_network_type_has_its_keys_as_terraform_expects_them() {
        for driver in pool::DRIVERS {
            let object = format!("storage-{}", driver.name);
            assert_eq!(find(&object, "pool-conf", "source").scope, "local");
            assert_eq!(find(&object, "volume-conf", "size").scope, "global");
        }
        assert_eq!(find("storage-zfs", "pool-conf", "zfs.pool_name").scope, "local");
        for kind in network::TYPES {
            for key in kind.keys.iter().filter(|key| key.usage != Usage::Unsupported) {
                let found = find(&format!("network-{}", kind.name), "network-conf", key.name);
                let is_local = network::is_member_key_of(kind.name, key.name);
                assert_eq!(found.scope == "local", is_local, "{key:?}");
            }
        }
    }
}
