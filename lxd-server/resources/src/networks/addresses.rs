//! The choice of IP addresses for instances and members. An address of a bridge exists only once in the cluster, because
//! networks connect all members, and instances keep theirs when they move. That of a logical network exists once on it.
//!
//! The database assigns the addresses, because the DHCP servers of different members do not know of each other.

use host::network;
use sha2::{Digest, Sha256};
use shared_api::config::{Map, device};
use std::collections::HashSet;
use std::net::{IpAddr, Ipv6Addr};

/// Returns `present` if it is a free address of the network, or else another one, or `None` if none is free. `owner` is
/// any text that identifies the owner, so that it receives the same address again if possible. `family` is `ipv4` or `ipv6`.
///
/// The upper half of the range is preferred, because users tend to choose fixed addresses from the lower one.
pub fn choose(
    network: &Map,
    family: &str,
    used: &HashSet<IpAddr>,
    owner: &str,
    present: Option<&str>,
) -> Option<IpAddr> {
    let ranges: Vec<(u128, u128)> = network::address_ranges(network, family)
        .into_iter()
        .map(|(from, to)| (number(from), number(to)))
        .filter(|(from, to)| from <= to)
        .collect();
    let subnet = device::get(network, &format!("{family}.address"));
    let gateway = subnet.and_then(|net| net.split('/').next()?.parse().ok());
    let is_free = |address: &IpAddr| !used.contains(address) && Some(*address) != gateway;
    let is_inside = |address: &IpAddr| {
        ranges.iter().any(|(from, to)| (*from..=*to).contains(&number(*address)))
    };
    let present = present.and_then(|address| address.parse().ok());
    if let Some(present) = present.filter(|address| is_free(address) && is_inside(address)) {
        return Some(present);
    }
    // The limit keeps the sum from overflowing.
    let size = |(from, to): &(u128, u128)| (to - from).min(u64::MAX.into()) + 1;
    let total: u128 = ranges.iter().map(size).sum();
    let nth = |mut place: u128| {
        for range in &ranges {
            if place < size(range) {
                return Some(Ipv6Addr::from(range.0 + place).to_canonical());
            }
            place -= size(range);
        }
        None
    };
    let hash = Sha256::digest(owner);
    let hash = u128::from(u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]));
    let first = total / 2 + hash.checked_rem(total - total / 2)?;
    (0..total).filter_map(|place| nth((first + place) % total)).find(is_free)
}

/// Returns the addresses of a range, including both ends.
pub fn between(from: IpAddr, to: IpAddr) -> impl Iterator<Item = IpAddr> {
    (number(from)..=number(to)).map(|number| Ipv6Addr::from(number).to_canonical())
}

fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().into(),
        IpAddr::V6(address) => address.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(pairs: &[(&str, &str)]) -> Map {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn addresses_are_free_and_stay_if_possible() {
        let network = network(&[("ipv4.address", "10.1.2.1/28")]);
        let mut used = HashSet::new();
        let first = choose(&network, "ipv4", &used, "a", None).unwrap();
        assert!(first >= IpAddr::from([10, 1, 2, 8]), "{first}");
        assert_eq!(choose(&network, "ipv4", &used, "b", Some(&first.to_string())), Some(first));
        for number in 2..15 {
            used.insert(
                choose(&network, "ipv4", &used, &number.to_string(), Some("10.1.2.1")).unwrap(),
            );
        }
        assert_eq!(used.len(), 13);
        assert!(!used.contains(&"10.1.2.1".parse().unwrap()));
        assert_eq!(choose(&network, "ipv4", &used, "a", Some(&first.to_string())), None);
    }

    #[test]
    fn addresses_are_in_the_ranges_for_dhcp() {
        let ranges = "10.1.2.5-10.1.2.5,10.1.2.9-10.1.2.9";
        let network = network(&[("ipv4.address", "10.1.2.1/24"), ("ipv4.dhcp.ranges", ranges)]);
        let one = choose(&network, "ipv4", &HashSet::new(), "a", Some("10.1.2.7")).unwrap();
        let other = choose(&network, "ipv4", &HashSet::from([one]), "a", None).unwrap();
        assert_eq!(
            HashSet::from([one, other]),
            HashSet::from([5, 9].map(|last| [10, 1, 2, last].into()))
        );
        assert_eq!(choose(&Map::new(), "ipv4", &HashSet::new(), "a", None), None);
    }
}
