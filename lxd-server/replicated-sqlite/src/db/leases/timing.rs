//! The division of the time to failover into silence, lease and margin. Only the margin matters for safety.

use std::time::Duration;

/// The length of the leases of a member that has recorded no other.
pub const LEASE: Duration = Duration::from_secs(10);

const MARGIN_MIN: Duration = Duration::from_secs(1);
const SILENCE_MAX: Duration = Duration::from_secs(3);
const SHUTDOWN_MAX: Duration = Duration::from_secs(4);
/// The leases of a suspension shrink in steps of this many seconds, because each new length costs two writes.
const SUSPENSION_STEP: u64 = 10;

/// The steps of a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Time between two renewals.
    pub period: Duration,
    /// Time without a renewal after which the leader writes a fence.
    pub silence: Duration,
    /// Length of a lease.
    pub lease: Duration,
    /// Time that the work has to shut down before the lease ends.
    pub shutdown: Duration,
}

impl Timing {
    /// The shortest time from the last renewal to the takeover.
    pub const MIN: Duration = Duration::from_secs(5);

    /// Divides the time from the last renewal to the takeover, which is at least [`Self::MIN`].
    #[must_use]
    pub fn new(total: Duration) -> Self {
        // A short time mostly goes to the lease, which has to outlast the election of a leader.
        let silence = (total.saturating_sub(Duration::from_secs(2)) / 4).min(SILENCE_MAX);
        let shutdown = (total.saturating_sub(SHUTDOWN_MAX) * 2 / 5).min(SHUTDOWN_MAX);

        let wait = total.saturating_sub(silence);
        let lease = wait.saturating_sub((wait / 11).max(MARGIN_MIN));
        Self { period: silence / 3, silence, lease, shutdown }
    }

    /// Returns the length of a lease that outlasts the rest of a suspension by a usual lease.
    #[must_use]
    pub fn lease_after(&self, suspension: Duration) -> Duration {
        let seconds = suspension.as_secs() + u64::from(suspension.subsec_nanos() > 0);
        self.lease + Duration::from_secs(seconds.next_multiple_of(SUSPENSION_STEP))
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self::new(SILENCE_MAX + with_margin(LEASE))
    }
}

/// Returns the time that a fence waits for a lease. The margin covers clocks of different speed, and the time that it
/// takes to stop the work.
#[must_use]
pub fn with_margin(lease: Duration) -> Duration {
    lease + (lease / 10).max(MARGIN_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_has_the_times_of_earlier_releases() {
        let Timing { period, silence, lease, shutdown } = Timing::default();
        assert_eq!([period, silence, lease, shutdown], [1, 3, 10, 4].map(Duration::from_secs));
    }

    #[test]
    fn the_steps_add_up_and_leave_time_for_an_election() {
        for total in (5..=300).map(Duration::from_secs) {
            let Timing { period, silence, lease, shutdown } = Timing::new(total);
            assert!(total.abs_diff(silence + with_margin(lease)) < Duration::from_micros(1));
            assert!(lease > period + shutdown + Duration::from_millis(2500), "{total:?}");
        }
    }

    #[test]
    fn the_lease_of_a_suspension_is_rounded_up() {
        let lease = |millis| Timing::default().lease_after(Duration::from_millis(millis)).as_secs();
        assert_eq!([0, 1, 10_000, 10_001].map(lease), [10, 20, 20, 30]);
    }
}
