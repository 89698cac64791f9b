//! Devices of type `nic`: the keys of each `nictype`.

use std::net::IpAddr;

use super::check::{
    Cidr, any, ensure, hwaddr, interface, ipv4, ipv4_network, ipv6, ipv6_network, list, mtu,
    uint32, vlan,
};
use super::device::{Rules, Tables, get, independent, present};
use super::keys::Type::{Boolean, Text};
use super::keys::{Key, key};
use super::network::subnet;
use super::{Effective, Map};

/// Returns the rules for an interface by its `network` or `nictype`, or `None` if there is no such
/// type.
pub(super) fn find(config: &Map) -> Option<Rules> {
    if get(config, "network").is_some() {
        return Some((ON_NETWORK, check_on_network));
    }
    Some(match get(config, "nictype")? {
        "bridged" => (BRIDGED, independent),
        "ipvlan" => (IPVLAN, independent),
        "macvlan" => (MACVLAN, independent),
        "p2p" => (P2P, independent),
        "physical" => (PHYSICAL, independent),
        "routed" => (ROUTED, check_routed),
        "sriov" => (SRIOV, independent),
        _ => return None,
    })
}

/// Returns the bridge that an interface is on, which may be a managed network.
pub fn bridge(device: &Map) -> Option<&str> {
    if get(device, "type") != Some("nic") {
        return None;
    }
    let parent = || get(device, "parent").filter(|_| get(device, "nictype") == Some("bridged"));
    get(device, "network").or_else(parent)
}

/// Checks fixed addresses against the configuration of the network that the interface is on.
pub(super) fn check_addresses(device: &Map, name: &str, network: &Map) -> Result<(), String> {
    for family in ["ipv4", "ipv6"] {
        let Some(address) = get(device, &format!("{family}.address")) else { continue };
        if address == "none" {
            let filtered = Effective::nic(device).is_on(&format!("security.{family}_filtering"));
            ensure(filtered, || {
                format!(
                    "Cannot have {family}.address as none unless using security.{family}_filtering"
                )
            })?;
            continue;
        }
        let subnet = subnet(network, family).and_then(|text| text.parse().ok());
        let address: Option<IpAddr> = address.parse().ok();
        let within = subnet.zip(address).is_some_and(|(net, found): (Cidr, _)| net.contains(found));
        ensure(within, || {
            let shown = address.map_or(String::new(), |address| address.to_string());
            format!("Device IP address \"{shown}\" not within network \"{name}\" subnet")
        })?;
        let is_stateful = Effective::network(network).is_on("ipv6.dhcp.stateful");
        ensure(family == "ipv4" || is_stateful, || {
            format!(
                "Cannot specify \"ipv6.address\" when \"ipv6.dhcp.stateful\" is disabled on network \"{name}\""
            )
        })?;
    }
    Ok(())
}

/// The units of network limits.
const RATES: [(&str, u64); 14] = [
    ("", 1),
    ("bit", 1),
    ("kbit", 1000),
    ("Mbit", 1000_u64.pow(2)),
    ("Gbit", 1000_u64.pow(3)),
    ("Tbit", 1000_u64.pow(4)),
    ("Pbit", 1000_u64.pow(5)),
    ("Ebit", 1000_u64.pow(6)),
    ("Kibit", 1 << 10),
    ("Mibit", 1 << 20),
    ("Gibit", 1 << 30),
    ("Tibit", 1 << 40),
    ("Pibit", 1 << 50),
    ("Eibit", 1 << 60),
];

/// Parses a limit such as `100Mbit`. Returns bits per second.
pub fn parse_rate(value: &str) -> Option<u64> {
    crate::size::scaled(value, &RATES).filter(|bits| *bits > 0)
}

