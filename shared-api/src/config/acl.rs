//! The rules and keys of network ACLs.

use std::fmt;
use std::net::IpAddr;

use super::check::{self, Checked, Cidr, any, ensure};
use super::keys::Type::Text;
use super::keys::{Key, Problem, key, validate as check_keys};
use super::{Invalid, Map};
use crate::name::{AclName, NetworkName};
use crate::networks::{NetworkAclPut, NetworkAclRule};

/// The keys of network ACLs.
pub const KEYS: &[Key] = &[key("user.*", Text(any), "", "Free text")];

/// The actions of rules.
pub const ACTIONS: &[&str] = &["allow", "drop", "reject"];
/// The states of a rule.
pub const STATES: [&str; 3] = ["enabled", "disabled", "logged"];
/// The protocols that a rule can match.
pub const PROTOCOLS: [&str; 4] = ["icmp4", "icmp6", "tcp", "udp"];

/// A source or destination that is a group of instances instead of addresses. Only OVN networks know such groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selector<'a> {
    /// The interfaces that use the ACL with this name.
    Acl(&'a str),
    /// The interfaces of the same network.
    Internal,
    /// Everything outside of the network.
    External,
    /// The target network of a peer.
    Peer { network: &'a str, peer: &'a str },
}

impl<'a> Selector<'a> {
    /// Parses an item of a source or destination. Returns `None` for addresses and invalid items.
    pub fn parse(item: &'a str) -> Option<Self> {
        match item {
            // LXD still accepts its former spelling.
            "@internal" | "#internal" => Some(Self::Internal),
            "@external" | "#external" => Some(Self::External),
            _ if item.parse::<AclName>().is_ok() => Some(Self::Acl(item)),
            _ => {
                let (network, peer) = item.strip_prefix('@')?.split_once('/')?;
                let is_valid =
                    network.parse::<NetworkName>().is_ok() && peer.parse::<AclName>().is_ok();
                is_valid.then_some(Self::Peer { network, peer })
            }
        }
    }

    /// Returns the selectors in a rule.
    pub fn in_rule(rule: &'a NetworkAclRule) -> impl Iterator<Item = Self> {
        let items = rule.source.split(',').chain(rule.destination.split(','));
        items.map(str::trim).filter_map(Self::parse)
    }
}

impl fmt::Display for Selector<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Acl(name) => f.write_str(name),
            Self::Internal => f.write_str("@internal"),
            Self::External => f.write_str("@external"),
            Self::Peer { network, peer } => write!(f, "@{network}/{peer}"),
        }
    }
}

/// Checks an ACL, and removes spaces from the lists in its rules. `is_acl` returns whether selectors may have a name.
pub fn validate(acl: &mut NetworkAclPut, is_acl: &dyn Fn(&str) -> bool) -> Result<(), Invalid> {
    check_options(KEYS, &acl.config)?;
    for (direction, rules) in [("ingress", &mut acl.ingress), ("egress", &mut acl.egress)] {
        for number in 0..rules.len() {
            normalize(&mut rules[number]);
            let earlier = &rules[..number];
            let rule = &rules[number];
            check_rule(rule, direction, is_acl).map_err(|reason| {
                Invalid::new(format_args!("Invalid {direction} rule {number}: {reason}"))
            })?;
            if let Some(same) = earlier.iter().position(|other| other == rule) {
                return Err(Invalid::new(format_args!("Duplicate of {direction} rule {same}")));
            }
        }
    }
    Ok(())
}

/// Checks the keys of an ACL or a DNS zone.
pub(super) fn check_options(keys: &'static [Key], config: &Map) -> Result<(), Invalid> {
    check_keys(&[keys], config).map_err(|problem| match problem {
        Problem::Unknown(key, suggestion) => {
            Invalid::new(format_args!("Invalid config option \"{key}\"{suggestion}"))
        }
        Problem::Invalid(key, reason) => {
            Invalid::new(format_args!("Invalid value for config option \"{key}\": {reason}"))
        }
    })
}

fn normalize(rule: &mut NetworkAclRule) {
    let lists = [
        &mut rule.source,
        &mut rule.destination,
        &mut rule.source_port,
        &mut rule.destination_port,
    ];
    for list in lists {
        *list = list.split(',').map(str::trim).collect::<Vec<_>>().join(",");
    }
}

