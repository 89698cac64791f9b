//! Rate limiting of addresses with many failures or expensive requests.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep_until};

use base::backoff::Backoff;
use lxd_member::error::{Error, Kind, Result};
use lxd_member::listen::network;

/// Limit of addresses for which events are counted.
const ADDRESSES_MAX: usize = 1024;

/// Limits for one address, and the delays after they are exceeded.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// Number of events without a delay.
    pub allowance: u32,
    /// The delay after further events.
    pub backoff: Backoff,
    /// The longest time that an attempt is queued. Further attempts are rejected.
    pub wait_max: Duration,
    /// The error for rejected attempts.
    pub rejection: &'static str,
    /// Time without events after which the count is reset.
    pub reset_after: Duration,
}

/// Counts events by address and delays further attempts from there.
pub struct Throttle {
    policy: Policy,
    sources: Mutex<HashMap<IpAddr, Source>>,
}

#[derive(Clone, Copy)]
struct Source {
    events: u32,
    last: Instant,
    /// The earliest start of the next attempt. Concurrent attempts are queued.
    next: Instant,
}

impl Throttle {
    pub fn new(policy: Policy) -> Self {
        Self { policy, sources: Mutex::default() }
    }

    /// Waits until an attempt from this address may start. There is no delay for addresses with few events and for
    /// `None`.
    ///
    /// # Errors
    /// Busy if the delay would exceed the limit of the policy.
    pub async fn wait(&self, source: Option<IpAddr>) -> Result<()> {
        let Some(turn) = source.map(|source| self.next_turn(network(source))) else {
            return Ok(());
        };
        sleep_until(turn?).await;
        Ok(())
    }

    /// Counts an event.
    pub fn count(&self, source: IpAddr) {
        let source = network(source);
        let now = Instant::now();
        let mut sources = self.sources();
        if sources.len() >= ADDRESSES_MAX && !sources.contains_key(&source) {
            let oldest = sources.iter().min_by_key(|(_, entry)| entry.last);
            let oldest = oldest.map(|(address, _)| *address);
            oldest.map(|address| sources.remove(&address));
        }
        let entry = sources.entry(source).or_insert(Source { events: 0, last: now, next: now });
        if entry.last.elapsed() > self.policy.reset_after {
            entry.events = 0;
        }
        (entry.events, entry.last) = (entry.events.saturating_add(1), now);
    }

    /// Resets the events of an address.
    pub fn reset(&self, source: IpAddr) {
        self.sources().remove(&network(source));
    }

    fn next_turn(&self, source: IpAddr) -> Result<Instant> {
        let now = Instant::now();
        let mut sources = self.sources();
        let Some(entry) = sources.get_mut(&source) else { return Ok(now) };
        let extra = entry.events.saturating_sub(self.policy.allowance);
        if extra == 0 || entry.last.elapsed() > self.policy.reset_after {
            return Ok(now);
        }
        let turn = entry.next.max(now) + self.policy.backoff.delay(extra);
        if turn - now > self.policy.wait_max {
            return Err(Error::new(Kind::Busy, self.policy.rejection));
        }
        entry.next = turn;
        Ok(turn)
    }

    fn sources(&self) -> MutexGuard<'_, HashMap<IpAddr, Source>> {
        self.sources.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: Policy = Policy {
        allowance: 2,
        backoff: Backoff { min: Duration::from_secs(1), max: Duration::from_secs(4) },
        wait_max: Duration::from_secs(9),
        rejection: "Too many events",
        reset_after: Duration::from_secs(60),
    };

    async fn delay(throttle: &Throttle, source: IpAddr) -> Option<u64> {
        let start = Instant::now();
        let waited = throttle.wait(Some(source)).await;
        waited.ok().map(|()| start.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn delays_start_after_free_events_and_grow_to_a_limit() {
        let throttle = Throttle::new(POLICY);
        let address: IpAddr = "2001:db8::1".parse().unwrap();
        let neighbour: IpAddr = "2001:db8::2".parse().unwrap();
        let mut delays = Vec::new();
        for _ in 0..7 {
            delays.push(delay(&throttle, address).await.unwrap());
            throttle.count(neighbour);
        }
        assert_eq!(delays, [0, 0, 0, 1, 2, 4, 4]);
        assert_eq!(delay(&throttle, "10.0.0.1".parse().unwrap()).await, Some(0));
        throttle.reset(address);
        assert_eq!(delay(&throttle, address).await, Some(0));
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_attempts_are_queued() {
        let throttle = Throttle::new(POLICY);
        let address = "10.0.0.1".parse().unwrap();
        (0..9).for_each(|_| throttle.count(address));
        let (a, b, c) = tokio::join!(
            delay(&throttle, address),
            delay(&throttle, address),
            delay(&throttle, address)
        );
        assert_eq!((a, b, c), (Some(4), Some(8), None));
        tokio::time::advance(POLICY.reset_after * 2).await;
        assert_eq!(delay(&throttle, address).await, Some(0));
    }

    #[test]
    fn the_oldest_addresses_are_replaced() {
        let throttle = Throttle::new(POLICY);
        for number in 0..=u32::try_from(ADDRESSES_MAX).unwrap() {
            throttle.count(std::net::Ipv4Addr::from_bits(number).into());
        }
        assert_eq!(throttle.sources().len(), ADDRESSES_MAX);
    }
}
