//! Networks: `/1.0/networks…`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::config::{self, Map};
use crate::instances::InstanceStateNetworkAddress;
use crate::null;

/// A network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Network {
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub description: String,
    pub name: String,
    /// `bridge`, or the type of an unmanaged interface.
    #[serde(rename = "type")]
    pub kind: String,
    /// URLs of the objects that use the network. `null` for some unmanaged interfaces.
    pub used_by: Option<Vec<String>>,
    pub managed: bool,
    /// `Created`, `Pending`, `Errored` or `Unknown`. Empty if unmanaged.
    pub status: String,
    /// Names of the members on which the network is defined. `null` if unmanaged.
    pub locations: Option<Vec<String>>,
    /// Only set in lists of all projects.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub project: String,
}

/// A request to create a network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworksPost {
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub description: String,
    pub name: String,
    /// Empty means `bridge`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The member-specific keys by member. With an entry, one request creates the object on all members, or on none.
    /// LXD does not have this field.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub member_config: BTreeMap<String, Map>,
}

/// The writable part of a [`Network`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkPut {
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub description: String,
}

impl From<Network> for NetworkPut {
    fn from(network: Network) -> Self {
        let Network { config, description, .. } = network;
        Self { config, description }
    }
}

/// A request to rename a network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkPost {
    pub name: String,
}

/// The state of a network's interface on one member, or of another interface of the host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkState {
    pub addresses: Vec<InstanceStateNetworkAddress>,
    pub counters: NetworkStateCounters,
    pub hwaddr: String,
    pub mtu: i64,
    /// `up` or `down`.
    pub state: String,
    /// `broadcast`, `loopback`, `point-to-point` or `unknown`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Always `null`: details of bonds are not reported.
    pub bond: Option<Value>,
    /// `null` if the interface is no bridge.
    pub bridge: Option<NetworkStateBridge>,
    /// Always `null`: details of VLANs are not reported.
    pub vlan: Option<Value>,
    /// `null` for other types of networks.
    pub ovn: Option<NetworkStateOvn>,
}

/// The state of an OVN network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkStateOvn {
    /// Name of the host that connects the network to its uplink. Empty if no host does.
    pub chassis: String,
}

/// The traffic of a network interface.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkStateCounters {
    pub bytes_received: i64,
    pub bytes_sent: i64,
    pub packets_received: i64,
    pub packets_sent: i64,
}

/// The state of a bridge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkStateBridge {
    pub id: String,
    /// Whether the spanning tree protocol is enabled.
    pub stp: bool,
    /// Hundredths of a second.
    pub forward_delay: u64,
    pub vlan_default: u64,
    pub vlan_filtering: bool,
    /// Names of the bridge's ports.
    pub upper_devices: Vec<String>,
}

/// An address that is in use on a network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkLease {
    pub hostname: String,
    pub hwaddr: String,
    pub address: String,
    /// `dynamic`, `gateway` or `static`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Name of the member with the instance. Empty for gateways.
    pub location: String,
}

/// An address or subnet that an object uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkAllocation {
    /// A single address or subnet in CIDR notation.
    pub addresses: String,
    /// The URL of the object.
    pub used_by: String,
    /// `instance`, `network`, `network-forward` or `network-load-balancer`.
    #[serde(rename = "type")]
    pub kind: String,
    pub nat: bool,
    pub hwaddr: String,
    pub network: String,
}

/// A forward of a network: connections to an external address continue to instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkForward {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    #[serde(deserialize_with = "null::as_default")]
    pub ports: Vec<NetworkForwardPort>,
    pub listen_address: String,
    /// Name of the member, or `none` on a standalone server. Empty in OVN networks, and while no member has a floating
    /// address.
    pub location: String,
}

/// Ports of a forward with their own target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkForwardPort {
    pub description: String,
    /// `tcp` or `udp`.
    pub protocol: String,
    /// Ports and ranges, such as `80,90-99`.
    pub listen_port: String,
    /// One port, or as many as there are listen ports. Empty for the same ports.
    pub target_port: String,
    pub target_address: String,
}

