//! Tests of the driver, with paused time.

use super::*;
use std::collections::VecDeque;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

const NAME: &str = "probe";

/// The context of the tasks.
#[derive(Default)]
struct Script {
    /// The behaviour of the next runs. Later runs succeed.
    steps: Mutex<VecDeque<Step>>,
    /// For each run, its start and its number among the runs with the same state.
    runs: Mutex<Vec<(Instant, u32)>>,
    event: Notify,
}

enum Step {
    Last(u64),
    Fail(Kind),
    Panic,
}

/// A task that follows the script. Without a period in seconds, it only runs when it is woken.
#[derive(Default)]
struct Probe<const SECONDS: u64>(u32);

impl<const SECONDS: u64> Task<Arc<Script>> for Probe<SECONDS> {
    const PERIOD: Option<Duration> =
        if SECONDS == 0 { None } else { Some(Duration::from_secs(SECONDS)) };
    const RETRY: Option<Duration> = Some(Duration::from_secs(500));
    const RUNS_AT_START: bool = SECONDS != 0;

    async fn run(&mut self, script: &Arc<Script>) -> Result<()> {
        self.0 += 1;
        script.runs.lock().push((Instant::now(), self.0));
        let step = script.steps.lock().pop_front();
        match step {
            None => {}
            Some(Step::Last(seconds)) => pass(seconds).await,
            Some(Step::Fail(kind)) => return Err(Error::new(kind, format_args!("{kind:?}"))),
            Some(Step::Panic) => panic!("broken in run {}", self.0),
        }
        Ok(())
    }

    async fn wake_up(&mut self, script: &Arc<Script>, _: LastRun) {
        script.event.notified().await;
    }
}

struct Daemon {
    tasks: Tasks,
    script: Arc<Script>,
    started: Instant,
}

impl Daemon {
    fn new<const SECONDS: u64>(stage: Stage, steps: impl Into<VecDeque<Step>>) -> Self {
        let script = Arc::new(Script { steps: Mutex::new(steps.into()), ..Script::default() });
        let tasks = Tasks::new(CancellationToken::new());
        tasks.add(&script, stage, NAME, |_| Probe::<SECONDS>::default());
        Self { tasks, script, started: Instant::now() }
    }

    /// Returns the second in which each run began, and its number.
    fn runs(&self) -> Vec<(u64, u32)> {
        let second = |(time, number): &(Instant, u32)| ((*time - self.started).as_secs(), *number);
        self.script.runs.lock().iter().map(second).collect()
    }

    fn status(&self) -> TaskStatus {
        self.tasks.statuses()[NAME].clone()
    }
}

/// Advances the paused clock.
async fn pass(seconds: u64) {
    timeout(Duration::from_secs(seconds), pending::<()>()).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn a_task_runs_from_its_stage_after_each_period_and_wake_up() {
    let daemon = Daemon::new::<10>(Stage::Mounted, [Step::Last(3)]);
    daemon.tasks.reach(Stage::Serving);
    pass(100).await;
    daemon.tasks.reach(Stage::Ready);
    pass(15).await;
    daemon.script.event.notify_one();
    pass(11).await;
    assert_eq!(daemon.runs(), [(100, 1), (113, 2), (115, 3), (125, 4)]);
    assert_eq!(daemon.status().runs, 4);
    assert!(daemon.status().last_run.is_some());
}

#[tokio::test(start_paused = true)]
async fn periods_end_on_whole_seconds() {
    let daemon = Daemon::new::<2>(Stage::Serving, []);
    timeout(Duration::from_millis(700), pending::<()>()).await.unwrap_err();
    daemon.tasks.reach(Stage::Serving);
    pass(4).await;
    let start = |(time, _): &(Instant, u32)| (*time - daemon.started).as_millis();
    assert_eq!(Vec::from_iter(daemon.script.runs.lock().iter().map(start)), [700, 2000, 4000]);
}

#[tokio::test(start_paused = true)]
async fn the_pause_after_a_failure_replaces_period_and_wake_up() {
    let daemon = Daemon::new::<10>(Stage::Open, [Step::Fail(Kind::Internal)]);
    daemon.script.event.notify_one();
    pass(511).await;
    assert_eq!(daemon.runs(), [(0, 1), (500, 2), (500, 3), (510, 4)]);
}

#[tokio::test(start_paused = true)]
async fn requests_during_a_run_cause_one_more_run() {
    let daemon = Daemon::new::<0>(Stage::Open, [Step::Last(5), Step::Fail(Kind::Invalid)]);
    pass(100).await;
    daemon.tasks.wake(NAME);
    pass(1).await;
    daemon.tasks.wake(NAME);
    assert_eq!(daemon.tasks.run_once(NAME).await.unwrap_err().message, "Invalid");
    pass(100).await;
    assert_eq!(daemon.runs(), [(100, 1), (105, 2)]);
    assert_eq!(daemon.tasks.run_once("other").await.unwrap_err().kind, Kind::NotFound);
}

#[tokio::test(start_paused = true)]
async fn a_panic_restarts_the_task_with_fresh_state_after_a_growing_pause() {
    let steps = [Step::Last(0), Step::Panic, Step::Panic, Step::Panic, Step::Last(0), Step::Panic];
    let daemon = Daemon::new::<100>(Stage::Open, steps);
    pass(210).await;
    assert_eq!(daemon.runs(), [(0, 1), (100, 2), (101, 1), (103, 1), (107, 1), (207, 2), (208, 1)]);
    let status = daemon.status();
    assert_eq!((status.runs, status.panics, &*status.last_panic), (7, 4, "broken in run 2"));
}

#[tokio::test(start_paused = true)]
async fn a_requested_run_reports_its_panic_and_is_repeated() {
    let daemon = Daemon::new::<0>(Stage::Open, [Step::Panic]);
    let error = daemon.tasks.run_once(NAME).await.unwrap_err();
    assert_eq!(error.message, "The task panicked: broken in run 1");
    pass(100).await;
    assert_eq!(daemon.runs(), [(0, 1), (1, 1)]);
}

#[tokio::test(start_paused = true)]
async fn only_errors_other_than_outages_count_as_failing() {
    let kinds = [Kind::Unavailable, Kind::Internal, Kind::Invalid];
    let daemon = Daemon::new::<0>(Stage::Open, kinds.map(Step::Fail));
    let mut since = Vec::new();
    for kind in kinds {
        let error = daemon.tasks.run_once(NAME).await.unwrap_err();
        assert_eq!(error.message, format!("{kind:?}"));
        since.push(daemon.status().failing_since);
    }
    assert!(since[0].is_none() && since[1].is_some() && since[2] == since[1], "{since:?}");
    daemon.tasks.run_once(NAME).await.unwrap();
    let status = daemon.status();
    assert_eq!((status.failures, &*status.last_error, status.failing_since), (3, "Invalid", None));
}

#[tokio::test(start_paused = true)]
async fn a_stop_lets_the_current_run_end_and_begins_no_other() {
    let daemon = Daemon::new::<1>(Stage::Open, [Step::Last(5)]);
    pass(1).await;
    daemon.tasks.stop.cancel();
    assert_eq!(daemon.tasks.run_once(NAME).await.unwrap_err().kind, Kind::Unavailable);
    pass(100).await;
    assert_eq!((daemon.runs().len(), daemon.status().runs), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn an_abort_releases_the_context_in_the_middle_of_a_run() {
    let daemon = Daemon::new::<1>(Stage::Open, [Step::Last(5)]);
    pass(1).await;
    daemon.tasks.abort().await;
    assert_eq!((Arc::strong_count(&daemon.script), daemon.status().runs), (1, 0));
}
