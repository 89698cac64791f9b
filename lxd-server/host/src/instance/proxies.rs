//! Proxy devices: processes that forward connections, or firewall rules that do.

use containers::{Address, Proxy, Side};
use shared_api::config::device::get;
use shared_api::config::proxy::{Endpoint, parse};
use shared_api::config::{Map, is_true};
use std::net::SocketAddr;

use crate::network::Forward;

/// Returns whether the firewall forwards the connections of a proxy.
pub(super) fn is_nat(device: &Map) -> bool {
    get(device, "nat").is_some_and(is_true)
}

/// Returns a proxy without NAT.
pub(super) fn proxy(device: &Map) -> Result<Proxy, String> {
    let id = |key: &str| get(device, key).and_then(|id| id.parse().ok()).unwrap_or_default();
    let mode = get(device, "mode").and_then(|mode| u32::from_str_radix(mode, 8).ok());
    let listens_on = match get(device, "bind") {
        None | Some("host") => Side::Host,
        Some(_) => Side::Container,
    };
    Ok(Proxy {
        listens_on,
        routes: routes(device)?,
        header: get(device, "proxy_protocol").is_some_and(is_true),
        socket: (id("uid"), id("gid"), mode.unwrap_or(0o644)),
        user: (id("security.uid"), id("security.gid")),
    })
}

/// Returns the rules of a proxy with NAT.
pub(super) fn forwards(device: &Map) -> Result<Vec<Forward>, String> {
    let forward = |(from, to)| {
        let (protocol, from, to): (_, SocketAddr, SocketAddr) = match (from, to) {
            (Address::Tcp(from), Address::Tcp(to)) => ("tcp", from, to),
            (Address::Udp(from), Address::Udp(to)) => ("udp", from, to),
            _ => return None,
        };
        let (from, to) = ((from.ip(), from.port()), (to.ip(), to.port()));
        Some(Forward { protocol: protocol.to_owned(), from, to })
    };
    Ok(routes(device)?.into_iter().filter_map(forward).collect())
}

/// Returns the addresses to listen on, each with its target.
fn routes(device: &Map) -> Result<Vec<(Address, Address)>, String> {
    let addresses = |key: &str| parse(get(device, key).unwrap_or_default()).map(addresses);
    let (from, to) = (addresses("listen")?, addresses("connect")?);
    // A single target serves all ports.
    Ok(from.into_iter().zip(to.iter().cycle().cloned()).collect())
}

fn addresses(endpoint: Endpoint<'_>) -> Vec<Address> {
    match endpoint {
        Endpoint::Unix(path) => vec![Address::Unix(path.to_owned())],
        Endpoint::Ip { protocol, address, ports } => {
            let kind = if protocol == "udp" { Address::Udp } else { Address::Tcp };
            ports.into_iter().map(|port| kind(SocketAddr::new(address, port))).collect()
        }
    }
}
