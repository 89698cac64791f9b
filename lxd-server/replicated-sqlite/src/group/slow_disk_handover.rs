//! Transfer of the leadership when this member's disk is slow and another voter's is not.
//!
//! Only relative slowness counts. Another voter must have confirmed the entries before this disk has written them, and
//! must not respond late itself. If all disks are slow, a voter is only ahead by chance.

use crate::group::parts::Parts;
use crate::log::Extent;
use crate::types::{NodeId, RaftMetrics};
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::BTreeSet;
use std::time::Duration;

/// Minimum duration of a write to the log that counts as slow.
const SLOW: Duration = Duration::from_millis(250);
/// Number of consecutive slow writes, each with another voter ahead, after which the leadership is transferred to it.
const WRITES: u32 = 3;

/// Watches the writes to the log until the log or Raft ends.
pub(crate) async fn watch(member: Parts) {
    let mut writes = member.log.extent();
    let mut last = member.log.durable();
    let mut slow = 0;
    while writes.changed().await.is_ok() {
        let write = *writes.borrow_and_update();
        if write.last() <= last {
            // The write contained no entries.
            continue;
        }
        last = write.last();
        let faster = faster_voters(&member.raft.metrics().borrow_watched(), &write);
        let faster =
            faster.into_iter().find(|voter| member.links.delay(*voter) == Some(Duration::ZERO));
        slow = if faster.is_some() { slow + 1 } else { 0 };
        let Some(successor) = faster.filter(|_| slow >= WRITES) else { continue };
        slow = 0;
        tracing::warn!(successor, took = ?write.took, "Transferring the leadership because this disk is slow");
        if member.raft.trigger().transfer_leader(successor).await.is_err() {
            return;
        }
    }
}

/// Returns the voters that had the entries earlier, if this member leads and was slow to write them. Voters with more
/// entries come first.
fn faster_voters(metrics: &RaftMetrics, write: &Extent) -> Vec<NodeId> {
    if write.took < SLOW || !metrics.state.is_leader() {
        return Vec::new();
    }
    let others = metrics.replication.iter().flatten();
    let matched = others.filter_map(|(id, matched)| Some((matched.as_ref()?.index, *id)));
    let voters = matched.filter(|(index, id)| {
        *index >= write.last()
            && *id != metrics.id
            && metrics.membership_config.voter_ids().any(|voter| voter == *id)
    });
    BTreeSet::from_iter(voters).into_iter().rev().map(|(_, id)| id).collect()
}
