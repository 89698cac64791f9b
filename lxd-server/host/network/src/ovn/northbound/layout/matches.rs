//! Translates the rules of ACLs to OVN's language of matches.
//!
//! Rules apply on the chassis of the receiver, where a port group only contains the local ports. LXD's `inport == @GROUP`
//! would miss senders on other hosts, so senders are recognised by their MAC addresses, which port security enforces.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use shared_api::config::acl::Selector;
use shared_api::networks::NetworkAclRule;

use super::names::{Names, Side, hwaddr_set};
use super::network::{Network, protocol};
use crate::ovn::Topology;

/// The most alternatives for one field in a match, so that the match fits into an argument of a program.
const ALTERNATIVES_MAX: usize = 200;

/// Conditions of which one must hold. Without any, no packet matches.
type Alternatives = BTreeSet<String>;

/// The direction of packets, as seen from an instance.
#[derive(Clone, Copy)]
pub(super) enum Direction {
    Ingress,
    Egress,
}

impl Direction {
    pub(super) const BOTH: [Self; 2] = [Self::Ingress, Self::Egress];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Ingress => "ingress",
            Self::Egress => "egress",
        }
    }

    /// Returns the field that has the port of the instance.
    pub(super) fn own_port(self) -> &'static str {
        self.own_end().port
    }

    fn own_end(self) -> End {
        match self {
            Self::Ingress => DESTINATION,
            Self::Egress => SOURCE,
        }
    }
}

/// The fields for one end of a connection.
#[derive(Clone, Copy, PartialEq)]
struct End {
    port: &'static str,
    suffix: &'static str,
}

const SOURCE: End = End { port: "inport", suffix: "src" };
const DESTINATION: End = End { port: "outport", suffix: "dst" };

impl End {
    /// Returns the condition for the ports of a group.
    fn within(self, group: &str) -> String {
        match self {
            SOURCE => format!("eth.src == ${}", hwaddr_set(group)),
            _ => format!("outport == @{group}"),
        }
    }
}

/// The meaning of selectors in one network.
pub(super) struct Selectors<'a> {
    names: Names,
    /// The ACLs with ports in the network. OVN would ignore a whole rule that names a group without any.
    acls: BTreeMap<&'a str, i64>,
    /// The targets of the project's peerings, by the names of their networks and their own.
    peers: BTreeMap<(&'a str, &'a str), Names>,
}

impl<'a> Selectors<'a> {
    pub(super) fn new(network: &Network<'a>, topology: &'a Topology) -> Self {
        let used = network.interfaces.iter().flat_map(|interface| &interface.acls);
        let acls = used.filter_map(|name| Some((*name, network.acls.get(name)?.id))).collect();
        let siblings =
            topology.networks.iter().filter(|other| other.project == network.logical.project);
        let peers = siblings
            .flat_map(|sibling| &sibling.peers)
            .filter(|peer| topology.networks.iter().any(|target| target.id == peer.network))
            .map(|peer| ((peer.network_name.as_str(), peer.name.as_str()), Names(peer.network)));
        Self { names: network.names, acls, peers: peers.collect() }
    }

    fn condition(&self, selector: Selector<'_>, end: End) -> Option<String> {
        let End { port, suffix } = end;
        let outside = format!("{port} == \"{}\"", self.names.switch_port(Side::Internal));
        Some(match selector {
            Selector::Acl(name) => end.within(&self.names.acl_group(*self.acls.get(name)?)),
            Selector::Internal => end.within(&self.names.group()),
            Selector::External => outside,
            Selector::Peer { network, peer } => {
                let target = self.peers.get(&(network, peer))?;
                let condition = |ip| format!("{ip}.{suffix} == ${}", target.address_set(ip));
                // The port excludes instances of this network that use the peer's addresses.
                format!("({outside} && ({}))", ["ip4", "ip6"].map(condition).join(" || "))
            }
        })
    }
}

/// Returns the matches of a rule for the ports in `group`: usually one, several for long lists, and none if the rule
/// cannot apply.
pub(super) fn conditions(
    rule: &NetworkAclRule,
    direction: Direction,
    group: &str,
    selectors: &Selectors<'_>,
) -> Vec<String> {
    let name = rule.protocol.as_str();
    let known = ["icmp4", "icmp6", "tcp", "udp"].into_iter().find(|known| *known == name);
    let subject = |end| {
        move |item: &str| {
            addresses(item, end).or_else(|| selectors.condition(Selector::parse(item)?, end))
        }
    };
    let number = |field| move |item: &str| numbers(item, &format!("{}.{field}", known?));
    let fields = [
        alternatives(&rule.source, subject(SOURCE)),
        alternatives(&rule.destination, subject(DESTINATION)),
        alternatives(name, |_| known.map(String::from)),
        alternatives(&rule.source_port, number(SOURCE.suffix)),
        alternatives(&rule.destination_port, number(DESTINATION.suffix)),
        alternatives(&rule.icmp_type, number("type")),
        alternatives(&rule.icmp_code, number("code")),
    ];
    let mut matches = vec![format!("({})", direction.own_end().within(group))];
    for field in fields.into_iter().flatten().map(Vec::from_iter) {
        let parts = Vec::from_iter(field.chunks(ALTERNATIVES_MAX).map(|part| part.join(" || ")));
        let extend = |start: &String| {
            Vec::from_iter(parts.iter().map(|part| format!("{start} && ({part})")))
        };
        matches = matches.iter().flat_map(extend).collect();
    }
    matches
}

/// Returns the conditions for the items of a list, or `None` if the list is empty and matches everything.
fn alternatives(list: &str, condition: impl Fn(&str) -> Option<String>) -> Option<Alternatives> {
    (!list.is_empty()).then(|| list.split(',').map(str::trim).filter_map(condition).collect())
}

/// Returns the condition for an address, a subnet or a range.
fn addresses(item: &str, end: End) -> Option<String> {
    let field = |address| format!("{}.{}", protocol(address), end.suffix);
    if let Ok(address) = item.parse() {
        return Some(format!("{} == {address}", field(address)));
    }
    if let Ok(subnet) = item.parse::<IpNet>() {
        return Some(format!("{} == {}", field(subnet.addr()), subnet.trunc()));
    }
    let (first, last) = item.split_once('-')?;
    let first: IpAddr = first.parse().ok()?;
    let last: IpAddr = last.parse().ok()?;
    (first.is_ipv4() == last.is_ipv4()).then(|| range(&field(first), first, last))
}

/// Returns the condition for a number or a range.
fn numbers(item: &str, field: &str) -> Option<String> {
    Some(match item.split_once('-') {
        Some((first, last)) => range(field, first.parse::<u16>().ok()?, last.parse().ok()?),
        None => format!("{field} == {}", item.parse::<u16>().ok()?),
    })
}

fn range<T: std::fmt::Display>(field: &str, first: T, last: T) -> String {
    format!("({field} >= {first} && {field} <= {last})")
}
