//! Peerings: a direct link between the routers of two networks.

use ipnet::IpNet;

use super::super::row::Row;
use super::names::Side;
use super::network::Network;
use super::router;

/// Returns the half of a peering that belongs to `network`.
pub(super) fn rows(network: &Network<'_>, peer: &Network<'_>) -> Vec<Row> {
    if network.internal.is_empty() || peer.internal.is_empty() {
        return Vec::new();
    }
    let name = network.names.peer_port(peer.names);
    let addresses = network.internal.iter().map(|own| IpNet::from(own.addr()));
    let port =
        router::port(network, &name, addresses).text("peer", peer.names.peer_port(network.names));
    let route = |subnet: IpNet| {
        let via = network.gateway(subnet.addr()).and(peer.gateway(subnet.addr()))?;
        Some(router::route(network, subnet, via, &name))
    };
    let mut rows = Vec::from_iter(peer.subnets().into_iter().filter_map(route).chain([port]));
    if !network.external.is_empty() {
        // ACLs recognise peers by their addresses, so the uplink must neither use the peer's nor reach it from here.
        let uplink = format!("inport == \"{}\"", network.names.router_port(Side::External));
        for ip in ["ip4", "ip6"] {
            let set = peer.names.address_set(ip);
            rows.push(router::deny(network, &format!("{uplink} && {ip} && {ip}.src == ${set}")));
        }
        rows.push(router::deny(network, &format!("{uplink} && outport == \"{name}\"")));
    }
    rows
}
