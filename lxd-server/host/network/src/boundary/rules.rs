//! The sets and chains of the boundary.

use std::net::IpAddr;

use base::id::ProjectId;
use base::limits::{BOUNDARY_DROPS_KEPT, BOUNDARY_DROPS_MAX};
use ipnet::IpNet;

use super::{Layout, Published};
use crate::nft::{Script, nft};
use crate::{acls, tunnel};

/// The bit in the mark of packets that have arrived through the tunnel of a bridge.
const TUNNEL_MARK: u32 = 0x10;
/// The bit for packets that a bridge passes on. The others have the MAC address of the gateway, which anyone can claim.
const BRIDGED_MARK: u32 = 0x80;
/// The headers with addresses, and the types of these.
const ADDRESSES: [(&str, &str); 2] = [("ip", "ipv4_addr"), ("ip6", "ipv6_addr")];

/// Returns the condition for packets that another member has already admitted.
pub(crate) fn from_tunnel() -> Script {
    nft!("meta mark & {mark} != 0", mark = TUNNEL_MARK)
}

/// Returns commands that create the missing sets, and delete all rules and the records of dropped connections.
pub(super) fn reset(table: &str, layout: &Layout) -> Script {
    let mut script = nft!(
        "add table inet {table}
        add table bridge {table}
        flush table inet {table}
        flush table bridge {table}
        add map inet {table} tenant_senders {{ type ether_addr : verdict; }}
        add map bridge {table} tenant_receivers {{ type ifname : verdict; }}
        add set bridge {table} tenant_filtered {{ type ifname; }}
        add set bridge {table} tenant_free_in_ipv4 {{ type ifname; }}
        add set bridge {table} tenant_own_ether {{ type ifname . ether_addr; }}
        add set bridge {table} tenant_own_ip {{ type ifname . ipv4_addr; }}
        add set bridge {table} tenant_own_ip6 {{ type ifname . ipv6_addr; }}
        add set bridge {table} tenant_own_targets {{ typeof iifname . @th,64,128; }}\n",
        table
    );

    for (header, kind) in ADDRESSES {
        script += nft!(
            "add set inet {table} dropped_{header} {{ type {kind} . {kind} . inet_proto . inet_service;
                flags dynamic, timeout; timeout {seconds}s; size {size}; }}
            flush set inet {table} dropped_{header}\n",
            table,
            header,
            kind,
            seconds = BOUNDARY_DROPS_KEPT.as_secs(),
            size = BOUNDARY_DROPS_MAX,
        );
    }

    let suffixes = layout.zones.iter().map(|zone| nft!("_{zone}", zone = zone.get()));
    for suffix in suffixes.chain([Script::default()]) {
        script += nft!(
            "add set bridge {table} tenant_ether{suffix} {{ type ether_addr; }}
            add set inet {table} tenant_ether{suffix} {{ type ether_addr; }}
            add set inet {table} tenant_ip{suffix} {{ type ipv4_addr; }}
            add set inet {table} tenant_ip6{suffix} {{ type ipv6_addr; }}\n",
            table,
            suffix
        );
    }
    script
}

/// Returns the chains of both tables.
pub(super) fn chains(table: &str, layout: &Layout) -> Script {
    let for_zones =
        |chain: fn(ProjectId) -> Script| Script::lines(layout.zones.iter().copied().map(chain));
    let has_zones = !layout.zones.is_empty();
    nft!(
        "table inet {table} {{\n{senders}\n{connections}{input}}}
        table bridge {table} {{\n{receivers}\n{tunnels}{ports}}}\n",
        table,
        senders = for_zones(sender),
        connections = connections(layout),
        input = has_zones.then(|| input(layout)),
        receivers = for_zones(receiver),
        tunnels = needs_mark(layout).then(tunnels),
        ports = has_zones.then(ports),
    )
}

/// Returns the chains for the new connections that the host routes or bridges.
fn connections(layout: &Layout) -> Script {
    let subnets = Vec::from_iter(layout.bridges.iter().flat_map(|bridge| &bridge.subnets).copied());
    let closed = layout.bridges.iter().flat_map(|bridge| {
        bridge.closed.iter().map(|subnet| {
            let to = nft!(
                "{header} daddr {subnet}",
                header = header(subnet.addr()),
                subnet = text(*subnet)
            );
            nft!("oifname \"{name}\" {to} goto record", name = bridge.name, to)
        })
    });
    let crossings = layout
        .bridges
        .iter()
        .flat_map(|bridge| acls::crossings(&bridge.name, &bridge.acls, &subnets));
    let hosts = to_any(layout.hosts.iter().copied()).map(|to| nft!("{to} goto cross", to));

    nft!(
        "chain record {{
            meta l4proto {{ tcp, udp }} ct state new update @dropped_ip {{ ip saddr . ip daddr . meta l4proto . th dport }}
            meta l4proto {{ tcp, udp }} ct state new update @dropped_ip6 {{ ip6 saddr . ip6 daddr . meta l4proto . th dport }}
            drop
        }}
        chain cross {{\n{published}\n{crossings}
            goto record
        }}
        chain leave {{
            meta pkttype {{ broadcast, multicast }} accept
            oifname {{ {bridges} }} goto cross
            meta l4proto {{ icmp, icmpv6 }} accept\n{hosts}
        }}
        chain from_lan {{\n{closed}\n}}
        chain forward {{ type filter hook forward priority 0;
            ct state established,related accept
            ct status dnat accept
            iifname != {{ {bridges} }} goto from_lan
            {from_tunnel} accept
            icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept
            ether saddr vmap @tenant_senders
            meta mark & {bridged} != 0 ether daddr @tenant_ether goto cross
            ip daddr @tenant_ip goto cross
            ip6 daddr @tenant_ip6 goto cross
        }}\n",
        bridges = names(layout),
        bridged = BRIDGED_MARK,
        published = Script::lines(layout.published.iter().flat_map(published)),
        crossings = Script::lines(crossings),
        hosts = Script::lines(hosts),
        closed = Script::lines(closed),
        from_tunnel = from_tunnel(),
    )
}

