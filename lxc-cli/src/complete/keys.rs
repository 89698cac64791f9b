//! Candidates for configuration keys, options of devices, and their values.

use anyhow::Context as _;
use serde_json::Value;
use shared_api::config::{self, Key, Scope, Secrecy, Type, Usage};
use shared_api::paths;

use super::kinds::{Kind, MEMBER, named};
use super::names::{Names, entries, items, text};
use super::{Candidates, described, plain, prefixed, suffixed};

/// The fields of an ACL's rule.
pub(super) const RULE_FIELDS: &[Key] = &[
    field("action", config::acl::ACTIONS),
    field("description", &[]),
    field("destination", &[]),
    field("destination_port", &[]),
    field("icmp_code", &[]),
    field("icmp_type", &[]),
    field("protocol", &config::acl::PROTOCOLS),
    field("source", &[]),
    field("source_port", &[]),
    field("state", &config::acl::STATES),
];

/// A type of object with a configuration.
pub(super) struct KeyedType {
    /// The template of its path.
    path: &'static str,
    keys: Vec<Key>,
}

impl KeyedType {
    /// Returns the type of object that a command configures.
    pub(super) fn of(command: &str) -> Option<Self> {
        let noun = command.rsplit_once(' ').map_or(command, |(noun, _)| noun);
        Some(match noun {
            "backup target" => Self::new(paths::BACKUP_TARGET, &[config::target::KEYS]),
            "cluster" => Self::new(paths::CLUSTER_MEMBER, &[config::member::KEYS]),
            "cluster link" => Self::new(paths::CLUSTER_LINK, &[config::sites::LINK_KEYS]),
            "config" | "copy" | "import" | "init" | "launch" | "move" => {
                Self::new(paths::INSTANCE, &[config::instance::KEYS])
            }
            "ingress" => Self::new(paths::INGRESS, &[config::ingress::KEYS]),
            "ingress route" => Self::new(paths::INGRESS_ROUTE, &[config::route::KEYS]),
            "network" => Self::new(paths::NETWORK, config::network::ALL),
            "network acl" => Self::new(paths::NETWORK_ACL, &[config::acl::KEYS]),
            "network forward" => Self::new(paths::NETWORK_FORWARD, &[config::forward::KEYS]),
            "network load-balancer" => {
                Self::new(paths::NETWORK_LOAD_BALANCER, &[config::load_balancer::KEYS])
            }
            "network peer" => Self::new(paths::NETWORK_PEER, &[config::peer::KEYS]),
            "network zone" => Self::new(paths::NETWORK_ZONE, &[config::zone::KEYS]),
            "network zone record" => {
                Self::new(paths::NETWORK_ZONE_RECORD, &[config::zone::RECORD_KEYS])
            }
            "notification target" => {
                Self::new(paths::NOTIFICATION_TARGET, config::notification::ALL)
            }
            "placement-group" => Self::new(paths::PLACEMENT_GROUP, &[config::placement::KEYS]),
            "profile" => Self::new(paths::PROFILE, &[config::instance::KEYS]),
            "project" => {
                Self::new(paths::PROJECT, &[config::project::KEYS, config::restrictions::KEYS])
            }
            "protect" => Self {
                path: paths::PROTECTION_POLICY,
                keys: config::protect::policy_keys().copied().collect(),
            },
            "replicator" => Self::new(paths::REPLICATOR, &[config::sites::REPLICATOR_KEYS]),
            "storage" => Self::new(paths::STORAGE_POOL, config::pool::ALL),
            "storage volume" => Self::new(paths::STORAGE_VOLUME, &[config::volume::KEYS]),
            _ => return None,
        })
    }

    fn new(path: &'static str, tables: &[&[Key]]) -> Self {
        let mut keys: Vec<Key> = tables.concat();
        keys.retain(|key| key.usage != Usage::Unsupported);
        Self { path, keys }
    }
}

