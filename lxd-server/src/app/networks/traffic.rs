//! The forwards, load balancers and ACLs of a network, as they apply on this host.

use super::acls;
use super::{leases, scoped};
use crate::app::everywhere::kind::HostObject;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::addresses;
use crate::db::tables::objects::NETWORKS;
use crate::db::tables::{load_balancers as balancers, network_acls, network_forwards as forwards};
use crate::error::Result;
use host::network::{Traffic, Tunnel, all_backends, all_targets};
use shared_api::config::nic;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Returns the forwards of this member, and the load balancers and ACLs of the network. `tunnel` is its connection to the other members.
pub(in crate::app) async fn traffic(
    ctx: &Context,
    network: &HostObject,
    tunnel: Option<&Tunnel>,
) -> Result<Traffic> {
    let node = ctx.node.id();
    let read = ctx.db.read_local(|tx| {
        let Some(object) = NETWORKS.by_name(tx, &network.name)? else {
            // A server that joins a cluster does not have its database yet.
            return Ok(Traffic::default());
        };
        let own = forwards::list(tx, object.id)?.into_iter().filter(|one| one.node == Some(node));
        let forwards: Vec<_> = own.map(|one| one.forward).collect();
        let stored = balancers::list(tx, object.id)?.into_iter();
        let load_balancers: Vec<_> = stored.map(|one| one.balancer).collect();
        let mut remote_targets = BTreeSet::new();
        if tunnel.is_some() && !(forwards.is_empty() && load_balancers.is_empty()) {
            let here = leases::addresses_on(tx, node, &object)?;
            let is_remote = |target: &IpAddr| !here.contains(target);
            let backends = load_balancers.iter().flat_map(all_backends);
            let targets = forwards.iter().flat_map(all_targets).chain(backends);
            remote_targets.extend(targets.filter(is_remote));
        }
        let mut acls = Vec::new();
        for name in acls::names(&network.config) {
            acls.extend(network_acls::by_name(tx, name)?);
        }
        let vlans = vlans(tx, &object.name)?;
        Ok(Traffic { forwards, load_balancers, remote_targets, acls, vlans })
    });
    read.await
}

/// Returns the VLANs of the instances on a bridge, or `None` if none of them chooses its VLANs.
fn vlans(tx: &mut Tx<'_>, network: &str) -> Result<Option<BTreeSet<u16>>> {
    // Expanding all instances costs much more.
    if !addresses::has_vlans(tx, network)? {
        return Ok(None);
    }
    let all = scoped::interfaces(tx)?;
    let on_network = all.iter().filter(|one| one.network == network);
    let nics = on_network.map(|one| &one.instance.devices[&one.device]);
    let each = nics.filter(|nic| nic::has_vlans(nic)).map(nic::all_vlans);
    Ok(each.reduce(|all, more| &all | &more))
}
