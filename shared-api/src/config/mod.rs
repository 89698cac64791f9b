//! Configurations: deserialisation from requests and preseed files, and the keys and values that
//! are valid for each kind of object.

pub mod acl;
pub mod acme;
pub mod autorestart;
mod check;
pub mod dependencies;
pub mod device;
pub mod disk_source;
pub mod dns_aliases;
pub mod duration;
pub mod effect;
mod effective;
pub mod encryption;
pub mod fan;
pub mod floating;
pub mod forward;
pub mod hardware;
pub mod host_paths;
pub mod hosts;
pub mod idmap;
pub mod image_servers;
pub mod ingress;
pub mod instance;
pub mod interface_names;
pub mod keep;
mod keys;
pub mod lan;
pub mod life_cycle;
pub mod limits;
pub mod load_balancer;
pub mod machine;
pub mod member;
pub mod metadata;
pub mod network;
pub mod nic;
pub mod notification;
pub mod oci;
pub mod oidc;
pub mod ovn;
pub mod peer;
pub mod placement;
pub mod pool;
pub mod project;
pub mod project_networks;
pub mod protect;
pub mod proxy;
pub mod replicas;
pub mod restrictions;
pub mod route;
mod schedule;
pub mod scheduled;
pub mod secrets;
pub mod separation;
pub mod server;
pub mod setting;
pub mod shared_network;
pub mod sites;
pub mod snapshot_names;
pub mod stack;
pub mod start_protection;
pub mod syscalls;
mod tables;
pub mod target;
pub mod tunnel;
pub mod usable;
pub mod volume;
pub mod zone;

pub use check::{is_true, parse_bool};
pub use effective::Effective;
pub use keys::{Key, Scope, Secrecy, Type, Usage};
pub use schedule::Schedule;
pub use setting::Setting;
pub use tables::{Table, ignored_keys, tables};

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// The configuration of an object, sorted by key.
pub type Map = BTreeMap<String, String>;

/// The configurations of a profile's devices, by name.
pub type Devices = BTreeMap<String, Map>;

/// The server's configuration. All values are strings, but a set `core.trust_password` reads as the
/// boolean `true`.
pub type Values = serde_json::Map<String, serde_json::Value>;

/// The error for an invalid configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(String);

impl Invalid {
    fn new(text: impl fmt::Display) -> Self {
        Self(text.to_string())
    }
}

/// Deserialises a map, for `#[serde(deserialize_with)]`. YAML scalars such as `15`, `true`, `0755`
/// and `1.50` are kept as written.
///
/// `null` is read as an empty map or string. Duplicate keys are errors, and so are JSON values that
/// are not strings.
pub fn lenient<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Map, D::Error> {
    Ok(Option::<Unique<String>>::deserialize(deserializer)?.unwrap_or_default().0)
}

/// Deserialises a map of devices by the rules of [`lenient`].
pub fn lenient_devices<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Devices, D::Error> {
    let devices = Option::<Unique<Unique<String>>>::deserialize(deserializer)?.unwrap_or_default();
    Ok(devices.0.into_iter().map(|(name, Unique(config))| (name, config)).collect())
}

/// A map without duplicate keys, in which `null` is read as the default value.
#[derive(Default)]
struct Unique<V>(BTreeMap<String, V>);

impl<'de, V: Default + Deserialize<'de>> Deserialize<'de> for Unique<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(UniqueVisitor(PhantomData))
    }
}

struct UniqueVisitor<V>(PhantomData<V>);

impl<'de, V: Default + Deserialize<'de>> Visitor<'de> for UniqueVisitor<V> {
    type Value = Unique<V>;

    fn expecting(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        let mut map = BTreeMap::new();
        while let Some((key, value)) = access.next_entry::<String, Option<V>>()? {
            if map.contains_key(&key) {
                return Err(A::Error::custom(format_args!("key \"{key}\" already set in map")));
            }
            map.insert(key, value.unwrap_or_default());
        }
        Ok(Unique(map))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Deserialize, PartialEq)]
    struct Object {
        #[serde(default, deserialize_with = "lenient")]
        config: Map,
    }

    #[test]
    fn yaml_scalars_are_kept_as_written() {
        for (written, expected) in [
            ("15", "15"),
            ("true", "true"),
            ("yes", "yes"),
            ("0755", "0755"),
            ("0x1F", "0x1F"),
            ("1.50", "1.50"),
            ("1e3", "1e3"),
            ("12:30:45", "12:30:45"),
            ("2026-11-22", "2026-11-22"),
            (".inf", ".inf"),
            ("10.55.60.171:8443", "10.55.60.171:8443"),
            ("99999999999999999999999", "99999999999999999999999"),
            ("\"15\"", "15"),
            ("'null'", "null"),
            ("\"a\\tb\"", "a\tb"),
            ("!!str 0755", "0755"),
            ("|\n    a\n    b\n", "a\nb\n"),
            (">-\n    a\n    b\n", "a b"),
            ("", ""),
            ("~", ""),
            ("null", ""),
        ] {
            let yaml = format!("config:\n  key: {written}\n");
            let object: Object = serde_yaml::from_str(&yaml).unwrap();
            assert_eq!(object.config["key"], expected, "{written}");
        }
    }

    #[test]
    fn json_values_must_be_strings_or_null() {
        let read = |json| serde_json::from_str::<Object>(json).map(|object| object.config);
        assert_eq!(read(r#"{"config":null}"#).unwrap(), Map::new());
        assert_eq!(read(r#"{"config":{"a":null}}"#).unwrap()["a"], "");
        for json in [r#"{"config":{"a":6}}"#, r#"{"config":{"a":true}}"#, r#"{"config":[]}"#] {
            let error = read(json).unwrap_err().to_string();
            assert!(error.contains("invalid type"), "{json}: {error}");
        }
    }

    #[test]
    fn duplicate_keys_are_rejected() {
        let error = serde_yaml::from_str::<Object>("config:\n  a: 1\n  a: 2\n").unwrap_err();
        assert!(error.to_string().contains("key \"a\" already set in map"), "{error}");
    }

    #[test]
    fn every_supported_key_has_a_short_description() {
        let tables = [
            acl::KEYS,
            forward::KEYS,
            ingress::KEYS,
            instance::KEYS,
            load_balancer::KEYS,
            member::KEYS,
            peer::KEYS,
            placement::KEYS,
            project::KEYS,
            restrictions::KEYS,
            route::KEYS,
            sites::LINK_KEYS,
            sites::REPLICATOR_KEYS,
            server::KEYS,
            zone::KEYS,
        ];
        let tables = tables.into_iter().chain([network::ALL, pool::ALL].concat());
        for key in tables.flatten().filter(|key| key.usage != Usage::Unsupported) {
            assert!((3..60).contains(&key.description.len()), "{}", key.name);
        }
    }
}
