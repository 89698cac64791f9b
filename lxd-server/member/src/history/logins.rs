//! The limit for entries about failed logins, which any client on the network can cause.

use base::limits::{FAILED_LOGINS_PER_ADDRESS, FAILED_LOGINS_PER_MINUTE};
use std::mem;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;

/// The failed logins of the present minute.
#[derive(Default)]
pub(super) struct FailedLogins {
    since: Option<Instant>,
    /// The address of each recorded one.
    recorded: Vec<IpAddr>,
    omitted: u64,
}

impl FailedLogins {
    /// Counts a failed login. If it may be recorded, returns the number of those that were omitted since the last entry.
    pub(super) fn admit(&mut self, address: IpAddr) -> Option<u64> {
        if self.since.is_none_or(|since| since.elapsed() >= Duration::from_secs(60)) {
            self.since = Some(Instant::now());
            self.recorded.clear();
        }

        let own = self.recorded.iter().filter(|other| **other == address).count();
        if own >= FAILED_LOGINS_PER_ADDRESS || self.recorded.len() >= FAILED_LOGINS_PER_MINUTE {
            self.omitted += 1;
            return None;
        }

        self.recorded.push(address);
        Some(mem::take(&mut self.omitted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_is_counted_instead_of_recorded() {
        let mut logins = FailedLogins::default();
        let mut admit = |host: u8| logins.admit(IpAddr::from([127, 0, 0, host]));
        assert_eq!((0..100).filter_map(|_| admit(1)).count(), FAILED_LOGINS_PER_ADDRESS);
        assert_eq!(admit(2), Some(95));
        assert_eq!((3..103).filter_map(&mut admit).count(), 14);

        tokio::time::advance(Duration::from_secs(60)).await;
        assert_eq!([admit(1), admit(1)], [Some(86), Some(0)]);
    }
}
