//! Netlink requests for floating addresses.
//!
//! Such an address has no route, so its metric is free to mark it. Linux only has a field for that purpose since 5.18.

use std::net::IpAddr;
use std::path::Path;

use ipnet::IpNet;
use rtnetlink::packet_route::address::{AddressAttribute, AddressFlags, CacheInfo};

use super::{AddressEntry, Error, Netlink, failed};

/// The metric of the floating addresses of one daemon. Its first two bytes are the same for all daemons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tag(u32);

impl Tag {
    /// Returns the tag of the daemon with this data directory.
    pub(crate) fn of_daemon(root: &Path) -> Self {
        let [first, second, ..] = *blake3::hash(root.as_os_str().as_encoded_bytes()).as_bytes();
        Self(u32::from_be_bytes([b'L', b'X', first, second]))
    }

    /// Returns `None` for the metric of an ordinary address.
    pub(crate) fn from_metric(metric: u32) -> Option<Self> {
        metric.to_be_bytes().starts_with(b"LX").then_some(Self(metric))
    }
}

impl AddressEntry {
    /// Returns the tag of a floating address.
    pub(crate) fn tag(&self) -> Option<Tag> {
        self.message.attributes.iter().find_map(|attribute| match attribute {
            AddressAttribute::RoutePriority(metric) => Tag::from_metric(*metric),
            _ => None,
        })
    }
}

impl Netlink {
    /// Adds a floating address, or replaces its lifetime. With `u32::MAX` seconds, it never expires.
    pub(crate) async fn set_floating(
        &self,
        interface: u32,
        address: IpAddr,
        tag: Tag,
        seconds: u32,
    ) -> Result<(), Error> {
        // The preferred lifetime stays 0, so that the host's own connections use another source.
        let mut lifetime = CacheInfo::default();
        lifetime.ifa_valid = seconds;

        let length = IpNet::from(address).prefix_len();
        let mut request = self.handle.address().add(interface, address, length).replace();
        request.message_mut().attributes.extend([
            AddressAttribute::CacheInfo(lifetime),
            AddressAttribute::RoutePriority(tag.0),
            // The detection of duplicates would delay each handover by more than a second.
            AddressAttribute::Flags(AddressFlags::Nodad | AddressFlags::Noprefixroute),
        ]);
        request.execute().await.map_err(failed(format_args!("add the address {address}")))
    }
}
