//! Network forwards. Each belongs to one member, which sends connections to an address on to instances.

use super::Networks;
use crate::app::everywhere::{ObjectKind, apply_everywhere};
use crate::context::Context;
use crate::db::tables::load_balancers;
use crate::db::tables::members::{self, Member};
use crate::db::tables::network_forwards::{self as forwards, StoredForward};
use crate::db::tables::objects::Object;
use crate::db::{Tx, new_id};
use crate::error::{Error, Result};
use crate::peers::lookup;
use base::failpoint::reached;
use serde::Deserialize;
use shared_api::address::Address;
use shared_api::config::forward::{ports as expand, validate};
use shared_api::config::{self, Map, device};
use shared_api::networks::{
    NetworkForward, NetworkForwardPort, NetworkForwardPut, NetworkForwardsPost,
};
use std::net::IpAddr;

/// The forward that a request names.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    pub network: &'a str,
    pub address: &'a str,
    /// The name of the member. Only needed if several have a forward for this address.
    pub target: Option<&'a str>,
}

/// A change of some fields of a forward. Omitted fields are kept, and an empty value removes a key.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Patch {
    description: Option<String>,
    #[serde(deserialize_with = "config::lenient")]
    config: Map,
    ports: Option<Vec<NetworkForwardPort>>,
}

/// Returns the forwards of a network on all members.
pub async fn list(ctx: &Context, network: &str) -> Result<Vec<NetworkForward>> {
    let read = ctx.db.read(|tx| {
        let network = find_network(tx, network, "forwards")?;
        forwards::list(tx, network.id)
    });
    Ok(read.await?.into_iter().map(|stored| stored.forward).collect())
}

/// Returns a forward.
pub async fn get(ctx: &Context, place: Place<'_>) -> Result<NetworkForward> {
    let read = ctx.db.read(|tx| {
        let network = find_network(tx, place.network, "forwards")?;
        find(tx, &network, place, None)
    });
    Ok(read.await?.forward)
}

/// Creates a forward on a member, by default the one that received the request.
pub async fn create(
    ctx: &Context,
    network: &str,
    target: Option<&str>,
    request: NetworkForwardsPost,
) -> Result<()> {
    let failed = |error: Error| error.prefix("Failed creating forward");
    let NetworkForwardsPost { description, config, ports, listen_address } = request;
    let (id, here) = (new_id(), here(ctx));
    let new = &without_empty(NetworkForwardPut { description, config, ports });
    let created = ctx.db.write("create", |tx| {
        let found = find_network(tx, network, "forwards")?;
        let node = match target {
            Some(target) => lookup::target(tx, target)?.id,
            None => here,
        };
        let stored = check_new(tx, &found, node, &listen_address, new).map_err(failed)?;
        forwards::save(tx, &StoredForward { id, ..stored })?;
        Ok(id)
    });
    apply(ctx, network, created.await?, None).await.map_err(failed)
}

/// Replaces the writable part of a forward. `unchanged` fails if the client has seen another version.
pub async fn replace(
    ctx: &Context,
    place: Place<'_>,
    unchanged: impl Fn(&NetworkForward) -> Result<()> + Sync,
    request: NetworkForwardPut,
) -> Result<()> {
    change(ctx, place, &unchanged, &|_| request.clone()).await
}

/// Changes some fields of a forward. `unchanged` fails if the client has seen another version.
pub async fn patch(
    ctx: &Context,
    place: Place<'_>,
    unchanged: impl Fn(&NetworkForward) -> Result<()> + Sync,
    request: Patch,
) -> Result<()> {
    change(ctx, place, &unchanged, &|mut present| {
        let Patch { description, config, ports } = request.clone();
        present.config.extend(config);
        NetworkForwardPut {
            description: description.unwrap_or(present.description),
            config: present.config,
            ports: ports.unwrap_or(present.ports),
        }
    })
    .await
}

