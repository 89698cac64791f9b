//! The tunnel between the bridges of all members, which connects them to one Ethernet segment.
//!
//! Each bridge has a VXLAN port. The kernel learns which member has which MAC address, and sends everything else to all
//! members. The gateway and the DHCP server exist on every member under the same addresses, so their packets stay there.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use rtnetlink::packet_route::link::InfoKind;
use sha2::{Digest, Sha256};
use shared_api::config::{Effective, Map, device, encryption, setting};

use super::netlink::{Entry, Link, Netlink};
use super::nft::{Script, bits, delete_table, nft};
use super::plan::{Dhcp6, MTU, Plan};
use super::ruleset::Family;
use super::{Encryption, Error, PublicKey, wireguard};

/// The first letters of the names of all ports.
pub(super) const PREFIX: &str = "lxdvx";
/// Bytes that VXLAN adds to each packet, by the version of IP between the members.
pub(super) const OVERHEAD: (u32, u32) = (50, 70);
/// The smallest MTU with which an interface supports IPv6.
const MTU_MIN: u32 = 1280;

/// The connection of a network to the same network on the other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tunnel {
    pub segment: Segment,
    /// The address of this member.
    pub local: IpAddr,
    /// The addresses of the other members.
    pub peers: BTreeSet<IpAddr>,
    /// The address that this member has in the network, in addition to that of the gateway.
    pub address: Option<Ipv4Addr>,
    /// The settings of WireGuard, if it carries the packets.
    pub encryption: Option<Encryption>,
}

/// The numbers that distinguish the packets of a network from those of other networks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The VXLAN ID.
    pub id: u32,
    /// The UDP port, which is inside WireGuard if the network is encrypted.
    pub port: u16,
}

impl Segment {
    /// Returns the numbers of the network with this name and configuration.
    pub fn of(name: &str, config: &Map) -> Self {
        let chosen = device::get(config, "tunnel.cluster.id").and_then(|id| id.parse().ok());
        let port = match encryption::is_enabled(config) {
            true => encryption::INNER_PORT,
            false => Effective::network(config).parsed(setting::network::TUNNEL_CLUSTER_PORT),
        };
        Self { id: chosen.unwrap_or_else(|| id(name)), port }
    }
}

impl Tunnel {
    /// Returns the address that a member's configuration of a network selects for the tunnel.
    ///
    /// The key is an address, because with the name of an interface each member would have to publish its address.
    pub fn chosen_address(config: &Map) -> Option<IpAddr> {
        device::get(config, "tunnel.cluster.local")?.parse().ok()
    }

    /// Returns the default MTU of the network. Jumbo frames are not used, because other members may not support them.
    ///
    /// The MTU follows this member's link, because members do not publish the MTUs of theirs.
    pub(super) fn mtu(&self, link_mtu: Option<u32>) -> u32 {
        default_mtu(link_mtu, overhead(self.outer(), self.encryption.is_some()))
    }

    /// Takes the members of another tunnel, and the settings of its link if both are encrypted.
    pub(super) fn take_peers(&mut self, other: &Self) {
        self.peers.clone_from(&other.peers);
        if let Some((own, other)) = self.encryption.as_mut().zip(other.encryption.as_ref()) {
            own.clone_from(other);
        }
    }

    /// Returns the address of this member in the packets between the hosts.
    pub(super) fn outer(&self) -> IpAddr {
        self.encryption.as_ref().map_or(self.local, |encryption| encryption.local)
    }

    /// Returns the address from which VXLAN sends.
    pub(super) fn source(&self) -> IpAddr {
        self.encryption.as_ref().map_or(self.local, |encryption| encryption.key.address().into())
    }

    /// Returns the addresses to which VXLAN sends.
    fn destinations(&self) -> BTreeSet<IpAddr> {
        match &self.encryption {
            None => self.peers.clone(),
            Some(Encryption { peers, .. }) => {
                peers.keys().map(|key| key.address().into()).collect()
            }
        }
    }
}

/// Returns the bytes that a tunnel from an address adds to each packet.
pub(super) fn overhead(local: IpAddr, is_encrypted: bool) -> u32 {
    let outer = |(v4, v6): (u32, u32)| if local.is_ipv4() { v4 } else { v6 };
    if is_encrypted { outer(wireguard::OVERHEAD) + OVERHEAD.1 } else { outer(OVERHEAD) }
}

