//! The types of networks. Callers ask the driver of a network instead of comparing the name of its type.

mod bridge;
mod ovn;
mod parent;

use async_trait::async_trait;
use shared_api::config::Map;
use shared_api::config::network::DEFAULT_TYPE;

use super::ovn::Uplink;
use super::{Error, Network, Networks, Segment};

/// The drivers of all types in [`shared_api::config::network::TYPES`].
pub const DRIVERS: &[&dyn NetworkDriver] =
    &[&bridge::Bridge, &parent::MACVLAN, &parent::PHYSICAL, &ovn::Ovn];

/// The work of one type of network on a host. `host` has the networks that the daemon supervises.
#[async_trait]
pub trait NetworkDriver: Sync {
    /// Returns the name of the type.
    fn name(&self) -> &'static str;

    /// Returns the features of networks of this type.
    fn capabilities(&self) -> Capabilities;

    /// Adds defaults and chosen values to the keys of a new network, once for all members.
    async fn complete(&self, config: Map) -> Result<Map, Error> {
        Ok(config)
    }

    /// Updates the member-specific keys that describe this host. Other members need them, so the caller stores them.
    async fn locate(&self, config: Map) -> Result<Map, Error> {
        Ok(config)
    }

    /// Adds the keys that follow from the stored ones on a member, such as its range of addresses.
    fn effective(&self, config: Map) -> Map {
        config
    }

    /// Returns the VXLAN segment of a network, if the daemon connects it to the other members.
    fn segment(&self, _name: &str, _config: &Map) -> Option<Segment> {
        None
    }

    /// Returns the gateways and name servers of a network, if it can be the uplink of logical networks.
    fn uplink(&self, _name: &str, _config: &Map) -> Option<Uplink> {
        None
    }

    /// Returns the interface of this host to which logical networks are connected if this one is their uplink.
    fn uplink_interface(&self, name: &str, _config: &Map) -> String {
        name.to_owned()
    }

    /// Returns an error if a new network conflicts with this host. Changes nothing.
    async fn check(&self, network: &Network) -> Result<(), Error>;

    /// Creates and starts a network.
    async fn create(&self, host: &Networks, network: &Network) -> Result<(), Error>;

    /// Starts an existing network, or applies its keys if it is running. Returns whether the interfaces of its instances
    /// may have to change.
    async fn start(&self, host: &Networks, network: &Network) -> Result<bool, Error>;

    /// Starts networks in common steps when the daemon starts or the members change. [`Self::start`] follows for each, and
    /// reports failures.
    async fn start_together(&self, _host: &Networks, _networks: &[Network]) -> Result<(), Error> {
        Ok(())
    }

    /// Returns an error if a started network does not reach the other members.
    async fn check_connection(&self, _network: &Network) -> Result<(), Error> {
        Ok(())
    }

    /// Removes a network and its files. Missing parts are ignored.
    async fn delete(&self, host: &Networks, network: &Network) -> Result<(), Error>;

    /// Replaces the key `network` of an instance's interface with the keys that connect it on this host. An interface
    /// that keeps the key is attached to the bridge with that name.
    fn resolve_nic(&self, _name: &str, _config: &Map, _nic: &mut Map) {}
}

/// The features of a type of network. An unknown type has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// Each member has an interface with the name of the network.
    pub has_interface: bool,
    /// A new network gets subnets unless its keys disable them.
    pub has_subnets: bool,
    /// The network can have forwards and load balancers.
    pub has_forwards: bool,
    /// The network uses an interface of each member, so it has to be defined for each before it is created.
    pub needs_parent: bool,
    /// An instance takes the parent from the host, so no other network can use it.
    pub takes_parent: bool,
    /// The network exists in OVN's northbound database, can have an uplink, and can belong to any project.
    pub is_logical: bool,
}

/// Returns the driver of a type of network. Requests and job records omit the default type.
pub fn driver(kind: &str) -> Option<&'static dyn NetworkDriver> {
    let kind = if kind.is_empty() { DEFAULT_TYPE } else { kind };
    DRIVERS.iter().copied().find(|driver| driver.name() == kind)
}

/// Returns the type of a network whose request names none. Projects only have logical networks.
pub fn default_type(is_in_project: bool) -> &'static str {
    if is_in_project { ovn::Ovn.name() } else { DEFAULT_TYPE }
}

/// Returns the features of a type of network.
pub fn capabilities(kind: &str) -> Capabilities {
    driver(kind).map(NetworkDriver::capabilities).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::config::network::TYPES;

    fn map(words: &str) -> Map {
        let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn every_type_with_keys_has_a_driver() {
        let names = Vec::from_iter(DRIVERS.iter().map(|driver| driver.name()));
        assert_eq!(names, Vec::from_iter(TYPES.iter().map(|kind| kind.name)));
        assert_eq!(driver("").unwrap().name(), "bridge");
        assert!(driver("sriov").is_none());
    }

    #[test]
    fn interfaces_use_the_parent_or_vlan_of_their_network() {
        let resolved = |kind, config| {
            let mut nic = map("type=nic network=net");
            driver(kind).unwrap().resolve_nic("net", &map(config), &mut nic);
            nic
        };
        assert_eq!(resolved("bridge", "bridge.mtu=1400"), map("type=nic network=net"));
        let on_parent = map("type=nic nictype=macvlan parent=eth1 mtu=1400");
        assert_eq!(resolved("macvlan", "parent=eth1 mtu=1400"), on_parent);
        let on_vlan = resolved("physical", "parent=eth1 vlan=7");
        assert_eq!(on_vlan["nictype"], "physical");
        assert!(on_vlan["parent"].starts_with("lxdvl"), "{on_vlan:?}");
    }

    #[test]
    fn only_bridges_with_a_tunnel_have_a_segment() {
        let segment = |kind, config| driver(kind).unwrap().segment("net", &map(config));
        assert_eq!(segment("bridge", "tunnel.cluster.id=7"), Some(Segment { id: 7, port: 4789 }));
        assert_eq!(segment("bridge", "tunnel.cluster.protocol=none"), None);
        assert_eq!(segment("macvlan", "parent=eth1"), None);
    }
}
