//! Rules with which the routers of OVN networks use the gateway of the member that runs them.
//!
//! The gateway of a bridge has another MAC address on each member. A router keeps the first one that it has learned, also
//! when it moves to another member, and even if the former member is lost.

use shared_api::config::{device, ovn::FAMILIES};

use super::nft::{Script, nft};
use super::ovn::chassis;
use super::plan::Plan;
use super::{Network, hwaddr_text};

/// Returns the port through which routers reach a bridge, if the bridge has addresses for them.
pub(super) fn port(network: &Network) -> Option<String> {
    let has_ranges =
        |family| device::get(&network.config, &format!("{family}.ovn.ranges")).is_some();
    let is_uplink = FAMILIES.into_iter().any(has_ranges);
    is_uplink.then(|| chassis::linux_port(&network.root, network.name.as_str()))
}

/// Returns a chain for a table of bridges, which delivers the packets of routers for any gateway to this host.
pub(super) fn chain(plan: &Plan) -> Option<Script> {
    let port = plan.ovn_port.as_ref()?;
    let hwaddr = hwaddr_text(plan.hwaddr);
    let deliver = nft!("ether daddr set {hwaddr} meta pkttype set host accept", hwaddr);
    let subnets = [
        plan.ipv4
            .as_ref()
            .map(|v4| ("ip", v4.address.addr().to_string(), v4.address.trunc().to_string())),
        plan.ipv6
            .as_ref()
            .map(|v6| ("ip6", v6.address.addr().to_string(), v6.address.trunc().to_string())),
    ];
    let rules = subnets.into_iter().flatten().map(|(family, gateway, subnet)| {
        nft!(
            "{family} daddr {gateway} {deliver}\n{family} daddr != {subnet} {deliver}",
            family,
            gateway,
            subnet,
            deliver,
        )
    });
    Some(nft!(
        "chain routers {{ type filter hook prerouting priority -300;
            iifname != {port} accept
            meta pkttype != other accept
            ip6 daddr fe80::/10 accept\n{rules}
        }}\n",
        port,
        rules = Script::lines(rules),
    ))
}
