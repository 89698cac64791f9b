//! The connection of the interfaces of instances to their ports on logical networks.
//!
//! Only a new or changed interface depends on OVN and Open vSwitch being available. Everything else is repaired later.

use crate::app::model::errors::host_error;
use crate::app::model::expand::Expanded;
use crate::app::networks::ovn;
use crate::context::Context;
use crate::db::tables::objects::NETWORKS;
use crate::error::Result;
use base::id::InstanceId;
use host::instance::{Instance, interface_index};
use host::network::ovn::chassis::LocalPort;

/// Connects the interfaces that an instance has on logical networks, and disconnects its former ones.
///
/// # Errors
/// One of the devices in `changed` is such an interface, and cannot be connected.
pub(super) async fn connect(ctx: &Context, instance: &Instance, changed: &[String]) -> Result<()> {
    let ports = instance.ports().map_err(|error| host_error(&error))?;
    let is_required = ports.keys().any(|device| changed.contains(device));
    let ports = Vec::from_iter(ports.into_values());
    if !is_required {
        try_to_set(ctx, instance.id, &ports).await;
        return Ok(());
    }
    ovn::apply(ctx).await?;
    if !ctx.runtime.is_running(instance.id) {
        // A container that was killed while the daemon was down has left the ports of its deleted interfaces.
        set(ctx, instance.id, &[]).await?;
    }
    set(ctx, instance.id, &ports).await
}

/// Changes a running container, and connects the interfaces again that this replaces, also in a rollback. The userspace
/// datapath of Open vSwitch would keep reading from the deleted ones.
pub(super) async fn change_container(ctx: &Context, instance: &Instance) -> Result<()> {
    let ports = instance.ports().map_err(|error| host_error(&error))?;
    let ports = Vec::from_iter(ports.into_values());
    let index = |port: &LocalPort| interface_index(&port.interface).ok().flatten();
    let before = Vec::from_iter(ports.iter().map(index));
    let changed = ctx.runtime.change(instance).await.map_err(|error| host_error(&error));
    let kept = ports.iter().zip(before).filter(|(port, old)| old.is_none() || *old == index(port));
    let kept = Vec::from_iter(kept.map(|(port, _)| port.clone()));
    if kept == ports {
        return changed;
    }
    let connected = async {
        set(ctx, instance.id, &kept).await?;
        set(ctx, instance.id, &ports).await
    };
    changed.and(connected.await)
}

/// Returns whether an instance has no interfaces on logical networks, or whether they can be connected now.
pub(super) async fn are_available(ctx: &Context, instance: &Expanded) -> bool {
    let needs_ovn = ctx.db.read_local(|tx| {
        for key in instance.devices.values().filter_map(|nic| instance.scope.network_of(nic)) {
            if NETWORKS.by_name(tx, &key)?.is_some_and(|network| ovn::is_logical(&network.kind)) {
                return Ok(true);
            }
        }
        Ok(false)
    });
    !needs_ovn.await.unwrap_or_default() || ovn::is_available(ctx).await
}

/// Disconnects the interfaces of a stopped instance. Its logical ports stay.
pub(super) async fn disconnect(ctx: &Context, id: InstanceId) {
    try_to_set(ctx, id, &[]).await;
}

async fn try_to_set(ctx: &Context, id: InstanceId, ports: &[LocalPort]) {
    if let Err(error) = set(ctx, id, ports).await {
        tracing::warn!(%id, "Could not update the ports of an instance: {}", error.chain());
    }
}

async fn set(ctx: &Context, id: InstanceId, ports: &[LocalPort]) -> Result<()> {
    ovn::chassis(ctx).await?.set_ports(id, ports).await.map_err(|error| host_error(&error))
}
