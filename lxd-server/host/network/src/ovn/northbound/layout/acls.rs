//! ACLs as port groups with rules, the default rules of interfaces, and the traffic that is always allowed.
//!
//! As in LXD, all rules apply when a packet leaves the switch. Between two ports of a network, the egress rules of the
//! sender and the ingress rules of the receiver therefore form one list, in which the highest priority decides.
//! Unlike in LXD, a sender cannot allow packets that the default of their receiver rejects or drops.

use shared_api::config::acl::Selector;
use shared_api::config::{device, is_true};

use super::super::row::{List, Row};
use super::super::table::Table;
use super::super::value::Value;
use super::matches::{Direction, Selectors, conditions};
use super::names::{Side, acl_group, acl_log_prefix, hwaddr_set, interface};
use super::network::{Interface, Network, group_list, protocol};
use crate::ovn::{Acl, Topology};

/// The priorities of rules, in ascending order. [`Action::priority`] has the higher ones.
const GROUP_DEFAULT: u16 = 0;
const OPEN_INGRESS_DEFAULT: u16 = 100;
const EGRESS_DEFAULT: u16 = 111;
const EGRESS_ALLOW: u16 = 120;
const CLOSED_INGRESS_DEFAULT: u16 = 150;
const BASELINE: u16 = 200;

/// The characters of an interface's name that fit into the name of a rule, which has at most 63.
const NAME_CHARS_MAX: usize = 55;

/// Neighbour discovery, multicast membership, and the errors with which OVN rejects packets.
const ALWAYS_ALLOWED: [&str; 6] = [
    "(arp || nd)",
    "icmp4 && icmp4.type == {3,11,12} && ip.ttl == 255",
    "icmp6 && icmp6.type == {1,2,3,4} && ip.ttl == 255",
    "icmp6 && icmp6.type == 143 && ip.ttl == 1 && ip6.dst == ff02::16",
    "igmp && ip.ttl == 1 && ip4.mcast",
    "tcp && tcp.flags == 0x014",
];

#[derive(Clone, Copy)]
enum Action {
    Allow,
    Reject,
    Drop,
}

impl Action {
    fn parse(text: &str) -> Self {
        match text {
            "allow" => Self::Allow,
            "drop" => Self::Drop,
            _ => Self::Reject,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Allow => "allow-related",
            Self::Reject => "reject",
            Self::Drop => "drop",
        }
    }

    fn priority(self, direction: Direction) -> u16 {
        match (self, direction) {
            (Self::Allow, Direction::Egress) => EGRESS_ALLOW,
            (Self::Allow, Direction::Ingress) => 300,
            (Self::Reject, _) => 400,
            (Self::Drop, _) => 500,
        }
    }
}

pub(super) fn rows(network: &Network<'_>, topology: &Topology) -> Vec<Row> {
    let switch = network.switch_list(Side::Internal, "acls");
    let allow = |condition: String| row(switch, BASELINE, &condition, "allow", None);
    let mut rows = Vec::from_iter(baseline(network).into_iter().map(allow));
    for interface in network.interfaces.iter().filter(|interface| !interface.acls.is_empty()) {
        rows.extend(Direction::BOTH.map(|direction| default(network, interface, direction)));
    }
    if !network.acls.is_empty() {
        rows.push(senders(&network.names.group(), network.interfaces.iter()));
    }
    let selectors = Selectors::new(network, topology);
    for (name, acl) in &network.acls {
        let members = network.interfaces.iter().filter(|interface| interface.acls.contains(name));
        rows.push(senders(&network.names.acl_group(acl.id), members));
        rows.extend(groups(network, acl));
        rows.extend(
            Direction::BOTH
                .into_iter()
                .flat_map(|direction| rules(network, &selectors, acl, direction)),
        );
    }
    rows
}

/// Returns the conditions for packets that the network needs: also DHCP, DNS, and pings of the router.
fn baseline(network: &Network<'_>) -> Vec<String> {
    let router = network.names.switch_port(Side::Internal);
    let from = format!("inport == \"{router}\"");
    let to = format!("outport == \"{router}\"");
    let mut conditions = Vec::from(ALWAYS_ALLOWED.map(String::from));
    conditions.push(format!("{from} && nd_ra"));
    conditions.push(format!("{to} && nd_rs"));
    conditions.push(format!("{to} && ((ip4 && udp.dst == 67) || (ip6 && udp.dst == 547))"));
    for address in network.internal.iter().map(|subnet| subnet.addr()) {
        let (icmp, request, reply) =
            if address.is_ipv4() { ("icmp4", 8, 0) } else { ("icmp6", 128, 129) };
        let ip = protocol(address);
        conditions.push(format!("{to} && {icmp}.type == {request} && {ip}.dst == {address}"));
        conditions.push(format!("{from} && {icmp}.type == {reply} && {ip}.src == {address}"));
    }
    for server in network.name_servers() {
        let ip = protocol(server);
        conditions
            .push(format!("{to} && {ip}.dst == {server} && (udp.dst == 53 || tcp.dst == 53)"));
    }
    conditions
}

