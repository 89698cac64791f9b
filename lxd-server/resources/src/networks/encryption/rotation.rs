//! Replacement of the keys of encrypted tunnels. A member publishes its next key beside the present one, has all others
//! confirm that they accept both, switches, and withdraws the former key.
//!
//! The tunnel works after each step, and the key stays expired until the last one, so a crash only repeats the rotation.

use super::{next_expiry, publish, published};
use crate::everywhere::kind::{ObjectKind, exists_on};
use crate::everywhere::reconcile::{start, stored};
use crate::model::errors::host_error;
use crate::model::member;
use crate::networks::Networks;
use base::clock;
use base::failpoint::reached;
use base::id::MemberId;
use futures::FutureExt;
use host::network::{KeyFiles, PublicKey};
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::tables::objects::{NETWORKS, Object, Part};
use lxd_member::db::{Changes, Tx};
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::peers::notify::{self, Notice};
use lxd_member::tasks::{LastRun, Task};
use shared_api::config::encryption::{self, KEY_EXPIRY};
use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;
use tokio::time::sleep;

/// The expiry of keys that an administrator wants replaced, which is in the past on every clock.
const AT_ONCE: Timestamp = Timestamp::UNIX_EPOCH;
/// Time in which changes of the database are collected.
const INTERVAL: Duration = Duration::from_millis(100);
/// Pause after a failed rotation.
const PAUSE: Duration = Duration::from_secs(5);

/// The task that follows the keys of the other members, and replaces those of this member when they expire. The
/// reconciliation of an encrypted network wakes it.
pub struct TunnelKeys {
    changes: Changes,
    /// The keys of all members at the last run, by the id of their network.
    followed: BTreeMap<i64, Vec<PublicKey>>,
}

impl TunnelKeys {
    /// Creates the task.
    pub fn new(ctx: &Context) -> Self {
        Self { changes: ctx.db.changes(), followed: BTreeMap::new() }
    }
}

impl Task<Context> for TunnelKeys {
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let node = ctx.node.id();
        let former = std::mem::take(&mut self.followed);
        let mut networks = self.changes.follow(stored::<Networks>(ctx).map(Ok).boxed()).await?;
        networks.retain(|one| member::is_clustered(ctx) && encryption::is_enabled(&one.config));
        for network in &networks {
            let keys = Vec::from_iter(network.parts.iter().flat_map(|one| published(&one.config)));
            if former.get(&network.id) != Some(&keys) {
                // The reconciliation repeats and reports a failure.
                let _ = start::<Networks>(ctx, network).await;
            }
            self.followed.insert(network.id, keys);
        }

        let mut outcome = Ok(());
        let now = clock::now();
        networks.retain(|one| exists_on(one, node) && next_to_rotate(one, now) == Some(node));
        for network in &networks {
            if let Err(error) = rotate(ctx, network).await {
                let network = &network.name;
                let reason = error.chain();
                tracing::warn!(network, "Could not replace the key of the tunnel: {reason}");
                outcome = Err(error);
            }
        }

        if outcome.is_err() {
            // `Task::RETRY` would not apply, because the attempt itself has woken the task.
            sleep(PAUSE).await;
        }
        outcome
    }

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        if self.followed.is_empty() {
            pending::<()>().await;
        }
        self.changes.next().await;
        sleep(INTERVAL).await;
    }
}

/// Makes all members replace their keys of all encrypted networks.
pub fn expire_keys(tx: &mut Tx<'_>) -> Result<()> {
    for network in encrypted(tx)? {
        for part in with_keys(&network) {
            NETWORKS.set_key(tx, network.id, part.node, KEY_EXPIRY, Some(AT_ONCE.to_string()))?;
        }
    }
    Ok(())
}

/// Returns an error until all members have replaced the keys of [`expire_keys`].
pub fn require_replaced(tx: &mut Tx<'_>) -> Result<()> {
    for network in encrypted(tx)? {
        if let Some(Part { member, .. }) = first_expired(&network, AT_ONCE) {
            return Err(Error::unavailable(format_args!(
                "The key rotation is waiting for {member} to replace its key of the network \"{}\". It continues \
                 automatically when the network runs on all members",
                network.name
            )));
        }
    }
    Ok(())
}

/// Replaces the key of this member, unless another member is offline, whose host would keep the former one.
async fn rotate(ctx: &Context, network: &Object) -> Result<()> {
    let Some(peers) = all_peers(ctx, network).await? else { return Ok(()) };
    let node = ctx.node.id();
    let name = &network.name;
    // A replica that replays its log passes through earlier rotations.
    let confirmed = ctx.db.read(|tx| Networks::RULES.find(tx, name)).await?;
    if confirmed != *network {
        return Ok(());
    }

    let store = async |keys: &[PublicKey], expiry| {
        let write = |tx: &mut Tx<'_>| {
            let network = Networks::RULES.find(tx, name)?;
            publish(tx, &network, node, keys, expiry)
        };
        ctx.db.write_idempotent(write).await
    };

    // After a crash, the kernel may still use a key that the next write withdraws.
    start::<Networks>(ctx, network).await?;
    let [current, next] = with_files(ctx, name, KeyFiles::prepare).await?;
    if published(&network.config_on(node)) != [current, next] {
        store(&[current, next], None).await?;
    }

    notify::each(ctx, &peers, Notice::Confirm, &(Networks::RULES.internal_url)(name)).await?;
    with_files(ctx, name, KeyFiles::switch).await?;
    start::<Networks>(ctx, network).await?;
    reached("keys: tunnel switched");

    store(&[next], Some(next_expiry())).await?;
    tracing::info!(network = name, "Replaced the key of the tunnel");
    Ok(())
}

