//! The entries of a move in the history.

use super::{Move, Relocation};
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::error::Result;
use lxd_member::history::{self, Entry};
use lxd_resources::model::names::instance_url;

/// Returns the entries for a move that has not begun yet. A move between projects has one in each.
pub(super) async fn entries(
    ctx: &Context,
    relocation: Relocation<'_>,
    new: &Move,
) -> Result<Vec<Entry>> {
    let row = ctx.db.read_local(|tx| instances::by_id(tx, relocation.instance)).await?;
    let Some(old) = row else { return Ok(Vec::new()) };

    let member = relocation.receiver.map_or(&old.member, |member| &member.name);
    let project = new.overrides.project.as_ref().unwrap_or(&old.project);
    let step = |label: &str, from: &str, to: &str| match from == to {
        true => String::new(),
        false => format!("from {label}{from} to {to}"),
    };
    let detail = history::join([
        step("", &old.member, member),
        step("pool ", &old.pool, &new.pool),
        step("project ", &old.project, project),
        step("name ", &old.name, &new.name),
    ]);

    let mut urls = vec![instance_url(project, &new.name)];
    urls.extend((*project != old.project).then(|| instance_url(&old.project, &old.name)));
    let entry = |url: String| Entry::new("instance-moved", url, relocation.who).detail(&detail);
    Ok(urls.into_iter().map(entry).collect())
}