/// Returns the default MTU of a network whose tunnel has this [`overhead`].
pub(super) fn default_mtu(link_mtu: Option<u32>, overhead: u32) -> u32 {
    link_mtu.unwrap_or(MTU).clamp(MTU_MIN + overhead, MTU) - overhead
}

/// Returns the MTU of the interface with an address, or `None` if the host does not have the address.
pub(super) async fn link_mtu(netlink: &Netlink, address: IpAddr) -> Result<Option<u32>, Error> {
    let addresses = netlink.addresses().await?;
    let Some(entry) = addresses.iter().find(|entry| entry.net.addr() == address) else {
        return Ok(None);
    };
    Ok(netlink.link_at(entry.index).await?.map(|link| link.mtu))
}

/// Checks that the host has the address that a configuration selects for the tunnel.
pub(super) async fn check_address(config: &Map) -> Result<(), Error> {
    let Some(address) = Tunnel::chosen_address(config) else { return Ok(()) };
    let netlink = Netlink::open()?;
    // The lookup of the route saves a list of all addresses for each network.
    let exists = (!address.is_loopback() && netlink.is_local(address).await)
        || netlink.addresses().await?.iter().any(|entry| entry.net.addr() == address);
    exists.then_some(()).ok_or(Error::NoAddress(address))
}

/// Creates or changes the tunnel of a bridge, or removes it. Corrects missing and outdated entries.
pub(super) async fn apply(netlink: &Netlink, plan: &Plan) -> Result<(), Error> {
    let Some(bridge) = remove_former(netlink, plan).await? else {
        return remove(netlink, plan, None).await;
    };
    let carrier = wireguard::apply(netlink, plan).await?;
    let Some(tunnel) = &plan.tunnel else { return Ok(()) };
    let name = interface(&plan.name, tunnel);
    let mut existing = netlink.link(&name).await?;
    let index = carrier.as_ref().map(|carrier| carrier.index);
    if let Some(on_other_link) = existing.take_if(|port| port.vxlan_carrier() != index) {
        netlink.delete(&on_other_link).await?;
    }
    if existing.is_none() {
        remove_orphans(netlink, plan).await?;
        netlink.add_vxlan(&name, tunnel.segment, tunnel.source(), carrier.as_ref()).await?;
    }
    let port = netlink.link(&name).await?.ok_or(Error::NotFound(name))?;
    if let Some((carrier, encryption)) = carrier.as_ref().zip(plan.encryption()) {
        follow_key(netlink, &port, carrier, encryption.key).await?;
    }
    if port.mtu != port_mtu(plan) {
        netlink.configure(&port, port_mtu(plan), &port.hwaddr).await?;
    }
    set_destinations(netlink, &port, &tunnel.destinations(), carrier.as_ref()).await?;
    if port.controller != Some(bridge.index) || !port.is_up() {
        netlink.set_controller(&port, bridge.index).await?;
    }
    Ok(())
}

/// Removes the tunnel of a network. `ports` are those of its bridge, or `None` if the bridge is missing.
pub(super) async fn remove(
    netlink: &Netlink,
    plan: &Plan,
    ports: Option<&[Link]>,
) -> Result<(), Error> {
    if ports.is_none() {
        remove_orphans(netlink, plan).await?;
    }
    for port in ports.into_iter().flatten().filter(|link| is_port(link)) {
        netlink.delete(port).await?;
    }
    Ok(())
}

/// Deletes the ports of a bridge that have other settings than the plan. Returns the bridge, if it exists.
pub(super) async fn remove_former(netlink: &Netlink, plan: &Plan) -> Result<Option<Link>, Error> {
    let Some(bridge) = netlink.link(&plan.name).await? else { return Ok(None) };
    let name = plan.tunnel.as_ref().map(|tunnel| interface(&plan.name, tunnel));
    for port in netlink.ports(&bridge).await?.iter().filter(|link| is_port(link)) {
        if Some(&port.name) != name.as_ref() {
            netlink.delete(port).await?;
        }
    }
    Ok(Some(bridge))
}