/// Returns the rule for packets of an interface that no ACL matches. Its keys override those of the network.
fn default(network: &Network<'_>, of: &Interface<'_>, direction: Direction) -> Row {
    let key = |name: &str| {
        let key = format!("security.acls.default.{}.{name}", direction.name());
        device::get(&of.port.config, &key).unwrap_or(network.keys.get(&key))
    };
    let log = is_true(key("logged")).then(|| {
        let name = interface(of.port.instance, &of.port.device);
        format!("{name:.NAME_CHARS_MAX$}-{}", direction.name())
    });
    let action = Action::parse(key("action"));
    let priority = match (direction, action) {
        (Direction::Ingress, Action::Allow) => OPEN_INGRESS_DEFAULT,
        (Direction::Ingress, _) => CLOSED_INGRESS_DEFAULT,
        (Direction::Egress, _) => EGRESS_DEFAULT,
    };
    let condition = format!("{} == \"{}\"", direction.own_port(), of.name);
    let list = group_list(&network.names.group(), "acls");
    row(list, priority, &condition, action.name(), log)
}

/// Returns the group of an ACL in all networks with its last rule, and its group in this network.
fn groups(network: &Network<'_>, acl: &Acl) -> [Row; 3] {
    let all = acl_group(acl.id);
    let condition = format!("(inport == @{all} || outport == @{all})");
    [
        Row::named(Table::PortGroup, &all),
        row(group_list(&all, "acls"), GROUP_DEFAULT, &condition, Action::Drop.name(), None),
        Row::named(Table::PortGroup, &network.names.acl_group(acl.id))
            .label("lxd_port_group", &all)
            .label("lxd_switch", &network.names.switch(Side::Internal)),
    ]
}

/// Returns the set by which rules recognise the members of a group as senders.
fn senders<'a>(group: &str, members: impl Iterator<Item = &'a Interface<'a>>) -> Row {
    let hwaddrs = Value::texts(members.map(|member| &member.hwaddr));
    Row::named(Table::AddressSet, &hwaddr_set(group)).set("addresses", hwaddrs)
}

/// Returns the rules of one direction. Only ingress rules without selectors are the same in all networks.
fn rules(
    network: &Network<'_>,
    selectors: &Selectors<'_>,
    acl: &Acl,
    direction: Direction,
) -> Vec<Row> {
    let rules = match direction {
        Direction::Ingress => &acl.acl.ingress,
        Direction::Egress => &acl.acl.egress,
    };
    let mut rows = Vec::new();
    for (number, rule) in rules.iter().enumerate().filter(|(_, rule)| rule.state != "disabled") {
        let group = match (direction, Selector::in_rule(rule).next()) {
            (Direction::Ingress, None) => acl_group(acl.id),
            _ => network.names.acl_group(acl.id),
        };
        let list = group_list(&group, "acls");
        let action = Action::parse(&rule.action);
        let log = format!("{}{}-{number}", acl_log_prefix(acl.id), direction.name());
        let log = (rule.state == "logged").then_some(log);
        // Without the higher priority, another rule with the same action could hide packets from the log.
        let priority = action.priority(direction) + u16::from(log.is_some());
        for condition in conditions(rule, direction, &group, selectors) {
            rows.push(row(list, priority, &condition, action.name(), log.clone()));
        }
    }
    rows
}

/// Returns a rule. `log` is its name in the log, if it is logged.
fn row(list: List, priority: u16, condition: &str, action: &str, log: Option<String>) -> Row {
    let columns = [
        ("direction", Value::text("to-lport")),
        ("priority", Value::number(priority)),
        ("match", Value::text(condition)),
        ("action", Value::text(action)),
        ("log", Value::flag(log.is_some())),
        ("name", Value::texts(log)),
    ];
    Row::rule(Table::Acl, list, columns.into())
}
