//! Waits for conditions. Tests must not sleep anywhere else.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Result, bail};

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// Polls until `condition` returns a value. Fails after `limit` with `what` in the error.
///
/// The pauses grow with the time waited, so that a long wait leaves the processor to the daemons.
pub fn wait_until<T>(
    what: &str,
    limit: Duration,
    condition: impl FnMut() -> Option<T>,
) -> Result<T> {
    wait_until_with_pauses(
        what,
        limit,
        |waited| (waited / 10).clamp(PAUSE_MIN, PAUSE_MAX),
        condition,
    )
}

/// Polls like [`wait_until`] with a fixed interval, for measurements and for conditions that cause the progress.
pub fn wait_until_with_interval<T>(
    what: &str,
    limit: Duration,
    pause: Duration,
    condition: impl FnMut() -> Option<T>,
) -> Result<T> {
    wait_until_with_pauses(what, limit, |_| pause, condition)
}

fn wait_until_with_pauses<T>(
    what: &str,
    limit: Duration,
    pause: impl Fn(Duration) -> Duration,
    mut condition: impl FnMut() -> Option<T>,
) -> Result<T> {
    let start = Instant::now();
    loop {
        if let Some(value) = condition() {
            return Ok(value);
        }
        if start.elapsed() > limit {
            bail!("timeout after {limit:?}: {what}");
        }
        thread::sleep(pause(start.elapsed()));
    }
}