/// Deletes the port through which a bridge sends cleartext to other members, if it has one.
pub async fn end_cleartext(network: &str) -> Result<(), Error> {
    let netlink = Netlink::open()?;
    let Some(bridge) = netlink.link(network).await? else { return Ok(()) };

    for port in netlink.ports(&bridge).await?.iter().filter(|link| is_port(link)) {
        // Only an encrypted port has a link-local source.
        if !port.vxlan_source().is_some_and(|source| source.is_unicast_link_local()) {
            netlink.delete(port).await?;
        }
    }
    Ok(())
}

/// Returns the MTU of the port. With at least the default, the kernel reports packets that are too large instead of
/// dropping them.
fn port_mtu(plan: &Plan) -> u32 {
    plan.mtu.max(MTU)
}

/// Returns the largest MTU of a network and of those that share its link.
pub(super) fn largest_mtu(plan: &Plan) -> u32 {
    let Some(tunnel) = &plan.tunnel else { return plan.mtu };
    let shared = tunnel.encryption.iter().flat_map(|encryption| &encryption.mtus);
    shared.map(|mtu| mtu.unwrap_or(tunnel.mtu(plan.link_mtu))).fold(plan.mtu, u32::max)
}

/// Creates the interface of a tunnel in cleartext if `links` has no earlier one, which saves [`apply`] the search for it.
pub(super) async fn create_first(
    netlink: &Netlink,
    plan: &Plan,
    links: &[Link],
) -> Result<(), Error> {
    let prefix = prefix(&plan.name);
    match plan.tunnel.as_ref().filter(|tunnel| tunnel.encryption.is_none()) {
        Some(tunnel) if links.iter().all(|link| !link.name.starts_with(&prefix)) => {
            let name = interface(&plan.name, tunnel);
            netlink.add_vxlan(&name, tunnel.segment, tunnel.local, None).await
        }
        _ => Ok(()),
    }
}

/// Gives an encrypted port the address of a new key as its source.
async fn follow_key(
    netlink: &Netlink,
    port: &Link,
    carrier: &Link,
    key: PublicKey,
) -> Result<(), Error> {
    let Some(former) = port.vxlan_source().filter(|former| *former != key.address()) else {
        return Ok(());
    };
    // Other members use the former address until they learn the new one.
    wireguard::remove_addresses(netlink, carrier, &[former.into(), key.address().into()]).await?;
    // Without entries, the kernel has no cached source address.
    set_destinations(netlink, port, &BTreeSet::new(), None).await?;
    netlink.set_vxlan_source(port, key.address()).await
}

/// Makes a port flood to these hosts, and forget the MAC addresses that it has learned from others.
async fn set_destinations(
    netlink: &Netlink,
    port: &Link,
    hosts: &BTreeSet<IpAddr>,
    carrier: Option<&Link>,
) -> Result<(), Error> {
    let mut missing = BTreeSet::from_iter(hosts.iter().map(|host| Entry::flood(*host, carrier)));
    for entry in netlink.entries(port).await? {
        if !entry.is_learned() && !missing.remove(&entry) {
            netlink.remove_entry(port, entry).await?;
        } else if !hosts.contains(&entry.host) {
            // The entry may have expired in the meantime.
            let _ = netlink.remove_entry(port, entry).await;
        }
    }
    for entry in missing {
        netlink.add_entry(port, entry).await?;
    }
    Ok(())
}

/// Deletes the tunnel of a bridge that another program has deleted.
async fn remove_orphans(netlink: &Netlink, plan: &Plan) -> Result<(), Error> {
    let prefix = prefix(&plan.name);
    for link in netlink.links().await? {
        if is_port(&link) && link.controller.is_none() && link.name.starts_with(&prefix) {
            netlink.delete(&link).await?;
        }
    }
    Ok(())
}

/// Lets the tunnels learn again which members have these hardware addresses.
pub async fn forget_locations(hwaddrs: &[[u8; 6]]) -> Result<(), Error> {
    if hwaddrs.is_empty() {
        return Ok(());
    }
    let netlink = Netlink::open()?;
    for port in netlink.links().await?.iter().filter(|link| is_port(link)) {
        for hwaddr in hwaddrs {
            // This fails for each tunnel that does not know the address.
            let _ = netlink.remove_learned_entry(port, *hwaddr).await;
        }
    }
    Ok(())
}

fn table(plan: &Plan) -> String {
    format!("lxd_tunnel_{}", plan.name)
}

