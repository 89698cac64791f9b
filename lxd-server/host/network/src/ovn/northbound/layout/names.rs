//! The names of objects, which are those that LXD uses, and the MAC addresses of routers.

use base::id::InstanceId;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use shared_api::config::{Map, device};

use crate::parse_hwaddr;

/// The characters that are escaped in the names of devices, because OVN copies the names of ports into its flows.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Returns the name of the logical port of an interface, which is also its `iface-id` in Open vSwitch.
pub fn port_name(network: i64, instance: InstanceId, device: &str) -> String {
    format!("lxd-net{network}-instance-{}", interface(instance, device))
}

/// Returns the start of the names that the rules of an ACL have in OVN's log, before `ingress-N` or `egress-N`.
pub fn acl_log_prefix(acl: i64) -> String {
    format!("{}-", acl_group(acl))
}

/// Returns the MAC address of all ports of a network's router.
///
/// The default is locally administered, because the 24 bits after LXD's prefix could collide on a large uplink.
pub fn router_hwaddr(network: i64, config: &Map) -> [u8; 6] {
    device::get(config, "bridge.hwaddr").and_then(parse_hwaddr).unwrap_or_else(|| {
        let [a, b, c, d, e, ..] = *blake3::hash(&network.to_be_bytes()).as_bytes();
        [0x02, a, b, c, d, e]
    })
}

/// Returns the name that the southbound database has for the port of the active gateway.
pub(in super::super) fn gateway_binding(network: i64) -> String {
    format!("cr-{}", Names(network).router_port(Side::External))
}

pub(super) fn interface(instance: InstanceId, device: &str) -> String {
    format!("{instance}-{}", utf8_percent_encode(device, ESCAPED))
}

/// Returns the name of the group of all ports that use an ACL.
pub(super) fn acl_group(acl: i64) -> String {
    format!("lxd_acl{acl}")
}

/// Returns the name of the set with the MAC addresses of a group's ports.
pub(super) fn hwaddr_set(group: &str) -> String {
    format!("{group}_macs")
}

/// A side of a router.
#[derive(Clone, Copy)]
pub(super) enum Side {
    /// Towards the instances.
    Internal,
    /// Towards the uplink.
    External,
}

impl Side {
    fn suffix(self) -> &'static str {
        match self {
            Self::Internal => "int",
            Self::External => "ext",
        }
    }
}

/// The names for the network with this id.
#[derive(Clone, Copy)]
pub(super) struct Names(pub(super) i64);

impl Names {
    pub(super) fn chassis_group(self) -> String {
        format!("lxd-net{}", self.0)
    }

    pub(super) fn router(self) -> String {
        format!("lxd-net{}-lr", self.0)
    }

    pub(super) fn router_port(self, side: Side) -> String {
        format!("{}-lrp-{}", self.router(), side.suffix())
    }

    pub(super) fn peer_port(self, peer: Self) -> String {
        format!("{}-lrp-peer-net{}", self.router(), peer.0)
    }

    pub(super) fn switch(self, side: Side) -> String {
        format!("lxd-net{}-ls-{}", self.0, side.suffix())
    }

    /// Returns the name of the switch's port to the router.
    pub(super) fn switch_port(self, side: Side) -> String {
        format!("{}-lsp-router", self.switch(side))
    }

    pub(super) fn uplink_port(self) -> String {
        format!("{}-lsp-provider", self.switch(Side::External))
    }

    pub(super) fn load_balancer(self, listen: std::net::IpAddr, protocol: &str) -> String {
        format!("lxd-net{}-lb-{listen}-{protocol}", self.0)
    }

    /// Returns the name of the group of all instance ports.
    pub(super) fn group(self) -> String {
        format!("lxd_net{}", self.0)
    }

    /// Returns the name of the group of the network's ports that use an ACL.
    pub(super) fn acl_group(self, acl: i64) -> String {
        format!("{}_net{}", acl_group(acl), self.0)
    }

    /// Returns the name of the set with the network's subnets and routes. `protocol` is `ip4` or `ip6`.
    pub(super) fn address_set(self, protocol: &str) -> String {
        format!("{}_routes_{protocol}", self.group())
    }
}
