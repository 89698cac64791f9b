//! The age of a member's data: the last time at which it had applied everything that was committed by then.
//!
//! A leader knows when a majority last confirmed it. Other members learn from each of the leader's messages which
//! entries were committed when it was sent. Once they have applied those, they are as current as the message.

use crate::types::RaftMetrics;
use openraft::Instant as _;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::time::Instant;

/// The freshness of a replica. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Freshness(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    /// All entries that were committed at this time are applied.
    current: Option<Instant>,
    /// The next such time, and the index that must be applied for it.
    next: Option<(Instant, u64)>,
}

impl Freshness {
    /// Notes that no entry after `index` was committed at `moment`. `applied` is the index of this member now.
    pub(crate) fn note(&self, moment: Instant, index: u64, applied: u64) {
        let mut known = self.0.lock();
        known.settle(applied);
        // One at a time, because a busy member that always lags a little would never reach the latest.
        if known.next.is_none() && known.current.is_none_or(|current| current < moment) {
            known.next = Some((moment, index));
            known.settle(applied);
        }
    }

    /// Notes the last confirmation of a leader by a majority. On other members the metrics do not contain it.
    pub(crate) fn note_leader(&self, metrics: &RaftMetrics, applied: u64) {
        let acked = metrics.last_quorum_acked;
        let committed = metrics.cluster_committed;
        if let Some((acked, committed)) = acked.zip(committed)
            && let Some(moment) = Instant::now().checked_sub(acked.elapsed())
        {
            self.note(moment, committed.index, applied);
        }
    }

    /// Returns the last time at which this member was current, if it is known.
    pub(crate) fn current(&self, applied: u64) -> Option<Instant> {
        let mut known = self.0.lock();
        known.settle(applied);
        known.current
    }
}

impl Known {
    fn settle(&mut self, applied: u64) {
        if let Some((moment, _)) = self.next.take_if(|(_, index)| *index <= applied) {
            self.current = Some(moment);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn only_applied_entries_count() {
        let freshness = Freshness::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(freshness.current(9), None);
        freshness.note(at(1), 5, 5);
        assert_eq!(freshness.current(5), Some(at(1)));
        // While the member lags, later messages wait for the first of them.
        freshness.note(at(2), 8, 6);
        freshness.note(at(3), 20, 7);
        assert_eq!(freshness.current(7), Some(at(1)));
        assert_eq!(freshness.current(8), Some(at(2)));
        freshness.note(at(4), 8, 8);
        assert_eq!(freshness.current(8), Some(at(4)));
        // A delayed message changes nothing.
        freshness.note(at(3), 8, 8);
        assert_eq!(freshness.current(8), Some(at(4)));
    }
}
