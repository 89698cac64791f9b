//! Network interfaces of running containers.

use std::io::Result;
use std::net::IpAddr;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use netlink_packet_route::link::{LinkAttribute, LinkFlags, LinkMessage};
use serde::{Deserialize, Serialize};

use crate::netlink::Netlink;

/// A network interface in a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interface {
    pub name: String,
    /// The name of the host's end. Only inspections report it, and only for devices that have such an end.
    pub host_name: String,
    /// The MAC address, such as `00:16:3e:00:00:01`. Empty if the interface has none.
    pub hwaddr: String,
    pub mtu: u32,
    pub up: bool,
    pub loopback: bool,
    /// Addresses with the lengths of their prefixes.
    pub addresses: Vec<(IpAddr, u8)>,
    pub counters: Counters,
}

/// Traffic of a network interface since its creation, from the container's point of view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    pub bytes_received: u64,
    pub bytes_sent: u64,
    pub packets_received: u64,
    pub packets_sent: u64,
    pub errors_received: u64,
    pub errors_sent: u64,
    pub packets_dropped_inbound: u64,
    pub packets_dropped_outbound: u64,
}

/// Returns the interfaces of this thread's network namespace.
pub fn interfaces() -> Result<Vec<Interface>> {
    let netlink = Netlink::open()?;
    let mut found = Vec::new();
    netlink.dump(RouteNetlinkMessage::GetLink(LinkMessage::default()), |message| {
        if let RouteNetlinkMessage::NewLink(link) = message {
            found.push((link.header.index, interface(link)));
        }
    })?;
    netlink.dump(RouteNetlinkMessage::GetAddress(AddressMessage::default()), |message| {
        let RouteNetlinkMessage::NewAddress(message) = message else { return };
        let owner = found.iter_mut().find(|(index, _)| *index == message.header.index);
        if let (Some((_, interface)), Some(address)) = (owner, address(&message)) {
            interface.addresses.push((address, message.header.prefix_len));
        }
    })?;
    Ok(found.into_iter().map(|(_, interface)| interface).collect())
}

fn interface(link: LinkMessage) -> Interface {
    let flags = link.header.flags;
    let mut interface = Interface {
        up: flags.contains(LinkFlags::Up),
        loopback: flags.contains(LinkFlags::Loopback),
        ..Interface::default()
    };
    for attribute in link.attributes {
        match attribute {
            LinkAttribute::IfName(name) => interface.name = name,
            LinkAttribute::Mtu(mtu) => interface.mtu = mtu,
            LinkAttribute::Address(bytes) => {
                let bytes: Vec<_> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
                interface.hwaddr = bytes.join(":");
            }
            LinkAttribute::Stats64(stats) => {
                interface.counters = Counters {
                    bytes_received: stats.rx_bytes,
                    bytes_sent: stats.tx_bytes,
                    packets_received: stats.rx_packets,
                    packets_sent: stats.tx_packets,
                    errors_received: stats.rx_errors,
                    errors_sent: stats.tx_errors,
                    packets_dropped_inbound: stats.rx_dropped,
                    packets_dropped_outbound: stats.tx_dropped,
                };
            }
            _ => {}
        }
    }
    interface
}

fn address(message: &AddressMessage) -> Option<IpAddr> {
    let local = message.attributes.iter().find_map(|attribute| match attribute {
        AddressAttribute::Local(address) => Some(*address),
        _ => None,
    });
    // On point-to-point interfaces, this is the address of the other end. IPv6 has only this one.
    let other = message.attributes.iter().find_map(|attribute| match attribute {
        AddressAttribute::Address(address) => Some(*address),
        _ => None,
    });
    local.or(other)
}
