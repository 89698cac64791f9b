//! Instances that ran on this host, but that its database replica does not list at the start of the daemon.
//!
//! A power failure returns the replica to an earlier state, until a quorum confirms the later entries of its log.

use super::outages::{self, Cause};
use super::shared;
use super::{resume, state};
use base::id::InstanceId;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::State;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;

/// Remembers the instances that should run and are not among the complete ones in `listed`.
pub(super) async fn find(ctx: &Context, listed: &[Expanded]) {
    let used = ctx.local.last_used().await.unwrap_or_default();

    for id in used.into_keys() {
        let is_listed = listed
            .iter()
            .any(|instance| instance.row.id == id && instance.row.state == State::Ready);
        if !is_listed && ctx.local.is_running(id).await.unwrap_or(false) {
            shared::state(ctx).unlisted.lock().await.push(id);
        }
    }
}

/// Schedules the starts of these instances as soon as the replica is up to date.
pub(super) async fn schedule(ctx: &Context) {
    let mut unlisted = shared::state(ctx).unlisted.lock().await;
    if unlisted.is_empty() || ctx.db.read(|_| Ok(())).await.is_err() {
        return;
    }

    for id in std::mem::take(&mut *unlisted) {
        if must_start(ctx, id).await {
            outages::record(
                ctx,
                id,
                Cause::FailedStart("The start has waited for a quorum".to_owned()),
            );
            outages::skip_delay(ctx, id);
        }
    }
}

async fn must_start(ctx: &Context, id: InstanceId) -> bool {
    let Ok(one) = ctx.db.read_local(|tx| expand::by_id(tx, id)).await else { return false };

    one.row.node == ctx.node.id()
        && one.row.state == State::Ready
        && !ctx.runtime().is_running(id)
        && state::is_active(ctx, id).await.unwrap_or(false)
        && resume::starts_with_host(ctx, &one).await.unwrap_or(false)
}
