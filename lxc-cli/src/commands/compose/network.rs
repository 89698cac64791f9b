//! The bridge of a stack with its ACL, and the forward of its floating address.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use compose::plan::Networks;
use compose::{Site, names, traffic};
use shared_api::config::Map;
use shared_api::config::device::get;
use shared_api::config::stack::{converted_ports, published};
use shared_api::instances::{Instance, InstanceFull};
use shared_api::networks::{
    Network, NetworkAcl, NetworkAclPut, NetworkAclsPost, NetworkForward, NetworkForwardPut,
    NetworkForwardsPost, NetworksPost,
};
use shared_api::paths;
use shared_api::placement::PlacementGroup;

use super::shared_networks;
use super::stack::{Stack, is_retired};
use crate::client::Client;

/// The key of the placement group with the floating address.
pub(super) const ADDRESS: &str = "user.compose.address";

/// Returns the stacks of a project whose addresses have no forward on this server, with these addresses.
pub(crate) async fn unpublished(client: &Client, project: &str) -> anyhow::Result<Map> {
    let url = |path: &str| paths::with_query(path, &[("project", project), ("recursion", "1")]);
    let groups: Vec<PlacementGroup> = client.get(&url(paths::PLACEMENT_GROUPS)).await?;
    let claims =
        groups.into_iter().filter_map(|mut own| Some((own.name, own.config.remove(ADDRESS)?)));
    let mut missing = Map::from_iter(claims);
    if missing.is_empty() {
        return Ok(missing);
    }

    let instances: Vec<Instance> = client.get(&url(paths::INSTANCES)).await?;
    let nics = instances.iter().filter_map(|own| get(own.devices.get(names::NIC)?, "network"));
    for network in BTreeSet::from_iter(nics) {
        let all: Vec<NetworkForward> = client.get(&url(&paths::network_forwards(network))).await?;
        missing.retain(|_, address| all.iter().all(|own| own.listen_address != *address));
    }
    Ok(missing)
}

/// Returns the name of the bridge and the ACL that are created for a stack.
pub(super) fn own_name(stack: &Stack) -> String {
    names::network(stack.client.project(), &stack.name)
}

/// Returns the network of the instances, or else the one that would be created for them.
pub(super) fn of(stack: &Stack, instances: &[InstanceFull]) -> String {
    let used = instances
        .iter()
        .find_map(|instance| get(instance.instance.devices.get(names::NIC)?, "network"));
    used.map_or_else(|| own_name(stack), str::to_owned)
}

/// Creates the missing networks of a stack.
pub(super) async fn prepare(stack: &Stack, site: &Site, planned: &Networks) -> anyhow::Result<()> {
    if site.network == own_name(stack) {
        create(stack, &planned.subnet).await?;
    }
    for (name, network) in &planned.shared {
        shared_networks::prepare(stack, name, network).await?;
    }
    Ok(())
}

/// Creates the bridge and its ACL, as far as they are missing.
async fn create(stack: &Stack, subnet: &Map) -> anyhow::Result<()> {
    let name = own_name(stack);
    let description = stack.description();

    if stack.read::<NetworkAcl>(&paths::network_acl(&name)).await?.is_none() {
        let NetworkAclPut { egress, ingress, .. } = traffic::acl(&[], Vec::new());
        let config = stack.marked(&name, Map::new());
        let request = NetworkAclsPost {
            name: name.clone(),
            description: description.clone(),
            egress,
            ingress,
            config,
        };
        stack.create(format_args!("create ACL {name}"), paths::NETWORK_ACLS, &request).await?;
    }

    if stack.read::<Network>(&paths::network(&name)).await?.is_none() {
        let mut config = stack.marked(&name, traffic::bridge(&name));
        config.extend(subnet.clone());
        let request = NetworksPost {
            name: name.clone(),
            description,
            config,
            kind: "bridge".to_owned(),
            ..NetworksPost::default()
        };
        stack.create(format_args!("create network {name}"), paths::NETWORKS, &request).await?;
    }
    Ok(())
}

