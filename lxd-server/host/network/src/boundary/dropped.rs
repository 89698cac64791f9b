//! The connections that the boundary has dropped. The kernel records them in a set for each version of IP.

use std::net::IpAddr;

use crate::ruleset::{self, Family};

/// The number of TCP in the header of IP. The sets only have TCP and UDP.
const TCP: u8 = 6;

/// An attempt to open a connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dropped {
    pub source: IpAddr,
    pub destination: IpAddr,
    /// `tcp` or `udp`.
    pub protocol: &'static str,
    pub port: u16,
}

/// Returns the sorted contents of both sets. A missing set is empty.
pub(super) fn list(table: &str) -> Vec<Dropped> {
    let keys = |set| ruleset::set_keys(Family::Inet, table, set).unwrap_or_default();
    let ipv4 = keys("dropped_ip").into_iter().filter_map(|key| parse::<4>(&key));
    let ipv6 = keys("dropped_ip6").into_iter().filter_map(|key| parse::<16>(&key));

    let mut all = Vec::from_iter(ipv4.chain(ipv6));
    all.sort();
    all
}

/// Parses a key with addresses of `N` bytes. Each of its fields fills a multiple of four bytes.
fn parse<const N: usize>(key: &[u8]) -> Option<Dropped>
where
    IpAddr: From<[u8; N]>,
{
    let (source, rest) = key.split_first_chunk::<N>()?;
    let (destination, rest) = rest.split_first_chunk::<N>()?;
    let &[protocol, _, _, _, high, low] = rest.first_chunk()?;
    Some(Dropped {
        source: IpAddr::from(*source),
        destination: IpAddr::from(*destination),
        protocol: if protocol == TCP { "tcp" } else { "udp" },
        port: u16::from_be_bytes([high, low]),
    })
}
