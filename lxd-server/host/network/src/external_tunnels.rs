//! Tunnels from a bridge to hosts outside of the cluster (`tunnel.NAME.*`).

use std::collections::BTreeSet;
use std::fmt::Write;
use std::net::IpAddr;

use rtnetlink::packet_route::link::{InfoKind, LinkMessage};
use rtnetlink::{LinkGre, LinkVxlan};
use shared_api::config::{Effective, Map, device, setting, tunnel};

use super::Error;
use super::netlink::{Link, Netlink};
use super::plan::Plan;

/// The default MTU of bridges with such tunnels, as in LXD.
pub(super) const MTU: u32 = 1400;

/// A tunnel to another host, or to all hosts with the same multicast address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ExternalTunnel {
    /// The name of its interface.
    name: String,
    /// The address of the member that has the tunnel.
    local: Option<IpAddr>,
    ends: Ends,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Ends {
    Gre {
        remote: IpAddr,
    },
    Vxlan {
        id: u32,
        port: Option<u16>,
        remote: Option<IpAddr>,
        group: IpAddr,
        /// The interface for multicast, instead of that of the default route.
        interface: Option<String>,
        ttl: u8,
    },
}

/// Returns the tunnels in the configuration of a network. Incomplete ones have no effect, as in LXD.
pub(super) fn all(name: &str, config: &Map) -> Vec<ExternalTunnel> {
    let names = tunnel::names(config).into_iter().filter(|name| !name.is_empty());
    names.filter_map(|tunnel| parse(name, tunnel, config)).collect()
}

fn parse(network: &str, tunnel: &str, config: &Map) -> Option<ExternalTunnel> {
    let key = |name: &str| format!("tunnel.{tunnel}.{name}");
    let effective = Effective::network(config);
    let value = |name| device::get(config, &key(name));
    let address = |key| value(key).and_then(|text| text.parse().ok());
    let local: Option<IpAddr> = address("local");
    let remote: Option<IpAddr> = address("remote");
    let ends = match value("protocol")? {
        "gre" => Ends::Gre { remote: remote.filter(|_| local.is_some())? },
        _ => Ends::Vxlan {
            id: effective.parsed_for(setting::network::TUNNEL_ID, tunnel),
            port: value("port").and_then(|port| port.parse().ok()),
            remote: remote.filter(|_| local.is_some()),
            group: effective.parsed_for(setting::network::TUNNEL_GROUP, tunnel),
            interface: value("interface").map(str::to_owned),
            ttl: effective.parsed_for(setting::network::TUNNEL_TTL, tunnel),
        },
    };
    Some(ExternalTunnel { name: format!("{network}-{tunnel}"), local, ends })
}

/// Creates, replaces and deletes the interfaces of the tunnels. Failures are only logged, because the instances need the
/// rest of the network.
pub(super) async fn apply(netlink: &Netlink, plan: &Plan) -> Result<(), Error> {
    let Some(bridge) = netlink.link(&plan.name).await? else { return Ok(()) };
    let mtu = plan.mtu;
    let own = match plan.external_tunnels.is_empty() {
        true => BTreeSet::new(),
        false => netlink.addresses().await?.iter().map(|entry| entry.net.addr()).collect(),
    };
    let wanted = plan.external_tunnels.iter().filter(|tunnel| tunnel.is_here(plan, &own));
    let mut missing: Vec<_> = wanted.collect();
    let prefix = format!("{}-", plan.name);
    for link in netlink.ports(&bridge).await? {
        let is_tunnel = matches!(link.kind, Some(InfoKind::Vxlan | InfoKind::GreTap));
        if !is_tunnel || !link.name.starts_with(&prefix) {
            continue;
        }
        let is_present = |tunnel: &&ExternalTunnel| {
            tunnel.name == link.name && link.alias.as_ref() == Some(&tunnel.settings(mtu))
        };
        match missing.iter().position(is_present) {
            Some(place) => drop(missing.swap_remove(place)),
            None => netlink.delete(&link).await?,
        }
    }
    for tunnel in missing {
        if let Err(error) = tunnel.create(netlink, plan, &bridge).await {
            let network = &plan.name;
            let error = &error as &dyn std::error::Error;
            tracing::warn!(network, tunnel = tunnel.name, error, "Failed to create a tunnel");
        }
    }
    Ok(())
}

impl ExternalTunnel {
    /// Returns whether this host has the tunnel. If the bridges of the members are connected, a second one would be a loop.
    fn is_here(&self, plan: &Plan, own: &BTreeSet<IpAddr>) -> bool {
        match (self.local, &plan.tunnel) {
            (Some(local), _) => own.contains(&local),
            (None, Some(members)) => members.peers.iter().all(|peer| members.local < *peer),
            (None, None) => true,
        }
    }

    /// Returns the text that its interface has as alias, by which changes are recognised.
    fn settings(&self, mtu: u32) -> String {
        let mut text = format!("{:?} mtu {mtu}", self.ends);
        if let Some(local) = self.local {
            write!(text, " from {local}").expect("strings accept all text");
        }
        // The kernel stores up to 255 bytes.
        text.truncate(255);
        text
    }

    async fn create(&self, netlink: &Netlink, plan: &Plan, bridge: &Link) -> Result<(), Error> {
        // The interface remains if its bridge is deleted.
        let former = netlink.link(&self.name).await?.and_then(|link| link.alias);
        if former != Some(self.settings(plan.mtu)) {
            netlink.add(&self.name, self.message(netlink, plan.mtu).await?).await?;
        }
        let found = netlink.link(&self.name).await?;
        let link = found.ok_or_else(|| Error::NotFound(self.name.clone()))?;
        netlink.set_controller(&link, bridge.index).await?;
        netlink.set_alias(&link, self.settings(plan.mtu)).await
    }

    async fn message(&self, netlink: &Netlink, mtu: u32) -> Result<LinkMessage, Error> {
        let (id, port, remote, group, interface, ttl) = match &self.ends {
            Ends::Gre { remote } => {
                let mut link = LinkGre::new_gretap(&self.name).mtu(mtu);
                if let (Some(IpAddr::V4(local)), IpAddr::V4(remote)) = (self.local, *remote) {
                    link = link.local(local).remote(remote);
                }
                return Ok(link.build());
            }
            Ends::Vxlan { id, port, remote, group, interface, ttl } => {
                (*id, *port, *remote, *group, interface, *ttl)
            }
        };
        let mut link = LinkVxlan::new(&self.name, id).mtu(mtu).ttl(ttl).learning(true);
        if let Some(port) = port {
            link = link.port(port);
        }
        link = match self.local.filter(|_| remote.is_some()) {
            Some(IpAddr::V4(local)) => link.local(local),
            Some(IpAddr::V6(local)) => link.local6(local),
            None => link.dev(netlink.multicast_interface(interface.as_deref()).await?),
        };
        Ok(match remote.unwrap_or(group) {
            IpAddr::V4(remote) => link.remote(remote),
            IpAddr::V6(remote) => link.remote6(remote),
        }
        .build())
    }
}