/// Returns a transaction that replaces the rules of the tunnel, or removes them if the plan has none.
pub(super) fn script(plan: &Plan) -> Script {
    let table = table(plan);
    let mut script = delete_table(Family::Inet, &table);
    script += delete_table(Family::Bridge, &table);
    let Some(tunnel) = &plan.tunnel else { return script };
    script += nft!(
        "table bridge {table} {{
            chain local {{\n{rules}\n}}
            chain in {{ type filter hook prerouting priority -300; iifname {interface} jump local; }}
            chain out {{ type filter hook postrouting priority 0; oifname {interface} jump local; }}
        {routers}}}\n",
        table,
        routers = super::local_gateway::chain(plan),
        rules = Script::lines(local_traffic(plan)),
        interface = interface(&plan.name, tunnel),
    );
    let Segment { id, port } = tunnel.segment;
    script += nft!(
        "table inet {table} {{
            chain in {{ type filter hook input priority -10;
                udp dport {port} @th,96,24 {id} {others}drop
            }}
        }}\n",
        table,
        port,
        id,
        others = strangers(tunnel),
    );
    script
}

/// Returns the condition for packets that do not come from a member, or `None` if this applies to all. Without it, every host
/// that reaches the port could send packets into the network.
fn strangers(tunnel: &Tunnel) -> Option<Script> {
    if let Some(Encryption { files, .. }) = &tunnel.encryption {
        return Some(nft!("iifname != \"{carrier}\" ", carrier = files.interface()));
    }
    let family = if tunnel.local.is_ipv4() { "ip" } else { "ip6" };
    let peers = Script::list(&tunnel.peers);
    (!tunnel.peers.is_empty()).then(|| nft!("{family} saddr != {{ {peers} }} ", family, peers))
}

/// Returns rules that drop the packets of services that every member has.
fn local_traffic(plan: &Plan) -> Vec<Script> {
    let mut rules = vec![nft!("icmpv6 type {{ nd-router-solicit, nd-router-advert }} drop")];
    if plan.traffic.vlans.is_some() {
        // These services only exist in VLAN 1. Instances can provide them in the others.
        rules.insert(0, nft!("vlan id 2-4094 accept"));
    }
    if plan.ipv4.as_ref().is_some_and(|v4| v4.dhcp.is_some()) {
        rules.push(nft!("udp dport {{ 67, 68 }} drop"));
    }
    if plan.ipv6.as_ref().is_some_and(|v6| v6.dhcp != Dhcp6::Off) {
        rules.push(nft!("udp dport {{ 546, 547 }} drop"));
    }
    if let Some(v4) = plan.ipv4.as_ref().filter(|v4| v4.is_shared) {
        let gateway = v4.address.addr();
        rules.push(nft!("arp daddr ip {gateway} drop\narp saddr ip {gateway} drop", gateway));
    }
    if let Some(v6) = &plan.ipv6 {
        // The address follows the type, code, checksum and flags.
        rules.push(nft!(
            "icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} @th,64,128 {gateway} drop",
            gateway = bits(v6.address.addr()),
        ));
    }
    rules
}

/// Returns the default number of a network in packets. It is the same on all members.
fn id(network: &str) -> u32 {
    let hash = Sha256::digest(network);
    u32::from_be_bytes([0, hash[0], hash[1], hash[2]])
}

/// Returns whether an interface is the port of a tunnel.
pub(super) fn is_port(link: &Link) -> bool {
    link.kind == Some(InfoKind::Vxlan) && link.name.starts_with(PREFIX)
}

/// Returns the name of the interface, which changes with the settings that the kernel cannot change.
fn interface(network: &str, tunnel: &Tunnel) -> String {
    let Tunnel { segment: Segment { id: number, port }, local, .. } = tunnel;
    let (hash, end) = match tunnel.encryption {
        None => (Sha256::digest(format!("{local} {port} {number}")), 4),
        // The shorter name is never that of a port in cleartext.
        Some(_) => (Sha256::digest(number.to_string()), 3),
    };
    format!("{}{}", prefix(network), &format!("{hash:x}")[..end])
}

/// Returns the part of the interface's name that never changes.
fn prefix(network: &str) -> String {
    format!("{PREFIX}{:06x}", id(network))
}

#[cfg(test)]
mod tests;
