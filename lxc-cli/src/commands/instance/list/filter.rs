//! The filters of `lxc list`.

use std::net::IpAddr;

use ipnet::IpNet;
use shared_api::instances::{Instance, InstanceFull};

use crate::pattern::Pattern;

/// A condition for the instances to list.
pub(super) enum Filter {
    /// The beginning of the name, or an expression for the whole name.
    Name(Pattern),
    /// A field has one of these values, in any case.
    Field(fn(&Instance) -> &str, Vec<String>),
    /// An address is in one of these networks.
    Address(Vec<IpNet>),
    /// A key has this value, or one that the expression matches. The parts of the key may be abbreviated.
    Config { key: String, value: Pattern },
}

impl Filter {
    pub(super) fn parse(text: &str) -> Self {
        let Some((key, value)) = text.split_once('=') else {
            return Self::Name(Pattern::new(text));
        };
        let field: fn(&Instance) -> &str = match key {
            "architecture" => |instance| &instance.architecture,
            "location" => |instance| &instance.location,
            "name" => |instance| &instance.name,
            "status" => |instance| &instance.status,
            "type" => |instance| &instance.kind,
            "ipv4" | "ipv6" => {
                return Self::Address(value.split(',').filter_map(network).collect());
            }
            _ => return Self::Config { key: key.to_owned(), value: Pattern::new(value) },
        };
        Self::Field(field, value.split(',').map(str::to_lowercase).collect())
    }

    pub(super) fn needs_state(&self) -> bool {
        matches!(self, Self::Address(_))
    }

    pub(super) fn matches(&self, full: &InstanceFull) -> bool {
        let instance = &full.instance;
        match self {
            Self::Name(name) => {
                instance.name.starts_with(&name.text) || name.matches(&instance.name)
            }
            Self::Field(field, values) => values.contains(&field(instance).to_lowercase()),
            Self::Address(networks) => addresses(full)
                .any(|address| networks.iter().any(|network| network.contains(&address))),
            Self::Config { key, value } => {
                let config = &instance.expanded_config;
                let mut found = config.iter().filter(|(known, _)| is_abbreviation(key, known));
                match found.next() {
                    None => value.text.is_empty(),
                    Some(first) => {
                        [first].into_iter().chain(found).any(|(_, found)| value.matches(found))
                    }
                }
            }
        }
    }
}

/// Parses a network in CIDR notation, or an address as a network of one.
fn network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

fn addresses(full: &InstanceFull) -> impl Iterator<Item = IpAddr> {
    let networks = full.state.iter().filter_map(|state| state.network.as_ref()).flatten();
    let addresses = networks.flat_map(|(_, network)| &network.addresses);
    addresses.filter_map(|address| address.address.parse().ok())
}

/// Returns whether each part of `short` begins the same part of `key`, as in `s.privileged`.
fn is_abbreviation(short: &str, key: &str) -> bool {
    let short: Vec<_> = short.split('.').collect();
    let key: Vec<_> = key.split('.').collect();
    short.len() == key.len() && key.iter().zip(short).all(|(key, short)| key.starts_with(short))
}
