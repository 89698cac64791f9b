//! The keys of a network on one member: those that describe its host, and those that the driver derives from them.

use super::{driver, repeat};
use crate::everywhere::kind::HostObject;
use crate::model::errors::host_error;
use base::id::MemberId;
use lxd_member::context::Context;
use lxd_member::db::tables::objects::{NETWORKS, Object};
use lxd_member::error::Result;
use shared_api::config::Map;

/// Returns the keys that apply on a member, including those that follow from the stored ones.
pub fn effective(network: &Object, node: MemberId) -> Map {
    let config = network.config_on(node);
    match driver(&network.kind) {
        Ok(driver) => driver.effective(config),
        Err(_) => config,
    }
}

/// Returns a network with the keys that describe this host now. Changes nothing.
pub(super) async fn locate(network: &HostObject) -> Result<HostObject> {
    let config = driver(&network.kind)?.locate(network.config.clone()).await;
    Ok(HostObject { config: config.map_err(host_error)?, ..network.clone() })
}

/// Like [`locate`], but also stores the keys that have changed.
pub(super) async fn publish(ctx: &Context, network: &HostObject) -> Result<HostObject> {
    let located = locate(network).await?;
    let node = ctx.node.id();
    let before = &network.config;
    let after = &located.config;
    if before == after {
        return Ok(located);
    }
    let written = ctx.db.write_idempotent(|tx| {
        let Some(Object { id, .. }) = NETWORKS.by_name(tx, &network.name)? else { return Ok(()) };
        let keys = before.keys().chain(after.keys());
        let mut changed = keys.filter(|key| before.get(*key) != after.get(*key));
        changed.try_for_each(|key| NETWORKS.set_key(tx, id, node, key, after.get(key).cloned()))
    });
    // The network also has to start without a quorum. The next reconciliation repeats the write.
    if let Err(error) = written.await {
        let network = &network.name;
        let reason = error.chain();
        tracing::warn!(network, "Could not store the keys of this member: {reason}");
        repeat::request(ctx);
    }
    Ok(located)
}
