//! Netlink requests for VXLAN interfaces and their forwarding entries.

use std::net::{IpAddr, Ipv6Addr};

use futures::StreamExt;
use rtnetlink::packet_core::{
    NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload,
};
use rtnetlink::packet_route::link::InfoVxlan;
use rtnetlink::packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
};
use rtnetlink::packet_route::{AddressFamily, RouteNetlinkMessage};
use rtnetlink::{LinkMessageBuilder, LinkVxlan};

use super::{Link, Netlink, all, failed};
use crate::{Error, Segment};

/// The MAC address that stands for all unknown and multicast addresses.
const FLOOD: [u8; 6] = [0; 6];

/// A forwarding entry, which names a host to which a VXLAN interface sends the packets for a MAC address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    hwaddr: [u8; 6],
    pub(crate) host: IpAddr,
    /// The index of the only interface on which the packets may leave.
    via: Option<u32>,
}

impl Entry {
    /// Returns an entry that sends a host the packets for unknown and for all destinations.
    pub(crate) fn flood(host: IpAddr, via: Option<&Link>) -> Self {
        Self { hwaddr: FLOOD, host, via: via.map(|link| link.index) }
    }

    /// Returns whether the kernel has added the entry, and may remove it at any time.
    pub(crate) fn is_learned(self) -> bool {
        self.hwaddr != FLOOD
    }

    fn read(message: &NeighbourMessage) -> Option<Self> {
        let mut hwaddr = None;
        let mut host = None;
        let mut via = None;
        for attribute in &message.attributes {
            match attribute {
                NeighbourAttribute::LinkLayerAddress(bytes) => hwaddr = bytes[..].try_into().ok(),
                NeighbourAttribute::Destination(NeighbourAddress::Other(bytes)) => {
                    let v4 = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
                    host = v4.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok();
                }
                NeighbourAttribute::IfIndex(index) => via = Some(*index),
                _ => {}
            }
        }
        Some(Self { hwaddr: hwaddr?, host: host?, via })
    }

    fn message(self, link: &Link) -> NeighbourMessage {
        let mut message = entries_of(link, self.hwaddr);
        message.attributes.push(NeighbourAttribute::Destination(self.host.into()));
        message.attributes.extend(self.via.map(NeighbourAttribute::IfIndex));
        message
    }
}

impl Link {
    /// Returns the source address of a VXLAN interface that uses IPv6.
    pub(crate) fn vxlan_source(&self) -> Option<Ipv6Addr> {
        self.vxlan.iter().find_map(|setting| match setting {
            InfoVxlan::Local6(address) => Some(*address),
            _ => None,
        })
    }

    /// Returns the index of the interface through which a VXLAN interface has to send.
    pub(crate) fn vxlan_carrier(&self) -> Option<u32> {
        self.vxlan.iter().find_map(|setting| match setting {
            InfoVxlan::Link(index) => Some(*index),
            _ => None,
        })
    }
}

impl Netlink {
    /// Creates a VXLAN interface. A link-local address needs `via`, the interface that has it.
    pub(crate) async fn add_vxlan(
        &self,
        name: &str,
        segment: Segment,
        local: IpAddr,
        via: Option<&Link>,
    ) -> Result<(), Error> {
        let mut link = LinkVxlan::new(name, segment.id).port(segment.port).learning(true);
        if let Some(via) = via {
            link = link.dev(via.index);
        }
        let link = match local {
            IpAddr::V4(address) => link.local(address),
            IpAddr::V6(address) => link.local6(address),
        };
        let request = self.handle.link().add(link.build());
        request.execute().await.map_err(failed(format_args!("create tunnel {name:?}")))
    }

    /// Changes the source address of a VXLAN interface. Its forwarding entries may have cached the former one.
    pub(crate) async fn set_vxlan_source(
        &self,
        link: &Link,
        address: Ipv6Addr,
    ) -> Result<(), Error> {
        let change = LinkMessageBuilder::<LinkVxlan>::new(&link.name).local6(address);
        let request = self.handle.link().change(change.build());
        request.execute().await.map_err(failed(format_args!("update {:?}", link.name)))
    }

    /// Returns the forwarding entries of a VXLAN interface.
    pub(crate) async fn entries(&self, link: &Link) -> Result<Vec<Entry>, Error> {
        let mut request = self.handle.neighbours().get().set_address_family(AddressFamily::Bridge);
        request.message_mut().header.ifindex = link.index;
        let entries = all(request.execute(), "list forwarding entries").await?;
        Ok(entries.iter().filter_map(Entry::read).collect())
    }

    pub(crate) async fn add_entry(&self, link: &Link, entry: Entry) -> Result<(), Error> {
        let message = RouteNetlinkMessage::NewNeighbour(entry.message(link));
        let mut request = NetlinkMessage::from(message);
        request.header.flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_APPEND;
        let action = format!("add {} to {:?}", entry.host, link.name);
        let mut response = self.handle.clone().request(request).map_err(failed(&action))?;
        while let Some(message) = response.next().await {
            if let NetlinkPayload::Error(error) = message.payload
                && error.code.is_some()
            {
                return Err(failed(&action)(error.to_io()));
            }
        }
        Ok(())
    }

    pub(crate) async fn remove_entry(&self, link: &Link, entry: Entry) -> Result<(), Error> {
        let removed = self.handle.neighbours().del(entry.message(link)).execute().await;
        removed.map_err(failed(format_args!("remove {} from {:?}", entry.host, link.name)))
    }

    /// Deletes the host that a tunnel has learned for a hardware address. Fails if it is missing.
    pub(crate) async fn remove_learned_entry(
        &self,
        link: &Link,
        hwaddr: [u8; 6],
    ) -> Result<(), Error> {
        let request = self.handle.neighbours().del(entries_of(link, hwaddr));
        request.execute().await.map_err(failed(format_args!("update {:?}", link.name)))
    }
}

/// Returns a message that selects the forwarding entries for a MAC address.
fn entries_of(link: &Link, hwaddr: [u8; 6]) -> NeighbourMessage {
    let mut message = NeighbourMessage::default();
    message.header.family = AddressFamily::Bridge;
    message.header.ifindex = link.index;
    message.header.state = NeighbourState::Permanent;
    message.header.flags = NeighbourFlags::Own;
    message.attributes = vec![NeighbourAttribute::LinkLayerAddress(hwaddr.to_vec())];
    message
}
