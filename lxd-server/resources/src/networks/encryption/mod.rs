//! Encrypted tunnels. Networks with the same port share a link. Each member creates its own key for a link, and publishes
//! the public half in its part of each of these networks.

mod cleartext;
mod default;
mod link;
mod rotation;

pub use cleartext::conditions;
pub use default::describe_cleartext;
pub(super) use default::{add_default, keep_default};
pub use rotation::{TunnelKeys, expire_keys, require_replaced};

use super::host_names::Hosts;
use super::repeat;
use crate::everywhere::kind::HostObject;
use crate::model::errors::host_error;
use crate::model::member;
use base::id::MemberId;
use base::{clock, limits};
use futures::future::try_join_all;
use host::network::{Attachment, Encryption, PublicKey, end_cleartext};
use jiff::Timestamp;
use link::Link;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::members::{self, State};
use lxd_member::db::tables::objects::{NETWORKS, Object};
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::tasks;
use serde_json::Value;
use shared_api::config::encryption::{self, ENCRYPTION, KEY_EXPIRY, PUBLIC_KEYS};
use shared_api::config::{Map, device};
use shared_api::paths;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Returns an error if this host cannot encrypt tunnels.
pub async fn check_host() -> Result<()> {
    Encryption::check_support().await.map_err(host_error)
}

/// Checks that this host can encrypt a network, if its keys ask for that.
pub(super) async fn check_here(config: &Map) -> Result<()> {
    if encryption::is_enabled(config) { check_host().await } else { Ok(()) }
}

/// Checks that the online members can encrypt a new network, if its keys ask for that.
pub(super) async fn check_new(ctx: &Context, config: &Map) -> Result<()> {
    if encryption::choice(config) != Some(true) {
        return Ok(());
    }
    check_members(&lookup::online(ctx, members::without_witnesses).await?.answering).await
}

/// Checks an update that may switch the encryption on. It needs all members, because the host of a stopped daemon would
/// continue to send cleartext.
pub(super) async fn check_update(ctx: &Context, name: &str, config: &Map) -> Result<()> {
    if encryption::choice(config) != Some(true) {
        return Ok(());
    }
    let read = ctx.db.read(|tx| Ok((NETWORKS.by_name(tx, name)?, members::without_witnesses(tx)?)));
    let (network, mut missing) = read.await?;
    if network.is_none_or(|network| encryption::is_enabled(&network.config)) {
        return Ok(());
    }
    let others = lookup::online(ctx, members::without_witnesses).await?.answering;
    let responds = |id| id == ctx.node.id() || others.iter().any(|other| other.id == id);
    missing.retain(|member| member.state != State::Joining && !responds(member.id));
    if !missing.is_empty() {
        let names = Vec::from_iter(missing.into_iter().map(|member| member.name)).join(", ");
        return Err(Error::conflict(format_args!(
            "\"{ENCRYPTION}\" can only be enabled while all members are online. Start or remove {names} first"
        )));
    }
    check_members(&others).await
}

/// Returns the settings of a network's link on this member if it is encrypted, and creates and publishes a missing key.
/// `local` is this member's address for the network, and `hosts` has the cluster addresses.
pub(super) async fn settings(
    ctx: &Context,
    network: &HostObject,
    local: IpAddr,
    hosts: &Hosts,
) -> Result<Option<Encryption>> {
    let Some(port) = encryption::port(&network.config) else {
        return switch_off(ctx, &network.name).await.map(|()| None);
    };
    let attachment = Attachment { root: &ctx.dir, network: &network.name };
    let (files, key) = attachment.attach(port).map_err(host_error)?;
    if !published(&network.config).contains(&key) {
        // For the other members, a published key means that this host sends no more cleartext.
        end_cleartext(&network.name).await.map_err(host_error)?;
        publish_first(ctx, &network.name, key).await;
    }

    let link = Link::stored(ctx, port).await?;
    let address = |node| link.addresses.get(&node).copied().or(*hosts.get(&node)?);
    let mut peers = BTreeMap::new();
    for (node, keys) in link.keys.iter().filter(|(node, _)| **node != ctx.node.id()) {
        let Some(host) = address(*node) else { continue };
        peers.extend(keys.iter().map(|key| (*key, host)));
    }

    ctx.tasks.wake(tasks::TUNNEL_KEYS);
    let local = address(ctx.node.id()).unwrap_or(local);
    Ok(Some(Encryption { port, local, files, key, peers, mtus: link.mtus.clone() }))
}

