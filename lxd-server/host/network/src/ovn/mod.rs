//! OVN: the logical networks of the cluster in its northbound database, and this host as a chassis.
//!
//! The northbound database is a function of a [`Topology`]. [`Northbound::write`] writes the difference.

pub mod acl_log;
pub mod chassis;
mod northbound;
mod topology;

pub use northbound::{Northbound, Tables, Tls, acl_log_prefix, port_name, router_hwaddr, servers};
pub use topology::{Acl, Logical, Peer, Port, Topology, Uplink};

use host_system::programs;

/// An error of OVN or Open vSwitch.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A program is missing on this host.
    #[error("OVN networks need the program {program}; install the package {package}")]
    NotInstalled { program: &'static str, package: &'static str },
    /// A database of OVN does not answer.
    #[error("Failed to connect to the OVN database at {connection:?}: {reason}")]
    Unreachable { connection: String, reason: String },
    /// Another writer has changed the northbound database since it was read.
    #[error("The OVN northbound database was changed concurrently")]
    Conflict,
    /// The original of this cluster, or another copy of it, has written the rows.
    #[error(
        "The OVN networks belong to another cluster from the same backup or disk. Set another network.ovn.northbound_connection, \
         or, only if that cluster no longer runs, take them over: ovn-nbctl destroy Address_Set {stamp}"
    )]
    OtherOwner { stamp: String },
    /// The northbound database did not accept a change, for this reason.
    #[error("Failed to change the OVN northbound database: {0}")]
    Rejected(String),
    /// The Open vSwitch of this host does not answer, for this reason.
    #[error("Open vSwitch does not answer ({0}); check the service openvswitch-switch")]
    SwitchUnreachable(String),
    /// This key of the host's `external_ids` is missing or invalid.
    #[error(
        "OVN is not set up on this host; run: ovs-vsctl set open_vswitch . external_ids:{0}=VALUE"
    )]
    Unset(&'static str),
    #[error("The integration bridge {0:?} does not exist; check the service ovn-host")]
    NoIntegrationBridge(String),
    #[error("The integration bridge {0:?} cannot be an uplink")]
    IntegrationBridgeAsUplink(String),
    #[error(
        "Interface {0:?} has addresses or belongs to a bridge; an uplink needs a bridge or an unconfigured interface"
    )]
    InterfaceInUse(String),
    #[error("Open vSwitch cannot use interface {interface:?}: {reason}")]
    InterfaceRejected { interface: String, reason: String },
    #[error("Name {0:?} cannot be used for an uplink, because it contains \":\" or \",\"")]
    UplinkName(String),
    /// Another program has connected a network with the name of an uplink.
    #[error(
        "Open vSwitch already maps {network:?} to the bridge {bridge:?}; remove it from external_ids:ovn-bridge-mappings"
    )]
    Mapped { network: String, bridge: String },
    /// The output of this program has an unknown format.
    #[error("Failed to parse the output of {0}")]
    Output(&'static str),
    /// A program failed.
    #[error(transparent)]
    Run(#[from] programs::Failed),
    /// An operation on an interface or a file failed.
    #[error(transparent)]
    Network(#[from] crate::Error),
}
