//! The function from a [`Topology`] to the rows of the northbound database.
//!
//! Matches and options only receive parsed addresses and numbers, generated names and checked domains, never other text
//! of users. Values that cannot be parsed are left out, so that no network can prevent the others from being written.

mod acls;
mod balancers;
mod dhcp;
mod matches;
mod names;
mod network;
mod peers;
mod ports;
mod router;
#[cfg(test)]
mod tests;

pub(super) use names::gateway_binding;
pub use names::{acl_log_prefix, port_name, router_hwaddr};

use std::collections::BTreeMap;

use super::row::Row;
use crate::ovn::Topology;
use network::Network;

/// Returns the rows of all networks. A row that several networks need is repeated.
pub(super) fn rows(topology: &Topology) -> Vec<Row> {
    let networks =
        topology.networks.iter().map(|logical| (logical.id, Network::new(logical, topology)));
    let networks = BTreeMap::from_iter(networks);
    let mut rows = Vec::new();
    for network in networks.values() {
        rows.extend(router::rows(network));
        rows.extend(ports::rows(network));
        rows.extend(dhcp::rows(network));
        rows.extend(acls::rows(network, topology));
        rows.extend(balancers::rows(network));
        for peer in network.logical.peers.iter().filter_map(|peer| networks.get(&peer.network)) {
            rows.extend(peers::rows(network, peer));
        }
    }
    rows
}