/// Deletes a forward.
pub async fn delete(ctx: &Context, place: Place<'_>) -> Result<()> {
    let failed = |error: Error| error.prefix("Failed deleting forward");
    let here = here(ctx);
    let deleted = ctx.db.write("delete", |tx| {
        let network = find_network(tx, place.network, "forwards")?;
        let former = find(tx, &network, place, Some(here)).map_err(failed)?;
        forwards::delete(tx, former.id)?;
        Ok(former)
    });
    let former = deleted.await?;
    apply(ctx, place.network, former.id, Some(former)).await.map_err(failed)
}

/// Checks all forwards of a network whose configuration has changed.
pub fn check_all(tx: &mut Tx<'_>, network: &Object) -> Result<()> {
    for StoredForward { forward, .. } in forwards::list(tx, network.id)? {
        let listen = forward.listen_address.clone();
        let checked = validate(parse(&listen)?, &forward.into(), &network.config);
        checked.map_err(|error| {
            let action = "Failed validating firewall address forward for listen address";
            Error::invalid(error).prefix(format_args!("{action} \"{listen}\""))
        })?;
    }
    Ok(())
}

async fn change(
    ctx: &Context,
    place: Place<'_>,
    unchanged: &(dyn Fn(&NetworkForward) -> Result<()> + Sync),
    change: &(dyn Fn(NetworkForwardPut) -> NetworkForwardPut + Sync),
) -> Result<()> {
    let failed = |error: Error| error.prefix("Failed updating forward");
    let here = here(ctx);
    let changed = ctx.db.write("change", |tx| {
        let network = find_network(tx, place.network, "forwards")?;
        let former = find(tx, &network, place, Some(here)).map_err(failed)?;
        unchanged(&former.forward)?;
        let new = without_empty(change(former.forward.clone().into()));
        let listen = parse(&former.forward.listen_address)?;
        check(tx, &network, former.node, listen, &new).map_err(failed)?;
        let NetworkForwardPut { description, config, ports } = new;
        let forward = NetworkForward { description, config, ports, ..former.forward.clone() };
        forwards::save(tx, &StoredForward { forward, ..former.clone() })?;
        Ok(former)
    });
    let former = changed.await?;
    apply(ctx, place.network, former.id, Some(former)).await.map_err(failed)
}

/// Applies a changed forward to the hosts. If that fails, `former` is restored, or the new forward `id` deleted.
async fn apply(ctx: &Context, network: &str, id: i64, former: Option<StoredForward>) -> Result<()> {
    let restore = |tx: &mut Tx<'_>| match &former {
        Some(former) => forwards::save(tx, former),
        None => forwards::delete(tx, id),
    };
    apply_or_restore(ctx, network, restore).await
}

/// Applies changed forwards and load balancers of a network to the hosts. If that fails, `restore` undoes the change of
/// the database.
pub(in crate::app) async fn apply_or_restore(
    ctx: &Context,
    network: &str,
    restore: impl Fn(&mut Tx<'_>) -> Result<()> + Send + Sync,
) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    reached("forward: stored");
    let Err(error) = apply_everywhere::<Networks>(ctx, network).await else { return Ok(()) };
    let restored = ctx.db.finish_request(Err(error), restore).await;
    apply_everywhere::<Networks>(ctx, network).await?;
    restored
}

/// Returns a checked new forward, still without an id.
fn check_new(
    tx: &mut Tx<'_>,
    network: &Object,
    node: u64,
    listen: &str,
    new: &NetworkForwardPut,
) -> Result<StoredForward> {
    let address = parse(listen)?;
    let listen_address = address.to_string();
    if let Some(other) = forwards::on_member(tx, node, &listen_address)? {
        if other.network == network.id {
            return Err(Error::conflict("A forward for that listen address already exists"));
        }
        return Err(overlap("Forward", address));
    }
    if load_balancers::by_address(tx, &listen_address)?.is_some() {
        return Err(overlap("Forward", address));
    }
    check(tx, network, node, address, new)?;
    let NetworkForwardPut { description, config, ports } = new.clone();
    let location = String::new();
    let forward = NetworkForward { description, config, ports, listen_address, location };
    Ok(StoredForward { id: 0, network: network.id, node, forward })
}

