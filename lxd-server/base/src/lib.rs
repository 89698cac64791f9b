//! Limits, ids, backoff, the clock and failpoints, which all parts of the daemon use.

pub mod backoff;
pub mod clock;
pub mod failpoint;
pub mod id;
pub mod limits;
pub mod timers;