/// Returns the other members that have a key for a network, if all of them are connected.
async fn all_peers(ctx: &Context, network: &Object) -> Result<Option<Vec<OtherMember>>> {
    let answering = lookup::answering(ctx).await?;
    let others = with_keys(network).filter(|part| part.node != ctx.node.id());
    Ok(others.map(|part| answering.iter().find(|one| one.id == part.node).cloned()).collect())
}

/// Uses the keys of a network while nothing else changes it on this host.
async fn with_files<T>(
    ctx: &Context,
    network: &str,
    action: fn(&KeyFiles) -> Result<T, host::network::Error>,
) -> Result<T> {
    let _locked = ctx.jobs.lock([Networks::RULES.lock(network)]).await;
    action(&KeyFiles::of(&ctx.dir, network)).map_err(|error| host_error(&error))
}

/// Returns the node id of the member that replaces its key now. Members take turns, because a switch starts a
/// handshake with each peer, which fails for a key that the peer has just given up.
fn next_to_rotate(network: &Object, now: Timestamp) -> Option<MemberId> {
    first_expired(network, now).map(|part| part.node)
}

/// Returns the first member whose key has expired, or whose rotation is unfinished.
fn first_expired(network: &Object, now: Timestamp) -> Option<&Part> {
    with_keys(network).find(|Part { config, .. }| {
        published(config).len() > 1 || encryption::key_expiry(config).is_none_or(|at| at <= now)
    })
}

fn with_keys(network: &Object) -> impl Iterator<Item = &Part> {
    network.parts.iter().filter(|part| !published(&part.config).is_empty())
}

fn encrypted(tx: &mut Tx<'_>) -> Result<Vec<Object>> {
    let mut networks = NETWORKS.list(tx)?;
    networks.retain(|network| encryption::is_enabled(&network.config));
    Ok(networks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use lxd_member::db::tables::objects::{New, State};
    use lxd_member::db::testing;
    use shared_api::config::Map;
    use shared_api::config::encryption::{ENCRYPTION, PUBLIC_KEYS};

    fn key() -> String {
        format!("{}=", "A".repeat(43))
    }

    fn part(node: MemberId, keys: &str, expiry: &str) -> Part {
        let config = [(PUBLIC_KEYS, keys), (KEY_EXPIRY, expiry)];
        let config = Map::from(config.map(|(key, value)| (key.to_owned(), value.to_owned())));
        Part { node, member: format!("node{node}"), state: State::Created, config }
    }

    #[test]
    fn members_with_expired_keys_take_turns() {
        let past = "2020-01-01T00:00:00Z";
        let future = "2040-01-01T00:00:00Z";
        let next = |parts: &[Part]| {
            let (name, description, kind, config) = Default::default();
            let state = State::Created;
            let parts = parts.to_vec();
            let network = Object { id: 1, name, description, kind, state, config, parts };
            next_to_rotate(&network, "2030-01-01T00:00:00Z".parse().unwrap()).map(MemberId::get)
        };
        let key = &key();
        assert_eq!(
            next(&[
                part(MemberId::new(1), key, future),
                part(MemberId::new(2), key, past),
                part(MemberId::new(3), key, past)
            ]),
            Some(2)
        );
        assert_eq!(
            next(&[part(MemberId::new(1), "", past), part(MemberId::new(2), key, "")]),
            Some(2)
        );
        assert_eq!(next(&[part(MemberId::new(1), &format!("{key},{key}"), future)]), Some(1));
        assert_eq!(
            next(&[part(MemberId::new(1), key, future), part(MemberId::new(2), "", "")]),
            None
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_rotation_of_the_cluster_waits_for_the_keys_of_tunnels() {
        let db = testing::database().await;
        let keys = [key().parse().unwrap()];
        let expiry = next_expiry();
        let replace = |tx: &mut Tx<'_>| {
            let network = Networks::RULES.find(tx, "blue")?;
            publish(tx, &network, MemberId::new(1), &keys, Some(expiry))
        };
        let create = db.write_idempotent(|tx| {
            NETWORKS.insert(tx, &New { id: 7, name: "blue", description: "", kind: "bridge" })?;
            NETWORKS.set_key(tx, 7, MemberId::NONE, ENCRYPTION, Some("true".to_owned()))?;
            NETWORKS.set_part(tx, 7, MemberId::new(1), State::Created)?;
            replace(tx)
        });
        create.await.unwrap();
        db.read(require_replaced).await.unwrap();
        db.write_idempotent(expire_keys).await.unwrap();
        let error = db.read(require_replaced).await.unwrap_err();
        assert!(error.message.contains("its key of the network \"blue\""), "{error}");
        db.write_idempotent(replace).await.unwrap();
        db.read(require_replaced).await.unwrap();
    }
}
