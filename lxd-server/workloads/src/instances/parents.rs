//! The connection of network interfaces to their managed networks on this member.

use host::network::{driver, ovn};
use lxd_member::context::Context;
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::error::{Error, Result};
use lxd_resources::model::expand::Expanded;
use lxd_resources::networks::ovn::require_no_uplink;
use shared_api::config::device::{self, get};

/// Gives interfaces the keys that the drivers of their networks need on this member, such as the parent. `starting` has the
/// names of the devices that the container is about to get.
pub(super) async fn resolve(
    ctx: &Context,
    found: Expanded,
    starting: &[String],
) -> Result<Expanded> {
    if device::networks(&found.devices).next().is_none() {
        return Ok(found);
    }
    let node = ctx.node.id();
    let read = ctx.db.read_local(|tx| {
        let mut found = found.clone();
        for (device, nic) in &mut found.devices {
            let Some(name) = get(nic, "network") else { continue };
            let Some(network) = NETWORKS.by_name(tx, &found.scope.key(name))? else {
                if found.scope.is_default() {
                    continue;
                }
                // The interface would be attached to the host's bridge of that name.
                return Err(Error::invalid(format_args!(
                    "Failed to load network \"{name}\" for project \"{}\": Network not found",
                    found.scope.project()
                )));
            };
            if let Some(driver) = driver(&network.kind) {
                if driver.capabilities().takes_parent && starting.contains(device) {
                    require_no_uplink(tx, &network.name, device)?;
                }
                driver.resolve_nic(&network.name, &network.config_on(node), nic);
                if driver.capabilities().is_logical {
                    let port = ovn::port_name(network.id, found.row.id, device);
                    nic.insert("parent".to_owned(), port);
                }
            }
        }
        Ok(found)
    });
    read.await
}
