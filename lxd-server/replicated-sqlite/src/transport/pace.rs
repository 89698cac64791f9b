//! The factor by which a member extends its timeouts while its host or a majority of the voters is slow.
//!
//! Only progress depends on timeouts. Votes and commits never use the clock, and a read waits for a new round of
//! heartbeats instead of trusting a lease, so members with different factors are as safe as equal ones.

use crate::options::Options;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// The largest factor. With it, an election still starts within the deadline of a request.
pub(crate) const FACTOR_MAX: u32 = 16;
/// Time for which a delay counts.
pub(crate) const MEMORY: Duration = Duration::from_secs(20);

/// The factor of a member. Clones share it.
#[derive(Clone)]
pub(crate) struct Pace {
    factor: Arc<AtomicU32>,
    heartbeat: Duration,
    silence: Duration,
    created: Instant,
}

impl Pace {
    pub(crate) fn new(options: &Options) -> Self {
        let factor = Arc::new(AtomicU32::new(1));
        Self {
            factor,
            heartbeat: options.heartbeat,
            silence: options.silence(),
            created: Instant::now(),
        }
    }

    pub(crate) fn factor(&self) -> u32 {
        self.factor.load(Ordering::Relaxed)
    }

    /// Chooses the factor with which heartbeats wait twice as long as `delay`.
    pub(crate) fn allow_for(&self, delay: Duration) {
        let needed = (2 * delay.as_millis()).div_ceil(self.heartbeat.as_millis().max(1));
        let factor = u32::try_from(needed).unwrap_or(FACTOR_MAX).clamp(1, FACTOR_MAX);
        if self.factor.swap(factor, Ordering::Relaxed) != factor {
            tracing::info!(factor, ?delay, "Adapting timeouts to the delays of the members");
        }
    }

    /// Applies the factor to a timeout.
    pub(crate) fn extend(&self, timeout: Duration) -> Duration {
        timeout * self.factor()
    }

    /// Returns the time after which a silent member counts as unreachable.
    pub(crate) fn silence(&self) -> Duration {
        self.extend(self.silence)
    }

    /// Returns the time between two pings. It does not grow, because the others may
    /// have a smaller factor.
    pub(crate) fn ping_interval(&self) -> Duration {
        self.silence / 3
    }

    /// Returns the next time for pings. All links share it, so that a member wakes once for all of them.
    pub(crate) fn next_ping(&self) -> Instant {
        let now = Instant::now();
        let interval = self.ping_interval();
        now + interval
            - Duration::from_nanos_u128((now - self.created).as_nanos() % interval.as_nanos())
    }

    /// Returns an empty record of delays.
    pub(crate) fn delays(&self) -> Delays {
        Delays { tolerated: self.heartbeat, recent: VecDeque::new() }
    }
}

/// The recent delays of one kind that the usual timeouts do not tolerate.
pub(crate) struct Delays {
    tolerated: Duration,
    recent: VecDeque<(Instant, Duration)>,
}

impl Delays {
    pub(crate) fn note(&mut self, delay: Duration) {
        self.recent.retain(|(noted, _)| noted.elapsed() < MEMORY);
        if delay > self.tolerated {
            self.recent.push_back((Instant::now(), delay));
        }
    }

    /// Returns the second longest delay, or zero. A single pause or partition therefore slows down no failover.
    pub(crate) fn repeated(&self) -> Duration {
        let recent = self.recent.iter().filter(|(noted, _)| noted.elapsed() < MEMORY);
        let mut delays: Vec<Duration> = recent.map(|(_, delay)| *delay).collect();
        delays.sort_unstable();
        delays.into_iter().nth_back(1).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_repeated_and_recent_delays_extend_timeouts() {
        let pace = Pace::new(&Options::default());
        let mut delays = pace.delays();
        let mut factor_after = |millis| {
            delays.note(Duration::from_millis(millis));
            pace.allow_for(delays.repeated());
            pace.factor()
        };
        let factors = [250, 250, 30_000, 900, 30_000].map(&mut factor_after);
        assert_eq!(factors, [1, 1, 1, 6, FACTOR_MAX]);
        tokio::time::advance(MEMORY).await;
        assert_eq!(factor_after(0), 1);
    }
}
