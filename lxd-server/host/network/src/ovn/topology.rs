//! Everything that a cluster wants of OVN, as a plain value.

use std::net::IpAddr;

use base::id::InstanceId;
use ipnet::IpNet;
use shared_api::config::Map;
use shared_api::load_balancers::NetworkLoadBalancer;
use shared_api::networks::{NetworkAcl, NetworkForward};

/// The OVN networks and the ACLs of all projects.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Topology {
    /// The mark of this cluster's rows, because several clusters can share a northbound database.
    pub cluster: String,
    /// The id that distinguishes a cluster that was restored elsewhere from its original, whose rows have the same mark.
    pub copy: Option<String>,
    pub networks: Vec<Logical>,
    /// Only the ACLs that a network or an interface uses get rows.
    pub acls: Vec<Acl>,
}

/// An OVN network.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Logical {
    pub id: i64,
    /// The shared keys, including `volatile.network.ipv4.address`, its IPv6 equivalent and `bridge.mtu`.
    pub config: Map,
    /// `None` for `network=none`.
    pub uplink: Option<Uplink>,
    /// The chassis that can be the gateway to the uplink, in any order.
    pub chassis: Vec<String>,
    pub ports: Vec<Port>,
    pub forwards: Vec<NetworkForward>,
    pub load_balancers: Vec<NetworkLoadBalancer>,
    /// The mutual peerings.
    pub peers: Vec<Peer>,
    /// The project in which the names of its ACLs are resolved.
    pub project: String,
}

/// The network through which an OVN network reaches the outside.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Uplink {
    /// The name in `ovn-bridge-mappings`.
    pub name: String,
    /// The gateway's addresses with the prefixes of their subnets, at most one for each family.
    pub gateways: Vec<IpNet>,
    pub name_servers: Vec<IpAddr>,
    /// Whether the uplink has routes to external subnets (`ovn.ingress_mode=routed`), so that routers need not answer
    /// ARP and NDP for them.
    pub is_routed: bool,
}

impl Uplink {
    /// The most host bits of an external route unless the uplink is routed, because each address then needs a row.
    pub const PROXIED_BITS_MAX: u8 = 8;
}

/// A network interface of an instance, which need not be running.
#[derive(Clone, Debug, PartialEq)]
pub struct Port {
    pub instance: InstanceId,
    pub device: String,
    /// The name in DNS, without the domain.
    pub host: String,
    pub hwaddr: String,
    /// The assigned addresses. Without an IPv6 address, the port gets the one that follows from its MAC address.
    pub addresses: Vec<IpAddr>,
    /// The keys of the device.
    pub config: Map,
    /// The chassis of the instance's owner, which is the only one that may bind the port.
    pub chassis: Option<String>,
}

/// A peering with another OVN network.
#[derive(Clone, Debug, PartialEq)]
pub struct Peer {
    pub name: String,
    /// The id of the other network.
    pub network: i64,
    /// The name of the network that has this peering, as in the selector `@NETWORK/PEER`.
    pub network_name: String,
}

/// A network ACL.
#[derive(Clone, Debug, PartialEq)]
pub struct Acl {
    pub id: i64,
    pub project: String,
    /// The rules, and the name without the project.
    pub acl: NetworkAcl,
}