/// Returns the error for an address that a forward or load balancer already uses.
pub(in crate::app) fn overlap(noun: &str, address: IpAddr) -> Error {
    let length = if address.is_ipv4() { 32 } else { 128 };
    Error::invalid(format_args!(
        "{noun} listen address \"{address}/{length}\" overlaps with another network or NIC"
    ))
}

/// Checks a new or changed forward. The member must stay reachable for the others.
fn check(
    tx: &mut Tx<'_>,
    network: &Object,
    node: u64,
    listen: IpAddr,
    forward: &NetworkForwardPut,
) -> Result<()> {
    validate(listen, forward, &network.config).map_err(Error::invalid)?;
    let Some(member) = members::get(tx, node)? else { return Ok(()) };
    let ports = forward.ports.iter().map(|port| (&port.protocol[..], &port.listen_port[..]));
    let all = device::get(&forward.config, "target_address").map(|_| ("tcp", "1-65535"));
    check_reachable(&member, listen, ports.chain(all))
}

/// Returns an error if the other members could no longer reach this one, because these ports at the address `listen` are
/// redirected. Each item is a protocol with a list of ports.
pub(in crate::app) fn check_reachable<'a>(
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

/// Returns the forward that a request names. If several members have one and the request names no member, it is that of
/// the member `here`.
fn find(
    tx: &mut Tx<'_>,
    network: &Object,
    place: Place<'_>,
    here: Option<u64>,
) -> Result<StoredForward> {
    let address =
        place.address.parse().map_or(place.address.to_owned(), |ip: IpAddr| ip.to_string());
    let mut found = forwards::list(tx, network.id)?;
    found.retain(|stored| stored.forward.listen_address == address);
    let node = match place.target {
        Some(target) => Some(lookup::target(tx, target)?.id),
        None => here.filter(|here| found.len() > 1 && found.iter().any(|one| one.node == *here)),
    };
    found.retain(|stored| node.is_none_or(|node| stored.node == node));
    match found.len() {
        0 => Err(Error::not_found("Network forward not found")),
        1 => Ok(found.remove(0)),
        _ => Err(Error::conflict(
            "Network forward found on more than one cluster member. Please target a specific member",
        )),
    }
}

/// Returns a network that can have `feature`, which is named in the error.
pub(in crate::app) fn find_network(tx: &mut Tx<'_>, name: &str, feature: &str) -> Result<Object> {
    let network = Networks::RULES.find(tx, name)?;
    if host::network::capabilities(&network.kind).has_forwards {
        return Ok(network);
    }
    let text = format!("Network driver \"{}\" does not support {feature}", network.kind);
    Err(Error::invalid(text))
}

/// Returns the member that first received the request.
fn here(ctx: &Context) -> u64 {
    ctx.db.begun_at().unwrap_or(ctx.node.id())
}

fn parse(listen: &str) -> Result<IpAddr> {
    parse_listen("address forward", listen)
}

/// Parses the address of a forward or load balancer. `noun` names it in the error.
pub(in crate::app) fn parse_listen(noun: &str, listen: &str) -> Result<IpAddr> {
    listen.parse().map_err(|_| {
        let length = if listen.contains(':') { 128 } else { 32 };
        Error::invalid(format_args!(
            "Failed parsing {noun} listen address \"{listen}\": invalid CIDR address: {listen}/{length}"
        ))
    })
}

/// Removes keys with empty values, which are unset.
fn without_empty(mut forward: NetworkForwardPut) -> NetworkForwardPut {
    forward.config.retain(|_, value| !value.is_empty());
    forward
}
