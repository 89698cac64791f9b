//! Addresses and routes of interfaces whose packets the host routes.

use std::fs;
use std::io::{Error, ErrorKind, Result};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use netlink_packet_route::address::{AddressAttribute, AddressHeaderFlags, AddressMessage};
use netlink_packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
};
use netlink_packet_route::route::{
    RouteAttribute, RouteFlags, RouteHeader, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use rustix::io::Errno;
use rustix::thread::ThreadNameSpaceType as Namespaces;

use crate::devices::{Link, Nic, Routes};
use crate::netlink::Netlink;
use crate::nics::index;
use crate::plug::inside;
use crate::records::Running;
use crate::vlans;

/// Adds the routes of the host to the subnets of an interface. Fails if the host has other routes to them.
pub(crate) fn add_subnets(nic: &Nic) -> Result<()> {
    let netlink = Netlink::open()?;
    for subnet in &nic.routes {
        let link = index(&netlink, outgoing(nic))?;
        // A killed monitor may have left it.
        remove_subnet(&netlink, link, *subnet)?;
        netlink.create(route(link, Some(*subnet), None))?;
    }
    Ok(())
}

/// Adds those routes to the subnets of an interface that the host has lost.
pub(crate) fn restore_subnets(netlink: &Netlink, nic: &Nic) -> Result<()> {
    for subnet in &nic.routes {
        let link = index(netlink, outgoing(nic))?;
        create_missing(netlink, route(link, Some(*subnet), None))?;
    }
    Ok(())
}

/// Removes the routes of the host to the subnets of an interface, unless they disappear with it.
pub(crate) fn remove_subnets(nic: &Nic) -> Result<()> {
    let Link::Bridge { name, .. } = &nic.link else { return Ok(()) };
    let netlink = Netlink::open()?;
    let Ok(link) = index(&netlink, name) else { return Ok(()) };
    nic.routes.iter().try_for_each(|subnet| remove_subnet(&netlink, link, *subnet))
}

fn remove_subnet(netlink: &Netlink, link: u32, subnet: (IpAddr, u8)) -> Result<()> {
    remove_route(netlink, route(link, Some(subnet), None))
}

fn remove_route(netlink: &Netlink, route: RouteNetlinkMessage) -> Result<()> {
    match route {
        RouteNetlinkMessage::NewRoute(route) => {
            ignore_missing(netlink.change(RouteNetlinkMessage::DelRoute(route)))
        }
        _ => Ok(()),
    }
}

/// Returns the interface through which the host reaches the container.
fn outgoing(nic: &Nic) -> &str {
    match &nic.link {
        Link::Bridge { name, .. } => name,
        _ => &nic.host_name,
    }
}

pub(crate) fn ignore_missing(done: Result<()>) -> Result<()> {
    // The kernel has its own error for routes.
    let is_missing = |error: &Error| {
        error.kind() == ErrorKind::NotFound
            || error.raw_os_error() == Some(Errno::SRCH.raw_os_error())
    };
    match done {
        Err(error) if !is_missing(&error) => Err(error),
        _ => Ok(()),
    }
}

fn create_missing(netlink: &Netlink, request: RouteNetlinkMessage) -> Result<()> {
    match netlink.create(request) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        created => created,
    }
}

/// Configures both ends of a new pair of interfaces.
pub(crate) fn add(
    running: &Running,
    nic: &Nic,
    parent: Option<&str>,
    families: &[Routes],
) -> Result<()> {
    let netlink = Netlink::open()?;
    let link = index(&netlink, &nic.host_name)?;
    for Routes { addresses, host, table, .. } in families {
        set(family_name(*host), &nic.host_name, "forwarding", "1")?;
        let (ip, length) = alone(*host);
        netlink.create(address(link, ip, length))?;
        for address in addresses {
            add_host_routes(&netlink, link, *address, *table)?;
            if let Some(parent) = parent {
                answer(&netlink, parent, *address, "Routed mode")?;
            }
        }
    }
    inside(running, Namespaces::NETWORK, || {
        let netlink = Netlink::open()?;
        let link = index(&netlink, &nic.name)?;
        for Routes { addresses, host, is_gateway, .. } in families {
            for own in addresses {
                let (ip, length) = alone(*own);
                netlink.create(address(link, ip, length))?;
            }
            if *is_gateway {
                netlink.replace(route(link, None, Some(*host)))?;
            }
        }
        Ok(())
    })
}