/// Deletes the bridges and the ACLs of a stack without instances.
pub(super) async fn delete(stack: &Stack) -> anyhow::Result<()> {
    shared_networks::delete(stack).await?;
    let name = own_name(stack);

    let url = paths::network(&name);
    if stack
        .visible::<Network>(&url)
        .await?
        .is_some_and(|network| stack.owns(&name, &network.config))
    {
        stack.change(format_args!("delete network {name}"), stack.client.delete(&url)).await?;
    }

    let url = paths::network_acl(&name);
    if stack.visible::<NetworkAcl>(&url).await?.is_some_and(|acl| stack.owns(&name, &acl.config)) {
        stack.change(format_args!("delete ACL {name}"), stack.client.delete(&url)).await?;
    }
    Ok(())
}

/// Creates the forward of an address if it is missing. It has no ports yet.
pub(super) async fn claim(stack: &Stack, network: &str, address: Ipv4Addr) -> anyhow::Result<()> {
    let listen_address = address.to_string();
    if forwards(stack, network)
        .await?
        .iter()
        .any(|forward| forward.listen_address == listen_address)
    {
        return Ok(());
    }

    let config =
        stack.marked(&listen_address, Map::from([("floating".to_owned(), "true".to_owned())]));
    let request = NetworkForwardsPost {
        listen_address,
        config,
        description: stack.description(),
        ports: Vec::new(),
    };
    stack
        .create(
            format_args!("claim address {address}"),
            &stack.url(&paths::network_forwards(network)),
            &request,
        )
        .await
}

/// Deletes the forwards of a stack, except for that of one address.
pub(super) async fn release(
    stack: &Stack,
    network: &str,
    kept: Option<Ipv4Addr>,
) -> anyhow::Result<()> {
    for NetworkForward { listen_address, .. } in forwards(stack, network).await? {
        if listen_address.parse().ok() != kept || kept.is_none() {
            let url = stack.url(&paths::network_forward(network, &listen_address));
            stack
                .change(format_args!("release address {listen_address}"), stack.client.delete(&url))
                .await?;
        }
    }
    Ok(())
}

/// Gives the forward and the ACL the ports of the present instances.
pub(super) async fn publish(stack: &Stack) -> anyhow::Result<()> {
    publish_ports_of(stack, &stack.instances().await?).await
}

/// Like [`publish`], for a caller that has just read all instances of the stack.
pub(super) async fn publish_ports_of(
    stack: &Stack,
    instances: &[InstanceFull],
) -> anyhow::Result<()> {
    let network = of(stack, instances);
    let services = || {
        instances.iter().filter(|instance| !is_retired(instance)).map(|instance| &instance.instance)
    };
    let active = Vec::from_iter(services().map(|instance| &instance.config));

    // A rollback can bring back ports that the daemon is about to convert.
    let on_member = services().flat_map(|instance| {
        let mut devices = instance.devices.clone();
        devices.extend(converted_ports(&instance.config, &instance.devices));
        published(&instance.config, &devices)
    });

    let url = paths::network_acl(&network);
    let NetworkAclPut { ingress, egress, .. } = traffic::acl(&active, on_member.collect());
    if network == own_name(stack)
        && let Some(acl) = stack.read::<NetworkAcl>(&url).await?
        && stack.owns(&network, &acl.config)
        && (&acl.ingress, &acl.egress) != (&ingress, &egress)
    {
        let changed = NetworkAclPut { ingress, egress, ..acl.into() };
        stack
            .change(format_args!("update ACL {network}"), stack.client.put(&url, "", &changed))
            .await?;
    }

    let ports = traffic::forward(&active);
    for forward in
        forwards(stack, &network).await?.into_iter().filter(|forward| forward.ports != ports)
    {
        let url = stack.url(&paths::network_forward(&network, &forward.listen_address));
        let action = format!("publish ports at {}", forward.listen_address);
        let changed = NetworkForwardPut { ports: ports.clone(), ..forward.into() };
        stack.change(action, stack.client.put(&url, "", &changed)).await?;
    }
    Ok(())
}

/// Returns the forwards that a stack has created.
pub(super) async fn forwards(stack: &Stack, network: &str) -> anyhow::Result<Vec<NetworkForward>> {
    let url = stack.client.in_project(&paths::network_forwards(network), &[("recursion", "1")]);
    let mut all: Vec<NetworkForward> = stack.visible(&url).await?.unwrap_or_default();
    all.retain(|forward| stack.owns(&forward.listen_address, &forward.config));
    Ok(all)
}
