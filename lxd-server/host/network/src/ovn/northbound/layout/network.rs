//! A network with its parsed keys and interfaces.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use shared_api::config::ovn::{FAMILIES, addresses, family, router_key, subnets};
use shared_api::config::{Effective, Map, device, setting};

use super::super::row::{Id, List};
use super::super::table::Table;
use super::names::{Names, Side, port_name, router_hwaddr};
use crate::hwaddr_text;
use crate::ovn::{Acl, Logical, Port, Topology};
use crate::{autoconfigured, parse_hwaddr};

pub(super) struct Network<'a> {
    pub(super) logical: &'a Logical,
    pub(super) keys: Effective<'a>,
    pub(super) names: Names,
    /// The MAC address of the router.
    pub(super) hwaddr: String,
    pub(super) mtu: u16,
    /// The router's addresses towards the instances, with their prefixes.
    pub(super) internal: Vec<IpNet>,
    /// The router's addresses on the uplink.
    pub(super) external: Vec<External>,
    pub(super) interfaces: Vec<Interface<'a>>,
    /// The ACLs that the network or one of its interfaces uses, by name.
    pub(super) acls: BTreeMap<&'a str, &'a Acl>,
}

/// An address of a router on the uplink.
pub(super) struct External {
    pub(super) address: IpNet,
    pub(super) gateway: IpAddr,
}

pub(super) struct Interface<'a> {
    pub(super) port: &'a Port,
    /// The name of the logical port.
    pub(super) name: String,
    pub(super) hwaddr: String,
    /// At most one address in each subnet of the network.
    pub(super) addresses: Vec<IpAddr>,
    /// The names of its ACLs, including those of the network.
    pub(super) acls: BTreeSet<&'a str>,
}

/// A subnet behind an interface.
pub(super) struct Route {
    pub(super) subnet: IpNet,
    pub(super) via: IpAddr,
    /// Whether the subnet is also reachable from the uplink.
    pub(super) is_external: bool,
}

impl<'a> Network<'a> {
    pub(super) fn new(logical: &'a Logical, topology: &'a Topology) -> Self {
        let config = &logical.config;
        let subnet = |family| subnets(config, &format!("{family}.address")).pop();
        let internal = Vec::from_iter(FAMILIES.into_iter().filter_map(subnet));
        let external = |gateway: &IpNet| {
            let address = addresses(config, &router_key(family(gateway.addr()))).pop()?;
            let address = IpNet::new(address, gateway.prefix_len()).ok()?;
            Some(External { address, gateway: gateway.addr() })
        };
        let gateways = logical.uplink.iter().flat_map(|uplink| &uplink.gateways);
        let interfaces =
            logical.ports.iter().filter_map(|port| Interface::new(logical, &internal, port));
        let interfaces = Vec::from_iter(interfaces);
        let used = interfaces.iter().flat_map(|interface| interface.acls.iter().copied());
        let used = BTreeSet::from_iter(used.chain(acl_names(config)));
        let is_used =
            |acl: &&Acl| acl.project == logical.project && used.contains(acl.acl.name.as_str());
        let keys = Effective::network(config);
        Self {
            logical,
            keys,
            names: Names(logical.id),
            hwaddr: hwaddr_text(router_hwaddr(logical.id, config)),
            mtu: keys.parsed(setting::network::BRIDGE_MTU),
            internal,
            external: gateways.filter_map(external).collect(),
            interfaces,
            acls: topology
                .acls
                .iter()
                .filter(is_used)
                .map(|acl| (acl.acl.name.as_str(), acl))
                .collect(),
        }
    }

    /// Returns whether a boolean key such as `nat` is true for the family of an address.
    pub(super) fn is_on(&self, address: IpAddr, key: &str) -> bool {
        self.keys.is_on_by_name(&format!("{}.{key}", family(address)))
    }

    /// Returns the router's internal address in the family of another address.
    pub(super) fn gateway(&self, like: IpAddr) -> Option<IpAddr> {
        self.internal.iter().map(IpNet::addr).find(|own| own.is_ipv4() == like.is_ipv4())
    }

    /// Returns the DNS servers of the instances. OVN answers queries for instance names on their way to any server, so
    /// the router stands in for a missing one.
    pub(super) fn name_servers(&self) -> Vec<IpAddr> {
        match &self.logical.uplink {
            Some(uplink) if !uplink.name_servers.is_empty() => uplink.name_servers.clone(),
            _ => self.internal.iter().take(1).map(IpNet::addr).collect(),
        }
    }

    /// Returns the routes of all interfaces. An interface needs an address in the family of its route.
    pub(super) fn routes(&self) -> Vec<Route> {
        let mut routes = Vec::new();
        for interface in &self.interfaces {
            for &via in &interface.addresses {
                for (key, is_external) in [("routes", false), ("routes.external", true)] {
                    let found = subnets(&interface.port.config, &format!("{}.{key}", family(via)));
                    routes.extend(found.iter().map(|net| Route {
                        subnet: net.trunc(),
                        via,
                        is_external,
                    }));
                }
            }
        }
        routes
    }

    /// Returns the subnets of the network and those behind its interfaces.
    pub(super) fn subnets(&self) -> Vec<IpNet> {
        let routed = self.routes().into_iter().map(|route| route.subnet);
        self.internal.iter().map(IpNet::trunc).chain(routed).collect()
    }

    pub(super) fn router_list(&self, column: &'static str) -> List {
        List { parent: Id::of(Table::Router, &self.names.router()), column }
    }

    pub(super) fn switch_list(&self, side: Side, column: &'static str) -> List {
        List { parent: Id::of(Table::Switch, &self.names.switch(side)), column }
    }
}

impl<'a> Interface<'a> {
    fn new(logical: &'a Logical, internal: &[IpNet], port: &'a Port) -> Option<Self> {
        // With the router's address, a port would receive its packets and share its identity in ACLs.
        let router = router_hwaddr(logical.id, &logical.config);
        let hwaddr = parse_hwaddr(&port.hwaddr).filter(|hwaddr| *hwaddr != router)?;
        let address = |subnet: &IpNet| {
            let assigned = port.addresses.iter().copied().find(|address| subnet.contains(address));
            assigned.or(match subnet {
                IpNet::V6(net) if net.prefix_len() <= 64 => {
                    Some(autoconfigured(net.addr(), hwaddr).into())
                }
                _ => None,
            })
        };
        Some(Self {
            port,
            name: port_name(logical.id, port.instance, &port.device),
            hwaddr: hwaddr_text(hwaddr),
            addresses: internal.iter().filter_map(address).collect(),
            acls: acl_names(&logical.config).chain(acl_names(&port.config)).collect(),
        })
    }
}

/// Returns the name that matches have for the protocol of an address.
pub(super) fn protocol(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "ip4" } else { "ip6" }
}

/// Returns a list of a port group.
pub(super) fn group_list(group: &str, column: &'static str) -> List {
    List { parent: Id::of(Table::PortGroup, group), column }
}

fn acl_names(config: &Map) -> impl Iterator<Item = &str> {
    let names = device::get(config, "security.acls").into_iter().flat_map(|list| list.split(','));
    names.map(str::trim).filter(|name| !name.is_empty())
}
