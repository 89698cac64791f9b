//! The dates of snapshots: when they are due, and their form in the database.

use jiff::Timestamp;
use shared_api::config::{Map, Schedule};
use shared_api::instances::NEVER;

/// Returns an expiry date as the database has it.
pub(in crate::app) fn stored(expires: Timestamp) -> String {
    if expires == NEVER { String::new() } else { expires.to_string() }
}

/// Parses a stored date, which is empty for events that have never happened.
pub(in crate::app) fn time(text: &str) -> Timestamp {
    text.parse().unwrap_or(NEVER)
}

/// Returns the schedule of an instance. It is empty by default.
pub(in crate::app) fn schedule(config: &Map) -> Schedule {
    let schedule = config.get("snapshots.schedule").and_then(|schedule| schedule.parse().ok());
    schedule.unwrap_or_default()
}
