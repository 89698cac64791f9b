//! Starts and stops in the order of the dependencies. The daemon only orders the starts that it decides itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use futures::TryStreamExt;
use futures::future::try_join_all;
use jiff::Timestamp;
use shared_api::config::autorestart::Autorestart;
use shared_api::config::dependencies::{self, Condition, Dependency};
use shared_api::config::{Effective, setting};
use shared_api::instances::application::HealthStatus;
use shared_api::instances::{InstanceFull, InstanceState, InstanceStatePut};
use shared_api::operations::StatusCode;
use shared_api::paths;
use tokio::time::sleep;

use super::stack::{Stack, service};
use crate::commands::instance::logs::{self, Selection};
use crate::commands::instance::state;

const INTERVAL: Duration = Duration::from_millis(250);
/// The time after the last start in which a service must not fail. Most wrong settings end a program at once.
const SETTLING: Duration = Duration::from_secs(1);
/// The runs after which a service that restarts counts as failed. They take about 35 seconds.
const RUNS_MAX: usize = 5;
/// The lines of the log in the error about a service.
const LOG_LINES: usize = 20;

/// The limit for the start of all services.
#[derive(clap::Args)]
pub(super) struct WaitOptions {
    /// Seconds to wait until all services are healthy, running or completed
    #[arg(long, value_name = "seconds", default_value_t = 600)]
    wait_timeout: u64,
}

/// The progress of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The member does not respond.
    Unknown,
    Stopped,
    /// The program has ended with this exit code, and has failed or is meant to run again.
    Exited(i32),
    Completed,
    Starting,
    Unhealthy,
    /// The service runs, and has passed its health check if it has one.
    Ready,
}

impl Phase {
    pub(super) fn of(one: &InstanceFull) -> Self {
        let Some(state) = &one.state else { return Self::Unknown };
        match (
            state.status_code,
            state.exit_code,
            state.health.as_ref().map(|health| health.status),
        ) {
            (StatusCode::Stopped, Some(0), _) if autorestart(one) != Autorestart::Always => {
                Self::Completed
            }
            (StatusCode::Stopped, Some(code), _) => Self::Exited(code),
            (StatusCode::Stopped, None, _) => Self::Stopped,
            (StatusCode::Error, ..) => Self::Unknown,
            (_, _, Some(HealthStatus::Starting)) => Self::Starting,
            (_, _, Some(HealthStatus::Unhealthy)) => Self::Unhealthy,
            _ => Self::Ready,
        }
    }

    pub(super) fn is_running(self) -> bool {
        matches!(self, Self::Starting | Self::Unhealthy | Self::Ready)
    }

    fn is_final(self) -> bool {
        matches!(self, Self::Completed | Self::Ready)
    }

    fn meets(self, condition: Condition) -> bool {
        match condition {
            Condition::Started => self.is_running() || self == Self::Completed,
            Condition::Healthy => self.is_final(),
            Condition::Completed => self == Self::Completed,
        }
    }
}

/// Starts the named instances that neither run nor have completed, and waits until all are ready or have completed.
pub(super) async fn start(
    stack: &Stack,
    names: &[&str],
    waiting: &WaitOptions,
) -> anyhow::Result<()> {
    let begin = Instant::now();
    let progress = stack.ui.progress("");
    // The times of the runs of each instance that this command has started.
    let mut runs: BTreeMap<String, BTreeSet<Timestamp>> = BTreeMap::new();
    let mut last_start = None;

    loop {
        let mut all = stack.instances().await?;
        all.retain(|one| names.contains(&one.instance.name.as_str()));

        for one in &all {
            let is_down = matches!(Phase::of(one), Phase::Stopped | Phase::Exited(_));
            let name = &one.instance.name;
            if let Some(times) = runs.get_mut(name) {
                last_start =
                    times.insert(one.instance.last_used_at).then(Instant::now).or(last_start);
            } else if is_down && awaited(one, &all).is_none() {
                start_one(stack, one).await?;
                runs.insert(name.clone(), BTreeSet::new());
                continue;
            }

            if let Some(reason) = failure(one, runs.get(name).map(BTreeSet::len)) {
                return Err(with_log(stack, one, &reason).await);
            }
        }

        let mut open = Vec::from_iter(all.iter().filter(|one| !Phase::of(one).is_final()));
        if open.is_empty() && last_start.is_none_or(|time| time.elapsed() >= SETTLING) {
            return Ok(());
        }

        // The service that the others wait for is the cause, even if it counts as ready.
        open = open.into_iter().map(|one| culprit(one, &all)).collect();
        if let Some(one) = open.first() {
            progress.set(&format!("Waiting for {}", service(one)));
            if begin.elapsed().as_secs() >= waiting.wait_timeout {
                return Err(with_log(
                    stack,
                    one,
                    &format!("is not ready after {} s", waiting.wait_timeout),
                )
                .await);
            }
        }
        sleep(INTERVAL).await;
    }
}

