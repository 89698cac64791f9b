//! Operations and jobs wait for a quorum that was lost after they began, so that a short outage does not undo their work.
//! Other requests fail at once.

use tokio::task::futures::TaskLocalFuture;
use tokio::time::Instant;

/// The header of requests to other members that are steps of such work. Its value is the age of the work in milliseconds.
pub const AGE: &str = "x-lxd-work-age";

tokio::task_local! { static BEGUN: Option<Instant>; }

/// Runs work that waits for a quorum which was lost after `begun`, or for none.
pub fn since<F: Future>(begun: Option<Instant>, work: F) -> TaskLocalFuture<Option<Instant>, F> {
    BEGUN.scope(begun, work)
}

/// Runs work that begins now, unless it is a step of the current task's work.
pub fn grant<F: Future>(work: F) -> TaskLocalFuture<Option<Instant>, F> {
    since(BEGUN.try_get().unwrap_or_else(|_| Some(Instant::now())), work)
}

/// Returns the time at which the current task's work began, if it waits for a quorum.
pub(crate) fn begun() -> Option<Instant> {
    BEGUN.try_get().ok().flatten()
}
