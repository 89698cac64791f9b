//! The handover of a stopping member's vote and leadership.
//!
//! The member reports `STOPPING` as its health problem. The leader then assigns the roles as if the member were
//! evacuated, so the vote only moves if another member can take it. Nothing is stored: the report ends with the
//! member's connections.

use super::control_loop::{apply, observed, stored, transfer_leadership, view};
use super::roles;
use base::id::MemberId;
use lxd_member::context::Context;
use lxd_member::db::{Status, status_of};
use lxd_member::error::Result;
use lxd_resources::model::member;
use replicated_sqlite::Db;
use std::time::Duration;

/// The health problem of a member whose daemon stops. Other releases compare it, so it must never change.
const STOPPING: &str = "shutting down";
/// Longest interval between two attempts.
const INTERVAL: Duration = Duration::from_millis(50);

/// Hands the vote and the leadership of this member to others. Returns at once if no member can take them, and waits
/// without a limit otherwise.
pub async fn hand_over(ctx: &Context) {
    let replica = ctx.db.replica();
    if !member::is_clustered(ctx) {
        return;
    }
    replica.set_problem(Some(STOPPING.to_owned()));
    let mut changes = replica.watch();
    loop {
        match advance(ctx, &replica).await {
            Ok(Progress::Done) => return,
            Ok(Progress::Pending) => {}
            Err(error) => tracing::debug!("Handover postponed: {}", error.chain()),
        }
        let _ = tokio::time::timeout(INTERVAL, changes.changed()).await;
    }
}

/// Returns whether the daemon of a member is stopping.
pub(super) fn is_stopping(status: &Status, member: MemberId) -> bool {
    let problem = status.peers.get(&member).map_or(&status.problem, |peer| &peer.problem);
    let is_known = member == status.node || status.peers.contains_key(&member);
    is_known && problem.as_deref() == Some(STOPPING)
}

enum Progress {
    Pending,
    Done,
}

/// Takes the next step if this member leads, because its control loop has ended. Otherwise checks the leader's work.
async fn advance(ctx: &Context, replica: &Db) -> Result<Progress> {
    let status = status_of(replica);
    if !status.quorum || status.stopped.is_some() || !status.voters.contains(&status.node) {
        return Ok(Progress::Done);
    }
    if !status.leads() {
        let mut view = observed(&ctx.db.read_local(stored).await?, &status);
        for member in &mut view.members {
            let peer = status.peers.get(&member.id);
            member.caught_up = peer.is_some_and(|peer| peer.connected && peer.problem.is_none());
        }
        let is_pending = status.changing || roles::loses_vote(&view, status.node);
        return Ok(if is_pending { Progress::Pending } else { Progress::Done });
    }
    // A release that does not support the schema must not assign roles.
    if ctx.db.require_supported().is_ok() {
        let stored = ctx.db.read(stored).await?;
        if let Some(step) = roles::voters(&view(&stored, &status_of(replica))) {
            return apply(ctx, replica, step).await.map(|()| Progress::Pending);
        }
    }
    transfer_leadership(ctx).await;
    Ok(Progress::Done)
}