/// A request to create a forward.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkForwardsPost {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    #[serde(deserialize_with = "null::as_default")]
    pub ports: Vec<NetworkForwardPort>,
    pub listen_address: String,
}

/// The writable part of a [`NetworkForward`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkForwardPut {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    #[serde(deserialize_with = "null::as_default")]
    pub ports: Vec<NetworkForwardPort>,
}

impl From<NetworkForward> for NetworkForwardPut {
    fn from(forward: NetworkForward) -> Self {
        let NetworkForward { description, config, ports, .. } = forward;
        Self { description, config, ports }
    }
}

/// An access control list (ACL) for the traffic of networks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkAcl {
    pub name: String,
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub egress: Vec<NetworkAclRule>,
    #[serde(deserialize_with = "null::as_default")]
    pub ingress: Vec<NetworkAclRule>,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    /// URLs of the networks, profiles, instances and other ACLs that use it.
    #[serde(deserialize_with = "null::as_default")]
    pub used_by: Vec<String>,
    /// Only set in lists of all projects.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub project: String,
}

/// A rule of an ACL. Empty conditions match all packets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkAclRule {
    /// `allow`, `drop` or `reject`.
    pub action: String,
    /// Addresses, ranges, subnets and selectors, separated by commas.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub source: String,
    /// Like `source`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub destination: String,
    /// `icmp4`, `icmp6`, `tcp` or `udp`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub protocol: String,
    /// Ports and ranges, such as `80,90-99`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub source_port: String,
    /// Like `source_port`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub destination_port: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub icmp_type: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub icmp_code: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// `enabled`, `disabled` or `logged`.
    pub state: String,
}

/// A request to create an ACL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkAclsPost {
    pub name: String,
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub egress: Vec<NetworkAclRule>,
    #[serde(deserialize_with = "null::as_default")]
    pub ingress: Vec<NetworkAclRule>,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

/// The writable part of a [`NetworkAcl`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkAclPut {
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub egress: Vec<NetworkAclRule>,
    #[serde(deserialize_with = "null::as_default")]
    pub ingress: Vec<NetworkAclRule>,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

impl From<NetworkAcl> for NetworkAclPut {
    fn from(acl: NetworkAcl) -> Self {
        let NetworkAcl { description, egress, ingress, config, .. } = acl;
        Self { description, egress, ingress, config }
    }
}

/// A request to rename an ACL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkAclPost {
    pub name: String,
}

/// A packet that a rule with `state=logged` has matched in an OVN network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkAclLogEntry {
    /// The time in UTC, in the format of RFC 3339 with milliseconds.
    pub time: String,
    /// The protocol as OVN names it, such as `tcp`, `udp6` or `icmp`.
    pub proto: String,
    pub src: String,
    pub dst: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub src_port: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub dst_port: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub icmp_type: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub icmp_code: String,
    /// `allow`, `drop` or `reject`.
    pub action: String,
}

/// One side of a peering, which routes traffic directly between two OVN networks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkPeer {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub name: String,
    pub target_project: String,
    pub target_network: String,
    /// [`Self::PENDING`] or [`Self::CREATED`].
    pub status: String,
    /// URLs of the ACLs that name it in a selector.
    #[serde(deserialize_with = "null::as_default")]
    pub used_by: Vec<String>,
}

impl NetworkPeer {
    /// The status while the target network has no peer for this network.
    pub const PENDING: &str = "Pending";
    /// The status of a mutual peering.
    pub const CREATED: &str = "Created";
}

/// A request to create a peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkPeersPost {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub name: String,
    /// Empty means the project of the network.
    pub target_project: String,
    pub target_network: String,
}

/// The writable part of a [`NetworkPeer`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkPeerPut {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

impl From<NetworkPeer> for NetworkPeerPut {
    fn from(peer: NetworkPeer) -> Self {
        let NetworkPeer { description, config, .. } = peer;
        Self { description, config }
    }
}
