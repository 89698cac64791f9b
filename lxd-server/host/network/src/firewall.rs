//! Firewall rules of a network, in LXD's layout: table `inet lxd` with the chains `pstrt.NETWORK` (NAT), `fwd.NETWORK`,
//! `in.NETWORK` and `out.NETWORK`.

use std::net::IpAddr;

use ipnet::IpNet;

use super::nft::{Script, delete_table, nft};
use super::plan::{Dhcp6, Nat, Order, Plan};
use super::ruleset::{self, Family};

/// A chain of each network. It only exists while it has rules.
struct Chain {
    /// The part of its name before that of the network.
    prefix: &'static str,
    kind: &'static str,
    hook: &'static str,
    priority: u16,
    rules: fn(&Plan) -> Vec<Script>,
}

const CHAINS: [Chain; 5] = [
    Chain { prefix: "pstrt", kind: "nat", hook: "postrouting", priority: 100, rules: early_nat },
    // LXD has no chain for `nat.order=after`.
    Chain { prefix: "pstrtlate", kind: "nat", hook: "postrouting", priority: 110, rules: late_nat },
    Chain { prefix: "fwd", kind: "filter", hook: "forward", priority: 0, rules: forward },
    Chain { prefix: "in", kind: "filter", hook: "input", priority: 0, rules: input },
    Chain { prefix: "out", kind: "filter", hook: "output", priority: 0, rules: output },
];

pub(super) const ICMP_TYPES: [&str; 3] =
    ["destination-unreachable", "time-exceeded", "parameter-problem"];
pub(super) const ICMPV6_TYPES_IN: [&str; 8] = [
    "destination-unreachable",
    "packet-too-big",
    "time-exceeded",
    "parameter-problem",
    "nd-router-solicit",
    "nd-neighbor-solicit",
    "nd-neighbor-advert",
    "mld2-listener-report",
];
pub(super) const ICMPV6_TYPES_OUT: [&str; 9] = [
    "destination-unreachable",
    "packet-too-big",
    "time-exceeded",
    "parameter-problem",
    "echo-request",
    "nd-router-advert",
    "nd-neighbor-solicit",
    "nd-neighbor-advert",
    "mld2-listener-report",
];

/// Returns commands that replace the network's chains with those of the plan.
pub(super) fn script(plan: &Plan) -> Script {
    replace(&plan.name, |chain| (chain.rules)(plan))
}

/// Returns commands that remove the network's chains, or the table if no other network uses it.
pub(super) fn removal(network: &str) -> Script {
    let own = CHAINS.map(|chain| chain.name(network));
    let is_other = |chain: &ruleset::Chain| {
        chain.family == Family::Inet && chain.table == "lxd" && !own.contains(&chain.name)
    };
    match ruleset::chains().is_ok_and(|all| !all.iter().any(is_other)) {
        true => delete_table(Family::Inet, "lxd"),
        false => replace(network, |_| Vec::new()),
    }
}

impl Chain {
    fn name(&self, network: &str) -> String {
        format!("{}.{network}", self.prefix)
    }
}

/// Returns commands that replace the rules of all chains of a network, and delete chains without rules.
fn replace(network: &str, rules: impl Fn(&Chain) -> Vec<Script>) -> Script {
    let mut script = nft!("add table inet lxd\n");
    for chain in &CHAINS {
        let name = chain.name(network);
        let rules = rules(chain);
        if rules.is_empty() && ruleset::lacks_chain(Family::Inet, "lxd", &name) {
            continue;
        }
        script += nft!(
            "add chain inet lxd {name} {{ type {kind} hook {hook} priority {priority}; policy accept; }}
            flush chain inet lxd {name}\n",
            name,
            kind = chain.kind,
            hook = chain.hook,
            priority = chain.priority,
        );
        if rules.is_empty() {
            script += nft!("delete chain inet lxd {name}\n", name);
        }
        for rule in rules {
            script += nft!("add rule inet lxd {name} {rule}\n", name, rule);
        }
    }
    script
}

