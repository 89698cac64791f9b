//! The scale of the daemons' waits, which cargo sets for tests. The demo and the measurements have none.

use std::ffi::OsString;
use std::sync::atomic::{AtomicBool, Ordering};

const VARIABLE: &str = "LXD_TIMER_SCALE";

static ARE_REAL: AtomicBool = AtomicBool::new(false);

/// Lets the daemons that this test starts from now on wait as long as those of a release.
pub fn keep_real_timers() {
    ARE_REAL.store(true, Ordering::Relaxed);
}

/// Returns the variable that passes the scale to a daemon.
pub(crate) fn variable() -> Option<(&'static str, OsString)> {
    #[allow(clippy::disallowed_methods, reason = "programs on hosts inherit no variables")]
    let scale = std::env::var_os(VARIABLE);
    scale.filter(|_| !ARE_REAL.load(Ordering::Relaxed)).map(|scale| (VARIABLE, scale))
}
