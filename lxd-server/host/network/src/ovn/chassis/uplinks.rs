//! The connections of uplinks. OVN reaches each through the bridge of Open vSwitch that `ovn-bridge-mappings` names.
//!
//! Such a bridge is used directly. An unconfigured interface becomes the port of a new one, and a Linux bridge is
//! connected to a new one by a veth pair.

use std::collections::BTreeMap;
use std::path::Path;

use rtnetlink::LinkVeth;
use rtnetlink::packet_route::address::AddressScope;
use sha2::{Digest, Sha256};
use tokio::sync::Mutex;

use super::switch::{HOST, Ids, OWNER, Switch};
use super::vsctl::{Transaction, quote};
use super::{Chassis, Error, UPLINKS, UplinkInterface};
use crate::netlink::{Link, Netlink};
use crate::sysctl;

/// The key of the host's `external_ids` with pairs `NETWORK:BRIDGE`.
const MAPPINGS: &str = "ovn-bridge-mappings";

/// Calls take turns, because each replaces all mappings.
static TURN: Mutex<()> = Mutex::const_new(());

/// The bridges of networks, by the name of the network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Mappings(BTreeMap<String, String>);

/// The state from which uplinks are connected.
struct Connector<'a> {
    chassis: &'a Chassis,
    switch: Switch,
    netlink: Netlink,
}

pub(super) async fn set(
    chassis: &Chassis,
    uplinks: &[UplinkInterface],
) -> Result<Vec<(String, Error)>, Error> {
    let _turn = TURN.lock().await;
    let connector = Connector { chassis, switch: Switch::read().await?, netlink: Netlink::open()? };
    if !uplinks.is_empty() {
        chassis.mark(UPLINKS)?;
    }
    connector.remove_others(uplinks).await?;

    let settings = &connector.switch.settings;
    let own_key = own_key(chassis);
    let present = Mappings::of(settings, MAPPINGS);
    let former = Mappings::of(settings, &own_key);
    let mut foreign = present.clone();
    foreign.0.retain(|network, _| !former.0.contains_key(network));
    let mut own = Mappings::default();
    let mut failures = Vec::new();
    for uplink @ UplinkInterface { network, .. } in uplinks {
        match connector.connect(uplink, &foreign).await {
            Ok(_) if foreign.0.contains_key(network) => {}
            Ok(bridge) => own.0.extend([(network.clone(), bridge)]),
            Err(error @ Error::SwitchUnreachable(_)) => return Err(error),
            Err(error) => {
                // A failure does not disconnect an uplink that works.
                own.0.extend(former.0.get(network).map(|bridge| (network.clone(), bridge.clone())));
                failures.push((network.clone(), error));
            }
        }
    }
    let all = Mappings(foreign.0.into_iter().chain(own.0.clone()).collect());
    if all != present || own != former {
        let mut change = Transaction::default();
        change.set_id(HOST.0, HOST.1, MAPPINGS, &all.text());
        change.set_id(HOST.0, HOST.1, &own_key, &own.text()).store().await?;
    }
    if uplinks.is_empty() {
        chassis.unmark(UPLINKS)?;
    }
    Ok(failures)
}

