//! Starts many networks at once, with the same work of the daemon for each.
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
use super::{Error, Network, Running, bridge, external_tunnels, firewall};
use super::{start_dnsmasq, take_down, traffic, tunnel};

/// Number of dnsmasq processes that start concurrently. Each lists all interfaces of the host.
const SERVICES_AT_ONCE: usize = 8;

/// Starts networks like [`super::start`]. Failed networks are left out, so that the caller starts them separately and
/// learns the reason.
pub(super) async fn start(networks: &[&Network]) -> Result<Vec<Running>, Error> {
    let netlink = Netlink::open()?;
    let links = netlink.links().await?;
    let existing = |plan: &Plan| links.iter().find(|link| link.name == plan.name);
    let mut plans = plans(&netlink, networks).await?;
    plans.retain(|plan| existing(plan).is_none_or(|link| link.is_bridge()));
    if plans.is_empty() {
        return Ok(Vec::new());
    }
    // The rules exist before the first packet.
    apply_rules(&plans).await?;
    bridge::enable_forwarding(&plans)?;
    let orphans = Orphans::find()?;
    let (mut connected, mut failed) = (Vec::new(), Vec::new());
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
        let _ = take_down(&netlink, plan).await;
    }
    // Otherwise a long start would continue with a check of each network's rules.
    running.iter_mut().for_each(|network| network.checked = std::time::Instant::now());
    Ok(running)
}

async fn serve(plan: &Plan, orphans: &Orphans) -> Result<Running, Error> {
    orphans.stop(plan).await?;
    let dnsmasq = start_dnsmasq(plan).await?;
    Ok(Running::new(plan.clone(), dnsmasq))
}

/// Returns the plans of the valid networks. The interface that carries tunnels is looked up once.
async fn plans(netlink: &Netlink, networks: &[&Network]) -> Result<Vec<Plan>, Error> {
    let (mut plans, mut mtus) = (Vec::new(), BTreeMap::new());
    for network in networks {
        let local = network.tunnel.as_ref().map(|tunnel| tunnel.local);
        if let Some(local) = local.filter(|local| !mtus.contains_key(local)) {
            mtus.insert(local, tunnel::link_mtu(netlink, local).await?);
        }
        plans.extend(Plan::on_link(network, local.and_then(|local| mtus[&local])));
    }
    Ok(plans)
}

async fn apply_rules(plans: &[Plan]) -> Result<(), Error> {
    // The chains come first, because nft is faster while the tables are missing.
    Script::lines(plans.iter().map(firewall::script)).run().await?;
    let mut script = Script::default();
    for plan in plans {
        script += tunnel::script(plan);
        script += traffic::script(plan);
    }
    script.run().await
}
