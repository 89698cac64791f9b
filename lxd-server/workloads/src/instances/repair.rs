//! Restores the settings that running instances have on the host, after another program has changed them.

use super::shared;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::error::Result;
use lxd_member::tasks::Task;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::names::instance_url;
use lxd_resources::model::problems;
use shared_api::health::Code;
use std::time::Duration;

/// The task that restores the firewall rules, interfaces and limits of instances, and `accept_ra` of the host.
pub struct Repair;

impl Task<Context> for Repair {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(5));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let rules = shared::state(ctx).firewall.repair().await;
        let instances = repair_instances(ctx).await;
        let advertisements = ctx.networks().restore_advertisements().await;

        let network = rules.and(advertisements).map_err(host_error);
        network.and(instances).inspect_err(|error| {
            tracing::warn!("Could not restore the settings of the host: {}", error.chain());
        })
    }
}

/// Repairs the running instances. The failures become warnings.
async fn repair_instances(ctx: &Context) -> Result<()> {
    let unrepaired = ctx.runtime().repair().await;

    let mut conditions = Vec::new();
    for (code, failures) in [
        (Code::NetworkUnavailable, unrepaired.interfaces),
        (Code::InstanceNotConfined, unrepaired.confinement),
    ] {
        for (id, reason) in failures {
            let Some(row) = ctx.db.read_local(|tx| instances::by_id(tx, id)).await? else {
                continue;
            };
            let url = instance_url(&row.project, &row.name);
            conditions.push(Condition::new(code, reason).about(url).in_project(row.project));
        }
    }

    problems::of(ctx).set_instances(conditions);
    Ok(())
}
