//! Rules for the ACLs of a network. They apply to packets between the network and the host or other networks, but not
//! within the network.

use shared_api::config::device::get;
use shared_api::config::{Effective, Map};
use shared_api::networks::NetworkAclRule;

use super::firewall::{ICMP_TYPES, ICMPV6_TYPES_IN, ICMPV6_TYPES_OUT};
use super::nft::{Script, nft};
use super::plan::Plan;

/// The order in which rules take effect.
const ACTIONS: [&str; 3] = ["drop", "reject", "allow"];

/// The treatment of packets that no rule matches, for a network with ACLs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Access {
    ingress: DefaultRule,
    egress: DefaultRule,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct DefaultRule {
    action: String,
    is_logged: bool,
}

impl Access {
    /// Returns `None` if the network has no ACLs.
    pub(super) fn of(config: &Map) -> Option<Self> {
        get(config, "security.acls")?;
        let default = |direction: &str| {
            let config = Effective::network(config);
            let key = |name: &str| format!("security.acls.default.{direction}.{name}");
            let action = config.get(&key("action")).to_owned();
            DefaultRule { action, is_logged: config.is_on_by_name(&key("logged")) }
        };
        Some(Self { ingress: default("ingress"), egress: default("egress") })
    }
}

/// The direction of packets, as seen from the instances.
#[derive(Clone, Copy)]
enum Direction {
    Ingress,
    Egress,
}

impl Direction {
    /// Returns the condition for packets of this direction.
    fn interface(self, network: &str) -> Script {
        match self {
            Self::Ingress => nft!("oifname \"{network}\"", network),
            Self::Egress => nft!("iifname \"{network}\"", network),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Ingress => "ingress",
            Self::Egress => "egress",
        }
    }
}

/// Returns the chains for all ACLs of a network.
pub(super) fn chains(plan: &Plan) -> Script {
    let Some(access) = &plan.access else { return Script::default() };
    let name = &plan.name;
    let mut rules = vec![nft!("ct state established,related accept")];
    for action in ACTIONS {
        for acl in &plan.traffic.acls {
            let ingress = acl.ingress.iter().enumerate().map(|rule| (Direction::Ingress, rule));
            let egress = acl.egress.iter().enumerate().map(|rule| (Direction::Egress, rule));
            for (direction, (number, rule)) in ingress.chain(egress) {
                if rule.action == action && rule.state != "disabled" {
                    rules.extend(matching(name, direction, number, rule));
                }
            }
        }
    }
    for (direction, default) in
        [(Direction::Egress, &access.egress), (Direction::Ingress, &access.ingress)]
    {
        let interface = direction.interface(name);
        let log = default.is_logged.then(|| log(name, direction, None));
        let verdict = verdict(&default.action);
        rules.push(nft!("{interface} {log}{verdict}", interface, log, verdict));
    }
    hooks(name, &Script::lines(rules))
}

/// Returns the chain with the rules, and the chains that send packets of the network `name` to it.
fn hooks(name: &str, rules: &Script) -> Script {
    // Instances always reach the DNS and DHCP servers of the network.
    nft!(
        "chain acl {{\n{rules}\n}}
        chain aclin {{ type filter hook input priority 0;
            iifname != \"{name}\" accept
            tcp dport 53 accept
            udp dport {{ 53, 67, 547 }} accept
            icmp type {{ {icmp} }} accept
            icmpv6 type {{ {icmpv6_in} }} accept
            jump acl
        }}
        chain aclout {{ type filter hook output priority 0;
            oifname != \"{name}\" accept
            udp sport {{ 67, 547 }} accept
            icmp type {{ {icmp} }} accept
            icmpv6 type {{ {icmpv6_out} }} accept
            jump acl
        }}
        chain aclfwd {{ type filter hook forward priority 0;
            iifname \"{name}\" oifname \"{name}\" accept
            iifname \"{name}\" jump acl
            oifname \"{name}\" jump acl
        }}\n",
        name,
        rules,
        icmp = Script::list(ICMP_TYPES),
        icmpv6_in = Script::list(ICMPV6_TYPES_IN),
        icmpv6_out = Script::list(ICMPV6_TYPES_OUT),
    )
}

/// Returns the rules of nftables for a rule. If it has addresses, each family needs its own.
fn matching(
    network: &str,
    direction: Direction,
    number: usize,
    rule: &NetworkAclRule,
) -> Vec<Script> {
    let log = (rule.state == "logged").then(|| log(network, direction, Some(number)));
    let protocol = protocol(rule);
    let verdict = verdict(&rule.action);
    let end = nft!("{protocol}{log}{verdict}", protocol, log, verdict);
    let interface = direction.interface(network);
    if rule.source.is_empty() && rule.destination.is_empty() {
        return vec![nft!("{interface} {end}", interface, end)];
    }
    let mut rules = Vec::new();
    for family in ["ip", "ip6"] {
        let address = |key: &str, list: &str| {
            let is_wanted = |item: &&str| item.contains(':') == (family == "ip6");
            let items: Vec<&str> = list.split(',').filter(is_wanted).collect();
            let set = Script::list(&items);
            match (list, items.as_slice()) {
                ("", _) => Some(Script::default()),
                (_, []) => None,
                _ => Some(nft!("{family} {key} {{ {set} }} ", family, key, set)),
            }
        };
        if let (Some(from), Some(to)) =
            (address("saddr", &rule.source), address("daddr", &rule.destination))
        {
            rules.push(nft!("{interface} {from}{to}{end}", interface, from, to, end));
        }
    }
    rules
}

/// Returns the condition for the protocol with its ports or types.
fn protocol(rule: &NetworkAclRule) -> Script {
    let (protocol, header) = match rule.protocol.as_str() {
        "" => return Script::default(),
        "icmp4" => ("icmp", "icmp"),
        "icmp6" => ("ipv6-icmp", "icmpv6"),
        other => (other, other),
    };
    let mut conditions = nft!("meta l4proto {protocol} ", protocol);
    for (field, value) in [
        ("sport", &rule.source_port),
        ("dport", &rule.destination_port),
        ("type", &rule.icmp_type),
        ("code", &rule.icmp_code),
    ] {
        if !value.is_empty() {
            let set = Script::items(value);
            conditions += nft!("{header} {field} {{ {set} }} ", header, field, set);
        }
    }
    conditions
}

/// Returns the statement that logs the packets of the rule with this number, or of the default rule.
fn log(network: &str, direction: Direction, number: Option<usize>) -> Script {
    let direction = direction.name();
    let number = number.map(|number| nft!("-{number}", number));
    nft!("log prefix \"{network}-{direction}{number} \" ", network, direction, number)
}

fn verdict(action: &str) -> &str {
    if action == "allow" { "accept" } else { action }
}
