//! Converts the ports that `lxc compose` and the console of release 0.5 have connected to the loopback of an instance,
//! where each client seemed to be local.
//!
//! Such ports arrive with an opened database, or with a request that restores devices. A start checks for them once more,
//! because a failover or a promotion can bring an instance that no member has converted.

use super::{apply, shared};
use base::id::InstanceId;
use futures::FutureExt;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::{instances, network_acls};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::Result;
use lxd_member::tasks::Task;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::locks::instance_lock;
use lxd_resources::networks::acls;
use shared_api::config::{device, stack};
use shared_api::networks::{NetworkAcl, NetworkAclPut};
use std::time::Duration;

/// The task that converts the ports of this member's instances when the daemon starts, and after a failed conversion.
pub struct LoopbackPorts;

impl LoopbackPorts {
    /// The name of the task.
    pub const NAME: &'static str = "loopback-ports";
}

impl Task<Context> for LoopbackPorts {
    const RETRY: Option<Duration> = Some(Duration::from_secs(5));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let outdated = ctx.db.read_local(|tx| {
            let mut ids = Vec::new();
            for id in instances::with_loopback_ports(tx, ctx.node.id())? {
                ids.extend(is_outdated(&expand::by_id(tx, id)?).then_some(id));
            }
            Ok(ids)
        });

        let mut result = Ok(());
        for id in outdated.await? {
            let _locked = ctx.jobs.lock([instance_lock(id)]).await;
            let converted = async {
                convert(ctx, id).await?;
                apply::apply(ctx, id, None).await
            };
            result = result.and(converted.boxed().await.inspect_err(|error| {
                tracing::warn!(%id, "Could not convert the ports of an instance: {}", error.chain());
            }));
        }
        result
    }
}

/// Converts the ports of a locked instance whose devices have just been restored or changed. The rollback of a stack sends
/// its former devices as a change.
pub(super) async fn after_write(ctx: &Context, id: InstanceId) {
    let outdated = ctx.db.read_local(|tx| Ok(is_outdated(&expand::by_id(tx, id)?)));
    if outdated.await.unwrap_or(true) {
        convert_or_defer(ctx, id).await;
    }
}

/// Converts the ports of a locked instance that is about to start.
pub(super) async fn before_start(ctx: &Context, found: Expanded) -> Result<Expanded> {
    if !is_outdated(&found) {
        return Ok(found);
    }

    let id = found.row.id;
    convert_or_defer(ctx, id).await;
    ctx.db.read_local(|tx| expand::by_id(tx, id)).await
}

/// Converts the ports of a locked instance. After a failure, as without a quorum, the task does it.
async fn convert_or_defer(ctx: &Context, id: InstanceId) {
    // Within the caller's request, a failed change of the ACL would be recorded as the outcome of that request.
    let own = ctx.clone();
    let converted = tokio::spawn(async move { convert(&own, id).await }.boxed());
    if !matches!(converted.await, Ok(Ok(()))) {
        ctx.tasks.wake(LoopbackPorts::NAME);
    }
}

fn is_outdated(Expanded { row, devices, .. }: &Expanded) -> bool {
    // A published port leads to a NIC.
    let has_nic = devices.values().any(|device| device::get(device, "type") == Some("nic"));
    has_nic && !stack::converted_ports(&row.config, &row.devices).is_empty()
}

/// Stores the converted ports of a locked instance.
async fn convert(ctx: &Context, id: InstanceId) -> Result<()> {
    // The ACL comes first, because only the former devices show that work is left.
    let _turn = shared::state(ctx).stack_turn.lock().await;
    if let Some(acl) = ctx.db.read(|tx| opened_acl(tx, id)).await? {
        let key = acl.name.clone();
        let edit = Edit::Replace(NetworkAclPut::from(acl));
        acls::update(ctx, &Caller::Daemon, &key, |_| Ok(()), edit).boxed().await?;
    }

    let first_id = new_id();
    let written = ctx.db.write_idempotent(|tx| {
        let mut row = expand::by_id(tx, id)?.row;
        let ports = stack::converted_ports(&row.config, &row.devices);
        row.devices.extend(ports);
        instances::set_devices(tx, first_id, &row)
    });
    written.await
}

/// Returns the stack's own ACL with rules for the converted ports, if it lacks any. The former ports bypassed it.
fn opened_acl(tx: &mut Tx<'_>, id: InstanceId) -> Result<Option<NetworkAcl>> {
    let Expanded { row, scope, .. } = expand::by_id(tx, id)?;
    let network = row.devices.get(stack::NIC).and_then(|nic| scope.network_of(nic));
    let found = network.map(|key| network_acls::by_name(tx, &key)).transpose()?.flatten();
    let is_own = |acl: &NetworkAcl| {
        stack::name(&acl.config).is_some_and(|name| Some(name) == stack::name(&row.config))
    };
    let Some(mut acl) = found.filter(is_own) else { return Ok(None) };

    let count = acl.ingress.len();
    let ports = stack::converted_ports(&row.config, &row.devices);
    stack::admit(&mut acl.ingress, stack::published(&row.config, &ports));
    Ok((acl.ingress.len() > count).then_some(acl))
}