/// Stops instances, each before those that it depends on.
pub(super) async fn stop(stack: &Stack, mut rest: Vec<&InstanceFull>) -> anyhow::Result<()> {
    while !rest.is_empty() {
        let needed = rest.iter().flat_map(|one| dependencies::of(&one.instance.config));
        let needed = BTreeSet::from_iter(needed.map(|dependency| dependency.name));
        let mut batch =
            Vec::from_iter(rest.extract_if(.., |one| !needed.contains(&one.instance.name)));
        if batch.is_empty() {
            batch.append(&mut rest);
        }

        try_join_all(batch.into_iter().map(|one| stop_one(stack, one))).await?;
    }
    Ok(())
}

/// Returns an instance that does not meet the condition of another one.
fn awaited<'a>(one: &InstanceFull, all: &'a [InstanceFull]) -> Option<&'a InstanceFull> {
    dependencies::of(&one.instance.config).into_iter().find_map(|Dependency { name, condition }| {
        all.iter().find(|other| other.instance.name == name && !Phase::of(other).meets(condition))
    })
}

/// Returns the instance at the end of the chain for which a stopped one waits.
fn culprit<'a>(one: &'a InstanceFull, all: &'a [InstanceFull]) -> &'a InstanceFull {
    let next = |one: &&'a InstanceFull| awaited(one, all).filter(|_| !Phase::of(one).is_running());
    std::iter::successors(Some(one), next).take(all.len()).last().unwrap_or(one)
}

/// Returns why a service will not become ready. `runs` is `None` unless this command has started it.
fn failure(one: &InstanceFull, runs: Option<usize>) -> Option<String> {
    let restarts = autorestart(one) != Autorestart::Never;
    let has_given_up = runs.is_some_and(|runs| !restarts || runs >= RUNS_MAX);

    match Phase::of(one) {
        Phase::Unhealthy => Some("is unhealthy".to_owned()),
        Phase::Exited(code) if has_given_up => Some(format!("has ended with exit code {code}")),
        Phase::Stopped if has_given_up => Some("has stopped".to_owned()),
        _ => None,
    }
}

fn autorestart(one: &InstanceFull) -> Autorestart {
    Autorestart::of(&one.instance.expanded_config)
}

async fn start_one(stack: &Stack, one: &InstanceFull) -> anyhow::Result<()> {
    let name = &one.instance.name;
    let start = async {
        match put(stack, name, "start", None).await {
            // The daemon may have restarted the instance meanwhile.
            Err(error) if is_stopped(stack, name).await? => Err(error),
            _ => Ok(()),
        }
    };

    match stack.change(format_args!("start {}", service(one)), start).await {
        Err(error) => {
            Err(with_log(stack, one, &format!("cannot start: {}", error.root_cause())).await)
        }
        Ok(_) => Ok(()),
    }
}

/// Asks an instance to stop, and kills it after its grace period. The request also ends a wait for a start or restart.
async fn stop_one(stack: &Stack, one: &InstanceFull) -> anyhow::Result<()> {
    let name = &one.instance.name;
    let grace = Effective::instance(&one.instance.expanded_config)
        .parsed(setting::instance::BOOT_HOST_SHUTDOWN_TIMEOUT);
    let stop = async {
        for limit in [Some(grace).filter(|seconds| *seconds > 0), None] {
            match put(stack, name, "stop", limit).await {
                Err(_) if is_stopped(stack, name).await? => break,
                Err(_) if limit.is_some() => {}
                stopped => return stopped,
            }
        }
        Ok(())
    };

    match Phase::of(one) {
        Phase::Completed => Ok(()),
        Phase::Stopped | Phase::Exited(_) if stack.is_dry => Ok(()),
        Phase::Stopped | Phase::Exited(_) => stop.await,
        _ => stack.change(format_args!("stop {}", service(one)), stop).await.map(drop),
    }
}

/// Changes the state of an instance. A stop without a limit kills it.
async fn put(stack: &Stack, name: &str, action: &str, limit: Option<u64>) -> anyhow::Result<()> {
    let timeout = limit.map_or(Ok(-1), i64::try_from)?;
    let force = action == "stop" && limit.is_none();
    state::put(
        &stack.client,
        name,
        &InstanceStatePut { action: action.to_owned(), timeout, force, stateful: false },
    )
    .await
}

async fn is_stopped(stack: &Stack, name: &str) -> anyhow::Result<bool> {
    let state: InstanceState = stack.client.get(&stack.url(&paths::instance_state(name))).await?;
    Ok(state.status_code == StatusCode::Stopped)
}

/// Returns the error about a service, with the end of its log if that can be read.
async fn with_log(stack: &Stack, one: &InstanceFull, reason: &str) -> anyhow::Error {
    let selection = Selection { follow: false, tail: Some(LOG_LINES) };
    let read = async {
        logs::lines(&stack.client, &one.instance.name, &selection).await?.try_collect().await
    };
    let lines: Vec<Vec<u8>> = read.await.unwrap_or_default();

    let heading = if lines.is_empty() { "" } else { "; its last output is:" };
    let log: String =
        lines.iter().map(|line| format!("\n  {}", String::from_utf8_lossy(line))).collect();
    anyhow!("Service {} {reason}{heading}{log}", service(one))
}
