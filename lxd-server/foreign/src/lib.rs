//! Translates the instances of other managers, without I/O.

mod interface;
mod machine;
pub mod ovf;
pub mod proxmox;

pub use machine::{Disk, InvalidMachine, Machine};

use std::collections::{BTreeMap, BTreeSet};

use shared_api::config::{Devices, Map, device, instance, usable};
use shared_api::exports::Overrides;

/// The place of the new instance.
#[derive(Clone, Debug, Default)]
pub struct Destination {
    /// The devices of its profiles.
    pub inherited: Devices,
    /// The managed networks that it may use, by name.
    pub networks: BTreeMap<String, Network>,
    /// The changes that the caller applies after the translation.
    pub overrides: Overrides,
}

/// A managed network.
#[derive(Clone, Debug)]
pub struct Network {
    pub kind: String,
    pub config: Map,
}

/// The instance that corresponds to one of another manager.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Translation {
    /// The default name. It can be empty.
    pub name: String,
    pub architecture: String,
    pub description: String,
    pub config: Map,
    pub devices: Devices,
    /// Warnings for the client.
    pub notes: Vec<String>,
    /// The names of the settings that have no equivalent, or an unusable value.
    pub(crate) dropped: BTreeSet<String>,
}

impl Translation {
    /// Sets a key, or returns `None` if the value is unusable.
    pub(crate) fn set(&mut self, key: &str, value: &str) -> Option<()> {
        let single = map([(key, value)]);
        instance::validate(&single).ok()?;
        usable::check_keys(&single).ok()?;

        self.config.extend(single);
        Some(())
    }

    /// Adds the root disk of the profiles with further options, and returns its name.
    pub(crate) fn add_root(&mut self, options: Map, to: &Destination) -> String {
        let bare = map([("type", "disk"), ("path", "/")]);
        let (name, inherited) = device::root(&to.inherited).unwrap_or(("root", &bare));

        self.devices
            .insert(name.to_owned(), inherited.clone().into_iter().chain(options).collect());
        name.to_owned()
    }

    /// Adds a warning that lists the dropped settings after a heading.
    pub(crate) fn report_dropped(&mut self, heading: &str) {
        if !self.dropped.is_empty() {
            let names = Vec::from_iter(self.dropped.iter().map(String::as_str)).join(", ");
            self.notes.push(format!("{heading}: {names}"));
        }
    }
}

pub(crate) fn map<const N: usize>(pairs: [(&str, &str); N]) -> Map {
    Map::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())))
}

#[cfg(test)]
impl Destination {
    /// Returns a default cluster with the further network `vmbr7`, and overrides for devices.
    pub(crate) fn example(devices: serde_json::Value) -> Self {
        let root = map([("type", "disk"), ("path", "/"), ("pool", "local")]);
        let nic = map([("type", "nic"), ("network", "lxdbr0")]);
        let network = |kind: &str, config| Network { kind: kind.to_owned(), config };
        let devices = serde_json::from_value(devices).unwrap();

        Self {
            inherited: Devices::from([("root".to_owned(), root), ("eth0".to_owned(), nic)]),
            networks: BTreeMap::from([
                ("lxdbr0".to_owned(), network("bridge", map([("ipv4.address", "10.1.0.1/24")]))),
                ("vmbr7".to_owned(), network("macvlan", Map::new())),
            ]),
            overrides: Overrides { devices, ..Overrides::default() },
        }
    }
}