fn check_rule(rule: &NetworkAclRule, direction: &str, is_acl: &dyn Fn(&str) -> bool) -> Checked {
    let one_of = |name: &str, value: &str, words: &[&str]| {
        let valid = words.contains(&value);
        ensure(valid, || format!("{name} must be one of: {}", words.join(", ")))
    };
    one_of("Action", &rule.action, ACTIONS)?;
    one_of("State", &rule.state, &STATES)?;
    // Selectors describe the other end of a connection, because the ACL's own instance is the first.
    let subjects = |field: &str, list: &str, with_selectors: &str| {
        let found = families(list, is_acl).and_then(|found| {
            ensure(!found.has_selector || direction == with_selectors, || {
                format!("Named subjects not allowed in \"{field}\" for \"{direction}\" rules")
            })?;
            Ok(found)
        });
        found.map_err(|reason| format!("Invalid {field}: {reason}"))
    };
    let source = subjects("Source", &rule.source, "ingress")?;
    let destination = subjects("Destination", &rule.destination, "egress")?;
    ensure(source.share_one(destination), || {
        "Conflicting IP family types used for Source and Destination".to_owned()
    })?;
    if !rule.protocol.is_empty() {
        one_of("Protocol", &rule.protocol, &PROTOCOLS)?;
    }
    if let Some(family) = rule.protocol.strip_prefix("icmp") {
        check_icmp(rule, family, [("source", source), ("destination", destination)])
    } else {
        check_ports(rule)
    }
}

/// Checks a rule for TCP, UDP or all protocols.
fn check_ports(rule: &NetworkAclRule) -> Checked {
    for (name, value) in [("ICMP type", &rule.icmp_type), ("ICMP code", &rule.icmp_code)] {
        ensure(value.is_empty(), || format!("{name} cannot be used with non-ICMP protocol"))?;
    }
    let ports = [("Source", &rule.source_port), ("Destination", &rule.destination_port)];
    for (name, list) in ports.into_iter().filter(|(_, list)| !list.is_empty()) {
        ensure(!rule.protocol.is_empty(), || {
            format!("{name} port cannot be used without specifying protocol")
        })?;
        for item in list.split(',') {
            let range = check::port_range(item).and_then(|(from, to)| {
                ensure(from < to || !item.contains('-'), || {
                    format!("Start port {from} must be lower than end port {to}")
                })
            });
            range.map_err(|reason| format!("Invalid {name} port: {reason}"))?;
        }
    }
    Ok(())
}

/// Checks a rule for ICMP of the family `4` or `6`.
fn check_icmp(rule: &NetworkAclRule, family: &str, subjects: [(&str, Families); 2]) -> Checked {
    let protocol = &rule.protocol;
    for (name, ports) in [("Source", &rule.source_port), ("Destination", &rule.destination_port)] {
        ensure(ports.is_empty(), || {
            format!("{name} port cannot be used with \"{protocol}\" protocol")
        })?;
    }
    for (name, subject) in subjects {
        let (other, has_other) =
            if family == "4" { ("IPv6", subject.v6) } else { ("IPv4", subject.v4) };
        ensure(!has_other, || {
            format!("Cannot use {other} {name} addresses with \"{protocol}\" protocol")
        })?;
    }
    for (name, value) in [("type", &rule.icmp_type), ("code", &rule.icmp_code)] {
        let plain = value.bytes().all(|byte| byte.is_ascii_digit());
        ensure(value.is_empty() || plain && value.parse::<u8>().is_ok(), || {
            format!(
                "Invalid ICMP {name}: Invalid value for an integer \"{value}\". Must be between 0 and 255"
            )
        })?;
    }
    Ok(())
}

/// The IP families in a list of addresses. An empty list has none, and stands for all addresses.
#[derive(Clone, Copy, Default)]
struct Families {
    v4: bool,
    v6: bool,
    has_selector: bool,
}

impl Families {
    fn share_one(self, other: Self) -> bool {
        let is_any = |families: Self| families.has_selector || !families.v4 && !families.v6;
        is_any(self) || is_any(other) || (self.v4 && other.v4) || (self.v6 && other.v6)
    }
}