const EVERY: &[Key] = &[
    key("hwaddr", Text(hwaddr), "", "MAC address"),
    key("mtu", Text(mtu), "", "MTU, instead of the parent's"),
    key("name", Text(interface), "", "Name of the interface in the instance"),
    key("network", Text(any), "", "Managed network"),
    key("nictype", Text(any), "", "Type of the interface, if there is no managed network"),
];

const BOOT: &[Key] =
    &[key("boot.priority", Text(uint32), "", "Boot order of VMs, highest first").ignored()];
const HOST_NAME: &[Key] =
    &[key("host_name", Text(interface), "", "Name of the interface on the host")];
const ANY_PARENT: &[Key] = &[key("parent", Text(any), "", "Interface on the host")];
const PARENT: &[Key] = &[key("parent", Text(present), "", "Interface on the host").required()];
pub(super) const MAC_FILTER: &[Key] =
    &[key("security.mac_filtering", Boolean, "false", "Whether to drop other source MACs")];
const VLAN: &[Key] = &[key("vlan", Text(vlan), "", "VLAN ID")];
const GVRP: &[Key] = &[key("gvrp", Boolean, "false", "Whether to register the VLAN with GVRP")];

const MAAS: &[Key] = &[
    key("maas.subnet.ipv4", Text(any), "", "MAAS subnet for IPv4"),
    key("maas.subnet.ipv6", Text(any), "", "MAAS subnet for IPv6"),
];

const LIMITS: &[Key] = &[
    key("limits.egress", Text(any), "", "Limit in bit/s for outgoing traffic"),
    key("limits.ingress", Text(any), "", "Limit in bit/s for incoming traffic"),
    key("limits.max", Text(any), "", "Limit in bit/s for each direction"),
    key("limits.priority", Text(uint32), "", "Priority of outgoing packets").ignored(),
];

const ROUTES: &[Key] = &[
    key("ipv4.routes", Text(ipv4_networks), "", "Subnets that the host routes to the interface"),
    key("ipv6.routes", Text(ipv6_networks), "", "Subnets that the host routes to the interface"),
];

pub(super) const PORT: &[Key] = &[
    key("ipv4.address", Text(ipv4_or_none), "", "Fixed address from DHCP"),
    key("ipv4.routes.external", Text(ipv4_networks), "", "Subnets to announce by BGP"),
    key("ipv6.address", Text(ipv6_or_none), "", "Fixed address from DHCP"),
    key("ipv6.routes.external", Text(ipv6_networks), "", "Subnets to announce by BGP"),
    key("security.ipv4_filtering", Boolean, "false", "Whether to drop other source addresses"),
    key("security.ipv6_filtering", Boolean, "false", "Whether to drop other source addresses"),
    key("security.port_isolation", Boolean, "false", "Whether to isolate it from such ports"),
    key("vlan", Text(vlan_or_none), "", "VLAN ID of untagged traffic"),
    key("vlan.tagged", Text(vlans), "", "VLAN IDs of tagged traffic"),
];

/// The keys of interfaces whose packets the host routes.
pub(super) const LAYER3: &[Key] = &[
    key("ipv4.address", Text(ipv4_addresses), "", "Addresses, separated by commas"),
    key("ipv4.gateway", Text(gateway), "auto", "Whether to add a default route"),
    key("ipv4.host_table", Text(uint32), "", "Additional routing table on the host"),
    key("ipv6.address", Text(ipv6_addresses), "", "Addresses, separated by commas"),
    key("ipv6.gateway", Text(gateway), "auto", "Whether to add a default route"),
    key("ipv6.host_table", Text(uint32), "", "Additional routing table on the host"),
];

pub(super) const ROUTED_ONLY: &[Key] = &[
    key("ipv4.host_address", Text(ipv4), "169.254.0.1", "Address on the host's end"),
    key("ipv4.neighbor_probe", Boolean, "true", "Whether to check that addresses are free"),
    key("ipv6.host_address", Text(ipv6), "fe80::1", "Address on the host's end"),
    key("ipv6.neighbor_probe", Boolean, "true", "Whether to check that addresses are free"),
];

