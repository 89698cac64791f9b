//! Certificates that are not in the trust list. Looking one up requires a confirmed read, so the result is cached
//! briefly, and the lookups of each address are limited.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::throttle::{Policy, Throttle};
use base::backoff::Backoff;
use lxd_member::error::Result;

/// Time for which a certificate counts as unknown without another lookup.
const CACHE_DURATION: Duration = Duration::from_secs(1);
/// Limit of certificates in the cache.
const UNKNOWN_MAX: usize = 1024;
/// Limits for the lookups of one address.
const LOOKUPS: Policy = Policy {
    allowance: 20,
    backoff: Backoff { min: Duration::from_millis(50), max: Duration::from_millis(200) },
    wait_max: Duration::from_secs(10),
    rejection: "Too many requests with unknown certificates or tokens, try again later",
    reset_after: Duration::from_secs(5),
};

/// Recent lookups of unknown certificates.
pub struct UnknownCertificates {
    /// The time of the last lookup, by SHA-256 in hex.
    unknown: Mutex<HashMap<String, Instant>>,
    lookups: Throttle,
}

impl Default for UnknownCertificates {
    fn default() -> Self {
        Self { unknown: Mutex::default(), lookups: Throttle::new(LOOKUPS) }
    }
}

impl UnknownCertificates {
    /// Returns whether this certificate was recently looked up and not found.
    pub fn is_unknown(&self, fingerprint: &str) -> bool {
        self.unknown.lock().get(fingerprint).is_some_and(|since| since.elapsed() < CACHE_DURATION)
    }

    /// Counts a lookup, after a delay if there were many from this address.
    ///
    /// # Errors
    /// Busy if too many lookups from there are queued.
    pub async fn delay(&self, source: IpAddr) -> Result<()> {
        self.lookups.count(source);
        self.lookups.wait(Some(source)).await
    }

    /// Caches that a certificate is not in the trust list.
    pub fn insert(&self, fingerprint: &str) {
        let mut unknown = self.unknown.lock();
        if unknown.len() >= UNKNOWN_MAX {
            unknown.retain(|_, since| since.elapsed() < CACHE_DURATION);
        }
        if unknown.len() < UNKNOWN_MAX {
            unknown.insert(fingerprint.to_owned(), Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_certificate_is_unknown_for_a_second() {
        let unknown_certificates = UnknownCertificates::default();
        assert!(!unknown_certificates.is_unknown("a"));
        unknown_certificates.insert("a");
        assert!(unknown_certificates.is_unknown("a"));
        tokio::time::advance(CACHE_DURATION).await;
        assert!(!unknown_certificates.is_unknown("a"));
    }
}