impl Connector<'_> {
    /// Deletes the bridges and veth pairs that this daemon has created for other interfaces.
    async fn remove_others(&self, uplinks: &[UplinkInterface]) -> Result<(), Error> {
        let mut removal = Transaction::default();
        for (name, bridge) in &self.switch.bridges {
            let is_wanted = uplinks.iter().any(|uplink| self.bridge_of(&uplink.interface) == *name);
            if bridge.ids.belongs_to(self.chassis) && !is_wanted {
                if let Some(end) = self.netlink.link(&veth_ends(name)[0]).await? {
                    self.netlink.delete(&end).await?;
                }
                removal.add(&["--if-exists", "del-br", name]);
            }
        }
        removal.apply().await
    }

    /// Connects an uplink, and returns its bridge.
    async fn connect(&self, uplink: &UplinkInterface, foreign: &Mappings) -> Result<String, Error> {
        let UplinkInterface { network, interface } = uplink;
        let bridge = self.bridge_of(interface);
        if let Some(name) = [network, &bridge].into_iter().find(|name| name.contains([':', ','])) {
            return Err(Error::UplinkName(name.clone()));
        }
        if let Some(other) = foreign.0.get(network).filter(|other| **other != bridge) {
            return Err(Error::Mapped { network: network.clone(), bridge: other.clone() });
        }
        if bridge == self.chassis.integration_bridge {
            return Err(Error::IntegrationBridgeAsUplink(bridge));
        }
        if bridge == *interface {
            return Ok(bridge);
        }
        let link = self.netlink.link(interface).await?;
        let link = link.ok_or_else(|| crate::Error::NoParent(interface.clone()))?;
        if link.is_bridge() {
            self.connect_linux_bridge(&bridge, &link).await?;
        } else {
            self.connect_interface(&bridge, &link).await?;
        }
        Ok(bridge)
    }

    async fn connect_interface(&self, bridge: &str, link: &Link) -> Result<(), Error> {
        if !self.has_port(bridge, &link.name) {
            let addresses = self.netlink.addresses_of(link).await?;
            if addresses.iter().any(|address| address.scope != AddressScope::Link)
                || link.controller.is_some()
                || self.switch.interfaces.contains_key(&link.name)
            {
                return Err(Error::InterfaceInUse(link.name.clone()));
            }
        }
        self.create_bridge(bridge, &link.name).await?;
        sysctl::disable_ipv6(&link.name)?;
        if !link.is_up() {
            self.netlink.set_up(&link.name).await?;
        }
        self.switch.check_interface(&link.name)
    }

    async fn connect_linux_bridge(&self, bridge: &str, linux: &Link) -> Result<(), Error> {
        let [outer, inner] = veth_ends(bridge);
        // The bridge comes first, because it is the record of the pair.
        self.create_bridge(bridge, &inner).await?;
        let is_new = self.netlink.link(&outer).await?.is_none();
        if is_new {
            self.netlink.add(&outer, LinkVeth::new(&outer, &inner).build()).await?;
        }
        for name in [&inner, &outer] {
            let end = self.netlink.link(name).await?;
            let end = end.ok_or_else(|| crate::Error::NotFound(name.clone()))?;
            sysctl::disable_ipv6(name)?;
            if !end.is_up() || end.mtu != linux.mtu {
                // A Linux bridge may adopt the lowest MAC address of its ports.
                let hwaddr = [&[0xfe], end.hwaddr.get(1..).unwrap_or_default()].concat();
                self.netlink.configure(&end, linux.mtu, &hwaddr).await?;
            }
            if *name == outer && end.controller != Some(linux.index) {
                if self.switch.integration_bridge(self.chassis)?.is_userspace() {
                    containers::disable_checksum_offload(name)
                        .map_err(crate::Error::host("turn off the offload of", name.as_ref()))?;
                }
                self.netlink.set_controller(&end, linux.index).await?;
            }
        }
        // The error of a new pair is from the time when it was missing.
        if is_new { Ok(()) } else { self.switch.check_interface(&inner) }
    }

    /// Creates a bridge with one port and the datapath of the integration bridge, or replaces one that differs.
    async fn create_bridge(&self, name: &str, port: &str) -> Result<(), Error> {
        let datapath = &self.switch.integration_bridge(self.chassis)?.datapath_type;
        if self.has_port(name, port) && self.switch.bridges[name].datapath_type == *datapath {
            return Ok(());
        }
        let mut creation = Transaction::default();
        creation.add(&["--if-exists", "del-br", name]).add(&["add-br", name]);
        creation.add(&["set", "Bridge", name, &format!("datapath_type={}", quote(datapath))]);
        creation.set_id("Bridge", name, OWNER, &self.chassis.owner());
        creation.add(&["add-port", name, port]).store().await
    }

    fn has_port(&self, bridge: &str, port: &str) -> bool {
        self.switch.bridges.get(bridge).is_some_and(|bridge| bridge.ports.contains(port))
    }

    /// Returns the name of the bridge of Open vSwitch for an interface.
    fn bridge_of(&self, interface: &str) -> String {
        if self.switch.bridges.contains_key(interface) {
            return interface.to_owned();
        }
        own_bridge(&self.chassis.root, interface)
    }
}

impl Mappings {
    fn of(settings: &Ids, key: &str) -> Self {
        let pairs = settings.get(key).split(',').filter_map(|pair| pair.split_once(':'));
        Self(pairs.map(|(network, bridge)| (network.to_owned(), bridge.to_owned())).collect())
    }

    fn text(&self) -> String {
        let pairs = self.0.iter().map(|(network, bridge)| format!("{network}:{bridge}"));
        Vec::from_iter(pairs).join(",")
    }
}

/// Returns the name of the port that a Linux bridge gets as an uplink of the daemon with this directory.
pub(crate) fn linux_port(root: &Path, bridge: &str) -> String {
    let [outer, _] = veth_ends(&own_bridge(root, bridge));
    outer
}

fn own_bridge(root: &Path, interface: &str) -> String {
    format!("lxdovn{}", short_hash(&format!("{} {interface}", root.display())))
}

/// Returns the key of the host's `external_ids` that repeats the mappings of this daemon.
fn own_key(chassis: &Chassis) -> String {
    format!("lxd_mappings_{}", short_hash(&chassis.owner()))
}

/// Returns the names of the end on the Linux bridge and of the end on the bridge of Open vSwitch.
fn veth_ends(bridge: &str) -> [String; 2] {
    ["a", "b"].map(|end| format!("{bridge}{end}"))
}

fn short_hash(text: &str) -> String {
    format!("{:x}", Sha256::digest(text))[..8].to_owned()
}
