//! The obstacles to a live move. Dry runs report the same ones.

use super::super::Move;
use crate::data::pause;
use crate::data::transfer::no_live_migration;
use crate::replicas::scope::{self, Scope};
use base::id::InstanceId;
use host::instance::{Blueprint, Machine};
use host::network;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::{NETWORKS, POOLS};
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup::OtherMember;
use lxd_resources::model::host_parts::OnHost;
use shared_api::config::{fan, pool};
use shared_api::paths;

/// Returns the hardware of a running instance for the receiver of its move.
///
/// # Errors
/// Invalid if the instance cannot keep running.
pub async fn check(
    ctx: &Context,
    id: InstanceId,
    new: &Move,
    receiver: Option<&OtherMember>,
) -> Result<Blueprint> {
    let scope = ctx.db.read_local(|tx| scope::by_id(tx, id)).await?;
    let row = &scope.instance.row;
    if !row.kind.has_block_disks() {
        return Err(no_live_migration(row.kind));
    }

    let Some(receiver) = receiver.filter(|_| new.keeps_data(&row.pool)) else {
        return Err(rejected("Its pool, project, configuration and snapshots must stay the same"));
    };
    if pause::is_indefinite(ctx, id) {
        return Err(rejected("It is paused"));
    }
    if let Some(reason) = ctx.db.read_local(|tx| obstacle(tx, &scope, receiver)).await? {
        return Err(rejected(reason));
    }

    let blueprint = Machine::new(ctx.runtime().as_ref(), id).describe().await.map_err(rejected)?;
    let reason: Option<String> = receiver.remote.post(paths::INTERNAL_ARRIVAL, &blueprint).await?;
    match reason {
        Some(reason) => Err(rejected(format_args!("Member \"{}\": {reason}", receiver.name))),
        None => Ok(blueprint),
    }
}

/// Returns the reason why this member cannot continue a machine of another one.
pub async fn check_arrival(ctx: &Context, blueprint: &Blueprint) -> Option<String> {
    ctx.runtime().check_arrival(blueprint).await.err()
}

/// Returns the reason why the disks or the interfaces of a machine cannot follow it while it runs.
fn obstacle(tx: &mut Tx<'_>, scope: &Scope, receiver: &OtherMember) -> Result<Option<String>> {
    if let Some(reason) = scope.mirror_obstacle() {
        return Ok(Some(reason));
    }
    if scope.occupied.contains(&receiver.id) {
        let name = &receiver.name;
        return Ok(Some(format!(
            "Member \"{name}\" has a volume with the name of one of its disks"
        )));
    }

    for volume in &scope.volumes {
        let found = POOLS.by_name(tx, &volume.pool)?;
        if found.is_some_and(|found| pool::capabilities(&found.kind).is_remote) {
            return Ok(Some(format!("Storage pool \"{}\" is remote", volume.pool)));
        }
    }

    for (device, nic) in &scope.instance.devices {
        let Some(name) = scope.instance.scope.network_of(nic) else { continue };
        let Some(found) = NETWORKS.by_name(tx, &name)? else { continue };

        if network::capabilities(&found.kind).is_logical {
            return Ok(Some(format!("Device \"{device}\" is on an OVN network")));
        }
        if fan::is_enabled(&found.config) {
            return Ok(Some(format!("The address of device \"{device}\" belongs to its member")));
        }
    }
    Ok(None)
}

fn rejected(reason: impl std::fmt::Display) -> Error {
    Error::invalid(format_args!("The virtual machine cannot move without a restart: {reason}"))
}
