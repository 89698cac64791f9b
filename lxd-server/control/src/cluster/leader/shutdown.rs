//! The record of `lxd shutdown`, which each member writes and removes itself.
//!
//! The record only affects the status that clients see and the standby role. Votes, leases and failovers ignore it, so a
//! missing or outdated record is harmless.

use lxd_member::context::Context;
use lxd_member::db::tables::members;
use lxd_resources::model::{cache, member};

/// Records that this member shuts down, if the cluster has a quorum.
pub async fn announce(ctx: &Context) {
    if !can_record(ctx) {
        return;
    }

    let id = ctx.node.id();
    let write = ctx.db.write_idempotent(|tx| {
        members::remove_standby(tx, id)?;
        members::set_shut_down(tx, id, true)
    });
    if let Err(error) = write.await {
        tracing::info!("The shutdown was not recorded: {}", error.chain());
    }
}

/// Removes the record of an earlier shutdown of this member. The control loop repeats the call after a failure.
pub(super) async fn report_return(ctx: &Context) {
    if !can_record(ctx) {
        return;
    }

    let own = cache::list(ctx, |tx, id| Ok(Vec::from_iter(members::get(tx, id)?))).await;
    let is_recorded = own.is_ok_and(|own| own.iter().any(|member| member.shut_down));
    // A stopping daemon may have written the record during the read.
    if !is_recorded || ctx.stop.is_cancelled() {
        return;
    }

    let id = ctx.node.id();
    if let Err(error) = ctx.db.write_idempotent(|tx| members::set_shut_down(tx, id, false)).await {
        tracing::debug!("The end of the shutdown was not recorded yet: {}", error.chain());
    }
}

fn can_record(ctx: &Context) -> bool {
    member::is_clustered(ctx) && ctx.db.status().quorum
}
