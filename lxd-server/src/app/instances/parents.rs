//! Network interfaces on managed networks without a bridge.

use crate::app::model::expand::Expanded;
use crate::context::Context;
use crate::db::tables::objects::NETWORKS;
use crate::error::Result;
use host::network::Vlan;
use shared_api::config::device::get;
use shared_api::config::{Map, device};

/// Replaces the networks without a bridge by their parents on this member.
pub(super) async fn resolve(ctx: &Context, found: Expanded) -> Result<Expanded> {
    if device::networks(&found.devices).next().is_none() {
        return Ok(found);
    }
    let node = ctx.node.id();
    let read = ctx.db.read_local(|tx| {
        let mut found = found.clone();
        for nic in found.devices.values_mut() {
            let Some(name) = get(nic, "network") else { continue };
            if let Some(network) = NETWORKS.by_name(tx, name)?.filter(|one| one.kind != "bridge") {
                let config = network.config_on(node);
                on_parent(nic, &network.kind, &config);
                if let Some(vlan) = Vlan::of(&network.name, &config) {
                    nic.insert("parent".to_owned(), vlan.name);
                }
            }
        }
        Ok(found)
    });
    read.await
}

fn on_parent(nic: &mut Map, kind: &str, network: &Map) {
    nic.remove("network");
    nic.insert("nictype".to_owned(), kind.to_owned());
    for key in ["parent", "mtu"] {
        let value = get(network, key).map(|value| (key.to_owned(), value.to_owned()));
        nic.extend(value);
    }
}
