//! Warnings about floating addresses, and the addresses of instances that would fail with a member.

use super::{Floating, Service, choice, targets};
use crate::networks::shared;
use base::id::InstanceId;
use host::network::{all_backends, all_targets};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::ingresses::{self, StoredIngress};
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::db::tables::{
    floating_addresses, load_balancers, members, network_forwards, routes,
};
use lxd_member::error::Result;
use parking_lot::MutexGuard;
use shared_api::config::fan;
use shared_api::health::Code;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeBounds;

/// A forward or load balancer that would not survive the loss of a member.
struct Fragile {
    network: String,
    targets: BTreeSet<IpAddr>,
    reason: String,
}

/// Returns the leader's warnings about floating addresses for which no member answers.
pub async fn conditions(ctx: &Context) -> Result<Vec<Condition>> {
    let mut all = Vec::new();
    for floating in super::cached(ctx).await?.iter() {
        let unassigned = reasons(ctx).get(&floating.address).cloned();
        let stranded = ctx.db.read_local(|tx| kept_by_offline_member(tx, floating.address)).await?;

        all.extend(unassigned.or(stranded).map(|message| {
            Condition::new(Code::FloatingAddressUnavailable, message).about(&floating.url)
        }));
    }
    Ok(all)
}

/// Describes, for each instance, its forwards, floating addresses and ingresses that would not survive the loss of their
/// member.
pub async fn fragile_addresses(ctx: &Context) -> Result<BTreeMap<InstanceId, BTreeSet<String>>> {
    let mut forwards = ctx.db.read_local(|tx| member_specific(tx, ..=1)).await?;
    forwards.extend(ctx.db.read_local(in_fans).await?);
    let mut ingresses = ctx.db.read_local(ingresses_of_members).await?;

    for floating in ctx.db.read_local(super::all).await? {
        let Some(reason) = without_successor(ctx, &floating).await? else { continue };
        match floating.service {
            Service::Network { network, targets } => {
                forwards.push(Fragile { network, targets, reason });
            }
            Service::Ingress { ingress, .. } => drop(ingresses.insert(ingress, reason)),
        }
    }

    let mut by_instance = BTreeMap::<_, BTreeSet<_>>::new();
    for fragile in forwards {
        for target in targets::find(ctx, &fragile.network, &fragile.targets).await? {
            by_instance.entry(target.instance).or_default().insert(fragile.reason.clone());
        }
    }
    for (ingress, reason) in ingresses {
        for backend in ctx.db.read_local(|tx| routes::backends(tx, &ingress)).await? {
            by_instance.entry(backend).or_default().insert(reason.clone());
        }
    }
    Ok(by_instance)
}

/// Returns the instances behind forwards that several members have. Only the operator's routers can move these addresses.
pub async fn behind_external_routes(ctx: &Context) -> Result<BTreeSet<InstanceId>> {
    let mut instances = BTreeSet::new();
    for forward in ctx.db.read_local(|tx| member_specific(tx, 2..)).await? {
        let found = targets::find(ctx, &forward.network, &forward.targets).await?;
        instances.extend(found.iter().map(|target| target.instance));
    }
    Ok(instances)
}

/// Returns the reasons why the leader could not assign addresses.
pub(super) fn reasons(ctx: &Context) -> MutexGuard<'_, BTreeMap<IpAddr, String>> {
    shared::state(ctx).unassigned.lock()
}

fn kept_by_offline_member(tx: &mut Tx<'_>, address: IpAddr) -> Result<Option<String>> {
    let Some(kept) = floating_addresses::get(tx, address)?.filter(|assignment| assignment.is_kept)
    else {
        return Ok(None);
    };

    let offline = members::get(tx, kept.node)?.filter(|member| !member.online);
    Ok(offline.map(|members::Member { name, .. }| {
        format!(
            "The offline member \"{name}\" keeps {address}. If its host is off, run \"lxc protect failover --member {name}\""
        )
    }))
}

/// Returns the forwards of single members whose address is on this number of members.
fn member_specific(tx: &mut Tx<'_>, members: impl RangeBounds<usize>) -> Result<Vec<Fragile>> {
    let stored = network_forwards::all(tx)?;
    let count = |address: &str| {
        stored.iter().filter(|other| other.forward.listen_address == address).count()
    };

    let mut all = Vec::new();
    for network in NETWORKS.list(tx)? {
        let own =
            stored.iter().filter(|stored| stored.network == network.id && stored.node.is_some());
        let wanted = own
            .map(|stored| &stored.forward)
            .filter(|forward| members.contains(&count(&forward.listen_address)));
        all.extend(wanted.map(|forward| Fragile {
            network: network.name.clone(),
            targets: all_targets(forward).collect(),
            reason: format!(
                "The forward {} fails with \"{}\"; use one with floating=true",
                forward.listen_address, forward.location
            ),
        }));
    }
    Ok(all)
}

/// Returns the reason for each ingress whose address does not float, by its name.
fn ingresses_of_members(tx: &mut Tx<'_>) -> Result<BTreeMap<String, String>> {
    let fixed = ingresses::list(tx)?.into_iter().filter(|ingress| !ingress.is_floating);
    let describe = |StoredIngress { name, .. }| {
        let reason = format!(
            "The ingress \"{name}\" fails with its member; give it an unused address with \"lxc ingress move\""
        );
        (name, reason)
    };
    Ok(fixed.map(describe).collect())
}

/// Returns the forwards and load balancers of Fans. Their targets get other addresses on other members.
fn in_fans(tx: &mut Tx<'_>) -> Result<Vec<Fragile>> {
    let mut all = Vec::new();
    for network in NETWORKS.list(tx)?.iter().filter(|network| fan::is_enabled(&network.config)) {
        let fragile = |address: &str, targets: BTreeSet<IpAddr>| Fragile {
            network: network.name.clone(),
            targets,
            reason: format!(
                "{address} would lose its target, because addresses in the Fan \"{}\" change in a failover",
                network.name
            ),
        };

        for stored in network_forwards::list(tx, network.id)? {
            let forward = &stored.forward;
            all.push(fragile(&forward.listen_address, all_targets(forward).collect()));
        }
        for stored in load_balancers::list(tx, network.id)? {
            let balancer = &stored.balancer;
            all.push(fragile(&balancer.listen_address, all_backends(balancer).collect()));
        }
    }
    Ok(all)
}

/// Returns the reason why no other member would take over a floating address.
async fn without_successor(ctx: &Context, floating: &Floating) -> Result<Option<String>> {
    let address = floating.address;
    let Some(present) = ctx.db.read_local(|tx| floating_addresses::get(tx, address)).await? else {
        return Ok(Some(format!("No member has the floating address {address}")));
    };

    let fails_over =
        !present.is_kept && choice::successor(ctx, floating, present.node).await.is_some();
    Ok((!fails_over).then(|| format!("No other member would take the floating address {address}")))
}
