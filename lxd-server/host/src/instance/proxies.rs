//! Proxy devices: processes that forward connections, or firewall rules that do.

use containers::{Address, Proxy, Side};
use shared_api::config::device::get;
use shared_api::config::proxy::{Endpoint, parse};
use shared_api::config::{Effective, Map};
use std::net::SocketAddr;

use crate::network::Forward;

/// Returns whether the firewall forwards the connections of a proxy.
pub(super) fn is_nat(device: &Map) -> bool {
    Effective::proxy(device).is_on("nat")
}

/// Returns a proxy without NAT.
pub(super) fn proxy(device: &Map) -> Result<Proxy, String> {
    let proxy = Effective::proxy(device);
    Ok(Proxy {
        listens_on: if proxy.get("bind") == "host" { Side::Host } else { Side::Container },
        routes: routes(device)?,
        header: proxy.is_on("proxy_protocol"),
        socket: (proxy.parsed("uid"), proxy.parsed("gid"), proxy.mode("mode")),
        user: (proxy.parsed("security.uid"), proxy.parsed("security.gid")),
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
