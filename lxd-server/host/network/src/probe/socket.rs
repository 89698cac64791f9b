//! Raw sockets for test packets. They receive copies of packets that have passed the firewall, so they need no free port.
#![allow(unsafe_code, reason = "rustix has neither filters of sockets nor link-layer addresses")]

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::libc;
use rustix::net::{AddressFamily, Protocol, RecvFlags, SocketFlags, SocketType};
use rustix::net::{ipproto, recv, socket_with, sockopt};

/// The EtherType that IEEE 802 reserves for local experiments.
const ETHER_TYPE: u16 = 0x88b5;
/// A multicast address that bridges do not forward, so that no instance receives the packets.
const NEAREST_BRIDGE: [u8; 6] = [0x01, 0x80, 0xc2, 0, 0, 0x0e];
/// The limit of the queues. The packets of 50 members in 200 networks take about as much.
const QUEUE_BYTES: usize = 32 << 20;
/// The number of bytes that are read of each packet. Its label may include the name of a project.
const START_BYTES: usize = 512;
/// Instructions of classic BPF, from `linux/filter.h`.
const LOAD_WORD: u16 = 0x20;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;

/// The kind of packets that a socket receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Layer {
    Ethernet,
    Udp4,
    Udp6,
}

/// A socket that never blocks.
pub(super) struct RawSocket {
    descriptor: OwnedFd,
    /// The bytes before the payload of a received packet.
    header_bytes: u8,
}

impl RawSocket {
    /// Opens a socket for the packets whose payload has the number `id` at an offset.
    pub(super) fn open(layer: Layer, offset: u8, id: u32) -> io::Result<Self> {
        let open = |family, protocol, header_bytes| {
            let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
            socket_with(family, SocketType::RAW, flags, protocol)
                .map(|descriptor| Self { descriptor, header_bytes })
        };
        let frames = std::num::NonZeroU32::new(ETHER_TYPE.to_be().into()).map(Protocol::from_raw);
        let socket = match layer {
            Layer::Ethernet => open(AddressFamily::PACKET, frames, 14)?,
            Layer::Udp4 => open(AddressFamily::INET, Some(ipproto::UDP), 28)?,
            // The kernel removes the header of IPv6.
            Layer::Udp6 => open(AddressFamily::INET6, Some(ipproto::UDP), 8)?,
        };

        socket.filter(socket.header_bytes + offset, id)?;
        // A daemon in a container may not exceed the limits of its host.
        sockopt::set_socket_recv_buffer_size_force(&socket.descriptor, QUEUE_BYTES)
            .or_else(|_| sockopt::set_socket_recv_buffer_size(&socket.descriptor, QUEUE_BYTES))?;
        sockopt::set_socket_send_buffer_size_force(&socket.descriptor, QUEUE_BYTES)
            .or_else(|_| sockopt::set_socket_send_buffer_size(&socket.descriptor, QUEUE_BYTES))?;
        Ok(socket)
    }

    /// Returns the start of the next payload in the queue.
    pub(super) fn receive(&self) -> Option<Vec<u8>> {
        let mut packet = [0; START_BYTES];
        recv(&self.descriptor, &mut packet[..], RecvFlags::empty()).ok()?;
        Some(packet[usize::from(self.header_bytes)..].to_vec())
    }

    /// Sends a frame from a MAC address on the interface with an index. The socket must be for [`Layer::Ethernet`].
    pub(super) fn send_frame(
        &self,
        interface: u32,
        source: &[u8],
        payload: &[u8],
    ) -> io::Result<()> {
        let frame = [&NEAREST_BRIDGE[..], source, &ETHER_TYPE.to_be_bytes(), payload].concat();
        let address = libc::sockaddr_ll {
            sll_family: AddressFamily::PACKET.as_raw(),
            sll_protocol: ETHER_TYPE.to_be(),
            sll_ifindex: interface.cast_signed(),
            sll_hatype: 0,
            sll_pkttype: 0,
            sll_halen: 0,
            sll_addr: [0; 8],
        };

        // SAFETY: Both pointers are valid for their lengths during the call.
        let sent = unsafe {
            libc::sendto(
                self.descriptor.as_raw_fd(),
                frame.as_ptr().cast(),
                frame.len(),
                0,
                (&raw const address).cast(),
                length(&address),
            )
        };
        if sent < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
    }

    /// Lets the kernel discard all other packets, which would fill the queue on a busy host.
    fn filter(&self, offset: u8, id: u32) -> io::Result<()> {
        let mut instructions = [
            libc::sock_filter { code: LOAD_WORD, jt: 0, jf: 0, k: offset.into() },
            libc::sock_filter { code: JUMP_IF_EQUAL, jt: 0, jf: 1, k: id },
            libc::sock_filter { code: RETURN, jt: 0, jf: 0, k: u32::MAX },
            libc::sock_filter { code: RETURN, jt: 0, jf: 0, k: 0 },
        ];
        let program = libc::sock_fprog { len: 4, filter: instructions.as_mut_ptr() };

        // SAFETY: The program has four instructions, which the kernel copies during the call.
        let code = unsafe {
            libc::setsockopt(
                self.descriptor.as_raw_fd(),
                libc::SOL_SOCKET,
                libc::SO_ATTACH_FILTER,
                (&raw const program).cast(),
                length(&program),
            )
        };
        if code < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
    }
}

fn length<T>(value: &T) -> libc::socklen_t {
    size_of_val(value).try_into().expect("the structures of sockets are small")
}
