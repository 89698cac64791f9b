//! The scale of the waits that tests would otherwise sit through, such as the time to a failover.
//!
//! Time limits for work are not scaled, because a busy machine would exceed them. Nor are the periods of tasks, which would
//! only take more of its processors.

use std::num::NonZeroU32;
use std::sync::OnceLock;
use std::time::Duration;

static SCALE: OnceLock<NonZeroU32> = OnceLock::new();

/// Sets the number by which this process divides its waits, unless it has one.
pub fn set_scale(scale: NonZeroU32) {
    SCALE.get_or_init(|| scale);
}

/// Returns the length of a wait. Release builds never change it.
pub fn scaled(wait: Duration) -> Duration {
    SCALE.get().filter(|_| cfg!(debug_assertions)).map_or(wait, |scale| wait / scale.get())
}
