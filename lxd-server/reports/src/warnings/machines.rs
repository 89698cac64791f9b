//! Warnings about the virtual machines of this member.

use base::id::{InstanceId, MemberId};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::error::Result;
use lxd_resources::model::cache;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::instance_view::{Selection, Values};
use lxd_resources::model::names::instance_url;
use shared_api::health::Code;

#[derive(Clone, PartialEq)]
struct Machine {
    id: InstanceId,
    project: String,
    name: String,
}

/// Returns a condition for each machine that a disk has paused, and one if the host could not start its machines.
pub(super) async fn conditions(ctx: &Context) -> Vec<Condition> {
    let machines = cache::of_instances(ctx, Selection::Own, machines).await.unwrap_or_default();
    let ids = Vec::from_iter(machines.iter().map(|machine| machine.id));
    if ids.is_empty() {
        return Vec::new();
    }

    let unsupported = ctx
        .runtime()
        .hypervisor()
        .await
        .err()
        .map(|message| Condition::new(Code::HypervisorMissing, message));

    let runtime = ctx.runtime().clone();
    let running =
        tokio::task::spawn_blocking(move || runtime.inspect(&ids, false).unwrap_or_default());
    let running = running.await.unwrap_or_default();
    let paused = machines.iter().filter_map(|Machine { id, project, name }| {
        let error = running.get(id)?.disk_error.as_ref()?;
        let message = format!(
            "{error}. Instance \"{name}\" continues when its disks accept writes again, or else needs a forced restart"
        );
        let condition = Condition::new(Code::InstancePaused, message);
        Some(condition.about(instance_url(project, name)).in_project(project))
    });
    paused.chain(unsupported).collect()
}

fn machines(_: &mut Tx<'_>, mut rows: Vec<Instance>, _: MemberId) -> Result<Values<Machine>> {
    rows.retain(|row| row.kind.needs_hypervisor());
    Ok(rows
        .into_iter()
        .map(|Instance { id, project, name, .. }| (id, Machine { id, project, name }))
        .collect())
}
