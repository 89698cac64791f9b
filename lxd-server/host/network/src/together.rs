//! Starts and changes many networks at once, with the same work of the daemon for each.
//!
//! One after the other, each would cost as much as all earlier ones: nft reads all tables whenever it starts, and every
//! running dnsmasq lists all interfaces whenever an address is added. So each step is taken for all networks, and
//! dnsmasq comes last.

use std::collections::BTreeMap;

use futures::future::join_all;

use super::netlink::Netlink;
use super::nft::Script;
use super::orphan::Orphans;
use super::plan::Plan;
use super::{Error, Network, Running, Tunnel, bridge, external_tunnels, rules};
use super::{start_dnsmasq, take_down, tunnel};

/// Number of dnsmasq processes that start concurrently. Each lists all interfaces of the host.
const SERVICES_AT_ONCE: usize = 8;

/// Starts networks like [`super::start`]. Failed networks are left out, so that the caller starts them separately and
/// learns the reason.
pub(super) async fn start(networks: &[&Network]) -> Result<Vec<Running>, Error> {
    if networks.is_empty() {
        return Ok(Vec::new());
    }
    let netlink = Netlink::open()?;
    let links = netlink.links().await?;
    let existing = |plan: &Plan| links.iter().find(|link| link.name == plan.name);
    let mut plans = plans(&netlink, networks).await?;
    plans.retain(|plan| existing(plan).is_none_or(|link| link.is_bridge()));
    if plans.is_empty() {
        return Ok(Vec::new());
    }
    // The rules exist before the first packet.
    rules::apply_all(&Vec::from_iter(&plans)).await?;
    bridge::enable_forwarding(&plans)?;
    let orphans = Orphans::find()?;
    let mut connected = Vec::new();
    let mut failed = Vec::new();
    for plan in plans {
        let outcome = async {
            bridge::create(&netlink, &plan).await?;
            external_tunnels::apply(&netlink, &plan).await?;
            tunnel::create_first(&netlink, &plan, &links).await?;
            tunnel::apply(&netlink, &plan).await
        };
        let is_connected = outcome.await.is_ok();
        if is_connected { connected.push(plan) } else { failed.push(plan) }
    }
    let mut running = Vec::new();
    for some in connected.chunks(SERVICES_AT_ONCE) {
        let served: Vec<_> = some.iter().map(|plan| serve(plan, &orphans)).collect();
        for (plan, outcome) in some.iter().zip(join_all(served).await) {
            match outcome {
                Ok(started) => running.push(started),
                Err(_) => failed.push(plan.clone()),
            }
        }
    }
    failed.retain(|plan| existing(plan).is_none());
    for plan in &failed {
        // The separate start repeats the failure and this removal.
        let _ = take_down(&netlink, plan, None).await;
    }
    Ok(running)
}

/// Admits the present members to the tunnels of running networks, in one transaction. [`super::update`] has to follow for
/// each, and then finds its rules unchanged.
pub(super) async fn follow_members(
    running: &mut BTreeMap<String, Running>,
    networks: &[Network],
) -> Result<(), Error> {
    let changed = |network: &Network| {
        let former = &running.get(network.name.as_str())?.plan;
        // Other changes have to take effect together with their members, such as the switch to encryption.
        let plan = Plan::on_link(network, former.link_mtu).ok()?;
        let plan = Plan { offline: former.offline.clone(), ..plan };
        (plan != *former && plan == former.with_peers(network.tunnel.as_ref())).then_some(plan)
    };
    let plans = Vec::from_iter(networks.iter().filter_map(changed));
    let script = Script::lines(plans.iter().map(tunnel::script));
    script.run().await?;
    for plan in plans {
        if let Some(network) = running.get_mut(&plan.name) {
            (network.plan, network.verified) = (plan, None);
        }
    }
    Ok(())
}

/// Restores the firewall rules of all networks that have lost them.
pub(super) async fn restore_rules(running: &BTreeMap<String, Running>) -> Result<(), Error> {
    let mut plans = Vec::from_iter(running.values().map(|network| &network.plan));
    plans.retain(|plan| !rules::exist(plan));
    for plan in &plans {
        tracing::warn!(
            network = plan.name,
            "Restoring firewall rules that another program has removed"
        );
    }

    rules::apply_all(&plans).await
}

async fn serve(plan: &Plan, orphans: &Orphans) -> Result<Running, Error> {
    orphans.stop(plan).await?;
    let dnsmasq = start_dnsmasq(plan).await?;
    Ok(Running::new(plan.clone(), dnsmasq))
}

/// Returns the plans of the valid networks. The interface that carries tunnels is looked up once.
async fn plans(netlink: &Netlink, networks: &[&Network]) -> Result<Vec<Plan>, Error> {
    let mut plans = Vec::new();
    let mut mtus = BTreeMap::new();
    for network in networks {
        let local = network.tunnel.as_ref().map(Tunnel::outer);
        if let Some(local) = local.filter(|local| !mtus.contains_key(local)) {
            mtus.insert(local, tunnel::link_mtu(netlink, local).await?);
        }
        plans.extend(Plan::on_link(network, local.and_then(|local| mtus[&local])));
    }
    Ok(plans)
}
