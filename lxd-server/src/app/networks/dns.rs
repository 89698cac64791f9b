//! Names and locations of the instances of all members, which the networks of every member need.

use super::scoped::{self, ByNetwork};
use crate::app::model::expand::{self, Expanded};
use crate::app::model::{member, projects};
use crate::context::Context;
use crate::db::Changes;
use crate::db::tables::instances;
use crate::db::tables::objects::{NETWORKS, Object};
use crate::error::{ErrorContext, Result};
use crate::tasks::{LastRun, Task};
use base::id::InstanceId;
use host::network::{self, Word, autoconfigured, parse_hwaddr};
use shared_api::config::{Effective, Map, device};
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

/// Shortest time in which changes are collected. It is longer if there are many instances.
const INTERVAL_MIN: Duration = Duration::from_millis(50);

/// The task that writes the names of all instances for the DNS servers of this host whenever the database changes.
pub struct Names {
    changes: Changes,
    owners: HashMap<InstanceId, u64>,
}

impl Names {
    /// Creates the task.
    pub fn new(ctx: &Context) -> Self {
        Self { changes: ctx.db.changes(), owners: HashMap::new() }
    }
}

impl Task<Context> for Names {
    async fn run(&mut self, ctx: &Context) -> Result<()> {
        publish(ctx, &mut self.owners).await.inspect_err(|error| {
            tracing::warn!("Names of instances may be outdated: {}", error.chain());
        })
    }

    async fn wake_up(&mut self, _: &Context, last: LastRun) {
        tokio::time::sleep((last.duration * 10).max(INTERVAL_MIN)).await;
        self.changes.next().await;
    }
}

/// Writes the present names, and follows moves. `owners` has the member of each instance at the previous call.
async fn publish(ctx: &Context, owners: &mut HashMap<InstanceId, u64>) -> Result<()> {
    // A witness has no networks, and should not need the memory for all instances.
    if member::is_witness(ctx).await {
        return Ok(());
    }
    let read = ctx.db.read_local(|tx| {
        let mut networks = NETWORKS.list(tx)?;
        // Other networks have neither a DNS server nor a tunnel on this host.
        networks.retain(|one| network::capabilities(&one.kind).has_interface);
        let all = if networks.is_empty() { Vec::new() } else { instances::list(tx, None)? };
        Ok((expand::expand_all(tx, all)?, networks))
    });
    let (instances, networks) = read.await?;
    let groups = ByNetwork::new(&instances);
    for network in &networks {
        let name = network.name.parse().context("read the name of a network")?;
        let hosts = names(network, &groups, ctx.node.id());
        network::set_names(&ctx.dir, &name, &network.config, &hosts)
            .context(format_args!("write the names of network {}", network.name))?;
    }
    let present = instances.iter().map(|one| (one.row.id, one.row.node)).collect();
    let former = std::mem::replace(owners, present);
    let mut moved = Vec::new();
    for Expanded { row, devices, .. } in &instances {
        if former.get(&row.id).is_none_or(|node| *node == row.node) {
            continue;
        }
        let hwaddrs =
            devices.iter().filter_map(|(name, nic)| value(&row.config, name, nic, "hwaddr"));
        moved.extend(hwaddrs.filter_map(parse_hwaddr));
    }
    // A member that has missed the first packets from the new owner would still send to the former one.
    network::forget_locations(&moved).await.context("follow moved instances")
}

/// Returns the names and addresses for the DNS server of the member `node`. Instances are left out if the name of their
/// project cannot be part of a domain.
fn names(network: &Object, instances: &ByNetwork<'_>, node: u64) -> Vec<(Word, IpAddr)> {
    // dnsmasq ignores the name that a client sends if its address already has one.
    let is_dynamic = network::has_dynamic_names(&network.config);
    let instances = instances.on(network).filter(|one| !is_dynamic || one.row.node != node);
    let parse = |(host, address): (String, String)| host.parse().ok().zip(address.parse().ok());
    hosts(network, instances).into_iter().filter_map(parse).collect()
}

/// Returns the names of these instances on a network, each with one of its addresses.
pub(super) fn hosts<'a>(
    network: &Object,
    instances: impl IntoIterator<Item = &'a Expanded>,
) -> Vec<(String, String)> {
    let mut hosts = Vec::new();
    for instance in instances {
        let name = &instance.row.name;
        let project = &instance.row.project;
        // Projects can share a network.
        let host = match project == projects::DEFAULT {
            true => name.clone(),
            false => format!("{name}.{project}"),
        };
        for (device, nic) in scoped::interfaces_on(instance, network) {
            let addresses = addresses(&network.config, &instance.row.config, device, nic);
            hosts.extend(addresses.into_iter().map(|address| (host.clone(), address)));
        }
    }
    hosts
}

/// Returns the addresses of an interface.
pub(in crate::app) fn addresses(network: &Map, config: &Map, name: &str, nic: &Map) -> Vec<String> {
    let value = |key| value(config, name, nic, key);
    let autoconfigured = || {
        let is_stateful = Effective::network(network).is_on("ipv6.dhcp.stateful");
        let subnet = device::get(network, "ipv6.address").filter(|_| !is_stateful)?;
        let subnet: Ipv6Addr = subnet.split('/').next()?.parse().ok()?;
        Some(autoconfigured(subnet, parse_hwaddr(value("hwaddr")?)?).to_string())
    };
    let ipv6 = value("ipv6.address").map(str::to_owned).or_else(autoconfigured);
    let ipv4 = value("ipv4.address").map(str::to_owned);
    ipv4.into_iter().chain(ipv6).filter(|address| address != "none").collect()
}

/// Returns a key of an interface, or the value that was chosen for it.
fn value<'a>(config: &'a Map, name: &str, nic: &'a Map, key: &str) -> Option<&'a str> {
    device::get(nic, key).or(device::get(config, &format!("volatile.{name}.{key}")))
}
