//! Forwards and load balancers, both of which are load balancers of OVN.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use base::limits::OVN_BACKENDS_MAX;
use shared_api::config::device;
use shared_api::config::forward::ports;
use shared_api::networks::NetworkForwardPort;

use super::super::row::Row;
use super::super::table::Table;
use super::super::value::Value;
use super::names::Side;
use super::network::Network;
use crate::load_balancers;

/// The targets of each listening address or port, in OVN's notation.
type Targets = BTreeMap<String, BTreeSet<String>>;

pub(super) fn rows(network: &Network<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    for forward in &network.logical.forwards {
        let default =
            device::get(&forward.config, "target_address").and_then(|text| text.parse().ok());
        rows.extend(listener(network, &forward.listen_address, &forward.ports, default));
    }
    for balancer in &network.logical.load_balancers {
        let entries =
            balancer.ports.iter().flat_map(|port| load_balancers::forwards(balancer, port));
        let entries = Vec::from_iter(entries.map(|(_, entry)| entry));
        rows.extend(listener(network, &balancer.listen_address, &entries, None));
    }
    rows
}

/// Returns a row for each protocol that an address uses.
fn listener(
    network: &Network<'_>,
    listen: &str,
    entries: &[NetworkForwardPort],
    default: Option<IpAddr>,
) -> Vec<Row> {
    let Ok(listen) = listen.parse::<IpAddr>() else { return Vec::new() };
    let balancer = |protocol| {
        let mut targets = Targets::new();
        let entries = entries.iter().filter(|entry| entry.protocol == protocol);
        for (port, target) in entries.filter_map(port_targets).flatten() {
            let listen = SocketAddr::new(listen, port).to_string();
            targets.entry(listen).or_default().insert(target.to_string());
        }
        // An address without a port receives all protocols, whichever its row has.
        if let Some(default) = default.filter(|_| protocol == "tcp") {
            targets.insert(listen.to_string(), [default.to_string()].into());
        }
        (!targets.is_empty()).then(|| row(network, listen, protocol, targets))
    };
    ["tcp", "udp"].into_iter().filter_map(balancer).collect()
}

fn row(network: &Network<'_>, listen: IpAddr, protocol: &str, targets: Targets) -> Row {
    let join = |targets: BTreeSet<String>| {
        Vec::from_iter(targets.into_iter().take(OVN_BACKENDS_MAX)).join(",")
    };
    // By default, routers only answer ARP and NDP for addresses in the subnet of the uplink.
    let proxy = network.logical.uplink.iter().filter(|uplink| !uplink.is_routed);
    Row::named(Table::LoadBalancer, &network.names.load_balancer(listen, protocol))
        .text("protocol", protocol)
        .set(
            "vips",
            Value::map(targets.into_iter().map(|(listen, targets)| (listen, join(targets)))),
        )
        .set("options", Value::map(proxy.map(|_| ("neighbor_responder", "all"))))
        .within(network.router_list("load_balancer"))
        .within(network.switch_list(Side::Internal, "load_balancer"))
}

/// Returns each listening port of an entry with its target.
fn port_targets(entry: &NetworkForwardPort) -> Option<Vec<(u16, SocketAddr)>> {
    let address: IpAddr = entry.target_address.parse().ok()?;
    let listening = ports(&entry.listen_port).ok()?;
    let targets =
        if entry.target_port.is_empty() { &entry.listen_port } else { &entry.target_port };
    // A single target port serves all listening ports.
    let targets =
        ports(targets).ok()?.into_iter().cycle().map(|port| SocketAddr::new(address, port));
    Some(listening.into_iter().zip(targets).collect())
}
