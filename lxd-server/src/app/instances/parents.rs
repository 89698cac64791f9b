//! The connection of network interfaces to their managed networks on this member.

use crate::app::model::expand::Expanded;
use crate::context::Context;
use crate::db::tables::objects::NETWORKS;
use crate::error::Result;
use host::network::driver;
use shared_api::config::device::{self, get};

/// Gives interfaces the keys that the drivers of their networks need on this member, such as the parent.
pub(super) async fn resolve(ctx: &Context, found: Expanded) -> Result<Expanded> {
    if device::networks(&found.devices).next().is_none() {
        return Ok(found);
    }
    let node = ctx.node.id();
    let read = ctx.db.read_local(|tx| {
        let mut found = found.clone();
        for nic in found.devices.values_mut() {
            let Some(name) = get(nic, "network") else { continue };
            if let Some(network) = NETWORKS.by_name(tx, name)?
                && let Some(driver) = driver(&network.kind)
            {
                driver.resolve_nic(&network.name, &network.config_on(node), nic);
            }
        }
        Ok(found)
    });
    read.await
}
