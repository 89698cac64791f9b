//! The wall clock. Only this file reads it.

use jiff::Timestamp;

/// Returns the current time, for display and for expiry dates.
///
/// Ordering and liveness checks use monotonic clocks, because the clocks of hosts differ.
#[allow(clippy::disallowed_methods, reason = "only this file reads the clock")]
pub fn now() -> Timestamp {
    Timestamp::now()
}
