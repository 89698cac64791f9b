//! Interfaces that share the MAC address of their parent, and receive the packets for their IP addresses.

use std::io::Result;

use netlink_packet_route::link::{InfoData, InfoIpVlan, IpVlanMode};
use rustix::thread::ThreadNameSpaceType as Namespaces;

use crate::devices::{Gateway, Ipvlan, Nic};
use crate::netlink::Netlink;
use crate::nics::index;
use crate::plug::inside;
use crate::records::Running;
use crate::routes;

/// The target of the host's routes to the addresses. The host only answers at the parent for addresses that it routes to
/// another interface. Their packets reach the container before they are routed.
const LOOPBACK: &str = "lo";

/// Returns the settings for the creation of the interface.
pub(crate) fn settings(ipvlan: &Ipvlan) -> InfoData {
    let mode = if ipvlan.is_routed { IpVlanMode::L3S } else { IpVlanMode::L2 };
    InfoData::IpVlan(vec![InfoIpVlan::Mode(mode)])
}

/// Gives a new interface its addresses and routes, and makes the host answer for those that it routes.
pub(crate) fn add(running: &Running, nic: &Nic, ipvlan: &Ipvlan) -> Result<()> {
    inside(running, Namespaces::NETWORK, || {
        let netlink = Netlink::open()?;
        let link = index(&netlink, &nic.name)?;
        for family in &ipvlan.families {
            for address in &family.addresses {
                let (ip, length) = *address;
                netlink.create(routes::address(link, ip, length))?;
            }
            match (family.gateway, family.addresses.first()) {
                (Some(Gateway::Address(address)), _) => {
                    netlink.replace(routes::route(link, None, Some(address)))?;
                }
                (Some(Gateway::Link), Some((own, _))) => {
                    netlink.replace(routes::route(link, Some(routes::everything(*own)), None))?;
                }
                _ => {}
            }
        }
        Ok(())
    })?;
    // The kernel has accepted the addresses, so no other container on the parent has them.
    add_to_host(ipvlan).or_else(|error| remove(ipvlan).and(Err(error)))
}

fn add_to_host(ipvlan: &Ipvlan) -> Result<()> {
    let netlink = Netlink::open()?;
    let loopback = index(&netlink, LOOPBACK)?;
    for family in ipvlan.families.iter().filter(|_| ipvlan.is_routed) {
        for (address, _) in &family.addresses {
            // A killed monitor may have left the routes.
            routes::remove_host_routes(&netlink, loopback, *address, family.table)?;
            routes::add_host_routes(&netlink, loopback, *address, family.table)?;
            routes::answer(&netlink, &ipvlan.parent, *address, "IPVLAN in L3S mode")?;
        }
    }
    Ok(())
}

/// Adds the routes and answers that the host has lost.
pub(crate) fn restore(netlink: &Netlink, ipvlan: &Ipvlan) -> Result<()> {
    let loopback = index(netlink, LOOPBACK)?;
    for family in ipvlan.families.iter().filter(|_| ipvlan.is_routed) {
        for (address, _) in &family.addresses {
            routes::restore_host_routes(netlink, loopback, *address, family.table)?;
            routes::answer(netlink, &ipvlan.parent, *address, "IPVLAN in L3S mode")?;
        }
    }
    Ok(())
}

/// Removes the settings of the host. Everything else disappears with the interface.
pub(crate) fn remove(ipvlan: &Ipvlan) -> Result<()> {
    let netlink = Netlink::open()?;
    let loopback = index(&netlink, LOOPBACK)?;
    for family in ipvlan.families.iter().filter(|_| ipvlan.is_routed) {
        for (address, _) in &family.addresses {
            routes::remove_host_routes(&netlink, loopback, *address, family.table)?;
            routes::stop_answering(&netlink, &ipvlan.parent, *address)?;
        }
    }
    Ok(())
}
