//! Checksum offload of interfaces on Open vSwitch.
#![allow(unsafe_code, reason = "only an ioctl changes offloads without a second netlink protocol")]

use std::io::{Error, ErrorKind, Result};
use std::os::fd::{AsFd, AsRawFd};

use crate::netlink::Netlink;
use crate::nics::has_interface;

/// The interface that Open vSwitch creates for its userspace datapath.
const USERSPACE_DATAPATH: &str = "ovs-netdev";
/// The command `ETHTOOL_STXCSUM`.
const SET_TRANSMIT_CHECKSUM: u32 = 0x17;

/// The kernel's `struct ethtool_value`.
#[repr(C)]
struct Setting {
    command: u32,
    value: u32,
}

/// Returns whether the host switches packets in userspace, where offloaded checksums are never completed.
pub(crate) fn is_broken() -> Result<bool> {
    has_interface(USERSPACE_DATAPATH)
}

/// Makes the kernel compute the checksums of packets that an interface of the host sends.
pub fn disable_checksum_offload(name: &str) -> Result<()> {
    disable(&Netlink::open()?, name)
}

/// Makes the kernel compute the checksums of packets that an interface in the socket's network namespace sends.
pub(crate) fn disable(netlink: &Netlink, name: &str) -> Result<()> {
    let ifr_name = c_name(name)?;
    let mut setting = Setting { command: SET_TRANSMIT_CHECKSUM, value: 0 };
    let ifr_ifru = libc::__c_anonymous_ifr_ifru { ifru_data: (&raw mut setting).cast() };
    let mut request = libc::ifreq { ifr_name, ifr_ifru };
    // SAFETY: the name ends with NUL, and the request and the setting outlive the call.
    match unsafe { libc::ioctl(netlink.as_fd().as_raw_fd(), libc::SIOCETHTOOL, &raw mut request) } {
        0 => Ok(()),
        _ => Err(Error::last_os_error()),
    }
}

/// Returns the name of an interface for an ioctl.
pub(crate) fn c_name(name: &str) -> Result<[libc::c_char; libc::IFNAMSIZ]> {
    let mut ifr_name = [0; libc::IFNAMSIZ];
    if name.len() >= ifr_name.len() {
        return Err(ErrorKind::InvalidInput.into());
    }
    for (target, byte) in ifr_name.iter_mut().zip(name.bytes()) {
        *target = libc::c_char::from_ne_bytes([byte]);
    }
    Ok(ifr_name)
}