/// Checks a list of addresses, ranges, subnets and selectors.
fn families(list: &str, is_acl: &dyn Fn(&str) -> bool) -> Result<Families, String> {
    let mut families = Families::default();
    for item in list.split(',').filter(|_| !list.is_empty()) {
        let is_known =
            |found: &Selector<'_>| !matches!(found, Selector::Acl(name) if !is_acl(name));
        let range = || {
            let (from, to) = item.split_once('-')?;
            let from: IpAddr = from.parse().ok()?;
            let to: IpAddr = to.parse().ok()?;
            (from.is_ipv4() == to.is_ipv4() && from <= to).then_some(from.is_ipv4())
        };
        let subnet = || item.parse::<Cidr>().ok().map(|subnet| subnet.family() == "IPv4");
        let single = item.parse::<IpAddr>().ok().map(|address| address.is_ipv4());
        match single.or_else(subnet).or_else(range) {
            Some(true) => families.v4 = true,
            Some(false) => families.v6 = true,
            None if Selector::parse(item).as_ref().is_some_and(is_known) => {
                families.has_selector = true;
            }
            None => return Err(format!("Invalid subject \"{item}\"")),
        }
    }
    Ok(families)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(rule: &str) -> String {
        let rule: NetworkAclRule = serde_yaml::from_str(&format!("{{{rule}}}")).unwrap();
        let mut acl = NetworkAclPut { ingress: vec![rule], ..NetworkAclPut::default() };
        let checked = validate(&mut acl, &|name| name == "web");
        let text = checked.err().map_or(String::new(), |error| error.to_string());
        text.trim_start_matches("Invalid ingress rule 0: ").to_owned()
    }

    #[test]
    fn invalid_rules_are_rejected_with_the_text_of_lxd() {
        assert_eq!(problem("action: foo"), "Action must be one of: allow, drop, reject");
        assert_eq!(problem("action: drop"), "State must be one of: enabled, disabled, logged");
        for (rule, text) in [
            ("source: '10.0.0.1, 10.0.0.5-10.0.0.9, 10.1.0.0/16, fd42::1'", ""),
            ("protocol: tcp, source_port: '80', destination_port: '80-90, 100'", ""),
            ("protocol: icmp4, icmp_type: '8', icmp_code: '0'", ""),
            ("source: foo", "Invalid Source: Invalid subject \"foo\""),
            (
                "source: '10.0.0.9-10.0.0.5'",
                "Invalid Source: Invalid subject \"10.0.0.9-10.0.0.5\"",
            ),
            (
                "source: 10.0.0.1, destination: 'fd42::1'",
                "Conflicting IP family types used for Source and Destination",
            ),
            ("protocol: foo", "Protocol must be one of: icmp4, icmp6, tcp, udp"),
            ("source_port: '80'", "Source port cannot be used without specifying protocol"),
            (
                "protocol: tcp, destination_port: x",
                "Invalid Destination port: Invalid port number \"x\"",
            ),
            (
                "protocol: tcp, destination_port: 90-80",
                "Invalid Destination port: Start port 90 must be lower than end port 80",
            ),
            ("protocol: tcp, icmp_type: '8'", "ICMP type cannot be used with non-ICMP protocol"),
            (
                "protocol: icmp4, source_port: '8'",
                "Source port cannot be used with \"icmp4\" protocol",
            ),
            (
                "protocol: icmp4, icmp_type: '256'",
                "Invalid ICMP type: Invalid value for an integer \"256\". Must be between 0 and 255",
            ),
            (
                "protocol: icmp6, source: 10.0.0.1",
                "Cannot use IPv4 source addresses with \"icmp6\" protocol",
            ),
        ] {
            assert_eq!(problem(&format!("action: allow, state: enabled, {rule}")), text);
        }
    }

    #[test]
    fn selectors_only_describe_the_other_end() {
        let rule = |fields: &str| problem(&format!("action: allow, state: enabled, {fields}"));
        assert_eq!(rule("source: 'web, @internal, #external, @blue/to-green, 10.0.0.1'"), "");
        assert_eq!(rule("source: 'web, 10.0.0.1', destination: 'fd42::1'"), "");
        assert_eq!(rule("source: web, protocol: icmp6"), "");
        for item in ["db", "@other", "@blue/", "@/peer", "@blue/a/b", "@blue/a || 1", "#blue/a"] {
            let text = format!("Invalid Source: Invalid subject \"{item}\"");
            assert_eq!(rule(&format!("source: '{item}'")), text);
        }
        assert_eq!(
            rule("destination: web"),
            "Invalid Destination: Named subjects not allowed in \"Destination\" for \"ingress\" rules"
        );
    }

    #[test]
    fn lists_are_normalized_and_duplicates_rejected() {
        let rule = |source: &str| NetworkAclRule {
            action: "allow".to_owned(),
            state: "enabled".to_owned(),
            source: source.to_owned(),
            ..NetworkAclRule::default()
        };
        let rules = vec![rule("10.0.0.1, 10.0.0.2"), rule("10.0.0.1,10.0.0.2")];
        let mut acl = NetworkAclPut { egress: rules, ..NetworkAclPut::default() };
        let error = validate(&mut acl, &|_| false).unwrap_err();
        assert_eq!(error.to_string(), "Duplicate of egress rule 0");
        assert_eq!(acl.egress[0].source, "10.0.0.1,10.0.0.2");
    }
}
