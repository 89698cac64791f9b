//! The steps of the schema that requests need, and checks that the cluster has applied them.

use lxd_member::db::{Database, upgrade_unfinished};
use lxd_member::error::Result;
use lxd_member::release;

/// The schema step after which requests with an `Idempotency-Key` can be recorded.
pub const REQUESTS: u64 = 2;

/// The schema step that tokens of clients need.
pub const CLIENT_TOKENS: u64 = 4;

/// The schema step that stores the cluster certificate.
pub const CERTIFICATE: u64 = 6;

/// The schema step from which no member runs the first release.
pub const AFTER_FIRST_RELEASE: u64 = 7;

/// The schema step that records evacuations.
pub const EVACUATIONS: u64 = 16;

/// The schema step that records key rotations.
pub const KEY_ROTATION: u64 = 17;

/// The schema step from which no member runs the second release.
pub const AFTER_SECOND_RELEASE: u64 = 18;

/// The schema step from which no member runs the third release.
pub const AFTER_THIRD_RELEASE: u64 = 24;

/// Returns an error if the schema is not up to date, because members are still being upgraded.
///
/// # Errors
/// Unavailable until the upgrade is complete.
pub fn require_done(db: &Database) -> Result<()> {
    require_step(db, release::schema_version())
}

/// Returns an error if the schema step with this number has not been applied.
///
/// # Errors
/// Unavailable until all members support the step.
pub fn require_step(db: &Database, step: u64) -> Result<()> {
    let is_applied = u64::from(db.status().schema) >= step;
    if is_applied { Ok(()) } else { Err(upgrade_unfinished()) }
}