const IPVLAN_ONLY: &[Key] = &[key("mode", Text(ipvlan_mode), "l3s", "Mode of IPVLAN")];

const ON_NETWORK: Tables =
    &[EVERY, BOOT, HOST_NAME, LIMITS, MAAS, MAC_FILTER, ROUTES, PORT, ANY_PARENT];
/// The keys of interfaces on managed networks without a bridge.
pub(super) const ON_PARENT: Tables = &[EVERY, BOOT];
const BRIDGED: Tables = &[EVERY, BOOT, HOST_NAME, LIMITS, MAAS, MAC_FILTER, ROUTES, PORT, PARENT];
const IPVLAN: Tables = &[EVERY, LAYER3, PARENT, VLAN, GVRP, IPVLAN_ONLY];
const MACVLAN: Tables = &[EVERY, BOOT, MAAS, PARENT, VLAN, GVRP];
const P2P: Tables = &[EVERY, BOOT, HOST_NAME, LIMITS, ROUTES];
const PHYSICAL: Tables = &[EVERY, BOOT, MAAS, PARENT, VLAN, GVRP];
const ROUTED: Tables =
    &[EVERY, HOST_NAME, LIMITS, ROUTES, LAYER3, ROUTED_ONLY, ANY_PARENT, VLAN, GVRP];
const SRIOV: Tables = &[EVERY, BOOT, MAAS, MAC_FILTER, PARENT, VLAN];

/// Rejects keys that a managed network determines.
fn check_on_network(config: &Map) -> Result<(), String> {
    let determined = ["nictype", "parent", "mtu", "maas.subnet.ipv4", "maas.subnet.ipv6"];
    match determined.iter().find(|key| get(config, key).is_some()) {
        None => Ok(()),
        Some(key) => {
            Err(format!("Cannot use \"{key}\" property in conjunction with \"network\" property"))
        }
    }
}

fn check_routed(config: &Map) -> Result<(), String> {
    let has_parent = get(config, "parent").is_some();
    ensure(has_parent || get(config, "vlan").is_none(), || {
        "The vlan setting can only be used when combined with a parent interface".to_owned()
    })
}

fn ipv4_or_none(value: &str) -> Result<(), String> {
    if value == "none" { Ok(()) } else { ipv4(value) }
}

fn ipv6_or_none(value: &str) -> Result<(), String> {
    if value == "none" { Ok(()) } else { ipv6(value) }
}

fn ipv4_addresses(value: &str) -> Result<(), String> {
    list(value, ipv4)
}

fn ipv6_addresses(value: &str) -> Result<(), String> {
    list(value, ipv6)
}

fn ipv4_networks(value: &str) -> Result<(), String> {
    list(value, ipv4_network)
}

fn ipv6_networks(value: &str) -> Result<(), String> {
    list(value, ipv6_network)
}

fn gateway(value: &str) -> Result<(), String> {
    let valid = matches!(value, "auto" | "none") || value.parse::<IpAddr>().is_ok();
    ensure(valid, || format!("Invalid gateway: {value}"))
}

fn ipvlan_mode(value: &str) -> Result<(), String> {
    ensure(["l3s", "l2"].contains(&value), || "Must be one of: l3s, l2".to_owned())
}

fn vlan_or_none(value: &str) -> Result<(), String> {
    if value == "none" { Ok(()) } else { vlan(value) }
}

/// Checks a list of VLAN IDs and ranges such as `1,5-9`.
fn vlans(value: &str) -> Result<(), String> {
    let number = |text: &str| text.trim().parse::<u16>().ok().filter(|number| *number <= 4094);
    let valid = value.split(',').all(|item| match item.split_once('-') {
        None => number(item).is_some(),
        Some((from, to)) => number(from).zip(number(to)).is_some_and(|(from, to)| from <= to),
    });
    ensure(valid, || format!("Invalid VLAN range input: {value}"))
}
