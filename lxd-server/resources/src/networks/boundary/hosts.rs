//! The addresses of the members, and the ports that restricted projects may reach there.

use super::layout;
use super::presence::Presence;
use crate::model::cache;
use crate::model::errors::host_error;
use crate::model::instance_view::Values;
use base::id::MemberId;
use futures::FutureExt;
use host::network::boundary::{Layout, Published};
use host::network::{hwaddrs, link_local};
use ipnet::IpNet;
use lxd_member::context::Context;
use lxd_member::db::tables::ingresses::{self, StoredIngress};
use lxd_member::db::tables::{host_addresses, load_balancers, members, network_forwards};
use lxd_member::db::{Changes, Tx};
use lxd_member::error::{Kind, Result};
use lxd_member::tasks::{LastRun, Task};
use shared_api::address::Address;
use shared_api::config::device;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// The task that tells the other members the addresses of this host, if the cluster has restricted projects.
pub struct OwnAddresses(Changes);

impl OwnAddresses {
    pub fn new(ctx: &Context) -> Self {
        Self(ctx.db.changes())
    }
}

impl Task<Context> for OwnAddresses {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(15));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        match self.0.follow(publish(ctx).boxed()).await {
            // The quorum is missing.
            Err(error) if error.kind == Kind::Unavailable => Ok(()),
            published => published.inspect_err(|error| {
                tracing::warn!("The addresses of this host were not recorded: {}", error.chain());
            }),
        }
    }

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        self.0.next().await;
    }
}

/// Adds the hosts, with the ports of the API, of forwards, load balancers and ingresses, and of the proxies of `instances`.
pub(super) async fn add_to(
    ctx: &Context,
    layout: &mut Layout,
    instances: &Values<Presence>,
) -> Result<()> {
    let endpoints = cache::list(ctx, endpoints).await?;
    let recorded = cache::list(ctx, recorded).await?;
    let ingresses = cache::list(ctx, ingress_sockets).await?;
    let mut hosts = Vec::from_iter(endpoints.iter().map(|(node, api)| (*node, api.ip())));
    hosts.extend(recorded.iter());
    layout.hosts = hosts.iter().map(|(_, address)| *address).collect();

    let gateways = layout.bridges.iter().flat_map(|bridge| &bridge.subnets).map(IpNet::addr);
    hosts.extend(gateways.map(|gateway| (ctx.node.id(), gateway)));

    let own = ctx.listeners.addresses().into_iter().map(|api| (ctx.node.id(), api));
    let others = endpoints.iter().map(|(node, api)| (*node, *api));
    let apis = own.chain(others).map(|(node, api)| (node, "tcp", api));
    let proxies = instances.values().flat_map(|instance| {
        instance.proxies.iter().map(|(protocol, address)| (instance.node, *protocol, *address))
    });
    let ingresses = ingresses.iter().map(|(node, socket)| (*node, "tcp", *socket));

    let mut ports = BTreeMap::<_, BTreeSet<u16>>::new();
    for (node, protocol, address) in apis.chain(proxies).chain(ingresses) {
        ports.entry((node, address.ip(), protocol)).or_default().insert(address.port());
    }
    for ((node, address, protocol), ports) in ports {
        let of_node = hosts.iter().filter(|(other, _)| *other == node).map(|(_, own)| *own);
        let addresses = if address.is_unspecified() { of_node.collect() } else { vec![address] };
        let list = Vec::from_iter(ports.iter().map(u16::to_string)).join(",");
        layout.published.insert(Published { addresses, ports: Some((protocol.to_owned(), list)) });
    }

    layout.published.extend(cache::list(ctx, listeners).await?.iter().cloned());
    Ok(())
}

async fn publish(ctx: &Context) -> Result<()> {
    if cache::list(ctx, layout::zones).await?.is_empty() {
        return Ok(());
    }

    // The rules for bridges already cover their addresses.
    let bridges = layout::read(ctx).await?.bridges;
    let subnets = Vec::from_iter(bridges.iter().flat_map(|bridge| &bridge.subnets));
    let mut own = host::network::addresses().await.map_err(host_error)?;
    own.retain(|address| !subnets.iter().any(|subnet| subnet.contains(address)));
    let names = Vec::from_iter(bridges.iter().map(|bridge| bridge.name.as_str()));
    let gateways = hwaddrs(&names).await.map_err(host_error)?;
    own.extend(gateways.into_iter().map(|hwaddr| IpAddr::from(link_local(hwaddr))));

    let node = ctx.node.id();
    let recorded = cache::list(ctx, recorded).await?;
    let recorded = recorded.iter().filter(|(other, _)| *other == node).map(|(_, address)| address);
    if BTreeSet::from_iter(recorded) == BTreeSet::from_iter(&own) {
        return Ok(());
    }

    ctx.db.write_idempotent(|tx| host_addresses::set(tx, node, &own)).await
}

fn recorded(tx: &mut Tx<'_>, _: MemberId) -> Result<Vec<(MemberId, IpAddr)>> {
    host_addresses::all(tx)
}

/// Returns the addresses at which the cluster reaches its members.
fn endpoints(tx: &mut Tx<'_>, _: MemberId) -> Result<Vec<(MemberId, SocketAddr)>> {
    let endpoint = |member: members::Member| {
        let Address { host, port } = member.address.parse().ok()?;
        // A name stands for any address of the host.
        let address = host.parse().unwrap_or(IpAddr::from([0; 4]));
        Some((member.id, SocketAddr::new(address, port)))
    };
    Ok(members::list(tx)?.into_iter().filter_map(endpoint).collect())
}

/// Returns the sockets of all ingresses, each with the member whose addresses a wildcard stands for.
fn ingress_sockets(tx: &mut Tx<'_>, _: MemberId) -> Result<Vec<(MemberId, SocketAddr)>> {
    let sockets = |ingress: StoredIngress| {
        let node = ingress.node.unwrap_or(MemberId::NONE);
        ingress.settings().ports().map(|port| (node, SocketAddr::new(ingress.address, port)))
    };
    Ok(ingresses::list(tx)?.into_iter().flat_map(sockets).collect())
}

/// Returns the ports of all forwards and load balancers.
fn listeners(tx: &mut Tx<'_>, _: MemberId) -> Result<Vec<Published>> {
    let mut all = Vec::new();
    let mut add = |address: &str, ports: Option<(String, String)>| {
        all.push(Published { addresses: Vec::from_iter(address.parse().ok()), ports });
    };

    for stored in network_forwards::all(tx)? {
        let forward = stored.forward;
        if device::get(&forward.config, "target_address").is_some() {
            add(&forward.listen_address, None);
        }
        for port in forward.ports {
            add(&forward.listen_address, Some((port.protocol, port.listen_port)));
        }
    }
    for stored in load_balancers::all(tx)? {
        let balancer = stored.balancer;
        for port in balancer.ports {
            add(&balancer.listen_address, Some((port.protocol, port.listen_port)));
        }
    }
    Ok(all)
}
