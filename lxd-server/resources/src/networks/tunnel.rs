//! The connection of a network to the same network on the other members.

use super::addresses::choose;
use super::lookups::Lookups;
use super::member_keys::effective;
use super::{encryption, repeat};
use crate::everywhere::kind::HostObject;
use crate::model::member;
use base::id::MemberId;
use host::network::{Tunnel, driver};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::addresses::{self, MEMBER_KEY, Owner};
use lxd_member::db::tables::members;
use lxd_member::db::tables::objects::{NETWORKS, Object};
use lxd_member::error::{Error, Result};
use shared_api::config::Map;
use shared_api::config::encryption::port as wireguard_port;
use std::collections::{BTreeMap, HashSet};
use std::net::{IpAddr, Ipv4Addr};

/// Returns the connection of a network on this member, or `None` if it is separate from that of the others.
/// `chosen` is the address that its keys select for the tunnel.
pub(super) async fn tunnel(
    ctx: &Context,
    network: &HostObject,
    chosen: Option<IpAddr>,
    lookups: &Lookups,
) -> Result<Option<Tunnel>> {
    let segment =
        driver(&network.kind).and_then(|driver| driver.segment(&network.name, &network.config));
    let Some(segment) = segment.filter(|_| member::is_clustered(ctx)) else {
        return encryption::switch_off(ctx, &network.name).await.map(|()| None);
    };
    let stored = ctx.db.read_local(|tx| NETWORKS.by_name(tx, &network.name)).await?;
    let all = lookups.hosts(ctx).await?;
    let Some(local) = all.get(&ctx.node.id()).and_then(|own| chosen.or(*own)) else {
        return Ok(None);
    };

    let chosen_by = |node| Tunnel::chosen_address(&effective(stored.as_ref()?, node));
    let mut hosts: BTreeMap<MemberId, IpAddr> =
        all.iter().filter_map(|(node, host)| Some((*node, chosen_by(*node).or(*host)?))).collect();
    hosts.remove(&ctx.node.id());
    // A tunnel uses one version of IP.
    hosts.retain(|_, host| host.is_ipv4() == local.is_ipv4());
    let encryption = encryption::settings(ctx, network, local, all).await?;
    let address = own_address(ctx, network, stored.as_ref(), lookups).await;
    // Without a majority, the next attempt follows soon.
    let address = address.inspect_err(|_| repeat::request(ctx)).ok().flatten();
    Ok(Some(Tunnel { segment, local, peers: hosts.into_values().collect(), address, encryption }))
}

/// Checks that the packets of a network differ from those of all others.
pub(crate) fn check_segment(tx: &mut Tx<'_>, network: &Object) -> Result<()> {
    let segment = |network: &Object| driver(&network.kind)?.segment(&network.name, &network.config);
    let Some(own) = segment(network) else { return Ok(()) };
    let own_port = wireguard_port(&network.config);
    for other in NETWORKS.list(tx)?.iter().filter(|other| other.id != network.id) {
        let (Some(theirs), name) = (segment(other), &other.name) else { continue };
        if theirs == own {
            return Err(Error::conflict(format_args!(
                "Network \"{name}\" already uses the VXLAN ID {}; set another \"tunnel.cluster.id\"",
                own.id
            )));
        }

        let port = own_port.unwrap_or(own.port);
        let their_port = wireguard_port(&other.config);
        if port != their_port.unwrap_or(theirs.port) {
            continue;
        }
        if own_port.is_some() != their_port.is_some() {
            return Err(Error::conflict(format_args!(
                "Network \"{name}\" already uses port {port}/udp, which encrypted and unencrypted networks cannot \
                 share; set another \"tunnel.cluster.port\""
            )));
        }
        if own_port.is_some() {
            check_shared_link(network, other)?;
        }
    }
    Ok(())
}

/// Checks that two encrypted networks can use the same link, which has one address on each member.
fn check_shared_link(network: &Object, other: &Object) -> Result<()> {
    for part in &network.parts {
        let own = Tunnel::chosen_address(&part.config);
        let theirs = Tunnel::chosen_address(&other.config_on(part.node));
        if let Some((_, theirs)) = own.zip(theirs).filter(|(own, theirs)| own != theirs) {
            return Err(Error::conflict(format_args!(
                "Network \"{}\" shares the encrypted link, and has chosen the address {theirs} for {}; unset its \
                 \"tunnel.cluster.local\", or set another \"tunnel.cluster.port\" for a separate link",
                other.name, part.member
            )));
        }
    }
    Ok(())
}

