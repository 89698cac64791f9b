//! Evacuations that have not ended (`evacuations`).

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::MemberId;

/// Records that the evacuation of a member has begun. `mode` replaces that of an earlier one.
pub fn begin(tx: &mut Tx<'_>, node: MemberId, mode: &str) -> Result<()> {
    let insert = "INSERT INTO evacuations (node_id, mode) VALUES (?, ?)
        ON CONFLICT (node_id) DO UPDATE SET mode = excluded.mode";
    let insert = sqlx::query(insert).bind(node).bind(mode);
    tx.execute(insert).context("record the evacuation").map(drop)
}

/// Returns the mode of a member's evacuation, if it has not ended.
pub fn mode(tx: &mut Tx<'_>, node: MemberId) -> Result<Option<String>> {
    let query = sqlx::query_scalar("SELECT mode FROM evacuations WHERE node_id = ?");
    tx.fetch_optional(query.bind(node)).context("read the evacuation")
}

/// Records that the evacuation of a member has ended.
pub fn end(tx: &mut Tx<'_>, node: MemberId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM evacuations WHERE node_id = ?").bind(node);
    tx.execute(delete).context("end the evacuation").map(drop)
}
