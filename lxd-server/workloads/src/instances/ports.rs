//! The connection of the interfaces of instances to their ports on logical networks.
//!
//! Only a new or changed interface depends on OVN and Open vSwitch being available. Everything else is repaired later.

use base::id::InstanceId;
use host::instance::{Instance, interface_index};
use host::network::ovn::chassis::LocalPort;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::db::tables::scope::Scope;
use lxd_member::error::{Error, Result};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::networks::ovn;
use shared_api::config::Devices;

/// Connects the interfaces that an instance has on logical networks, and disconnects its former ones.
///
/// # Errors
/// One of the devices in `changed` is such an interface, and cannot be connected.
pub(super) async fn connect(ctx: &Context, instance: &Instance, changed: &[String]) -> Result<()> {
    let ports = instance.ports().map_err(host_error)?;
    let is_required = ports.keys().any(|device| changed.contains(device));
    let ports = Vec::from_iter(ports.into_values());
    if !is_required {
        try_to_set(ctx, instance.id, &ports).await;
        return Ok(());
    }
    if ctx.runtime().is_running(instance.id) {
        ovn::apply(ctx).await?;
        return set(ctx, instance.id, &ports).await;
    }

    let local = async {
        // A container that was killed while the daemon was down has left the ports of its deleted interfaces.
        set(ctx, instance.id, &[]).await?;
        set(ctx, instance.id, &ports).await
    };
    // The interfaces do not exist yet, so the order does not matter. A failed start removes the ports.
    let (shared, local) = tokio::join!(ovn::apply(ctx), local);
    shared.and(local)
}

/// Returns an error if an instance needs the northbound database, and that has failed at the last attempt. Each further
/// attempt would delay the instances that do not need it.
pub(super) async fn require_no_outage(ctx: &Context, instance: &Expanded) -> Result<()> {
    let Some(reason) = ovn::problem(ctx) else { return Ok(()) };
    if !ctx.db.read_local(|tx| are_needed(tx, &instance.scope, &instance.devices)).await? {
        return Ok(());
    }
    Err(Error::invalid(reason))
}

/// Changes a running container, and connects the interfaces again that this replaces, also in a rollback. The userspace
/// datapath of Open vSwitch would keep reading from the deleted ones.
pub(super) async fn change_container(ctx: &Context, instance: &Instance) -> Result<()> {
    let ports = instance.ports().map_err(host_error)?;
    let ports = Vec::from_iter(ports.into_values());
    let index = |port: &LocalPort| interface_index(&port.interface).ok().flatten();
    let before = Vec::from_iter(ports.iter().map(index));
    let changed = change(ctx, instance).await;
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

/// Changes a running instance. A mirror ends first if the writable disks change, and the next round starts another.
async fn change(ctx: &Context, instance: &Instance) -> Result<()> {
    let mut changed = ctx.runtime().change(instance).await;
    if matches!(changed, Err(host::instance::Error::Mirrored)) {
        Box::pin(crate::replicas::mirror::end(ctx, instance.id)).await?;
        changed = ctx.runtime().change(instance).await;
    }
    changed.map_err(host_error)
}

/// Returns whether an instance has no interfaces on logical networks, or whether they can be connected now.
pub(super) async fn are_available(ctx: &Context, instance: &Expanded) -> bool {
    let needed = ctx.db.read_local(|tx| are_needed(tx, &instance.scope, &instance.devices));
    !needed.await.unwrap_or_default() || ovn::is_available(ctx).await
}

/// Returns whether any of these devices is an interface on a logical network.
pub(super) fn are_needed(tx: &mut Tx<'_>, scope: &Scope, devices: &Devices) -> Result<bool> {
    for key in devices.values().filter_map(|nic| scope.network_of(nic)) {
        if NETWORKS.by_name(tx, &key)?.is_some_and(|network| ovn::is_logical(&network.kind)) {
            return Ok(true);
        }
    }
    Ok(false)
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
    ovn::chassis(ctx).await?.set_ports(id, ports).await.map_err(host_error)
}