impl Names<'_> {
    /// Returns the keys that the object of the line has or can have, or its fields after `--property`.
    pub(super) fn config_keys(&self, suffix: &str) -> anyhow::Result<Candidates> {
        let subject = self.subject()?;
        let object = match self.line.verb() {
            "get" | "set" | "unset" => self.get(&self.fill(subject.path)?).unwrap_or_default(),
            _ => Value::Null,
        };
        if self.line.option("property").is_some() {
            let fields = entries(&object).filter(|(_, value)| !value.is_object());
            return Ok(plain(fields.map(|(name, _)| format!("{name}{suffix}"))));
        }

        let mut found = candidates(&subject.keys, suffix);
        found.extend(plain(entries(&object["config"]).map(|(name, _)| format!("{name}{suffix}"))));
        Ok(found)
    }

    pub(super) fn config_pairs(&self, current: &str) -> anyhow::Result<Candidates> {
        if current.contains('=') || self.separate_key().is_some() {
            return self.pairs(&self.subject()?.keys, current);
        }
        self.config_keys("=")
    }

    /// Returns `key=` for all keys, or the values of the key that the line names.
    pub(super) fn pairs(&self, keys: &[Key], current: &str) -> anyhow::Result<Candidates> {
        if let Some(name) = self.separate_key() {
            return self.values(keys, name, current);
        }
        Ok(match current.split_once('=') {
            Some((name, value)) => prefixed(&format!("{name}="), self.values(keys, name, value)?),
            None => candidates(keys, "="),
        })
    }

    pub(super) fn member_pairs(&self, current: &str) -> anyhow::Result<Candidates> {
        Ok(match current.split_once(':') {
            Some((member, pair)) => prefixed(&format!("{member}:"), self.config_pairs(pair)?),
            None => suffixed(self.complete(MEMBER, current)?, ":"),
        })
    }

    /// Returns the keys that the cluster expects from a new member.
    pub(super) fn member_config(&self) -> anyhow::Result<Candidates> {
        let cluster = self.get(paths::CLUSTER)?;
        let pair = |key: &Value| {
            format!("{}.{}.{}=", text(key, "entity"), text(key, "name"), text(key, "key"))
        };
        Ok(plain(items(&cluster["member_config"]).map(pair)))
    }

    /// Returns the devices of the instance or profile that the line names. A new instance has those of its profile.
    pub(super) fn devices(&self) -> anyhow::Result<Value> {
        let Some(instance) = self.line.argument("instance") else {
            let profile = self.line.argument("profile").or_else(|| self.line.option("profile"));
            return Ok(self.get(&paths::profile(profile.unwrap_or("default")))?["devices"].clone());
        };

        let inherits = self.line.verb() == "override" || self.line.has_source();
        let field = if inherits { "expanded_devices" } else { "devices" };
        let remote = self.line.first_remote().unwrap_or_default();
        let source = Self { remote, ..*self };
        Ok(source.get(&paths::instance(instance))?[field].clone())
    }

    /// Returns the options of the device that the line adds or names.
    pub(super) fn device_keys(&self) -> Vec<Key> {
        match self.line.argument("type") {
            Some(kind) => keys_of_type(kind),
            None => self.keys_of_device(self.line.argument("device").unwrap_or_default()),
        }
    }

    pub(super) fn device_overrides(&self, current: &str) -> anyhow::Result<Candidates> {
        let Some((device, pair)) = current.split_once(',') else {
            return Ok(suffixed(self.complete(Kind::Device, current)?, ","));
        };
        Ok(prefixed(&format!("{device},"), self.pairs(&self.keys_of_device(device), pair)?))
    }

    fn keys_of_device(&self, name: &str) -> Vec<Key> {
        let devices = self.devices().unwrap_or_default();
        keys_of_type(text(&devices[name], "type"))
    }

    fn subject(&self) -> anyhow::Result<KeyedType> {
        if self.line.command.starts_with("config ") && self.line.argument("instance").is_none() {
            return Ok(KeyedType::new(paths::API, &[config::server::KEYS]));
        }
        let name = self.line.argument("driver");
        if let Some(driver) = config::pool::DRIVERS.iter().find(|driver| Some(driver.name) == name)
        {
            return Ok(KeyedType::new(paths::STORAGE_POOL, &[config::pool::COMMON, driver.keys]));
        }
        KeyedType::of(&self.line.command).context("The command has no configuration keys")
    }

    /// Returns the key of a line in the form `set KEY VALUE`.
    fn separate_key(&self) -> Option<&str> {
        let last = self.line.argument("key=value").or_else(|| self.line.argument("option=value"));
        last.filter(|word| self.line.verb() == "set" && !word.contains('='))
    }

    /// Returns the values of a key, which may be names of objects.
    fn values(&self, keys: &[Key], name: &str, current: &str) -> anyhow::Result<Candidates> {
        let pool = self.line.arguments().find_map(|word| word.strip_prefix("pool="));
        if let ("source", Some(pool)) = (name, pool) {
            return self.volumes(pool, current);
        }

        let kind = match keys.iter().find(|key| key.name == name).map(|key| key.kind) {
            Some(Type::Boolean) => Kind::Words(&["true", "false"]),
            Some(Type::OneOf(values)) => Kind::Words(values),
            _ => kind_of_value(name),
        };
        let (earlier, last) = current.split_at(current.rfind(',').map_or(0, |comma| comma + 1));
        Ok(prefixed(earlier, self.complete(kind, last)?))
    }
}

