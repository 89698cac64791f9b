//! Exponential backoff.

use std::time::Duration;

/// The limits of a delay that doubles with each failure.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    pub min: Duration,
    pub max: Duration,
}

impl Backoff {
    pub const fn from_secs(min: u64, max: u64) -> Self {
        Self { min: Duration::from_secs(min), max: Duration::from_secs(max) }
    }

    /// Returns the delay after a number of consecutive failures. It is `min` after the first one.
    pub fn delay(self, failures: u32) -> Duration {
        self.min.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))).min(self.max)
    }

    /// Returns the delay that follows another one. It is `min` after a delay of zero.
    pub fn after(self, previous: Duration) -> Duration {
        previous.saturating_mul(2).clamp(self.min, self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_within_its_limits() {
        let backoff = Backoff::from_secs(2, 10);

        let delays = [0, 1, 2, 3, 4, u32::MAX].map(|failures| backoff.delay(failures).as_secs());
        assert_eq!(delays, [2, 2, 4, 8, 10, 10]);

        let previous = [0, 2, 4, 8, u64::MAX].map(Duration::from_secs);
        assert_eq!(previous.map(|delay| backoff.after(delay).as_secs()), [2, 4, 8, 10, 10]);
    }
}