fn early_nat(plan: &Plan) -> Vec<Script> {
    nat(plan, Order::Before)
}

fn late_nat(plan: &Plan) -> Vec<Script> {
    nat(plan, Order::After)
}

fn nat(plan: &Plan, order: Order) -> Vec<Script> {
    let v4 = plan.ipv4.iter().filter_map(|v4| {
        let nat = v4.nat.as_ref().filter(|nat| nat.order == order)?;
        Some(translate("ip", v4.address.into(), nat))
    });
    let v6 = plan.ipv6.iter().filter_map(|v6| {
        let nat = v6.nat.as_ref().filter(|nat| nat.order == order)?;
        Some(translate("ip6", v6.address.into(), nat))
    });
    v4.chain(v6).collect()
}

/// Returns a rule that translates source addresses of packets that leave the subnet of an address.
fn translate(family: &str, address: IpNet, nat: &Nat<impl Into<IpAddr> + Copy>) -> Script {
    let subnet = address.trunc().to_string();
    let action = match nat.address.map(Into::<IpAddr>::into) {
        None => nft!("masquerade"),
        Some(source) => nft!("snat {family} to {source}", family, source),
    };
    nft!("{family} saddr {subnet} {family} daddr != {subnet} {action}", family, subnet, action)
}

fn forward(plan: &Plan) -> Vec<Script> {
    let verdict = |routing: bool, icmp: &str| match routing {
        true => nft!("accept"),
        false => nft!("reject with {icmp} type port-unreachable", icmp),
    };
    let v4 = plan.ipv4.iter().filter(|v4| v4.firewall);
    let v4 = v4.map(|v4| (nft!("ip version 4"), verdict(v4.routing, "icmp")));
    let v6 = plan.ipv6.iter().filter(|v6| v6.firewall);
    let v6 = v6.map(|v6| (nft!("ip6 version 6"), verdict(v6.routing, "icmpv6")));
    let both_ways = |(version, verdict): (Script, Script)| {
        ["oifname", "iifname"].map(|way| {
            nft!("{version} {way} \"{name}\" {verdict}", version, way, name = plan.name, verdict)
        })
    };
    v4.chain(v6).flat_map(both_ways).collect()
}

fn input(plan: &Plan) -> Vec<Script> {
    services(plan, "iifname", "dport", &ICMPV6_TYPES_IN)
}

fn output(plan: &Plan) -> Vec<Script> {
    services(plan, "oifname", "sport", &ICMPV6_TYPES_OUT)
}

/// Allows requests from the network to DNS and DHCP on the host, or the responses.
fn services(plan: &Plan, way: &str, port: &str, icmpv6_types: &[&str]) -> Vec<Script> {
    let mut rules = Vec::new();
    let mut accept = |matched: Script| {
        rules.push(nft!("{way} \"{name}\" {matched} accept", way, name = plan.name, matched));
    };
    let v4 = plan.ipv4.as_ref().filter(|v4| v4.firewall);
    let v6 = plan.ipv6.as_ref().filter(|v6| v6.firewall);
    if v4.is_some() || v6.is_some() {
        accept(nft!("tcp {port} 53", port));
        accept(nft!("udp {port} 53", port));
    }
    if v4.is_some_and(|v4| v4.dhcp.is_some()) {
        accept(nft!("icmp type {{ {types} }}", types = Script::list(ICMP_TYPES)));
        accept(nft!("udp {port} 67", port));
    }
    if v6.is_some_and(|v6| v6.dhcp != Dhcp6::Off) {
        accept(nft!("icmpv6 type {{ {types} }}", types = Script::list(icmpv6_types)));
        accept(nft!("udp {port} 547", port));
    }

    // Every packet of the host enters the chains of all networks, so those of other interfaces leave at once.
    if !rules.is_empty() {
        rules.insert(0, nft!("{way} != \"{name}\" return", way, name = plan.name));
    }
    rules
}
