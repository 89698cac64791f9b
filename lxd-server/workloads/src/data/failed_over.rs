//! Jobs that were in progress when their volume failed over. They must not change the rows that describe the new owner's data.

use base::id::VolumeId;
use lxd_member::context::Context;
use lxd_member::db::tables::failovers;
use lxd_member::error::{Kind, Result};
use lxd_member::jobs::Outcome;

/// Returns the outcome of a job if its volume was taken over from this member.
pub(crate) async fn outcome(ctx: &Context, id: VolumeId) -> Result<Option<Outcome>> {
    let node = ctx.node.id();
    match ctx.db.read(|tx| failovers::require_kept(tx, id, node)).await {
        Err(error) if error.kind == Kind::Conflict => Ok(Some(Outcome::Impossible(error))),
        kept => kept.map(|()| None),
    }
}
