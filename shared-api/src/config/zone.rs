//! The keys of DNS zones.

use super::acl::check_options;
use super::check::{any, ip};
use super::keys::Type::{Boolean, Text};
use super::keys::{Key, key, row, unsupported};
use super::network::{domain, domains};
use super::{Invalid, Map, setting};

/// The keys of zones.
pub const KEYS: &[Key] = &[
    key("dns.nameservers", Text(domains), "", "Name servers of the zone, separated by commas"),
    row(setting::zone::NETWORK_NAT, Boolean, "Whether to include subnets with NAT"),
    key("peers.*.address", Text(ip), "", "Address of a DNS server that may copy the zone"),
    unsupported("peers.*.key"),
    key("user.*", Text(any), "", "Free text"),
];

/// The keys of the records of zones.
pub const RECORD_KEYS: &[Key] = &[key("user.*", Text(any), "", "Free text")];

/// Checks the configuration of a zone.
pub fn validate(config: &Map) -> Result<(), Invalid> {
    check_options(KEYS, config)
}

/// Checks the name of a zone, such as `example.net` or `2.0.192.in-addr.arpa`.
pub fn validate_name(name: &str) -> Result<(), Invalid> {
    domain(name).map_err(Invalid::new)
}

/// Checks the configuration of a record.
pub fn validate_record(config: &Map) -> Result<(), Invalid> {
    check_options(RECORD_KEYS, config)
}
