//! Checks the credentials of untrusted clients: tokens, and the trust password, which is stored as a salted argon2id
//! hash. Attempts from addresses with many failures are delayed.

use std::net::IpAddr;
use std::time::Duration;

use argon2::password_hash::{self, PasswordHash, SaltString};
use argon2::{Argon2, PasswordHasher, PasswordVerifier};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::throttle::{Policy, Throttle};
use base::backoff::Backoff;
use lxd_member::error::{Error, ErrorContext, Kind, Result};

/// Limit of queued password checks.
const QUEUE_MAX: usize = 32;
/// Correct credentials are accepted at any time, after a delay if there were more than five failures.
const FAILURES: Policy = Policy {
    allowance: 5,
    backoff: Backoff { min: Duration::from_millis(500), max: Duration::from_secs(8) },
    wait_max: Duration::from_secs(20),
    rejection: "Too many wrong passwords or tokens, try again later",
    reset_after: Duration::from_secs(600),
};

/// Attempts of untrusted clients to authenticate.
pub struct Attempts {
    queue: Semaphore,
    turn: Semaphore,
    failures: Throttle,
}

impl Default for Attempts {
    fn default() -> Self {
        Self {
            queue: Semaphore::new(QUEUE_MAX),
            turn: Semaphore::new(1),
            failures: Throttle::new(FAILURES),
        }
    }
}

impl Attempts {
    /// Returns whether `password` matches `hash`.
    ///
    /// Failures are counted for `source`, which is `None` for callers with the permission to change the password.
    ///
    /// # Errors
    /// Busy if too many checks are queued.
    pub async fn verify(&self, hash: &str, password: &str, source: Option<IpAddr>) -> Result<bool> {
        let busy = |text| Error::new(Kind::Busy, text);
        let _queued = self.queue.try_acquire().map_err(|_| busy("Too many password checks"))?;
        self.delay(source).await?;
        // One at a time in a blocking task, because a check needs much memory and tens of milliseconds.
        let _turn = self.turn.acquire().await.expect("the semaphore is never closed");
        let hash = hash.to_owned();
        let password = password.to_owned();
        let is_correct = spawn_blocking(move || matches(&hash, &password)).await;
        let is_correct = is_correct.context("check the trust password")??;
        if is_correct {
            self.succeeded(source);
        } else {
            self.failed(source, "trust password");
        }
        Ok(is_correct)
    }

    /// Runs the check of a `credential` after the delay for its address, and counts a Forbidden error as a failure.
    ///
    /// A success resets nothing, because a client that can create such credentials could then guess the password.
    pub async fn guard<T>(
        &self,
        source: Option<IpAddr>,
        credential: &str,
        check: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        self.delay(source).await?;
        check.await.inspect_err(|error| {
            if error.kind == Kind::Forbidden {
                self.failed(source, credential);
            }
        })
    }

    /// Delays an attempt from an address with many failures.
    ///
    /// # Errors
    /// Busy if too many attempts from there are queued.
    pub async fn delay(&self, source: Option<IpAddr>) -> Result<()> {
        self.failures.wait(source).await
    }

    /// Resets the failures of an address after a successful attempt.
    pub fn succeeded(&self, source: Option<IpAddr>) {
        if let Some(source) = source {
            self.failures.reset(source);
        }
    }

    /// Counts and logs a wrong `credential`, such as `join token`.
    pub fn failed(&self, source: Option<IpAddr>, credential: &str) {
        if let Some(source) = source {
            self.failures.count(source);
            tracing::warn!(address = %source, "Wrong {credential}");
        }
    }
}

/// Returns the hash of a password with salt and cost in the PHC format.
pub async fn hash(password: &str) -> Result<String> {
    let password = password.to_owned();
    let hashed = spawn_blocking(move || {
        let salt = SaltString::encode_b64(&rand::random::<[u8; 16]>());
        let hash = |salt: SaltString| {
            let hash = Argon2::default().hash_password(password.as_bytes(), &salt);
            hash.map(|hash| hash.to_string())
        };
        salt.and_then(hash).map_err(|error| error.to_string())
    });
    hashed.await.context("hash the trust password")?.context("hash the trust password")
}

fn matches(hash: &str, password: &str) -> Result<bool> {
    let stored = PasswordHash::new(hash).map_err(|error| error.to_string());
    let stored = stored.context("read the trust password's hash")?;
    match Argon2::default().verify_password(password.as_bytes(), &stored) {
        Ok(()) => Ok(true),
        Err(password_hash::Error::Password) => Ok(false),
        Err(error) => Err(error.to_string()).context("check the trust password"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_correct_password_is_accepted_after_wrong_ones() {
        let attempts = Attempts::default();
        let hash = hash("sekret").await.unwrap();
        assert!(hash.starts_with("$argon2id$"), "{hash}");
        let source = Some("10.0.0.1".parse().unwrap());
        for _ in 0..=FAILURES.allowance {
            assert!(!attempts.verify(&hash, "wrong", source).await.unwrap());
        }
        assert!(attempts.verify(&hash, "sekret", source).await.unwrap());
    }
}
