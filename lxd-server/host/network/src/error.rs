//! The errors of networks on a host.

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use ipnet::{IpNet, Ipv4Net};
use shared_api::config::Invalid;
use shared_api::config::encryption::ENCRYPTION;
use shared_api::name::NetworkName;

use super::{conflicts, ovn};
use host_system::programs;

/// An error while checking, creating, changing, removing or inspecting a network.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An interface with this name exists that does not belong to the network.
    #[error("Network interface {0:?} already exists")]
    Exists(String),
    /// Another interface has an address in the network's subnet.
    #[error("Subnet {subnet} contains address {address} of interface {interface:?}")]
    SubnetInUse {
        /// The address of the other interface.
        address: IpAddr,
        /// The name of the other interface.
        interface: String,
        /// The subnet of the network.
        subnet: IpNet,
    },
    /// Another program uses the DNS port on all addresses.
    #[error("Port {} is already bound on all addresses of this host", conflicts::DNS_PORT)]
    DnsPortInUse,
    /// The interface does not exist.
    #[error("Network interface {0:?} not found")]
    NotFound(String),
    /// The parent of a network does not exist.
    #[error("Parent interface {0:?} not found")]
    NoParent(String),
    /// The network with this name needs a parent, but has none.
    #[error("Invalid value for network \"{0}\" option \"parent\": Required value")]
    ParentUnset(NetworkName),
    /// The address in `tunnel.cluster.local` belongs to another host.
    #[error("No interface of this host has the address {0}")]
    NoAddress(IpAddr),
    /// The parent already has an interface for this VLAN.
    #[error("VLAN {0} of {1:?} already has an interface; use that as the parent, without \"vlan\"")]
    VlanInUse(u16, String),
    /// The kernel cannot create the interface of a VLAN.
    #[error("The kernel does not support VLANs (module 8021q)")]
    NoVlans,
    /// An external interface has addresses or belongs to another bridge.
    #[error("Only unconfigured network interfaces can be bridged")]
    PortInUse(String),
    /// The host lacks a requirement of WireGuard, which the text names.
    #[error(
        "Cannot use \"{ENCRYPTION}\", because {0}. Correct this host, or set the key to false to accept cleartext"
    )]
    NoEncryption(&'static str),
    /// Another program or network uses the port of WireGuard.
    #[error("Port {0}/udp is already in use on this host; set another \"tunnel.cluster.port\"")]
    TunnelPortInUse(u16),
    /// A value is invalid, although the API validates keys.
    #[error("Invalid value {value:?} for {key:?}")]
    Value {
        /// The key.
        key: &'static str,
        /// The value.
        value: String,
    },
    /// No unused subnet was found.
    #[error("Failed to find a free subnet for {0:?}")]
    NoSubnet(&'static str),
    /// The subnets of a Fan are invalid.
    #[error(transparent)]
    Fan(#[from] Invalid),
    /// The underlay of a Fan cannot be chosen automatically.
    #[error("No default gateway for IPv4; set \"fan.underlay_subnet\" to the subnet of the hosts")]
    NoGateway,
    /// The host has no address in the underlay of a Fan.
    #[error("No address found in subnet {underlay}, the underlay of the Fan{}", advice(*.wider))]
    OutsideUnderlay {
        /// The underlay.
        underlay: Ipv4Net,
        /// A larger underlay that contains an address of the host.
        wider: Option<Ipv4Net>,
    },
    /// dnsmasq exited right after its start.
    #[error(
        "The DNS and DHCP service exited prematurely: Process exited with non-zero value {status} ({message:?})"
    )]
    Service {
        /// The exit status, or −1 after a signal.
        status: i32,
        /// The last line of its log.
        message: String,
    },
    /// Open vSwitch is not ready for OVN networks.
    #[error(transparent)]
    Chassis(Box<ovn::Error>),
    /// A program failed.
    #[error(transparent)]
    Run(#[from] programs::Failed),
    /// The kernel rejected a request for interfaces, addresses or routes.
    #[error("Failed to {action}")]
    Netlink {
        /// The action that failed.
        action: String,
        /// The kernel's error.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// An operation on a file, a kernel setting or a process failed.
    #[error("Failed to {action} {path:?}")]
    Host {
        /// The action that failed, such as "write".
        action: &'static str,
        /// The path of the file, setting or process.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
}

impl Error {
    pub(super) fn host(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Host { action, path, source }
    }
}

fn advice(underlay: Option<Ipv4Net>) -> String {
    let advice = |underlay| format!("; set fan.underlay_subnet={underlay} to include this host");
    underlay.map(advice).unwrap_or_default()
}
