//! The settings of network forwards.

use std::collections::HashSet;
use std::net::IpAddr;

use super::check::{self, Checked, Cidr, any, ensure};
use super::device::get;
use super::keys::Type::Text;
use super::keys::{Key, check_options, key};
use super::network::subnet;
use super::{Invalid, Map, floating};
use crate::networks::{NetworkForwardPort, NetworkForwardPut};

/// The keys of network forwards.
pub const KEYS: &[Key] = &[
    floating::FLOATING,
    floating::API,
    floating::PARENT,
    key("target_address", Text(any), "", "Target of all ports without their own"),
    key("user.*", Text(any), "", "Free text"),
];

/// Checks a forward of connections to the address `listen`. `network` is the configuration of its network.
pub fn validate(listen: IpAddr, forward: &NetworkForwardPut, network: &Map) -> Result<(), Invalid> {
    check_options(&[KEYS], &forward.config)?;
    floating::validate(listen, &forward.config)?;

    if let Some(target) = get(&forward.config, "target_address") {
        check_target(listen, target, network).map_err(|problem| {
            Invalid::new(match problem {
                TargetProblem::Invalid => "Invalid default target address",
                TargetProblem::OtherFamily => {
                    "Cannot mix IP versions in listen address and default target address"
                }
                TargetProblem::Outside => "Default target address is not within the network subnet",
            })
        })?;
    }
    let mut used = HashSet::new();
    for (number, port) in forward.ports.iter().enumerate() {
        check_port(listen, port, network, &format!("port specification {number}"), &mut used)
            .map_err(Invalid::new)?;
    }
    Ok(())
}

/// Returns the single ports of a list such as `80,90-99`.
///
/// # Errors
/// An item is not a port or range. The error is LXD's reason.
pub fn ports(list: &str) -> Result<Vec<u16>, String> {
    let mut ports = Vec::new();
    for item in list.split(',') {
        let (from, to) = check::port_range(item.trim())?;
        ensure(from < to || !item.contains('-'), || {
            "End port should be higher than start port".to_owned()
        })?;
        ports.extend(from..=to);
    }
    Ok(ports)
}

/// A problem with the address of a target.
enum TargetProblem {
    Invalid,
    OtherFamily,
    Outside,
}

fn check_target(listen: IpAddr, target: &str, network: &Map) -> Result<(), TargetProblem> {
    let target: IpAddr = target.parse().map_err(|_| TargetProblem::Invalid)?;
    if target.is_ipv4() != listen.is_ipv4() {
        return Err(TargetProblem::OtherFamily);
    }
    let family = if target.is_ipv4() { "ipv4" } else { "ipv6" };
    let subnet = subnet(network, family).and_then(|subnet| subnet.parse::<Cidr>().ok());
    if subnet.is_some_and(|subnet| subnet.contains(target)) {
        Ok(())
    } else {
        Err(TargetProblem::Outside)
    }
}

/// Checks one port specification, which errors call `place`. `used` contains the ports of the earlier ones.
fn check_port<'a>(
    listen: IpAddr,
    port: &'a NetworkForwardPort,
    network: &Map,
    place: &str,
    used: &mut HashSet<(&'a str, u16)>,
) -> Checked {
    check_protocol(&port.protocol, place)?;
    check_target_address(listen, &port.target_address, network, place)?;
    let listens = listen_ports(&port.protocol, &port.listen_port, place, used)?;
    check_target_ports(&port.target_port, listens.len(), place)
}

pub(super) fn check_protocol(protocol: &str, place: &str) -> Checked {
    ensure(["tcp", "udp"].contains(&protocol), || {
        format!("Invalid port protocol in {place}, protocol must be one of: tcp, udp")
    })
}

/// Checks the address of a target, which must be in the subnet of the network.
pub(super) fn check_target_address(
    listen: IpAddr,
    target: &str,
    network: &Map,
    place: &str,
) -> Checked {
    check_target(listen, target, network).map_err(|problem| match problem {
        TargetProblem::Invalid => format!("Invalid target address in {place}"),
        TargetProblem::OtherFamily => {
            format!("Cannot mix IP versions in listen address and {place} target address")
        }
        TargetProblem::Outside => {
            format!("Target address is not within the network subnet in {place}")
        }
    })
}

