//! Notices changes of the host's interfaces, addresses, routes, forwarding and firewall rules. Networks and the interfaces
//! of instances only need a check after such a change.

use std::io::{self, ErrorKind};

use rtnetlink::sys::{Socket, SocketAddr, protocols::NETLINK_ROUTE};
use rustix::net::netdevice::index_to_name;

use super::is_generated_host_name;
use super::notification::Notification;
use super::ruleset;

/// The notifications of links, neighbours, and the addresses, routes and settings of IPv4 and IPv6, from
/// `linux/rtnetlink.h`.
const GROUPS: u32 = 0x1 | 0x4 | 0x10 | 0x40 | 0x100 | 0x400 | 0x80_0000 | 0x100_0000;
/// Number of bytes that are read of a notification. They include the needed attributes, and the kernel discards the rest.
const NOTIFICATION_BYTES: usize = 1024;

/// A counter of the changes on this host, including those of the daemon.
#[derive(Debug, Default)]
pub struct Watch {
    /// Whether changes of the interfaces of instances count.
    has_instances: bool,
    /// The socket in which the kernel queues notifications. Without one, everything counts as changed.
    socket: Option<Socket>,
    generation: Option<u32>,
    count: u64,
}

impl Watch {
    /// Returns a counter that includes the interfaces of instances.
    pub fn with_instances() -> Self {
        Self { has_instances: true, ..Self::default() }
    }

    /// Returns a number that has grown if interfaces, addresses, routes, forwarding or its entries have changed.
    pub fn interfaces(&mut self) -> u64 {
        if self.socket.as_ref().is_none_or(|socket| self.has_changes(socket)) {
            // A new socket is cheaper than reading the remaining notifications.
            self.socket = subscribe().ok();
            self.count += 1;
        }
        self.count
    }

    /// Like [`Self::interfaces`], and also for the firewall rules. This loads the kernel's module for nftables.
    pub(super) fn all(&mut self) -> u64 {
        let generation = ruleset::generation();
        if generation.is_none() || generation != self.generation {
            self.generation = generation;
            self.count += 1;
        }
        self.interfaces()
    }

    fn has_changes(&self, socket: &Socket) -> bool {
        let is_ignored = |notification: &Notification<'_>| {
            is_harmless(notification)
                || !self.has_instances && is_about_instance(socket, notification)
        };

        loop {
            let mut bytes = [0; NOTIFICATION_BYTES];
            match socket.recv(&mut bytes.as_mut_slice(), 0) {
                Ok(length) if is_ignored(&Notification(&bytes[..length])) => {}
                Ok(_) => return true,
                // Other errors report lost notifications.
                Err(error) => return error.kind() != ErrorKind::WouldBlock,
            }
        }
    }
}

fn subscribe() -> io::Result<Socket> {
    let mut socket = Socket::new(NETLINK_ROUTE)?;
    socket.set_non_blocking(true)?;
    socket.bind(&SocketAddr::new(0, GROUPS))?;
    Ok(socket)
}

/// Returns whether a notification comes from traffic, a lease or a new port, none of which damages a setting.
fn is_harmless(notification: &Notification<'_>) -> bool {
    notification.is_learned()
        || notification.is_change_of_offloads()
        || notification.is_about_floating_address()
}

/// Returns whether a notification is about the interface of an instance. A deleted interface has no name, so it is not.
fn is_about_instance(socket: &Socket, notification: &Notification<'_>) -> bool {
    let name = notification.interface().and_then(|index| index_to_name(socket, index).ok());
    name.is_some_and(|name| is_generated_host_name(&name))
}
