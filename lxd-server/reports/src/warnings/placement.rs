//! Warnings about strict placement groups that are violated, and about instances whose group is missing.

use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::placement_groups::Grouped;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::error::Result;
use lxd_resources::model::placement::{self, Group, Groups};
use lxd_resources::model::{cache, names};
use shared_api::health::Code;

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
    let violation = group.violation()?;
    let message =
        format!("{violation}; run \"lxc cluster rebalance\" when enough members are available");
    let url = placement::url(&group.project, &group.name);
    Some(Condition::new(Code::PlacementViolated, message).about(url).in_project(&group.project))
}

fn missing(Grouped { project, name, group, .. }: &Grouped) -> Condition {
    let message = placement::describe_missing(project, group);
    let url = names::instance_url(project, name);
    Condition::new(Code::PlacementGroupMissing, message).about(url).in_project(project)
}
