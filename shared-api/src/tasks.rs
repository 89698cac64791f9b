//! The status of the background tasks of a daemon, which LXD does not report.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Seconds for which all runs of a task must have failed before that is a problem.
const FAILING_MAX: i64 = 60;

/// The runs of a background task since its daemon started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct TaskStatus {
    /// The number of runs that have ended, with any outcome.
    pub runs: u64,
    /// The number of runs that have returned an error.
    pub failures: u64,
    /// The number of restarts after a panic.
    pub panics: u64,
    /// The end of the latest run that did not panic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_run: Option<Timestamp>,
    /// The time since which all runs have failed, for other reasons than an outage of the database or of a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_since: Option<Timestamp>,
    /// The latest error. It stays when later runs succeed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub last_error: String,
    /// The message of the latest panic.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub last_panic: String,
}

impl TaskStatus {
    /// Returns whether the task has failed repeatedly for at least a minute.
    #[must_use]
    pub fn keeps_failing(&self) -> bool {
        let times = self.failing_since.zip(self.last_run);
        times.is_some_and(|(first, last)| last.as_second() - first.as_second() >= FAILING_MAX)
    }
}
