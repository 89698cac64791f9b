//! This host as a chassis: its name in OVN, and its connections to the uplinks of all logical networks.

use super::{is_logical, ovn_error, uplinks};
use crate::app::everywhere::kind::HostObject;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::{chassis as names, config, members};
use crate::error::{Error, Result};
use host::network::ovn::chassis::{self, Chassis, UplinkInterface};
use shared_api::config::Effective;
use shared_api::config::ovn::{INTEGRATION_BRIDGE, uplink};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use tokio::sync::Mutex;

/// The connections that were made last without a failure. Networks are started every few seconds, which must not
/// cost a program each.
#[derive(Default)]
struct Connected(Mutex<Option<Wanted>>);

#[derive(PartialEq)]
struct Wanted {
    /// The node id, which changes when a server joins a cluster.
    node: u64,
    has_networks: bool,
    /// The interfaces, by the names of the uplinks.
    uplinks: BTreeMap<String, String>,
}

/// Whether connections that were made already are compared with the host again.
#[derive(Clone, Copy, PartialEq)]
enum Check {
    IfChanged,
    Always,
}

/// Returns this host's Open vSwitch.
pub async fn chassis(ctx: &Context) -> Result<Chassis> {
    let keys = ctx.db.read_local(config::all).await?;
    let integration_bridge = Effective::server(&keys).get(INTEGRATION_BRIDGE).to_owned();
    Ok(Chassis { root: ctx.dir.clone(), integration_bridge })
}

/// Returns the address at which this host receives the tunnels of OVN, if it has logical networks.
pub async fn tunnel_address(ctx: &Context) -> Option<IpAddr> {
    let node = ctx.node.id();
    if !ctx.db.read_local(|tx| wanted(tx, node, None)).await.ok()?.has_networks {
        return None;
    }
    chassis::tunnel_address().await.ok()
}

/// Connects this host to the uplink of a network, if that is a logical one.
pub(in crate::app::networks) async fn connect(ctx: &Context, network: &HostObject) -> Result<()> {
    if !is_logical(&network.kind) {
        return Ok(());
    }
    let mut failures = update(ctx, None, Check::IfChanged).await?;
    uplink(&network.config).and_then(|name| failures.remove(name)).map_or(Ok(()), Err)
}

/// Disconnects this host from the uplink of a logical network, unless another one uses it.
pub(in crate::app::networks) async fn disconnect(
    ctx: &Context,
    network: &HostObject,
) -> Result<()> {
    if !is_logical(&network.kind) || !chassis(ctx).await?.is_used() {
        return Ok(());
    }
    update(ctx, Some(&network.name), Check::IfChanged).await.map(drop)
}

/// Restores the connections that were removed by hand, and removes those that no network needs. The networks report the
/// failures of their uplinks.
pub(super) async fn repair(ctx: &Context) -> Result<()> {
    update(ctx, None, Check::Always).await.map(drop)
}

/// Connects the uplinks of all networks but `except`. Returns the failures by the names of the uplinks.
async fn update(
    ctx: &Context,
    except: Option<&str>,
    check: Check,
) -> Result<BTreeMap<String, Error>> {
    let mut connected = ctx.state::<Connected>().0.lock().await;
    let node = ctx.node.id();
    let wanted = ctx.db.read_local(|tx| wanted(tx, node, except)).await?;
    let chassis = chassis(ctx).await?;
    let is_done = check == Check::IfChanged && connected.as_ref() == Some(&wanted);
    if is_done || !(wanted.has_networks || chassis.is_used()) {
        return Ok(BTreeMap::new());
    }
    *connected = None;
    let interface = |(network, interface): (String, String)| UplinkInterface { network, interface };
    let interfaces: Vec<_> = wanted.uplinks.clone().into_iter().map(interface).collect();
    let (failures, identity) = tokio::join!(chassis.set_uplinks(&interfaces), chassis::identity());
    let failures = failures.map_err(|error| ovn_error(&error))?;
    let is_published = !wanted.has_networks
        || publish(ctx, &identity.map_err(|error| ovn_error(&error))?.id).await?;
    if is_published && failures.is_empty() {
        *connected = Some(wanted);
    }
    Ok(failures.into_iter().map(|(name, error)| (name, ovn_error(&error))).collect())
}

fn wanted(tx: &mut Tx<'_>, node: u64, except: Option<&str>) -> Result<Wanted> {
    let mut networks = super::networks(tx)?;
    let has_host = members::get(tx, node)?.is_some_and(|own| !own.witness);
    networks.retain(|network| has_host && Some(network.name.as_str()) != except);
    let mut wanted = Wanted { node, has_networks: !networks.is_empty(), uplinks: BTreeMap::new() };
    for name in networks.iter().filter_map(|one| uplink(&one.config)).collect::<BTreeSet<_>>() {
        let found = uplinks::by_name(tx, name)?;
        wanted.uplinks.extend(found.map(|found| (name.to_owned(), found.interface_on(node))));
    }
    Ok(wanted)
}

/// Stores the name of this chassis, and returns whether the database has it. A host also starts without a quorum.
async fn publish(ctx: &Context, name: &str) -> Result<bool> {
    let node = ctx.node.id();
    if ctx.db.read_local(names::all).await?.get(&node).is_some_and(|known| known == name) {
        return Ok(true);
    }
    Ok(ctx.db.write_idempotent(|tx| names::set(tx, node, name)).await.is_ok())
}