/// Adds those settings of [`add`] that the host has lost.
pub(crate) fn restore(
    netlink: &Netlink,
    nic: &Nic,
    parent: Option<&str>,
    families: &[Routes],
) -> Result<()> {
    let link = index(netlink, &nic.host_name)?;
    for Routes { addresses, host, table, .. } in families {
        set(family_name(*host), &nic.host_name, "forwarding", "1")?;
        let (ip, length) = alone(*host);
        create_missing(netlink, address(link, ip, length))?;

        for address in addresses {
            restore_host_routes(netlink, link, *address, *table)?;
            if let Some(parent) = parent {
                answer(netlink, parent, *address, "Routed mode")?;
            }
        }
    }
    Ok(())
}

/// Stops answering for addresses at the parent interface. Everything else disappears with the pair of interfaces.
pub(crate) fn remove(parent: &str, families: &[Routes]) -> Result<()> {
    let netlink = Netlink::open()?;
    let mut addresses = families.iter().flat_map(|family| &family.addresses);
    addresses.try_for_each(|address| stop_answering(&netlink, parent, *address))
}

/// Routes an address to an interface of the host, in the main table and in `table`.
pub(crate) fn add_host_routes(
    netlink: &Netlink,
    link: u32,
    address: IpAddr,
    table: Option<u32>,
) -> Result<()> {
    host_routes(link, address, table).try_for_each(|route| netlink.create(route))
}

/// Like [`add_host_routes`], but accepts existing routes.
pub(crate) fn restore_host_routes(
    netlink: &Netlink,
    link: u32,
    address: IpAddr,
    table: Option<u32>,
) -> Result<()> {
    host_routes(link, address, table).try_for_each(|route| create_missing(netlink, route))
}

pub(crate) fn remove_host_routes(
    netlink: &Netlink,
    link: u32,
    address: IpAddr,
    table: Option<u32>,
) -> Result<()> {
    host_routes(link, address, table).try_for_each(|route| remove_route(netlink, route))
}

/// Makes the host answer for an address at an interface. `mode` is the subject of the error if it does not forward.
pub(crate) fn answer(netlink: &Netlink, parent: &str, address: IpAddr, mode: &str) -> Result<()> {
    let link = index(netlink, parent)?;
    let family = family_name(address);
    if vlans::is_own(parent) {
        set(family, parent, "forwarding", "1")?;
        if address.is_ipv6() {
            set(family, parent, "accept_ra", "0")?;
            set(family, parent, "disable_ipv6", "0")?;
        }
    }
    if fs::read_to_string(setting(family, parent, "forwarding"))?.trim() != "1" {
        let text = format!("{mode} requires sysctl net.{family}.conf.{parent}.forwarding=1");
        return Err(Error::new(ErrorKind::Unsupported, text));
    }
    if address.is_ipv6() {
        set(family, parent, "proxy_ndp", "1")?;
    }
    netlink.replace(RouteNetlinkMessage::NewNeighbour(proxied(link, address)))
}

pub(crate) fn stop_answering(netlink: &Netlink, parent: &str, address: IpAddr) -> Result<()> {
    let Ok(parent) = index(netlink, parent) else { return Ok(()) };
    ignore_missing(netlink.change(RouteNetlinkMessage::DelNeighbour(proxied(parent, address))))
}

