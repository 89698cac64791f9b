//! Warnings: conditions of members that need attention.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A warning.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Warning {
    pub status: Status,
    pub uuid: String,
    /// Name of the member that reports it, or `none` on a standalone server.
    pub location: String,
    pub project: String,
    #[serde(rename = "type")]
    pub kind: String,
    /// Number of times that the condition has occurred.
    pub count: i64,
    pub first_seen_at: Timestamp,
    pub last_seen_at: Timestamp,
    pub last_message: String,
    pub severity: Severity,
    /// URL of the object, or empty.
    pub entity_url: String,
}

/// The part of a warning that clients may change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WarningPut {
    /// See [`Status`].
    pub status: String,
}

/// The status of a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Status {
    New = 1,
    Acknowledged = 2,
    /// The condition has ended.
    Resolved = 3,
}

/// The severity of a warning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Severity {
    #[default]
    Low = 1,
    Moderate = 2,
    High = 3,
}