/// Returns the single ports of a list of listen ports. `used` contains the earlier ones.
pub(super) fn listen_ports<'a>(
    protocol: &'a str,
    list: &str,
    place: &str,
    used: &mut HashSet<(&'a str, u16)>,
) -> Result<Vec<u16>, String> {
    ensure(!list.is_empty(), || format!("Missing listen port in {place}"))?;
    let listens =
        ports(list).map_err(|reason| format!("Invalid listen port in {place}: {reason}"))?;
    for number in &listens {
        ensure(used.insert((protocol, *number)), || {
            format!("Duplicate listen port {number} for protocol \"{protocol}\" in {place}")
        })?;
    }
    Ok(listens)
}

/// Checks a list of target ports: none, one, or as many as there are listen ports.
pub(super) fn check_target_ports(list: &str, listens: usize, place: &str) -> Checked {
    if list.is_empty() {
        return Ok(());
    }
    let targets = ports(list).map_err(|_| format!("Invalid target port in {place}"))?;
    ensure(targets.len() == 1 || targets.len() == listens, || {
        format!("Mismatch of listen port(s) and target port(s) count in {place}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(words: &str) -> NetworkForwardPort {
        let mut words = words.split(' ').map(str::to_owned);
        let mut next = || words.next().unwrap_or_default();
        let protocol = next();
        let listen_port = next();
        let target_address = next();
        let target_port = next();
        let description = String::new();
        NetworkForwardPort { description, protocol, listen_port, target_port, target_address }
    }

    fn problem(target: &str, ports: &[&str]) -> String {
        let forward = NetworkForwardPut {
            config: Map::from([("target_address".to_owned(), target.to_owned())]),
            ports: ports.iter().map(|words| port(words)).collect(),
            ..NetworkForwardPut::default()
        };
        let network = [("ipv4.address", "10.9.8.1/24"), ("ipv6.address", "none")];
        let network = network.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let checked = validate("192.0.2.1".parse().unwrap(), &forward, &network);
        checked.err().map_or(String::new(), |error| error.to_string())
    }

    #[test]
    fn invalid_forwards_are_rejected_with_the_text_of_lxd() {
        assert_eq!(problem("", &[]), "");
        assert_eq!(problem("10.9.8.5", &["tcp 80,82-84 10.9.8.2 90,92-94", "udp 80 10.9.8.3"]), "");
        assert_eq!(problem("", &["tcp 80-85 10.9.8.2 90"]), "");
        for (target, text) in [
            ("foo", "Invalid default target address"),
            ("fd42::1", "Cannot mix IP versions in listen address and default target address"),
            ("10.1.1.1", "Default target address is not within the network subnet"),
        ] {
            assert_eq!(problem(target, &[]), text);
        }
        for (port, text) in [
            (
                "icmp 80 10.9.8.2",
                "Invalid port protocol in port specification 1, protocol must be one of: tcp, udp",
            ),
            ("tcp 80 foo", "Invalid target address in port specification 1"),
            (
                "tcp 80 10.1.1.1",
                "Target address is not within the network subnet in port specification 1",
            ),
            ("tcp  10.9.8.2", "Missing listen port in port specification 1"),
            (
                "tcp 90-80 10.9.8.2",
                "Invalid listen port in port specification 1: End port should be higher than start port",
            ),
            (
                "tcp 70000 10.9.8.2",
                "Invalid listen port in port specification 1: Invalid port number \"70000\"",
            ),
            (
                "tcp 441-444 10.9.8.2",
                "Duplicate listen port 443 for protocol \"tcp\" in port specification 1",
            ),
            ("tcp 80 10.9.8.2 x", "Invalid target port in port specification 1"),
            (
                "tcp 80-83 10.9.8.2 90,91",
                "Mismatch of listen port(s) and target port(s) count in port specification 1",
            ),
        ] {
            assert_eq!(problem("", &["tcp 443 10.9.8.2", port]), text, "{port}");
        }
    }
}
