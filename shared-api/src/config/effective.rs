//! The effective values of configurations. Only the tables of keys and their constants contain defaults.

use super::keys::{Key, matches};
use super::setting::{FileMode, Parsed, Setting};
use super::{
    Map, device, forward, ingress, instance, is_true, load_balancer, member, network, nic,
    notification, placement, pool, project, proxy, restrictions, route, server, sites, target,
    volume, zone,
};

/// A configuration in which keys that are unset or empty have the defaults of their tables.
#[derive(Clone, Copy, Debug)]
pub struct Effective<'a> {
    config: &'a Map,
    tables: &'static [&'static [Key]],
}

impl<'a> Effective<'a> {
    /// Reads the configuration of an instance, which includes that of its profiles.
    pub fn instance(config: &'a Map) -> Self {
        Self { config, tables: &[instance::KEYS, instance::OWN_KEYS] }
    }

    pub fn disk(config: &'a Map) -> Self {
        Self { config, tables: &[device::DISK] }
    }

    /// Reads a device of type `unix-char` or `unix-block`.
    pub fn unix(config: &'a Map) -> Self {
        Self { config, tables: &[device::UNIX, device::OWNER] }
    }

    pub fn usb(config: &'a Map) -> Self {
        Self { config, tables: &[device::USB, device::OWNER] }
    }

    pub fn member(config: &'a Map) -> Self {
        Self { config, tables: &[member::KEYS] }
    }

    /// Reads a network interface of any supported type.
    pub fn nic(config: &'a Map) -> Self {
        Self { config, tables: nic::WITH_DEFAULTS }
    }

    pub fn proxy(config: &'a Map) -> Self {
        Self { config, tables: &[proxy::KEYS] }
    }

    /// Reads the configuration of a network of any type.
    pub fn network(config: &'a Map) -> Self {
        Self { config, tables: network::ALL }
    }

    /// Reads the keys for a floating address, which forwards and load balancers share.
    pub fn floating(config: &'a Map) -> Self {
        Self { config, tables: &[forward::KEYS] }
    }

    pub fn load_balancer(config: &'a Map) -> Self {
        Self { config, tables: &[load_balancer::KEYS] }
    }

    pub fn ingress(config: &'a Map) -> Self {
        Self { config, tables: &[ingress::KEYS] }
    }

    pub fn route(config: &'a Map) -> Self {
        Self { config, tables: &[route::KEYS] }
    }

    pub fn zone(config: &'a Map) -> Self {
        Self { config, tables: &[zone::KEYS] }
    }

    pub fn placement(config: &'a Map) -> Self {
        Self { config, tables: &[placement::KEYS] }
    }

    /// Reads the configuration of a replicator.
    pub fn replicator(config: &'a Map) -> Self {
        Self { config, tables: &[sites::REPLICATOR_KEYS] }
    }

    /// Reads the configuration of a storage pool with any driver.
    pub fn pool(config: &'a Map) -> Self {
        Self { config, tables: pool::ALL }
    }

    pub fn volume(config: &'a Map) -> Self {
        Self { config, tables: &[volume::KEYS] }
    }

    pub fn project(config: &'a Map) -> Self {
        Self { config, tables: &[project::KEYS, restrictions::KEYS] }
    }

    /// Reads the configuration of a notification target of any type.
    pub fn notification(config: &'a Map) -> Self {
        Self { config, tables: notification::ALL }
    }

    pub fn target(config: &'a Map) -> Self {
        Self { config, tables: &[target::KEYS] }
    }

    pub fn server(config: &'a Map) -> Self {
        Self { config, tables: &[server::KEYS] }
    }

    /// Returns the value of a key. It is empty if the key is unset and has no default.
    pub fn get(self, name: &str) -> &'a str {
        device::get(self.config, name).unwrap_or(self.default(name))
    }

    /// Returns the value of a key that contains text.
    pub fn text(self, key: Setting<String>) -> &'a str {
        self.get(key.name)
    }

    /// Returns whether a boolean key is true.
    pub fn is_on(self, key: Setting<bool>) -> bool {
        self.is_on_by_name(key.name)
    }

    /// Like [`Self::is_on`], for a key whose name is computed or that has no default.
    pub fn is_on_by_name(self, name: &str) -> bool {
        is_true(self.get(name))
    }

    /// Parses a key. The default also replaces a value that `T` cannot represent.
    pub fn parsed<T: Parsed>(self, key: Setting<T>) -> T {
        self.read(key, key.name)
    }

    /// Like [`Self::parsed`], with `part` in place of the `*` in the name.
    pub fn parsed_for<T: Parsed>(self, key: Setting<T>, part: &str) -> T {
        self.read(key, &key.name.replace('*', part))
    }

    /// Returns the bits of a file mode.
    pub fn mode(self, key: Setting<FileMode>) -> u32 {
        self.parsed(key).0
    }

    fn read<T: Parsed>(self, key: Setting<T>, name: &str) -> T {
        let plain = self.row(name).and_then(|row| row.plain(self.get(name)).ok());
        let value = [&*plain.unwrap_or_default(), key.default]
            .into_iter()
            .find_map(|text| text.parse().ok());
        value.expect("a test parses the default of every constant")
    }

    fn default(self, name: &str) -> &'static str {
        self.row(name).map_or("", |key| key.default)
    }

    fn row(self, name: &str) -> Option<&'static Key> {
        let key = self.tables.iter().copied().flatten().find(|key| matches(key.name, name));
        debug_assert!(key.is_some(), "no table has the key {name}");
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{setting, tables};

    #[test]
    fn unset_empty_and_unusable_values_read_as_the_default() {
        const KEY: Setting<u64> = setting::instance::BOOT_HOST_SHUTDOWN_TIMEOUT;
        assert_eq!(Effective::instance(&Map::new()).parsed(KEY), 30);
        for (value, seconds) in [("", 30), ("-1", 30), ("0", 0), ("45", 45)] {
            let config = Map::from([(KEY.name.to_owned(), value.to_owned())]);
            assert_eq!(Effective::instance(&config).parsed(KEY), seconds, "{value}");
        }
    }

    #[test]
    fn a_key_has_the_default_of_its_kind_of_object() {
        let unset = Map::new();
        assert_eq!(Effective::unix(&unset).mode(setting::unix::MODE), 0o660);
        assert_eq!(Effective::proxy(&unset).mode(setting::proxy::MODE), 0o644);
        assert_eq!(Effective::network(&unset).get("tunnel.cluster.port"), "4789");
        assert_eq!(Effective::network(&unset).get("tunnel.other.port"), "8472");
    }

    #[test]
    fn every_default_is_a_valid_value() {
        for table in tables() {
            for key in table.keys.iter().filter(|key| !key.default.is_empty()) {
                assert_eq!(key.kind.check(key.default), Ok(()), "{} {}", table.object, key.name);
            }
        }
    }

    /// One reader serves all drivers of pools, and one all types of networks.
    #[test]
    fn variants_of_an_object_agree_on_defaults() {
        let unset = Map::new();
        for table in tables() {
            let reader = match table.object.split(' ').next() {
                Some("pool") => Effective::pool(&unset),
                Some("network") => Effective::network(&unset),
                _ => continue,
            };
            for key in table.keys {
                assert_eq!(reader.get(key.name), key.default, "{} {}", table.object, key.name);
            }
        }
    }
}
