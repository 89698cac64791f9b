//! The use of resources during the last week. LXD does not have these types.

use serde::{Deserialize, Serialize};

/// The usage of an instance or a member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Usage {
    /// The usual time between consecutive samples in seconds. Periods without measurements have no samples.
    pub interval: u32,
    /// The samples, oldest first.
    pub samples: Vec<UsageSample>,
}

/// The average usage during a period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct UsageSample {
    /// The last measurement of the period, in seconds since 1970.
    pub time: i64,
    /// Number of busy cores.
    pub cpu: f64,
    /// Memory in bytes.
    pub memory: u64,
    /// Incoming traffic in bytes per second.
    pub received: u64,
    /// Outgoing traffic in bytes per second.
    pub sent: u64,
    /// Data read from disks in bytes per second.
    pub read: u64,
    /// Data written to disks in bytes per second.
    pub written: u64,
}
