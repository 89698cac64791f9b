//! This host as a chassis: its name in OVN, and its connections to the uplinks of all logical networks.

use super::super::{changed, repeat};
use super::{is_logical, ovn_error, uplinks};
use crate::everywhere::kind::HostObject;
use crate::networks::shared;
use base::id::MemberId;
use host::network::ovn::chassis::{self, Chassis, UplinkInterface};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::{chassis as names, config, logical_networks, members};
use lxd_member::error::{Error, Result};
use shared_api::config::Effective;
use shared_api::config::ovn::{INTEGRATION_BRIDGE, NO_UPLINK, uplink};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;

/// Time for which starts of networks share a failure.
const RETRY: Duration = Duration::from_secs(4);

pub(in crate::networks) struct Attempt {
    wanted: Wanted,
    ended: Instant,
    /// The reason why the whole attempt has failed, or the reasons of single uplinks by their names.
    outcome: Result<BTreeMap<String, String>, String>,
    /// Whether nothing is left to do.
    is_complete: bool,
}

#[derive(PartialEq)]
struct Wanted {
    /// The node id, which changes when a server joins a cluster.
    node: MemberId,
    has_networks: bool,
    /// The interfaces, by the names of the uplinks.
    uplinks: BTreeMap<String, String>,
}

/// The outcomes of an earlier attempt that make another one unnecessary.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::networks) enum Reuse {
    Nothing,
    Success,
    AlsoRecentFailure,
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

/// Connects this host to the uplink of a network, if that is a logical one, and has its instances follow changed keys.
pub(in crate::networks) async fn connect(
    ctx: &Context,
    network: &HostObject,
    reuse: Reuse,
) -> Result<()> {
    if !is_logical(&network.kind) {
        return Ok(());
    }
    changed::add_if_different(ctx, network);
    let mut failures = update(ctx, None, reuse).await?;
    uplink(&network.config)
        .and_then(|name| failures.remove(name))
        .map_or(Ok(()), |reason| Err(Error::invalid(reason)))
}

/// Disconnects this host from the uplink of a logical network, unless another one uses it.
pub(in crate::networks) async fn disconnect(ctx: &Context, network: &HostObject) -> Result<()> {
    changed::forget(ctx, &network.name);
    if !is_logical(&network.kind) || !chassis(ctx).await?.is_used() {
        return Ok(());
    }
    update(ctx, Some(&network.name), Reuse::Success).await.map(drop)
}

/// Restores the connections that were removed by hand, and removes those that no network needs. The networks report the
/// failures of their uplinks.
pub(super) async fn repair(ctx: &Context) -> Result<()> {
    update(ctx, None, Reuse::Nothing).await.map(drop)
}

/// Connects the uplinks of all networks but `except`. Returns the failures by the names of the uplinks.
async fn update(
    ctx: &Context,
    except: Option<&str>,
    reuse: Reuse,
) -> Result<BTreeMap<String, String>> {
    let mut last = shared::state(ctx).ovn_connection.lock().await;
    let node = ctx.node.id();
    let wanted = ctx.db.read_local(|tx| wanted(tx, node, except)).await?;
    let chassis = chassis(ctx).await?;
    if !wanted.has_networks && !chassis.is_used() {
        *last = None;
        return Ok(BTreeMap::new());
    }
    let is_reusable = |last: &Attempt| match reuse {
        Reuse::Nothing => false,
        Reuse::Success => last.is_complete,
        Reuse::AlsoRecentFailure => last.is_complete || last.ended.elapsed() < RETRY,
    };
    let attempt = match last.take().filter(|last| last.wanted == wanted && is_reusable(last)) {
        Some(attempt) => attempt,
        None => attempt(ctx, &chassis, wanted).await,
    };
    if !attempt.is_complete {
        repeat::request(ctx);
    }
    last.insert(attempt).outcome.clone().map_err(Error::invalid)
}

async fn attempt(ctx: &Context, chassis: &Chassis, wanted: Wanted) -> Attempt {
    let interface = |(network, interface): (String, String)| UplinkInterface { network, interface };
    let interfaces: Vec<_> = wanted.uplinks.clone().into_iter().map(interface).collect();
    let (failures, identity) = tokio::join!(chassis.set_uplinks(&interfaces), chassis::identity());
    let reason = |error| ovn_error(&error).message;
    let (is_published, failures) = match identity {
        _ if !wanted.has_networks => (true, failures),
        Ok(identity) => (publish(ctx, &identity.id).await.is_ok(), failures),
        Err(error) => (false, Err(error)),
    };
    let by_name = |all: Vec<_>| {
        BTreeMap::from_iter(all.into_iter().map(|(name, error)| (name, reason(error))))
    };
    let outcome = failures.map(by_name).map_err(reason);
    let is_complete = is_published && outcome.as_ref().is_ok_and(BTreeMap::is_empty);
    Attempt { wanted, ended: Instant::now(), outcome, is_complete }
}

fn wanted(tx: &mut Tx<'_>, node: MemberId, except: Option<&str>) -> Result<Wanted> {
    let mut names = logical_networks::uplinks(tx, except)?;
    if !names.is_empty() && members::get(tx, node)?.is_none_or(|own| own.witness) {
        names.clear();
    }
    let mut wanted = Wanted { node, has_networks: !names.is_empty(), uplinks: BTreeMap::new() };
    for name in names.iter().flatten().filter(|name| *name != NO_UPLINK) {
        let found = uplinks::by_name(tx, name)?;
        wanted.uplinks.extend(found.map(|found| (name.to_owned(), found.interface_on(node))));
    }
    Ok(wanted)
}

/// Stores the name of this chassis. A failure only leads to another attempt, because hosts also start without a quorum.
async fn publish(ctx: &Context, name: &str) -> Result<()> {
    let node = ctx.node.id();
    if ctx.db.read_local(names::all).await?.get(&node).is_some_and(|known| known == name) {
        return Ok(());
    }
    ctx.db.write_idempotent(|tx| names::set(tx, node, name)).await
}
