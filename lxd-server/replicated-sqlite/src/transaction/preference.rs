//! The transactions that go first after a conflict.
//!
//! The leader's own closures never conflict, so they could overtake those of another member forever. After repeated
//! conflicts, the leader therefore changes nothing until that member's next request has arrived, and the member puts the
//! affected closures into this request.

use crate::transaction::queue::Task;
use crate::types::{NodeId, TxId, Verdict};
use std::time::Duration;

/// Number of earlier conflicts after which the leader waits for a transaction.
const CONFLICTS: u32 = 2;
/// The first time for which a writer waits. It suffices in a local network.
const WAIT_MIN: Duration = Duration::from_millis(20);
/// Factor by which the time grows with each further conflict, until it covers the round trip to the member.
const WAIT_GROWTH: u32 = 4;
/// Longest time for which a slow member holds up all others. A member whose lease is fenced has about 3 s for the write
/// that saves its instances, and may have to wait twice.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// The transactions for which a writer waits before its next batch.
pub(super) enum Preference {
    /// On the leader: the next request of the member whose transaction has had the most conflicts.
    Member { node: NodeId, conflicts: u32 },
    /// On other members: the closures that have to run again.
    Closures(Vec<TxId>),
}

impl Preference {
    /// Returns the preference that follows from the verdicts on a batch.
    pub(super) fn after(batch: &[Task], verdicts: &[Verdict]) -> Option<Self> {
        let mut closures = Vec::new();
        let mut submissions = Vec::new();
        for (task, verdict) in batch.iter().zip(verdicts) {
            match (task, verdict) {
                (Task::Closure(call), Verdict::Conflict { .. }) => closures.push(call.id),
                (Task::Replay(sent), Verdict::Conflict { .. }) => submissions.push(sent),
                _ => {}
            }
        }
        if !closures.is_empty() {
            return Some(Self::Closures(closures));
        }

        let worst = submissions.into_iter().max_by_key(|submission| submission.conflicts)?;
        let member = Self::Member { node: worst.id.node, conflicts: worst.conflicts };
        (worst.conflicts >= CONFLICTS).then_some(member)
    }

    /// Returns whether a transaction goes first.
    pub(super) fn covers(&self, task: &Task) -> bool {
        match self {
            Self::Member { node, .. } => task.id().node == *node,
            Self::Closures(ids) => ids.contains(&task.id()),
        }
    }

    /// Returns the number of covered transactions that ends the wait. Those of one request arrive together.
    pub(super) fn count(&self) -> usize {
        match self {
            Self::Member { .. } => 1,
            Self::Closures(ids) => ids.len(),
        }
    }

    /// Returns the time, from the conflict, after which the writer continues without them.
    pub(super) fn wait(&self) -> Duration {
        match self {
            Self::Member { conflicts, .. } => {
                let factor = WAIT_GROWTH.saturating_pow(conflicts - CONFLICTS);
                WAIT_MIN.saturating_mul(factor).min(WAIT_MAX)
            }
            Self::Closures(_) => WAIT_MIN,
        }
    }
}