/// Returns the names of keys with a suffix. Names such as `user.*` end before their variable part instead.
pub(super) fn candidates(keys: &[Key], suffix: &str) -> Candidates {
    let candidate = |key: &Key| match key.name.split_once('*') {
        Some((start, _)) => described(start, key.description),
        None => described(&format!("{}{suffix}", key.name), key.description),
    };
    keys.iter().map(candidate).collect()
}

/// Returns the types of devices with their keys. `nic` occurs once for each `nictype`.
pub(super) fn device_types() -> impl Iterator<Item = (&'static str, Vec<&'static Key>)> {
    config::effect::device_keys().map(|(kind, keys)| {
        // Only network interfaces have a name inside the instance.
        let is_interface = keys.iter().any(|key| key.name == "name");
        (if is_interface { "nic" } else { kind }, keys)
    })
}

/// Returns the values of `nictype`.
pub(super) fn interface_types() -> impl Iterator<Item = &'static str> {
    let all = config::effect::device_keys();
    all.filter(|(_, keys)| keys.iter().any(|key| key.name == "nictype")).map(|(kind, _)| kind)
}

/// Returns the options of a type of device, or of all types if `wanted` is empty.
fn keys_of_type(wanted: &str) -> Vec<Key> {
    let types = device_types().filter(|(kind, _)| wanted.is_empty() || *kind == wanted);
    types.flat_map(|(_, keys)| keys).copied().collect()
}

fn kind_of_value(key: &str) -> Kind {
    match key {
        config::notification::PROJECTS => named(paths::PROJECTS),
        config::sites::CLUSTER | config::sites::REPLICA_CLUSTER => named(paths::CLUSTER_LINKS),
        config::placement::GROUP => named(paths::PLACEMENT_GROUPS),
        config::protect::POLICY => named(paths::PROTECTION_POLICIES),
        config::protect::TARGET => named(paths::BACKUP_TARGETS),
        config::route::delegation::INGRESSES => named(paths::INGRESSES),
        config::restrictions::GROUPS => named(paths::CLUSTER_GROUPS),
        config::project_networks::UPLINKS | "network" | "parent" => named(paths::NETWORKS),
        "nictype" => Kind::InterfaceType,
        "pool" => named(paths::STORAGE_POOLS),
        "security.acls" => named(paths::NETWORK_ACLS),
        "source" => Kind::File,
        _ if key.starts_with("dns.zone.") => named(paths::NETWORK_ZONES),
        _ => Kind::Free,
    }
}

const fn field(name: &'static str, values: &'static [&'static str]) -> Key {
    let kind = Type::OneOf(values);
    Key {
        name,
        kind,
        default: "",
        description: "",
        scope: Scope::Global,
        usage: Usage::Optional,
        unit: None,
        secrecy: Secrecy::Public,
    }
}