/// Checks that no other member has the same end of a tunnel. In a Fan, both would also have the same range.
pub(super) fn require_unique_address(tunnel: &Tunnel) -> Result<()> {
    if !tunnel.peers.contains(&tunnel.local) {
        return Ok(());
    }
    Err(Error::conflict(format_args!(
        "Another member also has the address {}; set \"tunnel.cluster.local\", or \"fan.underlay_subnet\" of a Fan, \
         to the link that connects the members",
        tunnel.local
    )))
}

/// Returns the address of this member in a network, which is chosen when it is needed first.
async fn own_address(
    ctx: &Context,
    network: &HostObject,
    stored: Option<&Object>,
    lookups: &Lookups,
) -> Result<Option<Ipv4Addr>> {
    let name = &network.name;
    let node = ctx.node.id();
    let present = network.config.get(MEMBER_KEY).map(String::as_str);
    let choice = |config: &Map, used: &HashSet<IpAddr>| match choose(
        config,
        "ipv4",
        used,
        &format!("member {node} {name}"),
        present,
    ) {
        Some(IpAddr::V4(address)) => Some(address),
        _ => None,
    };
    let is_kept = |used: &HashSet<IpAddr>| {
        let valid = stored.and_then(|stored| choice(&stored.config, used));
        valid.map(|address| address.to_string()).as_deref() == present
    };

    // An address that a member has is never assigned to an instance, so only a fixed one can take it. Reading the assigned
    // ones would make each new instance start all networks again.
    let is_uncontested = present.is_some() && is_kept(lookups.fixed_addresses(ctx).await?);
    let has_no_range = present.is_none() && is_kept(&HashSet::new());
    if is_uncontested || has_no_range || is_kept(lookups.used_addresses(ctx).await?) {
        return Ok(present.and_then(|address| address.parse().ok()));
    }

    let chosen = ctx.db.write_idempotent(|tx| {
        let Some(object) = NETWORKS.by_name(tx, name)? else { return Ok(None) };
        // Clustering may have been disabled since the caller looked.
        let is_clustered =
            members::get(tx, node)?.is_some_and(|own| own.name != member::STANDALONE);
        let used = addresses::used(tx, "ipv4", Owner::Member(node))?;
        let chosen = choice(&object.config, &used).filter(|_| is_clustered);
        NETWORKS.set_key(
            tx,
            object.id,
            node,
            MEMBER_KEY,
            chosen.map(|address| address.to_string()),
        )?;
        Ok(chosen)
    });
    chosen.await
}

#[cfg(test)]
mod tests {
    use super::*;
    use lxd_member::db::tables::objects::{New, State};
    use lxd_member::db::testing;

    /// Returns the error for the second of two networks with these values of `tunnel.cluster.*`.
    async fn conflict(networks: [&str; 2]) -> String {
        let db = testing::database().await;
        let check = db.write_idempotent(|tx| {
            for ((id, name), words) in (1..).zip(["blue", "red"]).zip(networks) {
                NETWORKS.insert(tx, &New { id, name, description: "", kind: "bridge" })?;
                NETWORKS.set_part(tx, id, MemberId::new(1), State::Created)?;
                for (key, value) in words.split(' ').filter_map(|word| word.split_once('=')) {
                    NETWORKS.set_key(
                        tx,
                        id,
                        if key == "local" { MemberId::new(1) } else { MemberId::NONE },
                        &format!("tunnel.cluster.{key}"),
                        Some(value.into()),
                    )?;
                }
            }
            let second = NETWORKS.by_name(tx, "red")?.unwrap();
            check_segment(tx, &second)
        });
        check.await.err().map(|error| error.message).unwrap_or_default()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn encrypted_networks_only_share_a_port_with_each_other() {
        for (networks, text) in [
            (["encryption=true local=::2", "encryption=true local=::3"], "the address ::2"),
            (["port=4790", "encryption=true"], "port 4790/udp"),
            (["encryption=true port=5000", "port=5000"], "port 5000/udp"),
            (["encryption=true id=7", "id=7"], "VXLAN ID 7"),
        ] {
            assert!(conflict(networks).await.contains(text), "{networks:?}");
        }
        for networks in [
            ["", ""],
            ["", "encryption=true"],
            ["encryption=true", "encryption=true local=::2"],
            ["encryption=true local=::2 port=5000", "encryption=true local=::3"],
        ] {
            assert_eq!(conflict(networks).await, "", "{networks:?}");
        }
    }
}