fn host_routes(
    link: u32,
    address: IpAddr,
    table: Option<u32>,
) -> impl Iterator<Item = RouteNetlinkMessage> {
    let main = u32::from(RouteHeader::RT_TABLE_MAIN);
    // The kernel takes table 0 for the main one.
    let other = table.filter(|table| ![0, main].contains(table));
    [main].into_iter().chain(other).map(move |table| {
        let mut route = route(link, Some(alone(address)), None);
        if let RouteNetlinkMessage::NewRoute(route) = &mut route {
            route.attributes.push(RouteAttribute::Table(table));
        }
        route
    })
}

/// Returns a request for an address with the length of its prefix.
pub(crate) fn address(link: u32, address: IpAddr, length: u8) -> RouteNetlinkMessage {
    let mut message = AddressMessage::default();
    message.header.family = family(&address);
    message.header.prefix_len = length;
    message.header.index = link;
    // The address is fixed, so it is usable at once.
    message.header.flags = AddressHeaderFlags::Nodad;
    let attributes = [AddressAttribute::Address(address), AddressAttribute::Local(address)];
    message.attributes.extend(attributes);
    RouteNetlinkMessage::NewAddress(message)
}

/// Returns a route to a subnet, or the default route.
pub(crate) fn route(
    link: u32,
    to: Option<(IpAddr, u8)>,
    gateway: Option<IpAddr>,
) -> RouteNetlinkMessage {
    let mut message = RouteMessage::default();
    let header = &mut message.header;
    header.table = RouteHeader::RT_TABLE_MAIN;
    // The static routes of a bridge belong to its network.
    header.protocol = RouteProtocol::Boot;
    header.kind = RouteType::Unicast;
    header.scope = if gateway.is_some() { RouteScope::Universe } else { RouteScope::Link };
    // The gateway is in no subnet of the interface.
    header.flags = if gateway.is_some() { RouteFlags::Onlink } else { RouteFlags::empty() };
    let address = to.map(|(address, _)| address);
    header.address_family = address.or(gateway).as_ref().map_or(AddressFamily::Unspec, family);
    header.destination_prefix_length = to.map_or(0, |(_, length)| length);
    message.attributes.push(RouteAttribute::Oif(link));
    message.attributes.extend(address.map(|to| RouteAttribute::Destination(to.into())));
    let gateway = gateway.map(|gateway| RouteAttribute::Gateway(gateway.into()));
    message.attributes.extend(gateway);
    RouteNetlinkMessage::NewRoute(message)
}

/// Returns an address for which the host answers at an interface.
fn proxied(link: u32, address: IpAddr) -> NeighbourMessage {
    let mut message = NeighbourMessage::default();
    message.header.family = family(&address);
    message.header.ifindex = link;
    message.header.state = NeighbourState::Permanent;
    message.header.flags = NeighbourFlags::Proxy;
    let address = match address {
        IpAddr::V4(address) => NeighbourAddress::Inet(address),
        IpAddr::V6(address) => NeighbourAddress::Inet6(address),
    };
    message.attributes.push(NeighbourAttribute::Destination(address));
    message
}

fn family(address: &IpAddr) -> AddressFamily {
    if address.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 }
}

fn family_name(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "ipv4" } else { "ipv6" }
}

/// Returns the subnet that only contains an address.
fn alone(address: IpAddr) -> (IpAddr, u8) {
    (address, if address.is_ipv4() { 32 } else { 128 })
}

/// Returns the subnet that contains all addresses with the same version of IP.
pub(crate) fn everything(address: IpAddr) -> (IpAddr, u8) {
    match address {
        IpAddr::V4(_) => (Ipv4Addr::UNSPECIFIED.into(), 0),
        IpAddr::V6(_) => (Ipv6Addr::UNSPECIFIED.into(), 0),
    }
}

/// Changes a kernel parameter of an interface, unless it has this value.
pub(crate) fn set(family: &str, interface: &str, name: &str, value: &str) -> Result<()> {
    let path = setting(family, interface, name);
    if fs::read_to_string(&path)?.trim() == value { Ok(()) } else { fs::write(path, value) }
}

fn setting(family: &str, interface: &str, name: &str) -> String {
    format!("/proc/sys/net/{family}/conf/{interface}/{name}")
}