/// Returns the chain for the connections that a zone opens.
fn sender(zone: ProjectId) -> Script {
    nft!(
        "chain zone_{zone} {{
            meta mark & {bridged} != 0 ether daddr @tenant_ether_{zone} accept
            ip daddr @tenant_ip_{zone} accept
            ip6 daddr @tenant_ip6_{zone} accept
            goto leave
        }}",
        zone = zone.get(),
        bridged = BRIDGED_MARK,
    )
}

/// Returns the chains for connections to this host. DNS only answers at the zone's own bridge, and not with the names of
/// the others.
fn input(layout: &Layout) -> Script {
    nft!(
        "chain to_host {{
            meta l4proto {{ icmp, icmpv6, igmp }} accept
            udp dport {{ 67, 547 }} accept
            meta pkttype {{ broadcast, multicast }} drop
            meta l4proto {{ tcp, udp }} th dport 53 fib daddr . iif type local accept
            goto cross
        }}
        chain input {{ type filter hook input priority 0;
            ct state established,related accept
            ct status dnat accept
            iifname {{ {bridges} }} ether saddr @tenant_ether goto to_host
        }}\n",
        bridges = names(layout),
    )
}

/// Returns whether any rule has to recognise the packets from other members.
fn needs_mark(layout: &Layout) -> bool {
    !layout.zones.is_empty() || layout.bridges.iter().any(|bridge| bridge.filters_neighbours)
}

/// Returns the chain that marks the packets from other members. The firewall for IP does not see the port of a packet.
fn tunnels() -> Script {
    nft!(
        "chain tunnels {{ type filter hook prerouting priority -300;
            iifname \"{prefix}*\" meta mark set meta mark | {mark}
        }}\n",
        prefix = tunnel::PREFIX,
        mark = TUNNEL_MARK,
    )
}

/// Returns the chains that drop spoofed frames, and keep flooded ones inside their zone.
///
/// DHCP clients and checks for duplicate addresses have no address yet. VMs announce their move with RARP (0x8035).
fn ports() -> Script {
    nft!(
        "chain spoofing {{ type filter hook prerouting priority -300;
            iifname != @tenant_filtered accept
            iifname . ether saddr != @tenant_own_ether drop
            ether type != {{ ip, ip6, arp, 0x8035 }} drop
            iifname . ip saddr @tenant_own_ip accept
            icmpv6 type {{ nd-router-advert, nd-redirect }} drop
            icmpv6 type nd-neighbor-advert iifname . @th,64,128 != @tenant_own_targets drop
            iifname . ip6 saddr @tenant_own_ip6 accept
            ip6 saddr :: ip6 daddr ff00::/8 accept
            iifname . arp saddr ether != @tenant_own_ether drop
            iifname . arp saddr ip @tenant_own_ip accept
            arp saddr ip 0.0.0.0 accept
            ip daddr 255.255.255.255 udp dport 67 accept
            ether type {{ ip, arp }} iifname @tenant_free_in_ipv4 accept
            ether type != 0x8035 drop
        }}
        chain floods {{
            ether type arp accept
            icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept
            oifname vmap @tenant_receivers
            oifname != \"{prefix}*\" ether saddr @tenant_ether drop
        }}
        chain forward {{ type filter hook forward priority -10;
            meta pkttype {{ broadcast, multicast }} goto floods
            oifname @tenant_filtered oifname . ether daddr != @tenant_own_ether drop
            ether daddr @tenant_ether meta mark set meta mark | {bridged}
        }}\n",
        bridged = BRIDGED_MARK,
        prefix = tunnel::PREFIX,
    )
}

/// Returns the chain for the broadcasts and multicasts to a port of a zone.
fn receiver(zone: ProjectId) -> Script {
    nft!("chain zone_{zone} {{\nether saddr != @tenant_ether_{zone} drop\n}}", zone = zone.get())
}

fn names(layout: &Layout) -> Script {
    Script::list(layout.bridges.iter().map(|bridge| nft!("\"{name}\"", name = bridge.name)))
}

fn published(Published { addresses, ports }: &Published) -> impl Iterator<Item = Script> {
    let ports = ports.as_ref().map(|(protocol, list)| {
        nft!("{protocol} dport {{ {ports} }} ", protocol, ports = Script::items(list))
    });
    to_any(addresses.iter().copied()).map(move |to| nft!("{to} {ports}accept", to, ports))
}

/// Returns the conditions for packets to any of these addresses, one for each version of IP among them.
fn to_any(addresses: impl Iterator<Item = IpAddr>) -> impl Iterator<Item = Script> {
    let (ipv4, ipv6): (Vec<_>, Vec<_>) = addresses.partition(IpAddr::is_ipv4);
    [ipv4, ipv6].into_iter().filter_map(|all| {
        let header = header(*all.first()?);
        Some(nft!("{header} daddr {{ {all} }}", header, all = Script::list(&all)))
    })
}

fn header(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "ip" } else { "ip6" }
}

fn text(subnet: IpNet) -> String {
    subnet.trunc().to_string()
}
