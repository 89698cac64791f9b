//! Encrypted tunnels. Each member creates its own key for a network, and publishes the public half in its part of the network.

mod cleartext;
mod rotation;

pub use cleartext::conditions;
pub use rotation::{TunnelKeys, expire_keys, require_replaced};

use super::repeat;
use crate::everywhere::kind::HostObject;
use crate::model::errors::host_error;
use base::id::MemberId;
use base::{clock, limits};
use futures::future::try_join_all;
use host::network::{Encryption, KeyFiles, PublicKey, end_cleartext};
use jiff::Timestamp;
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
    Encryption::check_support().await.map_err(|error| host_error(&error))
}

/// Checks that this host can encrypt a network, if its keys ask for that.
pub(super) async fn check_here(config: &Map) -> Result<()> {
    if encryption::is_enabled(config) { check_host().await } else { Ok(()) }
}

/// Checks that the online members can encrypt a new network, if its keys ask for that.
pub(super) async fn check_new(ctx: &Context, config: &Map) -> Result<()> {
    if !encryption::is_enabled(config) {
        return Ok(());
    }
    check_members(&lookup::online(ctx, members::without_witnesses).await?.answering).await
}

/// Checks an update that may switch the encryption on. It needs all members, because the host of a stopped daemon would
/// continue to send cleartext.
pub(super) async fn check_update(ctx: &Context, name: &str, config: &Map) -> Result<()> {
    if !encryption::is_enabled(config) {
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

/// Returns the settings of WireGuard on this member if a network is encrypted, and creates and publishes a missing key.
/// `stored` is the network in the local replica, and `hosts` has the addresses of the other members by node id.
pub(super) async fn settings(
    ctx: &Context,
    network: &HostObject,
    stored: Option<&Object>,
    hosts: &BTreeMap<MemberId, IpAddr>,
) -> Result<Option<Encryption>> {
    let files = KeyFiles::of(&ctx.dir, &network.name);
    let Some(port) = encryption::port(&network.config) else {
        return switch_off(ctx, network, &files).await.map(|()| None);
    };
    let key = files.current().map_err(|error| host_error(&error))?;
    if !published(&network.config).contains(&key) {
        // For the other members, a published key means that this host sends no more cleartext.
        end_cleartext(&network.name).await.map_err(|error| host_error(&error))?;
        publish_first(ctx, &network.name, key).await;
    }
    let mut peers = BTreeMap::new();
    for part in stored.iter().flat_map(|stored| &stored.parts) {
        let Some(host) = hosts.get(&part.node) else { continue };
        peers.extend(published(&part.config).into_iter().map(|key| (key, *host)));
    }
    ctx.tasks.wake(tasks::TUNNEL_KEYS);
    // Keys expire, and their files can get lost.
    repeat::request(ctx);
    Ok(Some(Encryption { port, key, peers }))
}

async fn check_members(others: &[OtherMember]) -> Result<()> {
    check_host().await?;
    let check = async |other: &OtherMember| {
        let answer = other.remote.get::<Value>(paths::INTERNAL_ENCRYPTION).await;
        answer.map_err(|error| error.prefix(format_args!("Cluster member \"{}\"", other.name)))
    };
    try_join_all(others.iter().map(check)).await.map(drop)
}

/// Deletes this member's keys for a network that is no longer encrypted.
///
/// # Errors
/// The cluster does not confirm the change. After a power failure, the local replica can be older than the encryption.
async fn switch_off(ctx: &Context, network: &HostObject, files: &KeyFiles) -> Result<()> {
    if !files.exist() {
        return Ok(());
    }
    let node = ctx.node.id();
    let withdraw = ctx.db.write_idempotent(|tx| {
        let Some(object) = NETWORKS.by_name(tx, &network.name)? else { return Ok(()) };
        if encryption::is_enabled(&object.config) {
            return Err(Error::unavailable("This member's copy of the network is outdated"));
        }
        let mut keys = [PUBLIC_KEYS, KEY_EXPIRY].into_iter();
        keys.try_for_each(|key| NETWORKS.set_key(tx, object.id, node, key, None))
    });
    withdraw.await?;
    files.remove().map_err(|error| host_error(&error))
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
