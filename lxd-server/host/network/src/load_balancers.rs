//! Rules for load balancers, which distribute new connections to an address over instances.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use shared_api::config::load_balancer::HealthCheck;
use shared_api::load_balancers::{NetworkLoadBalancer, NetworkLoadBalancerPort};
use shared_api::networks::NetworkForwardPort;

use super::forwards::{listen_ports, rule, target};
use super::nft::{Script, nft};

/// A port of a backend that this member checks for the load balancer of the address `listen`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckedPort {
    pub listen: IpAddr,
    pub backend: SocketAddr,
}

/// Returns the ports that the health checks of a load balancer use, with the names of their backends.
pub fn checked_ports(balancer: &NetworkLoadBalancer) -> BTreeSet<(&str, CheckedPort)> {
    if HealthCheck::of(&balancer.config).is_none() {
        return BTreeSet::new();
    }
    let forwards = balancer.ports.iter().flat_map(|port| forwards(balancer, port));
    forwards.filter_map(|(name, forward)| Some((name, checked_port(balancer, &forward)?))).collect()
}

/// Returns the rules that replace the destination. Each online backend receives the same share of the connections.
pub(super) fn translate(
    balancer: &NetworkLoadBalancer,
    offline: &BTreeSet<CheckedPort>,
) -> Vec<Script> {
    let mut rules = Vec::new();
    for port in &balancer.ports {
        let all: Vec<_> = forwards(balancer, port).map(|(_, forward)| forward).collect();
        let is_online = |forward: &&NetworkForwardPort| {
            checked_port(balancer, forward).is_none_or(|port| !offline.contains(&port))
        };
        let mut used: Vec<_> = all.iter().filter(is_online).collect();
        // The checks may be wrong, and without any backend the service would certainly fail.
        if used.is_empty() {
            used.extend(&all);
        }
        for (number, forward) in used.iter().enumerate() {
            // The last rule receives all connections that the others have left.
            let left = used.len() - number;
            let mut ports = listen_ports(forward);
            if left > 1 {
                ports += nft!("numgen random mod {left} 0 ", left);
            }
            rules.push(rule(&balancer.listen_address, &ports, &target(forward)));
        }
    }
    rules
}

/// Returns the addresses to which a load balancer sends connections.
pub fn all_backends(balancer: &NetworkLoadBalancer) -> impl Iterator<Item = IpAddr> {
    balancer.backends.iter().filter_map(|backend| backend.target_address.parse().ok())
}

/// Returns the forwards that the entry of a load balancer consists of, with the names of their backends.
pub(super) fn forwards<'a>(
    balancer: &'a NetworkLoadBalancer,
    port: &'a NetworkLoadBalancerPort,
) -> impl Iterator<Item = (&'a str, NetworkForwardPort)> {
    let backends = port
        .target_backend
        .iter()
        .filter_map(|name| balancer.backends.iter().find(|backend| backend.name == *name));
    backends.map(|backend| {
        let forward = NetworkForwardPort {
            description: String::new(),
            protocol: port.protocol.clone(),
            listen_port: port.listen_port.clone(),
            target_port: backend.target_port.clone(),
            target_address: backend.target_address.clone(),
        };
        (backend.name.as_str(), forward)
    })
}

/// Returns the port that represents a forward in health checks: the first one. Only TCP can be checked.
fn checked_port(
    balancer: &NetworkLoadBalancer,
    forward: &NetworkForwardPort,
) -> Option<CheckedPort> {
    let NetworkForwardPort { protocol, listen_port, target_port, target_address, .. } = forward;
    let ports = if target_port.is_empty() { listen_port } else { target_port };
    let port = ports.split([',', '-']).next()?.trim().parse().ok()?;
    let backend = SocketAddr::new(target_address.parse().ok()?, port);
    let listen = balancer.listen_address.parse().ok()?;
    (protocol == "tcp").then_some(CheckedPort { listen, backend })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_shared_by_the_online_backends() {
        let balancer: NetworkLoadBalancer = serde_json::from_value(serde_json::json!({
            "listen_address": "192.0.2.5",
            "config": {"healthcheck": "true"},
            "backends": [
                {"name": "a", "target_address": "10.9.8.2"},
                {"name": "b", "target_address": "10.9.8.3", "target_port": "90"},
                {"name": "c", "target_address": "10.9.8.4"},
            ],
            "ports": [
                {"protocol": "tcp", "listen_port": "80-81", "target_backend": ["a", "b", "c"]},
                {"protocol": "udp", "listen_port": "53", "target_backend": ["a"]},
            ],
        }))
        .unwrap();
        let translate = |balancer, offline: &BTreeSet<CheckedPort>| {
            let rules = translate(balancer, offline);
            Vec::from_iter(rules.iter().map(|rule| rule.text().unwrap().to_owned()))
        };
        let mut offline = BTreeSet::new();
        let dns = "ip daddr 192.0.2.5 udp dport { 53 } dnat ip to 10.9.8.2";
        let web = "ip daddr 192.0.2.5 tcp dport { 80-81 }";
        assert_eq!(
            translate(&balancer, &offline),
            [
                &format!("{web} numgen random mod 3 0 dnat ip to 10.9.8.2"),
                &format!("{web} numgen random mod 2 0 dnat ip to 10.9.8.3:90"),
                &format!("{web} dnat ip to 10.9.8.4"),
                dns,
            ]
        );
        let checked = Vec::from_iter(checked_ports(&balancer));
        let backends = Vec::from_iter(checked.iter().map(|(_, port)| port.backend.to_string()));
        assert_eq!(backends, ["10.9.8.2:80", "10.9.8.3:90", "10.9.8.4:80"]);

        offline.extend(checked[..2].iter().map(|(_, port)| *port));
        let rest = translate(&balancer, &offline);
        assert_eq!(rest, [&format!("{web} dnat ip to 10.9.8.4"), dns]);
        offline.insert(checked[2].1);
        assert_eq!(translate(&balancer, &offline).len(), 4);
    }
}
