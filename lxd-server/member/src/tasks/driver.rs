//! The loop around one task, and the status that it keeps.

use super::{LastRun, Task};
use crate::error::{Error, Kind, Result};
use base::backoff::Backoff;
use base::clock;
use base::timers::scaled;
use futures::FutureExt;
use shared_api::tasks::TaskStatus;
use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

/// Pause before the restart after a panic. It is reset if the task ran for longer than the maximum.
const BACKOFF: Backoff = Backoff::from_secs(1, 60);

/// Periods end on multiples of this time, so that an idle daemon wakes once for all tasks.
const GRID: Duration = Duration::from_secs(1);

/// The part of a task that outlives its panics.
pub(super) struct Slot {
    name: &'static str,
    woken: Notify,
    progress: watch::Sender<Progress>,
    stop: CancellationToken,
    /// The origin of the [`GRID`].
    origin: Instant,
}

#[derive(Default)]
struct Progress {
    /// The number of runs that have begun.
    begun: u64,
    /// The error or panic of the latest run that has ended.
    failure: Option<String>,
    status: TaskStatus,
}

impl Slot {
    pub(super) fn new(name: &'static str, stop: CancellationToken, origin: Instant) -> Self {
        Self { name, woken: Notify::new(), progress: watch::Sender::default(), stop, origin }
    }

    pub(super) fn wake(&self) {
        self.woken.notify_one();
    }

    pub(super) fn status(&self) -> TaskStatus {
        self.progress.borrow().status.clone()
    }

    pub(super) async fn run_once(&self) -> Result<()> {
        let mut progress = self.progress.subscribe();
        let begun = progress.borrow().begun;
        self.wake();
        let ended = progress.wait_for(|progress| progress.status.runs > begun);
        match self.stop.run_until_cancelled(ended).await {
            Some(Ok(ended)) => ended.failure.as_ref().map(Error::internal).map_or(Ok(()), Err),
            _ => Err(Error::unavailable("The daemon is stopping")),
        }
    }

    /// Repeats the task until the daemon stops, and restarts it after each panic.
    pub(super) async fn drive<C: Sync, T: Task<C>>(&self, ctx: &C, new: fn(&C) -> T) {
        let mut pause = Duration::ZERO;
        loop {
            let started = Instant::now();
            // The state that a panic may have left inconsistent is dropped.
            let repeated = AssertUnwindSafe(self.repeat(ctx, new)).catch_unwind();
            let Err(panic) = repeated.await else { return };
            self.record_panic(panic);
            let is_repeat = started.elapsed() < BACKOFF.max;
            pause = if is_repeat { BACKOFF.after(pause) } else { BACKOFF.min };
            self.stop.run_until_cancelled(sleep(pause)).await;
            // Without a period, nothing else would repeat the interrupted work.
            if T::PERIOD.is_none() && !T::RUNS_AT_START {
                self.wake();
            }
        }
    }

    async fn repeat<C: Sync, T: Task<C>>(&self, ctx: &C, new: fn(&C) -> T) {
        let mut task = new(ctx);
        if !T::RUNS_AT_START {
            self.wait_until_due(ctx, &mut task, LastRun::default()).await;
        }
        while !self.stop.is_cancelled() {
            let started = Instant::now();
            self.progress.send_modify(|progress| progress.begun += 1);
            // An idle task does not keep the memory of its run.
            let error = Box::pin(task.run(ctx)).await.err();
            self.record_run(error.as_ref());
            let failure = error.map(|error| error.kind);
            let last = LastRun { duration: started.elapsed(), failure };
            self.wait_until_due(ctx, &mut task, last).await;
        }
    }

    async fn wait_until_due<C: Sync, T: Task<C>>(&self, ctx: &C, task: &mut T, last: LastRun) {
        let retry = last.failure.and(T::RETRY).map(scaled);
        let now = Instant::now();
        let due = retry.map(|pause| now + pause).or(T::PERIOD.map(|period| self.end(now, period)));
        tokio::select! {
            () = self.stop.cancelled() => {}
            () = self.woken.notified() => {}
            () = sleep_until(due.unwrap_or(now)), if due.is_some() => {}
            () = task.wake_up(ctx, last), if retry.is_none() => {}
        }
    }

    /// Returns the end of a period, rounded down to the [`GRID`] or to a multiple of a shorter period.
    fn end(&self, start: Instant, period: Duration) -> Instant {
        let end = start + period;
        end - Duration::from_nanos_u128(
            (end - self.origin).as_nanos() % period.min(GRID).as_nanos(),
        )
    }

    fn record_run(&self, error: Option<&Error>) {
        let now = clock::now();
        // Other checks report a missing quorum, an unreachable member and a lost database replica.
        let is_outage = |kind| matches!(kind, Kind::Unavailable | Kind::Unreachable | Kind::Lost);
        let is_failing = error.is_some_and(|error| !is_outage(error.kind));
        self.progress.send_modify(|Progress { begun, failure, status }| {
            (status.runs, status.last_run) = (*begun, Some(now));
            status.failing_since = is_failing.then(|| status.failing_since.unwrap_or(now));
            *failure = error.map(Error::chain);
            if let Some(text) = failure {
                status.failures += 1;
                status.last_error.clone_from(text);
            }
        });
    }

    fn record_panic(&self, panic: Box<dyn Any + Send>) {
        let formatted = panic.downcast_ref::<String>().map(String::as_str);
        let text = formatted.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("unknown");
        tracing::error!(task = self.name, "A background task panicked and will restart: {text}");
        self.progress.send_modify(|Progress { begun, failure, status }| {
            status.runs = *begun;
            status.panics += 1;
            text.clone_into(&mut status.last_panic);
            *failure = Some(format!("The task panicked: {text}"));
        });
    }
}
