//! The bridges, the restricted projects and their routers.

use crate::everywhere::kind::exists_on;
use crate::model::cache;
use crate::networks::member_keys::effective;
use crate::networks::scoped::Scope;
use crate::networks::{acls, leases, ovn};
use base::id::{MemberId, ProjectId};
use host::network::boundary::{Bridge, Layout, Nic};
use host::network::ovn::router_hwaddr;
use host::network::{capabilities, filters_neighbours};
use ipnet::IpNet;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::{NETWORKS, Object};
use lxd_member::db::tables::{network_acls, projects};
use lxd_member::error::Result;
use shared_api::config::lan::{extends_lan, is_closed};
use shared_api::config::network::subnet;
use shared_api::config::ovn::{FAMILIES, uplink};
use shared_api::config::restrictions::Restrictions;
use shared_api::config::{Map, project};
use std::sync::Arc;

/// A restricted project.
pub(super) struct Zone {
    pub id: ProjectId,
    pub name: String,
    /// Whether its instances may only use their assigned addresses. Routes and VLANs need further ones.
    pub is_filtered: bool,
}

/// Returns the layout without the hosts and their published ports.
pub(super) async fn read(ctx: &Context) -> Result<Layout> {
    let bridges = cache::list(ctx, bridges).await?;
    let zones = cache::list(ctx, zones).await?;
    let zones = Arc::new(zones.iter().map(|zone| zone.id).collect());
    Ok(Layout { bridges, zones, ..Layout::default() })
}

pub(super) fn zones(tx: &mut Tx<'_>, _: MemberId) -> Result<Vec<Zone>> {
    let mut all = projects::list(tx)?;
    all.retain(|project| project::is_restricted(&project.config));

    let zone = |projects::Project { id, name, config, .. }| {
        let rules = Restrictions { project: &name, config: &config, logical_networks: &[] };
        Zone { id, is_filtered: !rules.allows_interfaces(), name }
    };
    Ok(all.into_iter().map(zone).collect())
}

/// Returns the interfaces that the logical networks of restricted projects have on their uplinks.
pub(super) fn routers(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<Nic>> {
    let zones = zones(tx, node)?;
    let networks = NETWORKS.list(tx)?;

    let router = |network: &Object| {
        let scope = Scope::of_key(&network.name);
        let zone = zones.iter().find(|zone| zone.name == scope.project())?;
        let bridge = uplink(&network.config).filter(|_| ovn::is_logical(&network.kind))?;
        networks.iter().find(|network| network.name == bridge && is_enclosed(network, node))?;
        Some(Nic {
            zone: zone.id,
            bridge: bridge.to_owned(),
            hwaddr: router_hwaddr(network.id, &network.config),
            addresses: leases::router_addresses(network).flat_map(str::parse).collect(),
            is_free_in_ipv4: false,
        })
    };
    Ok(networks.iter().filter_map(router).collect())
}

/// Returns whether a network is a bridge that does not extend the LAN.
pub(super) fn is_enclosed(network: &Object, node: MemberId) -> bool {
    capabilities(&network.kind).has_interface && !extends_lan(&effective(network, node))
}

/// Returns the subnet of a family, with the address of the gateway.
pub(super) fn subnet_of(config: &Map, family: &str) -> Option<IpNet> {
    subnet(config, family)?.parse().ok()
}

fn bridges(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<Bridge>> {
    let mut networks = NETWORKS.list(tx)?;
    networks.retain(|network| exists_on(network, node) && is_enclosed(network, node));

    let mut all = Vec::new();
    for network in networks {
        let config = effective(&network, node);
        let mut acls = Vec::new();
        for name in acls::names(&config) {
            acls.extend(network_acls::by_name(tx, name)?);
        }

        let closed = FAMILIES.into_iter().filter(|family| is_closed(&config, family));
        all.push(Bridge {
            name: network.name,
            subnets: FAMILIES.into_iter().filter_map(|family| subnet_of(&config, family)).collect(),
            closed: closed.filter_map(|family| subnet_of(&config, family)).collect(),
            filters_neighbours: filters_neighbours(&config, &acls),
            acls,
        });
    }
    Ok(all)
}
