//! The keys of cluster links and replicators, and those with which a project becomes a standby.

use std::num::NonZeroU64;
use std::time::Duration;

use super::check::{Checked, any, ensure, list};
use super::device::get;
use super::duration::parse_interval;
use super::keep::Rules;
use super::keys::Type::{Size, Text};
use super::keys::{Key, Problem, key, row, validate as check_keys};
use super::protect::{TEST_SCHEDULE, is_protection_key};
use super::{Effective, Invalid, Map, Schedule, replicas, schedule, setting};
use crate::address::Address;
use crate::fingerprint::Fingerprint;

/// The key of a project with the link that may send to it.
pub const REPLICA_CLUSTER: &str = "replica.cluster";
/// The key of a link with the addresses of the other site.
pub const ADDRESSES: &str = "volatile.addresses";
/// The key of a link with the SHA-256 of the other site's certificate.
pub const FINGERPRINT: &str = "volatile.fingerprint";
/// The key of a replicator with the name of its link.
pub const CLUSTER: &str = "cluster";
const INTERVAL: &str = "interval";
const SCHEDULE: &str = "schedule";

/// The interval of a replicator without a schedule.
const INTERVAL_DEFAULT: Duration = Duration::from_secs(60);

/// The keys of cluster links.
pub const LINK_KEYS: &[Key] = &[
    key("user.*", Text(any), "", "Free text"),
    key(ADDRESSES, Text(addresses), "", "Addresses of the other site, if this one connects"),
    key(FINGERPRINT, Text(fingerprint), "", "SHA-256 of the other site's certificate"),
];

/// The keys of replicators.
pub const REPLICATOR_KEYS: &[Key] = &[
    row(setting::replicator::BANDWIDTH, Size, "Bytes per second for each member; 0 has no limit"),
    key(CLUSTER, Text(any), "", "Link to the standby (required)"),
    key(INTERVAL, Text(replicas::check_interval), "", "Time between rounds; 1m without a schedule"),
    key(SCHEDULE, Text(schedule::check), "", "Times of rounds, instead of an interval"),
    key("user.*", Text(any), "", "Free text"),
];

/// The times at which a replicator sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Timing {
    Interval(Duration),
    Schedule(Schedule),
}

impl Timing {
    /// Reads the valid configuration of a replicator.
    pub fn of(config: &Map) -> Self {
        match get(config, SCHEDULE).and_then(|text| text.parse().ok()) {
            Some(schedule) => Self::Schedule(schedule),
            None => Self::Interval(
                get(config, INTERVAL).and_then(parse_interval).unwrap_or(INTERVAL_DEFAULT),
            ),
        }
    }

    /// Returns the age from which a copy is late, or `None` if rounds only run on request.
    pub fn age_max(&self) -> Option<Duration> {
        let pause = match self {
            Self::Interval(interval) => *interval,
            Self::Schedule(schedule) => schedule.longest_pause()?.unsigned_abs(),
        };
        Some(2 * pause + Duration::from_secs(60))
    }
}

/// Returns the limit of a replicator in bytes per second.
pub fn bandwidth(config: &Map) -> Option<NonZeroU64> {
    NonZeroU64::new(Effective::replicator(config).parsed(setting::replicator::BANDWIDTH).bytes())
}

/// Returns whether each site has its own value for a key of an instance, a profile or a volume. A leader must not make
/// its standby take or delete snapshots and backups.
pub fn is_site_key(key: &str) -> bool {
    let is_test = key.starts_with("backups.test.") && key != TEST_SCHEDULE;
    is_protection_key(key) && !is_test
}

/// Replaces the keys for which [`is_site_key`] applies by the `present` ones.
pub fn keep_site_keys(config: &mut Map, present: &Map) {
    config.retain(|key, _| !is_site_key(key));
    config.extend(present.clone().into_iter().filter(|(key, _)| is_site_key(key)));
}

/// Checks the configuration of a link.
pub fn validate_link(config: &Map) -> Result<(), Invalid> {
    validate("cluster link", LINK_KEYS, config)
}

/// Checks the configuration of a replicator.
pub fn validate_replicator(config: &Map) -> Result<(), Invalid> {
    validate("replicator", REPLICATOR_KEYS, config)?;

    if get(config, CLUSTER).is_none() {
        return Err(Invalid::new(format_args!(
            "A replicator requires the key \"{CLUSTER}\"; set it to the name of a cluster link"
        )));
    }
    if get(config, INTERVAL).and(get(config, SCHEDULE)).is_some() {
        return Err(Invalid::new(format_args!("Set either \"{INTERVAL}\" or \"{SCHEDULE}\"")));
    }
    Ok(())
}

/// Checks the value of `replica.keep`.
pub(super) fn check_keep(value: &str) -> Checked {
    ensure(!value.parse::<Rules>()?.counts_copies(), || {
        "The rule \"last\" would let new points displace all others; use hourly or longer periods"
            .to_owned()
    })
}

fn validate(noun: &str, keys: &'static [Key], config: &Map) -> Result<(), Invalid> {
    check_keys(&[keys], config).map_err(|problem| match problem {
        Problem::Unknown(key, suggestion) => {
            Invalid::new(format_args!("Invalid {noun} key \"{key}\"{suggestion}"))
        }
        Problem::Invalid(key, reason) => {
            Invalid::new(format_args!("Invalid {noun} key \"{key}\" value: {reason}"))
        }
    })
}

fn addresses(value: &str) -> Checked {
    list(value, |address| address.parse::<Address>().map(drop).map_err(|error| error.to_string()))
}

fn fingerprint(value: &str) -> Checked {
    value.parse::<Fingerprint>().map(drop).map_err(|error| error.to_string())
}
