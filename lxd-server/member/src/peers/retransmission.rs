//! Retransmission of lost packets between replicas. With the usual backoff, a bad network would silence a member for longer
//! than the others wait.
#![allow(unsafe_code, reason = "rustix lacks the options of Linux 6.15")]

use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use nix::libc::{self, c_int};
use rustix::net::sockopt::{set_tcp_thin_linear_timeouts, set_tcp_user_timeout};

/// Options of sockets, from `linux/tcp.h`.
const TCP_RTO_MAX_MS: c_int = 44;
const TCP_RTO_MIN_US: c_int = 45;
/// The shortest pause before a retransmission. The kernel demands two ticks of its clock, and its default is 200 ms.
const PAUSE_MIN_US: c_int = 20_000;
/// The longest pause. The kernel accepts no lower value, and its default is two minutes.
const PAUSE_MAX_MS: c_int = 1_000;
/// Time after which unacknowledged data ends a connection. The kernel would otherwise derive 15 s from the pauses.
const ABORT_MS: u32 = 60_000;

/// Limits the pauses between retransmissions, which otherwise double with each lost packet.
///
/// Before Linux 6.15 this only works while fewer than four packets are unacknowledged.
pub(super) fn retransmit_quickly(socket: &impl AsFd) {
    // The connection also works without each of these options.
    let _ = set_tcp_thin_linear_timeouts(socket, true);
    let _ = set_tcp_user_timeout(socket, ABORT_MS);
    let _ = set_option(socket.as_fd(), TCP_RTO_MIN_US, PAUSE_MIN_US);
    let _ = set_option(socket.as_fd(), TCP_RTO_MAX_MS, PAUSE_MAX_MS);
}

fn set_option(socket: BorrowedFd<'_>, option: c_int, value: c_int) -> nix::Result<()> {
    let pointer = (&raw const value).cast();
    // SAFETY: The socket is open, and the pointer refers to an integer of the given length.
    let result = unsafe {
        libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, option, pointer, c_int::BITS / 8)
    };
    nix::Error::result(result).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::net::{AddressFamily, SocketType, socket};

    #[test]
    fn a_kernel_that_has_the_options_accepts_the_pauses() {
        let socket = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
        // This parameter came with the same release of Linux.
        let has_options = std::path::Path::new("/proc/sys/net/ipv4/tcp_rto_max_ms").exists();
        let expected = if has_options { Ok(()) } else { Err(nix::Error::ENOPROTOOPT) };

        assert_eq!(set_option(socket.as_fd(), TCP_RTO_MIN_US, PAUSE_MIN_US), expected);
        assert_eq!(set_option(socket.as_fd(), TCP_RTO_MAX_MS, PAUSE_MAX_MS), expected);
    }
}
