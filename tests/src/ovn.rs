//! OVN on simulated hosts. The first host has its databases, and the switch is the gateway of the uplink.
//!
//! All services run in the namespaces of a host or of the switch, and end with them.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::{host::Host, namespace::Namespace, program, rack::Rack};

/// The physical network that [`create_uplink`] creates.
pub const UPLINK: &str = "UPLINK";
/// The addresses of `outside.test`, a web server beyond the gateway of the uplink.
pub const OUTSIDE: [&str; 2] = ["192.0.2.1", "2001:db8:ff::1"];
/// The address of the northbound database.
pub const NORTHBOUND: &str = "tcp:10.0.0.1:6641";

const SCRIPT: &str = include_str!("../scripts/ovn.sh");
const UPLINK_KEYS: &str = "ipv4.gateway=198.51.100.1/24 ipv4.ovn.ranges=198.51.100.100-198.51.100.199 \
    ipv6.gateway=2001:db8::1/64 ipv4.routes=203.0.113.0/24 dns.nameservers=198.51.100.1";

/// The parent of the uplink on each host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parent {
    /// The unconfigured interface `eth1`.
    Interface,
    /// A bridge of Open vSwitch with that interface. LXD needs it, because its own bridges lack the userspace datapath.
    SwitchBridge,
}

/// Starts OVN on all hosts of a rack.
pub fn start(rack: &Rack) -> Result<()> {
    prepare_switch(rack.switch(), &rack.folder)?;
    rack.hosts.iter().try_for_each(|host| start_host(rack.switch(), host))
}

/// Adds the uplink, the subnets of the tunnels and the outside world to a switch. `folder` receives their files.
pub fn prepare_switch(switch: &Namespace, folder: &Path) -> Result<()> {
    for name in ["/usr/bin/ovn-northd", "/usr/bin/ovn-controller", "/usr/sbin/ethtool"] {
        ensure!(Path::new(name).exists(), "run tests/packages ovn-central ovn-host ethtool");
    }
    let pages = folder.join("outside").display().to_string();
    switch.enter(|| step(&["switch", &pages]))
}

/// Connects a new or rebooted host to the switch, and starts its services.
pub fn start_host(switch: &Namespace, host: &Host) -> Result<()> {
    let number = host.address.octets()[3].to_string();
    let init = host.namespace().init();
    // The host's process id is only valid outside of the switch's process namespace.
    switch.enter_network(|| step(&["cables", &number, &init.to_string()]))?;
    let folder = host.folder.join("ovn").display().to_string();
    host.namespace().enter(|| step(&["host", &number, &folder]))
}

/// Connects the cluster of these hosts to the northbound database, and creates the network [`UPLINK`].
pub fn create_uplink(members: &[Host], parent: Parent) -> Result<()> {
    let first = &members[0];
    let create = format!("lxc network create {UPLINK} --type=physical");
    first.lxc(&["config", "set", "network.ovn.northbound_connection", NORTHBOUND])?;
    for host in members {
        let parent = match parent {
            Parent::Interface => "eth1",
            Parent::SwitchBridge => {
                host.sh("ovs-vsctl add-br br-up -- set bridge br-up datapath_type=netdev -- add-port br-up eth1")?;
                "br-up"
            }
        };
        first.sh(&format!("{create} parent={parent} --target {}", host.name))?;
    }
    first.sh(&format!("{create} {UPLINK_KEYS}")).map(drop)
}

/// Starts the northbound database on the first host again, after a test has stopped it.
pub fn start_northbound(host: &Host) -> Result<()> {
    host.namespace().enter(|| step(&["database", "nb", "6641", "OVN_Northbound"]))
}

fn step(arguments: &[&str]) -> Result<()> {
    let mut bash = program::command("/bin/bash");
    program::stdout(bash.args(["-c", SCRIPT, "ovn.sh"]).args(arguments), "").map(drop)
}
