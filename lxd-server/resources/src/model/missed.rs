//! Deletions that a member has missed while it was offline, and performs when it returns.

use base::id::MemberId;
use lxd_member::db::Tx;
use lxd_member::db::tables::deletions;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::jobs::{StoredAction, Undo};

/// Records a deletion for a member.
pub fn record(tx: &mut Tx<'_>, node: MemberId, deletion: &impl Undo) -> Result<()> {
    let action = serde_json::to_string(&StoredAction::undo(deletion)?);
    deletions::insert(tx, node, &action.context("record a deletion")?)
}

/// Returns a member's deletions of one type, oldest first, with the ids of their records.
pub fn of_member<A: Undo>(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<(i64, A)>> {
    let mut found = Vec::new();
    for (id, action) in deletions::of_member(tx, node)? {
        let action: StoredAction = serde_json::from_str(&action).context("read a deletion")?;
        found.extend(action.read().map(|deletion| (id, deletion)));
    }
    Ok(found)
}
