//! Warnings about strict placement groups that are violated, and about instances whose group is missing.

use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::placement_groups::Grouped;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::error::Result;
use lxd_resources::model::placement::{self, Group, Groups};
use lxd_resources::model::{cache, names};
use shared_api::warnings::Severity;

/// The types of the warnings.
pub(super) const MISSING: &str = "Placement group missing";
pub(super) const VIOLATED: &str = "Placement group violated";

/// Returns the conditions of all groups. A standalone server has none, because groups have no effect there.
pub(super) async fn conditions(ctx: &Context) -> Vec<Condition> {
    if !ctx.node.is_clustered() {
        return Vec::new();
    }
    cache::list(ctx, |tx, _| read(tx)).await.unwrap_or_default().to_vec()
}

fn read(tx: &mut Tx<'_>) -> Result<Vec<Condition>> {
    let groups = Groups::read(tx, None)?;
    let orphans = placement::orphans(tx)?;
    Ok(groups.0.iter().filter_map(violated).chain(orphans.iter().map(missing)).collect())
}

fn violated(group: &Group) -> Option<Condition> {
    Some(Condition {
        kind: VIOLATED,
        severity: Severity::Moderate,
        project: group.project.clone(),
        url: placement::url(&group.project, &group.name),
        message: format!(
            "{}; run \"lxc cluster rebalance\" when enough members are available",
            group.violation()?
        ),
    })
}

fn missing(instance: &Grouped) -> Condition {
    Condition {
        kind: MISSING,
        severity: Severity::Low,
        project: instance.project.clone(),
        url: names::instance_url(&instance.project, &instance.name),
        message: placement::describe_missing(&instance.project, &instance.group),
    }
}
