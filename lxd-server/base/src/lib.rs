//! Limits, ids, the clock and failpoints, which all parts of the daemon use.

pub mod clock;
pub mod failpoint;
pub mod id;
pub mod limits;
