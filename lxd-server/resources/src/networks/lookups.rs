//! The queries about the whole cluster that the start of a network needs. The starts of many networks share them.

use super::host_names::{self, Hosts};
use super::scoped::{self, ByNetwork};
use crate::model::cache;
use crate::model::expand::{self, Expanded};
use crate::model::instance_view::{Selection, Values};
use base::id::MemberId;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::addresses::{self, Owner};
use lxd_member::db::tables::instances::{self, Instance, State};
use lxd_member::db::tables::members;
use lxd_member::error::Result;
use shared_api::config::nic;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use tokio::sync::OnceCell;

/// The results of the queries. Each is read from this member's replica when it is needed first.
#[derive(Default)]
pub struct Lookups {
    hosts: OnceCell<Hosts>,
    fixed_addresses: OnceCell<HashSet<IpAddr>>,
    used_addresses: OnceCell<HashSet<IpAddr>>,
    own_instances: OnceCell<Vec<Expanded>>,
    vlans: OnceCell<Vlans>,
}

/// The VLANs that instances choose, by the keys of their networks.
type Vlans = HashMap<String, BTreeSet<u16>>;

/// The VLANs that one instance chooses.
#[derive(Clone, Default, PartialEq)]
struct ChosenVlans(Vlans);

impl Lookups {
    /// Returns the IP addresses of the members, except witnesses.
    pub(super) async fn hosts(&self, ctx: &Context) -> Result<&Hosts> {
        let resolve = || async move {
            let addresses = cluster_addresses(ctx).await?;
            Ok(host_names::resolve_all(ctx, &addresses, ctx.node.id()).await)
        };
        self.hosts.get_or_try_init(resolve).await
    }

    /// Returns the IPv4 addresses of devices, routers and other members, without those that were assigned to instances.
    pub(super) async fn fixed_addresses(&self, ctx: &Context) -> Result<&HashSet<IpAddr>> {
        once(ctx, &self.fixed_addresses, addresses::fixed).await
    }

    /// Returns the IPv4 addresses on bridges, except those of this member.
    pub(super) async fn used_addresses(&self, ctx: &Context) -> Result<&HashSet<IpAddr>> {
        once(ctx, &self.used_addresses, |tx, node| addresses::used(tx, "ipv4", Owner::Member(node)))
            .await
    }

    /// Returns the ready instances of this member.
    pub(super) async fn own_instances(&self, ctx: &Context) -> Result<&Vec<Expanded>> {
        let read = |tx: &mut Tx<'_>, node| {
            let mut rows = instances::on_member(tx, node)?;
            rows.retain(|row| row.state == State::Ready);
            expand::expand_all(tx, rows)
        };
        once(ctx, &self.own_instances, read).await
    }

    /// Returns the VLANs of the instances on a network, or `None` if none of them chooses its VLANs.
    pub(super) async fn vlans(
        &self,
        ctx: &Context,
        network: &str,
    ) -> Result<Option<BTreeSet<u16>>> {
        Ok(self.vlans.get_or_try_init(|| vlans(ctx)).await?.get(network).cloned())
    }
}

/// Returns `host:port` of the members, except witnesses, by node id.
pub(super) async fn cluster_addresses(ctx: &Context) -> Result<BTreeMap<MemberId, String>> {
    let members = ctx.db.read_local(members::without_witnesses).await?;
    Ok(members.into_iter().map(|member| (member.id, member.address)).collect())
}

/// Fills a cell unless it has a value. `read` receives the node id.
async fn once<'a, T: Send + Sync + 'static>(
    ctx: &Context,
    cell: &'a OnceCell<T>,
    read: fn(&mut Tx<'_>, MemberId) -> Result<T>,
) -> Result<&'a T> {
    let node = ctx.node.id();
    cell.get_or_try_init(|| ctx.db.read_local(move |tx| read(tx, node))).await
}

async fn vlans(ctx: &Context) -> Result<Vlans> {
    let mut all = Vlans::new();
    // Without VLANs, the networks need not follow the instances.
    if !ctx.db.read_local(addresses::has_vlans).await? {
        return Ok(all);
    }

    for chosen in cache::of_instances(ctx, Selection::All, chosen_vlans).await? {
        for (network, ids) in chosen.0 {
            all.entry(network).or_default().extend(ids);
        }
    }
    Ok(all)
}

fn chosen_vlans(
    tx: &mut Tx<'_>,
    mut rows: Vec<Instance>,
    _: MemberId,
) -> Result<Values<ChosenVlans>> {
    rows.retain(|row| row.state != State::Deleting);
    let instances = expand::expand_devices(tx, rows)?;
    let groups = ByNetwork::new(&instances);

    let mut all = Values::<ChosenVlans>::new();
    for network in groups.networks(tx)? {
        for instance in groups.on(&network) {
            let nics = scoped::interfaces_on(instance, &network).map(|(_, nic)| nic);
            for nic in nics.filter(|nic| nic::has_vlans(nic)) {
                let chosen = all.entry(instance.row.id).or_default();
                chosen.0.entry(network.name.clone()).or_default().extend(nic::all_vlans(nic));
            }
        }
    }
    Ok(all)
}