/// Withdraws this member's keys from a network that has no encrypted tunnel, and disconnects it from its link.
///
/// # Errors
/// The cluster does not confirm the change. After a power failure, the local replica can be older than the encryption.
pub(super) async fn switch_off(ctx: &Context, network: &str) -> Result<()> {
    let attachment = Attachment { root: &ctx.dir, network };
    if !attachment.exists() {
        return Ok(());
    }

    let node = ctx.node.id();
    let is_clustered = member::is_clustered(ctx);
    let withdraw = ctx.db.write_idempotent(|tx| {
        let Some(object) = NETWORKS.by_name(tx, network)? else { return Ok(()) };
        if is_clustered && encryption::is_enabled(&object.config) {
            return Err(Error::unavailable("This member's copy of the network is outdated"));
        }
        let mut keys = [PUBLIC_KEYS, KEY_EXPIRY].into_iter();
        keys.try_for_each(|key| NETWORKS.set_key(tx, object.id, node, key, None))
    });
    withdraw.await?;
    attachment.remove().map_err(host_error)
}

async fn check_members(others: &[OtherMember]) -> Result<()> {
    check_host().await?;
    let check = async |other: &OtherMember| {
        let answer = other.remote.get::<Value>(paths::INTERNAL_ENCRYPTION).await;
        answer.map_err(|error| error.prefix(format_args!("Cluster member \"{}\"", other.name)))
    };
    try_join_all(others.iter().map(check)).await.map(drop)
}

/// Publishes a key that the other members do not know. After a failure, the next reconciliation repeats the write.
async fn publish_first(ctx: &Context, network: &str, key: PublicKey) {
    let node = ctx.node.id();
    let expiry = next_expiry();
    let written = ctx.db.write_idempotent(|tx| match NETWORKS.by_name(tx, network)? {
        Some(object) if !published(&object.config_on(node)).contains(&key) => {
            publish(tx, &object, node, &[key], Some(expiry))
        }
        _ => Ok(()),
    });
    if let Err(error) = written.await {
        tracing::warn!(network, "Could not publish the key of this member: {}", error.chain());
        repeat::request(ctx);
    }
}

/// Stores the public keys of a member, unless the encryption has been switched off. Without `expiry`, the former one stays.
fn publish(
    tx: &mut Tx<'_>,
    network: &Object,
    node: MemberId,
    keys: &[PublicKey],
    expiry: Option<Timestamp>,
) -> Result<()> {
    if !encryption::is_enabled(&network.config) {
        return Ok(());
    }
    let keys = Vec::from_iter(keys.iter().map(PublicKey::to_string)).join(",");
    NETWORKS.set_key(tx, network.id, node, PUBLIC_KEYS, Some(keys))?;
    let Some(expiry) = expiry else { return Ok(()) };
    NETWORKS.set_key(tx, network.id, node, KEY_EXPIRY, Some(format!("{expiry:.0}")))
}

/// Returns the public keys in the configuration of a member.
fn published(config: &Map) -> Vec<PublicKey> {
    let keys = device::get(config, PUBLIC_KEYS).unwrap_or_default().split(',');
    keys.filter_map(|key| key.trim().parse().ok()).collect()
}

/// Returns the expiry of a key that is created now.
fn next_expiry() -> Timestamp {
    clock::now() + limits::TUNNEL_KEY_LIFETIME
}
