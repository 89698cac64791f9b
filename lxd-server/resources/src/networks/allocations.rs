//! The addresses in use on all networks.

use super::leases;
use super::scoped::{self, ByNetwork};
use crate::model::names::instance_url;
use crate::model::policy::Policy;
use crate::model::{expand, projects};
use ipnet::IpNet;
use lxd_member::access::{self, Action, Caller, EntityType};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::{NETWORKS, Object};
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::db::tables::{instances, load_balancers, network_forwards};
use lxd_member::error::Result;
use shared_api::config::network::subnet;
use shared_api::config::{Effective, ovn, setting};
use shared_api::networks::NetworkAllocation;
use shared_api::paths;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Returns the addresses of a project's instances, and those of the networks that it sees. Without a project, returns
/// those of all projects that the caller may see.
pub async fn list(
    ctx: &Context,
    who: &Caller,
    project: Option<&str>,
) -> Result<Vec<NetworkAllocation>> {
    let read = ctx.db.read(|tx| {
        let wanted = match project {
            Some(name) => projects::id(tx, name).map(|_| vec![name.to_owned()])?,
            None => projects::allowing(tx, who, Action::View)?,
        };
        let networks = NETWORKS.list(tx)?;
        let mut seen = BTreeSet::new();
        let mut all = Vec::new();
        for project in &wanted {
            let policy = Policy::of(tx, who, project)?;
            let scope = Scope::of(tx, project)?;
            let mut rows = instances::list(tx, Some(project))?;
            who.retain_visible(&mut rows, |row| access::Object::instance(project, &row.name));
            let instances = expand::expand_all(tx, rows)?;
            let instances = ByNetwork::new(&instances);
            for network in
                networks.iter().filter(|network| policy.shows_network(name_of(&network.name)))
            {
                let named =
                    access::Object::new(EntityType::Network, project, name_of(&network.name));
                // Instances of every project can be on a bridge of the host.
                if scope.contains(&network.name)
                    && who.may(Action::View, &named)
                    && seen.insert(network.id)
                {
                    all.extend(of_network(tx, network)?);
                }
                all.extend(of_instances(project, &instances, network));
            }
        }
        Ok(all)
    });
    read.await
}

/// Returns the subnets of a network, and the addresses of its router, forwards and load balancers.
fn of_network(tx: &mut Tx<'_>, network: &Object) -> Result<Vec<NetworkAllocation>> {
    let name = name_of(&network.name);
    let scope = Scope::of_key(&network.name);
    let mut all = Vec::new();
    for family in ["ipv4", "ipv6"] {
        let subnet = subnet(&network.config, family).and_then(|text| text.parse::<IpNet>().ok());
        all.extend(subnet.map(|subnet| NetworkAllocation {
            nat: has_nat(network, subnet),
            ..allocation(network, subnet.trunc(), scoped::url(&network.name), "network")
        }));
    }
    all.extend(leases::router_addresses(network).filter_map(single).map(|address| {
        NetworkAllocation {
            network: ovn::uplink(&network.config).unwrap_or_default().to_owned(),
            ..allocation(network, address, scoped::url(&network.name), "uplink")
        }
    }));
    for stored in network_forwards::list(tx, network.id)? {
        let address = &stored.forward.listen_address;
        let url = projects::url(paths::network_forward(name, address), scope.project());
        all.extend(single(address).map(|own| allocation(network, own, url, "network-forward")));
    }
    for stored in load_balancers::list(tx, network.id)? {
        let address = &stored.balancer.listen_address;
        let url = projects::url(paths::network_load_balancer(name, address), scope.project());
        let kind = "network-load-balancer";
        all.extend(single(address).map(|own| allocation(network, own, url, kind)));
    }
    // Several members can have a forward with the same address.
    all.dedup();
    Ok(all)
}

fn of_instances(
    project: &str,
    instances: &ByNetwork<'_>,
    network: &Object,
) -> Vec<NetworkAllocation> {
    let leases = leases::of_instances(instances.on(network), network).into_iter();
    let allocations = leases.filter_map(|lease| {
        let address = single(&lease.address)?;
        let url = instance_url(project, &lease.hostname);
        Some(NetworkAllocation {
            nat: has_nat(network, address),
            hwaddr: lease.hwaddr,
            ..allocation(network, address, url, "instance")
        })
    });
    allocations.collect()
}

fn allocation(network: &Object, address: IpNet, used_by: String, kind: &str) -> NetworkAllocation {
    NetworkAllocation {
        addresses: address.to_string(),
        used_by,
        kind: kind.to_owned(),
        network: name_of(&network.name).to_owned(),
        ..NetworkAllocation::default()
    }
}

/// Returns the subnet that only contains this address.
fn single(address: &str) -> Option<IpNet> {
    address.parse::<IpAddr>().ok().map(IpNet::from)
}

fn has_nat(network: &Object, address: IpNet) -> bool {
    let key = if address.addr().is_ipv4() {
        setting::network::IPV4_NAT
    } else {
        setting::network::IPV6_NAT
    };
    Effective::network(&network.config).is_on(key)
}
