//! The rules that forwards and load balancers share: their listen addresses, and how changes reach the network.

use super::ovn::external::{self, External};
use super::ovn::{self, is_logical};
use super::{Networks, floating, targets};
use crate::everywhere::{ObjectKind, apply_everywhere};
use base::failpoint::reached;
use base::limits::{OVN_BACKENDS_MAX, OVN_TARGETS_MAX};
use host::network::capabilities;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::floating_addresses::{self, Assignment};
use lxd_member::db::tables::members::{self, Member};
use lxd_member::db::tables::objects::{Object, State};
use lxd_member::error::{Error, Result};
use shared_api::address::Address;
use shared_api::config::forward::ports as expand;
use shared_api::config::ovn::family;
use std::net::IpAddr;

/// Stores a forward or load balancer of a network with `save`, and the first assignment of its floating address.
pub(super) fn store(
    tx: &mut Tx<'_>,
    network: i64,
    assignment: Option<Assignment>,
    save: impl FnOnce(&mut Tx<'_>) -> Result<()>,
) -> Result<()> {
    targets::release_unused(tx, network)?;
    save(tx)?;
    assignment.map_or(Ok(()), |first| floating_addresses::add(tx, first))
}

/// Returns a network that can have `feature`, which is named in the error.
pub(super) fn find_network(tx: &mut Tx<'_>, key: &str, feature: &str) -> Result<Object> {
    let network = Networks::RULES.find(tx, key)?;
    if capabilities(&network.kind).has_forwards {
        return Ok(network);
    }
    let text = format!("Network driver \"{}\" does not support {feature}", network.kind);
    Err(Error::invalid(text))
}

/// Parses the address of a forward or load balancer. `noun` names it in the error.
pub(super) fn parse_listen(noun: &str, listen: &str) -> Result<IpAddr> {
    listen.parse().map_err(|_| {
        let length = if listen.contains(':') { 128 } else { 32 };
        Error::invalid(format_args!(
            "Failed parsing {noun} listen address \"{listen}\": invalid CIDR address: {listen}/{length}"
        ))
    })
}

/// Returns the address of a new forward or load balancer. An OVN network chooses a free one for `0.0.0.0` and `::`.
pub(super) fn choose(tx: &mut Tx<'_>, network: &Object, requested: IpAddr) -> Result<IpAddr> {
    let address = match (requested.is_unspecified(), is_logical(&network.kind)) {
        (false, false) => return Ok(requested),
        (false, true) => requested,
        (true, true) => external::free_address(tx, network, family(requested))?,
        (true, false) => {
            let text =
                "Only OVN networks can allocate a listen address; name an address of a member";
            return Err(Error::invalid(text));
        }
    };
    external::check(tx, network, &[address.into()], &External::Listener)?;
    // The router answers for the whole address, whichever ports it forwards.
    reject_member_address(tx, address)?;
    Ok(address)
}

/// Returns an error if the cluster reaches a member at this address.
pub(super) fn reject_member_address(tx: &mut Tx<'_>, address: IpAddr) -> Result<()> {
    let has_it = |member: &Member| {
        member.address.parse().is_ok_and(|own: Address| own.host.parse() == Ok(address))
    };
    if members::list(tx)?.iter().any(has_it) {
        return Err(Error::invalid(format_args!("The cluster uses {address} to reach a member")));
    }
    Ok(())
}

/// Limits the size of a forward or load balancer in OVN, which stores each port of a range separately. Each item is a list of
/// listen ports with its number of targets.
pub(super) fn check_size<'a>(
    network: &Object,
    entries: impl Iterator<Item = (&'a str, usize)>,
) -> Result<()> {
    let mut total = 0;
    for (list, targets) in entries.filter(|_| is_logical(&network.kind)) {
        total += expand(list).map_or(0, |ports| ports.len()) * targets;
        if targets > OVN_BACKENDS_MAX || total > OVN_TARGETS_MAX {
            return Err(Error::invalid(format_args!(
                "OVN networks support at most {OVN_BACKENDS_MAX} targets for each port, and {OVN_TARGETS_MAX} for all ports of an address"
            )));
        }
    }
    Ok(())
}

/// Returns the error for an address that a forward or load balancer already uses.
pub(super) fn overlap(noun: &str, address: IpAddr) -> Error {
    let length = if address.is_ipv4() { 32 } else { 128 };
    Error::invalid(format_args!(
        "{noun} listen address \"{address}/{length}\" overlaps with another network or NIC"
    ))
}

/// Returns an error if the other members could no longer reach this one, because these ports at the address `listen` are
/// redirected. Each item is a protocol with a list of ports.
pub(super) fn check_reachable<'a>(
    member: &Member,
    listen: IpAddr,
    mut ports: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<()> {
    let Ok(Address { host, port }) = member.address.parse() else { return Ok(()) };
    let is_taken = |(protocol, list): (&str, &str)| {
        protocol == "tcp" && expand(list).is_ok_and(|all| all.contains(&port))
    };
    if host.parse() == Ok(listen) && ports.any(is_taken) {
        let text = "Forward only ports other than";
        return Err(Error::invalid(format_args!(
            "The cluster uses {listen} to reach this member. {text} {port}"
        )));
    }
    Ok(())
}

/// Applies changed forwards, load balancers or peers to the network with this key. If that fails, `restore` undoes the
/// change of the database.
pub(super) async fn apply_or_restore(
    ctx: &Context,
    network: &str,
    restore: impl Fn(&mut Tx<'_>) -> Result<()> + Send + Sync,
) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    reached("forward: stored");
    let found = ctx.db.read(|tx| Networks::RULES.find(tx, network)).await?;
    if is_logical(&found.kind) && found.state == State::Created {
        let Err(error) = ovn::apply(ctx).await else { return Ok(()) };
        // The leader applies the restored rows, so the client does not wait for a second timeout.
        return ctx.db.finish_request(Err(error), restore).await;
    }
    let Err(error) = apply_everywhere::<Networks>(ctx, network).await else {
        return floating::wait_for_members(ctx).await;
    };
    let restored = ctx.db.finish_request(Err(error), restore).await;
    apply_everywhere::<Networks>(ctx, network).await?;
    restored
}
