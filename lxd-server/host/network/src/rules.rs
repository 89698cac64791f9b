//! All firewall rules of a network: its chains in the shared table, and the tables of its tunnel and its traffic.

use super::missing_rules::lacks_rules;
use super::nft::Script;
use super::plan::Plan;
use super::{Error, firewall, traffic, tunnel};

/// The scripts that replace each part of the rules.
const PARTS: [fn(&Plan) -> Script; 3] = [firewall::script, tunnel::script, traffic::script];

/// Returns whether no other program has removed a part of the rules.
pub(super) fn exist(plan: &Plan) -> bool {
    !PARTS.into_iter().any(|part| lacks_rules(&part(plan)))
}

/// Replaces the rules in one transaction. Parts that are the same in the `former` plan, which the host has, stay.
pub(super) async fn apply(plan: &Plan, former: Option<&Plan>) -> Result<(), Error> {
    let former = former.filter(|former| exist(former));
    let changed = |part: fn(&Plan) -> Script| {
        Some(part(plan)).filter(|script| former.is_none_or(|former| part(former) != *script))
    };
    let script = Script::lines(PARTS.into_iter().filter_map(changed));
    script.run().await
}

/// Replaces the rules of many networks.
pub(super) async fn apply_all(plans: &[&Plan]) -> Result<(), Error> {
    // The chains come first, because nft is faster while the tables are missing.
    let chains = Script::lines(plans.iter().copied().map(firewall::script));
    chains.run().await?;
    let tables = plans.iter().flat_map(|plan| [tunnel::script(plan), traffic::script(plan)]);
    let tables = Script::lines(tables);
    tables.run().await
}

/// Removes the rules in one transaction. The plan must have neither a tunnel nor traffic.
pub(super) async fn remove(plan: &Plan) -> Result<(), Error> {
    Script::lines([firewall::removal(&plan.name), tunnel::script(plan), traffic::script(plan)])
        .run()
        .await
}
