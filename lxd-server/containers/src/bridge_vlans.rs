//! The VLANs of the ports of Linux bridges.

use std::collections::BTreeSet;
use std::io::{Error, Result};

use netlink_packet_route::link::{
    AfSpecBridge, BridgeVlanInfo, BridgeVlanInfoFlags as Flags, InfoBridge, InfoData, InfoKind,
    LinkAttribute, LinkInfo, LinkMessage,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use rustix::io::Errno;

use crate::devices::{PortVlans, Untagged};
use crate::netlink::{Netlink, info, name_of, unsupported};
use crate::nics::index;
use crate::routes::ignore_missing;

/// Bytes that a tag adds to a packet.
const TAG: u32 = 4;
/// The smallest MTU with which an interface supports IPv6.
const MTU_MIN: u32 = 1280;
/// The kinds of tunnels that can be ports of a bridge.
const TUNNELS: [InfoKind; 3] = [InfoKind::Vxlan, InfoKind::GreTap, InfoKind::GreTap6];
const FILTERING: &str = "VLAN filtering on bridges (CONFIG_BRIDGE_VLAN_FILTERING)";

/// Makes a bridge separate VLANs, and lets its tunnels and the ports in `trunks` carry these ones with tags.
///
/// # Errors
/// [`std::io::ErrorKind::Unsupported`] if the bridges of this kernel cannot do that.
pub fn carry_vlans(bridge: &str, trunks: &[String], ids: &BTreeSet<u16>) -> Result<()> {
    let netlink = Netlink::open()?;
    let bridge = index(&netlink, bridge)?;
    let mut link = LinkMessage::default();
    link.header.index = bridge;
    let data = InfoData::Bridge(vec![InfoBridge::VlanFiltering(true)]);
    let settings = vec![LinkInfo::Kind(InfoKind::Bridge), LinkInfo::Data(data)];
    link.attributes.push(LinkAttribute::LinkInfo(settings));
    if default_vlan(&netlink.link(bridge)?).is_none() {
        netlink.change(RouteNetlinkMessage::NewLink(link)).map_err(unsupported(FILTERING))?;
    }
    let default = default_vlan(&netlink.link(bridge)?);
    let tagged = || ids.iter().copied().filter(|id| Some(*id) != default);
    for port in ports(&netlink, bridge)? {
        if is_tunnel(&port) || trunks.iter().any(|name| name == name_of(&port)) {
            add(&netlink, port.header.index, tagged(), Flags::empty())?;
        }
    }
    Ok(())
}

/// Sets the VLANs of a port that is new or already has them.
pub(crate) fn set(netlink: &Netlink, bridge: &str, port: &str, vlans: &PortVlans) -> Result<()> {
    let port = index(netlink, port)?;
    let Some(default) = default_vlan(&netlink.link(index(netlink, bridge)?)?) else {
        return Err(not_filtering(netlink, bridge));
    };
    let untagged = match vlans.untagged {
        Untagged::Default => Some(default),
        Untagged::None => None,
        Untagged::Id(id) => Some(id),
    };
    // A bridge with the default 0 gives its ports no VLAN.
    if default != 0 && untagged != Some(default) {
        let removal = RouteNetlinkMessage::DelLink(request(port, [default], Flags::empty()));
        ignore_missing(netlink.change(removal))?;
    }
    add(netlink, port, vlans.tagged.iter().copied(), Flags::empty())?;
    add(netlink, port, untagged.filter(|id| *id != 0), Flags::Pvid | Flags::Untagged)
}

/// Returns the largest MTU with which packets with a tag fit into the tunnels of a bridge that has this MTU.
pub(crate) fn tagged_mtu(netlink: &Netlink, bridge: &str, mtu: u32) -> Result<u32> {
    let has_tunnel = ports(netlink, index(netlink, bridge)?)?.iter().any(is_tunnel);
    Ok(if has_tunnel && mtu >= MTU_MIN + TAG { mtu - TAG } else { mtu })
}

fn add(
    netlink: &Netlink,
    port: u32,
    ids: impl IntoIterator<Item = u16>,
    flags: Flags,
) -> Result<()> {
    let ids = Vec::from_iter(ids);
    if ids.is_empty() {
        return Ok(());
    }
    netlink.change(RouteNetlinkMessage::SetLink(request(port, ids, flags)))
}

fn request(port: u32, ids: impl IntoIterator<Item = u16>, flags: Flags) -> LinkMessage {
    let vlans = ids.into_iter().map(|vid| AfSpecBridge::VlanInfo(BridgeVlanInfo { flags, vid }));
    let mut link = LinkMessage::default();
    link.header.interface_family = AddressFamily::Bridge;
    link.header.index = port;
    link.attributes.push(LinkAttribute::AfSpecBridge(vlans.collect()));
    link
}

/// Returns the VLAN of new ports, or `None` if the bridge does not separate VLANs.
fn default_vlan(bridge: &LinkMessage) -> Option<u16> {
    let all = settings(bridge);
    let default = all.iter().find_map(|setting| match setting {
        InfoBridge::VlanDefaultPvid(id) => Some(*id),
        _ => None,
    });
    default.filter(|_| all.contains(&InfoBridge::VlanFiltering(true)))
}

/// Returns the reason why a bridge does not separate VLANs.
fn not_filtering(netlink: &Netlink, bridge: &str) -> Error {
    let is_default = |setting: &InfoBridge| matches!(setting, InfoBridge::VlanDefaultPvid(_));
    match index(netlink, bridge).and_then(|index| netlink.link(index)) {
        Err(error) => error,
        Ok(link) if !settings(&link).iter().any(is_default) => {
            unsupported(FILTERING)(Errno::OPNOTSUPP.into())
        }
        Ok(_) => Error::other(format!(
            "VLAN filtering is not enabled in parent bridge \"{bridge}\"; \
             run: ip link set {bridge} type bridge vlan_filtering 1"
        )),
    }
}

fn settings(bridge: &LinkMessage) -> &[InfoBridge] {
    let found = info(bridge).iter().find_map(|info| match info {
        LinkInfo::Data(InfoData::Bridge(settings)) => Some(settings.as_slice()),
        _ => None,
    });
    found.unwrap_or_default()
}

fn ports(netlink: &Netlink, bridge: u32) -> Result<Vec<LinkMessage>> {
    let mut links = netlink.links()?;
    links.retain(|link| link.attributes.contains(&LinkAttribute::Controller(bridge)));
    Ok(links)
}

fn is_tunnel(link: &LinkMessage) -> bool {
    info(link).iter().any(|info| matches!(info, LinkInfo::Kind(kind) if TUNNELS.contains(kind)))
}
