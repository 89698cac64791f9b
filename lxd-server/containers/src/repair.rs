//! Restores the host's side of the interfaces of a running container after another program has changed it.
//!
//! An intact interface is left untouched, because each change of the host causes another repair.

use std::fs::{self, File};
use std::io::{Error, Result};
use std::path::Path;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{LinkAttribute, LinkFlags, LinkMessage};
use rustix::fs::{FlockOperation, flock};

use crate::container::Container;
use crate::devices::{Device, Link, Nic};
use crate::netlink::Netlink;
use crate::nics::{host_mtu, index, interface_index, set_options, set_up};
use crate::{bridge_vlans, ipvlan, routes, vlans};

impl Container {
    /// Restores the links, addresses and routes that the host has for the container, if it is running.
    ///
    /// # Errors
    /// [`std::io::ErrorKind::WouldBlock`] while its devices change. Otherwise, the first interface that
    /// cannot be repaired.
    pub fn repair_interfaces(&self) -> Result<()> {
        // An ended container has released its addresses, which another one may have by now.
        let has_ended = || self.running().is_none_or(|running| running.has_ended());
        if has_ended() {
            return Ok(());
        }

        let directory = File::open(self.directory())?;
        flock(&directory, FlockOperation::NonBlockingLockExclusive)?;

        let mut repaired = Ok(());
        for (name, device) in self.devices() {
            let Device::Nic(nic) = device else { continue };
            let done = repair(&vlans::resolve(self.directory(), &nic));
            let named = |error| Error::other(format!("Device \"{name}\": {error}"));
            repaired = repaired.and(done.map_err(named));
        }
        if repaired.is_err() && has_ended() { Ok(()) } else { repaired }
    }
}

/// Adds an interface to its bridge again if it has left it, for example because the bridge was deleted and created again.
pub(crate) fn reconnect(nic: &Nic) -> Result<()> {
    let Link::Bridge { name, isolated, vlans } = &nic.link else { return Ok(()) };
    let netlink = Netlink::open()?;
    let (Ok(port), Ok(bridge)) = (index(&netlink, &nic.host_name), index(&netlink, name)) else {
        return Ok(());
    };
    if attribute(nic, "master/ifindex") == Some(bridge) {
        return Ok(());
    }

    let mut link = LinkMessage::default();
    link.header.index = port;
    if vlans.is_some() {
        // A new port is in the default VLAN, so it stays down until it has its own.
        link.header.change_mask = LinkFlags::Up;
    }
    link.attributes.push(LinkAttribute::Controller(bridge));
    netlink.change(RouteNetlinkMessage::SetLink(link))?;

    set_options(&netlink, &nic.host_name, *isolated)?;
    bring_up(&netlink, nic)?;
    routes::restore_subnets(&netlink, nic)
}

fn repair(nic: &Nic) -> Result<()> {
    let netlink = Netlink::open()?;
    if let Link::Ipvlan(link) = &nic.link {
        return ipvlan::restore(&netlink, link);
    }
    let Some(name) = nic.host_end() else { return Ok(()) };
    let Some(end) = interface_index(name)? else {
        return Err(Error::other(format!(
            "The interface \"{name}\" was deleted; restart the instance"
        )));
    };

    reconnect(nic)?;
    if !netlink.link(end)?.header.flags.contains(LinkFlags::Up) {
        bring_up(&netlink, nic)?;
    }
    if attribute(nic, "mtu").is_some_and(|mtu| mtu < host_mtu(nic)) {
        let mut link = LinkMessage::default();
        link.header.index = end;
        link.attributes.push(LinkAttribute::Mtu(host_mtu(nic)));
        netlink.change(RouteNetlinkMessage::SetLink(link))?;
    }

    match &nic.link {
        Link::Bridge { isolated: true, .. } if attribute(nic, "brport/isolated") == Some(0) => {
            set_options(&netlink, name, true)?;
        }
        Link::Routed { parent, families } => {
            routes::restore(&netlink, nic, parent.as_deref(), families)?;
        }
        _ => {}
    }
    routes::restore_subnets(&netlink, nic)
}

/// Brings the host's end up, after giving it its VLANs.
fn bring_up(netlink: &Netlink, nic: &Nic) -> Result<()> {
    if let Link::Bridge { name, vlans: Some(vlans), .. } = &nic.link {
        bridge_vlans::set(netlink, name, &nic.host_name, vlans)?;
    }
    set_up(netlink, &nic.host_name)
}

/// Reads a number about the host's end from sysfs.
fn attribute(nic: &Nic, name: &str) -> Option<u32> {
    let path = Path::new("/sys/class/net").join(&nic.host_name).join(name);
    fs::read_to_string(path).ok()?.trim().parse().ok()
}
