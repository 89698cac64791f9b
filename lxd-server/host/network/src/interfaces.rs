//! Network interfaces of the host, including those that LXD does not manage, and their state.

use std::net::IpAddr;

use rtnetlink::packet_route::address::AddressScope;
use rtnetlink::packet_route::link::{BridgeId, BridgeStpState, InfoBridge, InfoKind, LinkFlags};

use super::Error;
use super::netlink::{AddressEntry, Link, Netlink};
use super::{hwaddr_text, tunnel, wireguard};

/// An interface of the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// The name.
    pub name: String,
    /// LXD's type: `bridge`, `bond`, `vlan`, `physical`, `loopback` or `unknown`.
    pub kind: &'static str,
}

/// The state of an interface, as in `GET /1.0/networks/NAME/state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// The IP addresses.
    pub addresses: Vec<Address>,
    /// The traffic counters.
    pub counters: Counters,
    /// The hardware address, `00:16:3e:…`, or an empty string.
    pub hwaddr: String,
    /// The size of the largest packet, in bytes.
    pub mtu: u32,
    /// Whether the interface is up.
    pub up: bool,
    /// LXD's type: `broadcast`, `loopback`, `point-to-point` or `unknown`.
    pub kind: &'static str,
    /// Properties that only bridges have.
    pub bridge: Option<Bridge>,
}

/// An IP address of an interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// `inet` or `inet6`.
    pub family: &'static str,
    /// The address.
    pub address: IpAddr,
    /// The prefix length, in bits.
    pub prefix: u8,
    /// `global`, `link` or `local`.
    pub scope: &'static str,
}

/// Traffic counters of an interface.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Number of received bytes.
    pub bytes_received: u64,
    /// Number of sent bytes.
    pub bytes_sent: u64,
    /// Number of received packets.
    pub packets_received: u64,
    /// Number of sent packets.
    pub packets_sent: u64,
}

/// Properties of a bridge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bridge {
    /// Priority and hardware address, `8000.00163e…`.
    pub id: String,
    /// Whether the spanning tree protocol is enabled.
    pub stp: bool,
    /// The forward delay, in hundredths of a second.
    pub forward_delay: u32,
    /// The VLAN of untagged packets, or 0 without VLAN filtering.
    pub vlan_default: u16,
    /// Whether VLAN filtering is enabled.
    pub vlan_filtering: bool,
    /// The names of the ports.
    pub ports: Vec<String>,
}

/// Returns whether a name has the form that an interface without `host_name` gets on the host.
pub fn is_generated_host_name(name: &str) -> bool {
    name.strip_prefix("veth")
        .is_some_and(|hash| hash.len() == 8 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Returns all interfaces of the host in the kernel's order, except the ends of tunnels, which belong to networks.
pub async fn interfaces() -> Result<Vec<Interface>, Error> {
    let links = Netlink::open()?.links().await?;
    let others =
        links.into_iter().filter(|link| !tunnel::is_port(link) && !wireguard::is_interface(link));
    Ok(others.map(|link| Interface { kind: kind(&link), name: link.name }).collect())
}

/// Returns the state of an interface, or [`Error::NotFound`].
pub async fn state(name: &str) -> Result<State, Error> {
    let netlink = Netlink::open()?;
    let links = netlink.links().await?;
    let link = links.iter().find(|link| link.name == name);
    let link = link.ok_or_else(|| Error::NotFound(name.to_owned()))?;
    let addresses = netlink.addresses_with_floating().await?;
    let addresses = addresses.iter().filter(|address| address.index == link.index);
    Ok(State {
        addresses: addresses.map(address).collect(),
        counters: Counters {
            bytes_received: link.stats.rx_bytes,
            bytes_sent: link.stats.tx_bytes,
            packets_received: link.stats.rx_packets,
            packets_sent: link.stats.tx_packets,
        },
        hwaddr: hwaddr(link),
        mtu: link.mtu,
        up: link.is_up(),
        kind: transmission(link),
        bridge: link.is_bridge().then(|| bridge(link, &links)),
    })
}

/// Returns the addresses at which other hosts can reach this one. Interfaces that are down are skipped.
pub async fn addresses() -> Result<Vec<IpAddr>, Error> {
    let netlink = Netlink::open()?;
    let links = netlink.links().await?;
    let is_up = |address: &AddressEntry| {
        links.iter().any(|link| link.index == address.index && link.is_up())
    };
    let addresses = netlink.addresses().await?.into_iter();
    let global =
        addresses.filter(|address| address.scope == AddressScope::Universe && is_up(address));
    Ok(global.map(|address| address.net.addr()).filter(|address| !address.is_loopback()).collect())
}

/// Returns the MAC addresses of the existing interfaces with these names.
pub async fn hwaddrs(names: &[&str]) -> Result<Vec<[u8; 6]>, Error> {
    let links = Netlink::open()?.links().await?;
    let named = links.into_iter().filter(|link| names.contains(&link.name.as_str()));
    Ok(named.filter_map(|link| link.hwaddr.try_into().ok()).collect())
}

fn kind(link: &Link) -> &'static str {
    if link.flags.contains(LinkFlags::Loopback) {
        return "loopback";
    }
    match link.kind {
        Some(InfoKind::Bridge) => "bridge",
        Some(InfoKind::Bond) => "bond",
        Some(InfoKind::Vlan) => "vlan",
        None => "physical",
        Some(_) => "unknown",
    }
}

fn transmission(link: &Link) -> &'static str {
    [
        (LinkFlags::Loopback, "loopback"),
        (LinkFlags::Pointopoint, "point-to-point"),
        (LinkFlags::Broadcast, "broadcast"),
    ]
    .into_iter()
    .find(|(flag, _)| link.flags.contains(*flag))
    .map_or("unknown", |(_, name)| name)
}

fn hwaddr(link: &Link) -> String {
    let bytes = link.hwaddr.as_slice().try_into().ok();
    bytes.filter(|_| !link.flags.contains(LinkFlags::Loopback)).map(hwaddr_text).unwrap_or_default()
}

fn address(entry: &AddressEntry) -> Address {
    let address = entry.net.addr();
    Address {
        family: if address.is_ipv4() { "inet" } else { "inet6" },
        address,
        prefix: entry.net.prefix_len(),
        scope: match entry.scope {
            AddressScope::Host => "local",
            AddressScope::Link => "link",
            _ => "global",
        },
    }
}

fn bridge(link: &Link, links: &[Link]) -> Bridge {
    let ports = links.iter().filter(|port| port.controller == Some(link.index));
    let mut bridge =
        Bridge { ports: ports.map(|port| port.name.clone()).collect(), ..Bridge::default() };
    for info in &link.bridge {
        match info {
            InfoBridge::BridgeId(id) => bridge.id = bridge_id(id),
            InfoBridge::StpState(stp) => bridge.stp = *stp != BridgeStpState::Disabled,
            InfoBridge::ForwardDelay(delay) => bridge.forward_delay = *delay,
            InfoBridge::VlanDefaultPvid(vlan) => bridge.vlan_default = *vlan,
            InfoBridge::VlanFiltering(filtering) => bridge.vlan_filtering = *filtering,
            _ => {}
        }
    }
    bridge
}

fn bridge_id(id: &BridgeId) -> String {
    let address: String = id.address.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{:04x}.{address}", id.priority)
}
