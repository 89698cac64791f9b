//! Notices changes of the host's interfaces, addresses, routes, forwarding entries and firewall rules. Networks only need
//! a check after such a change.

use std::io::{self, ErrorKind};

use rtnetlink::sys::{Socket, SocketAddr, protocols::NETLINK_ROUTE};

use super::ruleset;

/// The notifications of links, neighbours, and the addresses and routes of IPv4 and IPv6, from `linux/rtnetlink.h`.
const GROUPS: u32 = 0x1 | 0x4 | 0x10 | 0x40 | 0x100 | 0x400;
/// The types of the messages about neighbours and forwarding entries.
const NEIGHBOUR_MESSAGES: [u16; 3] = [28, 29, 30];
const FAMILY_BRIDGE: u8 = 7;
const STATE_PERMANENT: u16 = 0x80;

/// The start of a notification, up to the state of a neighbour. The kernel discards the rest.
type Notification = [u8; 26];

/// A counter of the changes on this host, including those of the daemon.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// The socket in which the kernel queues notifications. Without one, everything counts as changed.
    socket: Option<Socket>,
    generation: Option<u32>,
    count: u64,
}

impl Watch {
    /// Returns a number that has grown if interfaces, addresses, routes or forwarding entries have changed.
    pub(super) fn interfaces(&mut self) -> u64 {
        if self.socket.as_ref().is_none_or(has_changes) {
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
}

fn subscribe() -> io::Result<Socket> {
    let mut socket = Socket::new(NETLINK_ROUTE)?;
    socket.set_non_blocking(true)?;
    socket.bind(&SocketAddr::new(0, GROUPS))?;
    Ok(socket)
}

fn has_changes(socket: &Socket) -> bool {
    loop {
        let mut notification = Notification::default();
        match socket.recv(&mut notification.as_mut_slice(), 0) {
            Ok(_) if is_learned(&notification) => {}
            Ok(_) => return true,
            // Other errors report lost notifications.
            Err(error) => return error.kind() != ErrorKind::WouldBlock,
        }
    }
}

/// Returns whether a notification is about a neighbour or a location that the kernel has learned from traffic.
fn is_learned(notification: &Notification) -> bool {
    let number = |at: usize| u16::from_ne_bytes([notification[at], notification[at + 1]]);
    let kind = number(4);
    let family = notification[16];
    let state = number(24);
    NEIGHBOUR_MESSAGES.contains(&kind) && (family != FAMILY_BRIDGE || state & STATE_PERMANENT == 0)
}
