//! Rules for network forwards, which send connections to an address of this member on to instances.

use std::collections::BTreeSet;
use std::net::IpAddr;

use shared_api::config::device::get;
use shared_api::config::forward::ports;
use shared_api::networks::{NetworkForward, NetworkForwardPort};

use super::floating::rules as floating;
use super::load_balancers::{self, all_backends};
use super::nft::{Script, nft};
use super::plan::Plan;
use super::traffic::Traffic;

/// Returns the chains for all forwards and load balancers of a network.
pub(super) fn chains(plan: &Plan) -> Script {
    let Traffic { forwards, load_balancers, .. } = &plan.traffic;
    if forwards.is_empty() && load_balancers.is_empty() {
        return Script::default();
    }
    let balance = |balancer| load_balancers::translate(balancer, &plan.offline);
    let translate =
        forwards.iter().flat_map(translate).chain(load_balancers.iter().flat_map(balance));
    nft!(
        "chain fwdprert {{ type nat hook prerouting priority -100;\n{translate}\n}}
        chain fwdout {{ type nat hook output priority -100;\n{translate}\n}}
        chain fwdpstrt {{ type nat hook postrouting priority 100;\n{masquerade}\n}}\n{input}",
        input = floating::input_chain(&plan.traffic),
        translate = Script::lines(floating::translate(&plan.traffic).chain(translate)),
        masquerade = Script::lines(masquerade(plan)),
    )
}

/// Returns the rules that replace the destination. Ports with their own target come first.
fn translate(forward: &NetworkForward) -> Vec<Script> {
    let listen = &forward.listen_address;
    let ports = forward.ports.iter().map(|port| rule(listen, &listen_ports(port), &target(port)));
    let default = get(&forward.config, "target_address");
    let default = default.map(|target| rule(listen, &Script::default(), &nft!("{target}", target)));
    ports.chain(default).collect()
}

/// Returns the rule that sends connections to an address on to a target. `condition` selects some of them.
pub(super) fn rule(listen: &str, condition: &Script, target: &Script) -> Script {
    let family = if listen.contains(':') { "ip6" } else { "ip" };
    nft!(
        "{family} daddr {listen} {condition}dnat {family} to {target}",
        family,
        listen,
        condition,
        target,
    )
}

/// Returns the condition for connections to some ports.
pub(super) fn listen_ports(port: &NetworkForwardPort) -> Script {
    let ports = Script::items(&port.listen_port);
    nft!("{protocol} dport {{ {ports} }} ", protocol = port.protocol, ports)
}

/// Returns the target of some ports.
pub(super) fn target(port: &NetworkForwardPort) -> Script {
    let NetworkForwardPort { protocol, target_address: address, .. } = port;
    let address = match address.contains(':') {
        true => nft!("[{address}]", address),
        false => nft!("{address}", address),
    };
    let targets = ports(&port.target_port).unwrap_or_default();
    match targets.as_slice() {
        [] => address,
        [target] => nft!("{address}:{target}", address, target),
        targets => {
            let listens = ports(&port.listen_port).unwrap_or_default();
            let pair = |(from, to): (&u16, &u16)| nft!("{from} : {to}", from, to);
            let pairs = Script::list(listens.iter().zip(targets).map(pair));
            nft!("{address}:{protocol} dport map {{ {pairs} }}", address, protocol, pairs)
        }
    }
}

/// Returns the rules that replace the source if the target would send its responses past this member: to clients on the
/// same network, and if it is on another member, whose bridge has the same gateway.
fn masquerade(plan: &Plan) -> Vec<Script> {
    let ipv4 = plan.ipv4.as_ref().map(|ipv4| ("ip", ipv4.address.trunc().to_string()));
    let ipv6 = plan.ipv6.as_ref().map(|ipv6| ("ip6", ipv6.address.trunc().to_string()));
    let mut rules = Vec::new();
    for (family, subnet) in ipv4.into_iter().chain(ipv6) {
        let is_remote = |target: &IpAddr| plan.traffic.remote_targets.contains(target);
        let (remote, local): (BTreeSet<IpAddr>, BTreeSet<IpAddr>) = targets(plan)
            .filter(|target| target.is_ipv4() == (family == "ip"))
            .partition(is_remote);
        let neighbours = nft!("{family} saddr {subnet} ", family, subnet);
        for (targets, sources) in [(local, Some(neighbours)), (remote, None)] {
            if !targets.is_empty() {
                rules.push(nft!(
                    "{sources}{family} daddr {{ {targets} }} ct status dnat masquerade",
                    sources,
                    family,
                    targets = Script::list(targets),
                ));
            }
        }
    }
    rules
}

fn targets(plan: &Plan) -> impl Iterator<Item = IpAddr> {
    let Traffic { forwards, load_balancers, .. } = &plan.traffic;
    forwards.iter().flat_map(all_targets).chain(load_balancers.iter().flat_map(all_backends))
}

/// Returns the addresses to which a forward sends connections.
pub fn all_targets(forward: &NetworkForward) -> impl Iterator<Item = IpAddr> {
    let ports = forward.ports.iter().map(|port| port.target_address.as_str());
    let all = ports.chain(get(&forward.config, "target_address"));
    all.filter_map(|target| target.parse().ok())
}
