//! Network interfaces of the host that a container uses alone.

use std::env;
use std::fs::File;
use std::io::{Error, ErrorKind, Result};
use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd};
use std::path::Path;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{LinkAttribute, LinkFlags, LinkMessage};
use rustix::net::netdevice::name_to_index;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde::{Deserialize, Serialize};

use crate::devices::Nic;
use crate::interfaces::{Interface, interfaces};
use crate::netlink::{Netlink, name_of};
use crate::nics::{index, parse_hwaddr};
use crate::records::{self, Running};

/// The network namespace of this process.
const OWN: &str = "/proc/self/ns/net";

/// The settings of an interface.
#[derive(Clone, Serialize, Deserialize)]
struct Settings {
    hwaddr: Option<String>,
    mtu: Option<u32>,
    up: bool,
}

/// An interface in a container, with its settings on the host.
#[derive(Serialize, Deserialize)]
struct Taken {
    /// Its number in the container, which can rename it.
    index: u32,
    settings: Settings,
}

/// Moves an interface of the host into a container, and records its settings.
pub(crate) fn add(directory: &Path, running: &Running, nic: &Nic, parent: &str) -> Result<()> {
    let container = File::open(format!("/proc/{}/ns/net", running.init))?;
    let netlink = Netlink::open()?;
    let index = index(&netlink, parent)?;
    let present = interfaces()?.into_iter().find(|interface| interface.name == parent);
    let Interface { hwaddr, mtu, up, addresses, .. } = present.ok_or(ErrorKind::NotFound)?;
    if let Some((address, _)) = addresses.iter().find(|(address, _)| !is_link_local(address)) {
        let text = format!("The host uses parent device \"{parent}\" with address {address}");
        return Err(Error::new(ErrorKind::AddrInUse, text));
    }
    for attribute in netlink.link(index)?.attributes {
        let LinkAttribute::Controller(controller) = attribute else { continue };
        let controller = netlink.link(controller)?;
        let controller = name_of(&controller);
        let text =
            format!("The host uses parent device \"{parent}\" as a port of \"{controller}\"");
        return Err(Error::new(ErrorKind::AddrInUse, text));
    }
    let settings = Settings { hwaddr: Some(hwaddr), mtu: Some(mtu), up };
    let wanted = Settings { hwaddr: nic.hwaddr.clone(), mtu: nic.mtu, up: true };
    match transfer(index, &nic.name, &container, &wanted) {
        Ok(index) => records::write(directory, &record(parent), &Taken { index, settings }),
        Err(error) => configure(&netlink, index, &settings).and(Err(error)),
    }
}

fn is_link_local(address: &IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    }
}

/// Returns an interface of a container to the host.
pub(crate) fn remove(directory: &Path, container: &File, parent: &str) -> Result<()> {
    let taken = records::read::<Taken>(directory, &record(parent));
    let Some(Taken { index, settings }) = taken else { return Ok(()) };
    let host = File::open(OWN)?;
    within(container, || transfer(index, parent, &host, &settings))?;
    std::fs::remove_file(directory.join(record(parent)))
}

/// Returns the network namespace of a container that has ended, in the hook of its monitor. It exists until the hook ends.
#[allow(clippy::disallowed_methods, reason = "liblxc passes data to hooks in the environment")]
pub(crate) fn ended_namespace() -> Result<File> {
    File::open(env::var_os("LXC_NET_NS").ok_or(ErrorKind::NotFound)?)
}

/// Returns the name of the record with the settings that an interface has on the host.
fn record(parent: &str) -> String {
    format!("physical-{parent}")
}

/// Moves an interface from this network namespace to another one, where it has this name and these settings. Returns its
/// number there.
fn transfer(index: u32, name: &str, target: &File, settings: &Settings) -> Result<u32> {
    let find = || Ok(name_to_index(&Netlink::open()?, name)?);
    if within(target, find).is_ok() {
        let text = format!("An interface \"{name}\" already exists");
        return Err(Error::new(ErrorKind::AlreadyExists, text));
    }
    let netlink = Netlink::open()?;
    // Invalid settings must be rejected before it is gone.
    configure(&netlink, index, &Settings { up: false, ..settings.clone() })?;
    let place = LinkAttribute::NetNsFd(target.as_raw_fd());
    change(&netlink, index, false, vec![place, LinkAttribute::IfName(name.to_owned())])?;
    within(target, || {
        let index = find()?;
        change(&Netlink::open()?, index, settings.up, Vec::new())?;
        Ok(index)
    })
}

fn configure(netlink: &Netlink, index: u32, settings: &Settings) -> Result<()> {
    let hwaddr = settings.hwaddr.as_deref().filter(|hwaddr| !hwaddr.is_empty());
    let hwaddr = hwaddr.map(parse_hwaddr).transpose()?.map(LinkAttribute::Address);
    let mtu = settings.mtu.map(LinkAttribute::Mtu);
    // Many interfaces have to be down when their address changes.
    change(netlink, index, false, Vec::new())?;
    change(netlink, index, settings.up, hwaddr.into_iter().chain(mtu).collect())
}

fn change(netlink: &Netlink, index: u32, up: bool, attributes: Vec<LinkAttribute>) -> Result<()> {
    let mut link = LinkMessage::default();
    link.header.index = index;
    link.header.change_mask = LinkFlags::Up;
    if up {
        link.header.flags = LinkFlags::Up;
    }
    link.attributes = attributes;
    netlink.change(RouteNetlinkMessage::SetLink(link))
}

/// Runs `work` in another network namespace, and returns to this one.
pub(crate) fn within<T>(namespace: &File, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let own = File::open(OWN)?;
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
    let done = work();
    move_into_link_name_space(own.as_fd(), Some(LinkNameSpaceType::Network))?;
    done
}
