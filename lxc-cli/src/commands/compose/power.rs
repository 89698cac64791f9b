//! Starts and stops in the order of the dependencies. The daemon only orders the starts that it decides itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use jiff::Timestamp;
use shared_api::config::autorestart::Autorestart;
use shared_api::config::dependencies::{self, Condition, Dependency};
use shared_api::config::{Effective, setting};
use shared_api::instances::application::HealthStatus;
use shared_api::instances::{InstanceFull, InstanceState, InstanceStatePut};
use shared_api::operations::StatusCode;
use shared_api::paths;
use tokio::time::sleep;

use super::stack::{Stack, label, name, service, together};
use super::{copies, listeners, schedules};
use crate::commands::instance::logs;
use crate::commands::instance::state;
use crate::ui;

/// The shortest and the longest pause between two looks at the services.
const INTERVAL_MIN: Duration = Duration::from_millis(20);
const INTERVAL_MAX: Duration = Duration::from_millis(250);
const WAIT_SECONDS: u64 = 600;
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
    #[arg(long, value_name = "seconds", default_value_t = WAIT_SECONDS)]
    wait_timeout: u64,
}

/// The time that services have for their end.
#[derive(clap::Args, Clone, Copy, Default)]
pub(super) struct Grace {
    /// Seconds after which a stopping service is killed, instead of its stop_grace_period
    #[arg(short, long, value_name = "seconds")]
    pub(super) timeout: Option<u64>,
}

/// The state of the services in which a start returns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    Started,
    /// They are ready or have completed, and none has failed right after its start.
    Settled,
}

/// A start of instances in the order of their dependencies.
pub(super) struct Start<'a> {
    /// The instances, which start unless they run or have completed.
    pub(super) names: Vec<&'a str>,
    /// Those among them that restart or run again in that case.
    pub(super) repeated: Vec<&'a str>,
    /// Whether the command has just started those that are not stopped.
    pub(super) has_begun: bool,
    /// The ports at which the running ones have to listen.
    pub(super) ports: BTreeSet<u16>,
    pub(super) grace: Grace,
    pub(super) goal: Goal,
    pub(super) waiting: &'a WaitOptions,
}

/// The error about a service that has not become ready.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(super) struct Failed {
    pub(super) service: String,
    text: String,
}

/// The runs of the instances that a command has started.
#[derive(Default)]
struct Runs {
    /// The times of the runs of each instance.
    times: BTreeMap<String, BTreeSet<Timestamp>>,
    last_starts: BTreeMap<String, Instant>,
}

/// The instances of a start at one moment.
struct Round<'a> {
    all: &'a [InstanceFull],
    /// The instances that the command has yet to start.
    due: BTreeSet<&'a str>,
}

impl Default for WaitOptions {
    fn default() -> Self {
        Self { wait_timeout: WAIT_SECONDS }
    }
}

impl Grace {
    /// Returns the seconds after which a stopping instance is killed.
    pub(super) fn of(self, instance: &InstanceFull) -> u64 {
        let own = Effective::instance(&instance.instance.expanded_config)
            .parsed(setting::instance::BOOT_HOST_SHUTDOWN_TIMEOUT);
        self.timeout.unwrap_or(own)
    }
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
    pub(super) fn of(instance: &InstanceFull) -> Self {
        let Some(state) = &instance.state else { return Self::Unknown };
        match (
            state.status_code,
            state.exit_code,
            state.health.as_ref().map(|health| health.status),
        ) {
            (StatusCode::Stopped, ..) if schedules::is_scheduled(instance) => Self::Stopped,
            (StatusCode::Stopped, Some(0), _) if autorestart(instance) != Autorestart::Always => {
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

impl<'a> Start<'a> {
    pub(super) fn new(names: Vec<&'a str>, goal: Goal, waiting: &'a WaitOptions) -> Self {
        let (repeated, ports, grace) = Default::default();
        Self { names, repeated, has_begun: false, ports, grace, goal, waiting }
    }

    /// Starts the instances, and waits for the goal. A copy on an offline member only causes an error at the end.
    pub(super) async fn run(&self, stack: &Stack) -> anyhow::Result<()> {
        let begin = Instant::now();
        let mut progress = None;
        let mut runs = Runs::default();
        let mut interval = INTERVAL_MIN;

        loop {
            let mut all = stack.instances().await?;
            all.retain(|instance| self.names.contains(&name(instance)));
            let lost = all.extract_if(.., |instance| copies::is_lost(instance)).last();
            schedules::resume(stack, &mut all).await?;
            if self.has_begun {
                runs.add(all.iter().filter(|instance| Phase::of(instance) != Phase::Stopped));
            }

            let due =
                all.iter().filter(|full| !runs.times.contains_key(name(full)) && self.starts(full));
            let round = Round { all: &all, due: due.map(name).collect() };
            for instance in all.iter().filter(|instance| !round.is_due(instance)) {
                if let Some(reason) = failure(instance, runs.count(instance)) {
                    return Err(with_log(stack, instance, &reason).await);
                }
            }

            let is_free = |one: &&InstanceFull| round.is_due(one) && round.awaited(one).is_none();
            let free = Vec::from_iter(all.iter().filter(is_free));
            if !free.is_empty() {
                progress = None;
                together(free.iter().map(|instance| start_one(stack, instance, self.grace)))
                    .await?;
                runs.add(free);
                interval = INTERVAL_MIN;
                continue;
            }

            let settling = runs.settling(&all).filter(|_| self.goal == Goal::Settled);
            match (self.open(stack, &round).await?, settling) {
                (None, None) => return lost.map_or(Ok(()), |lost| Err(copies::lost(&lost))),
                (None, Some(rest)) => sleep(interval.min(rest)).await,
                (Some((instance, state)), _)
                    if begin.elapsed().as_secs() >= self.waiting.wait_timeout =>
                {
                    let reason = format!("{state} after {} s", self.waiting.wait_timeout);
                    return Err(with_log(stack, instance, &reason).await);
                }
                (Some((instance, _)), _) => {
                    let line = progress.get_or_insert_with(|| stack.ui.progress(""));
                    line.set(&format!("Waiting for {}", label(instance)));
                    sleep(interval).await;
                }
            }
            interval = (interval + interval / 4).min(INTERVAL_MAX);
        }
    }

    /// Returns an instance that keeps the start from its goal, with the rest of a sentence about it.
    async fn open<'b>(
        &self,
        stack: &Stack,
        round: &Round<'b>,
    ) -> anyhow::Result<Option<(&'b InstanceFull, String)>> {
        let is_open = |one: &&InstanceFull| round.is_due(one) || !self.is_reached(Phase::of(one));
        if let Some(instance) = round.all.iter().find(is_open) {
            // The service that the others wait for is the cause, even if it counts as ready.
            return Ok(Some((round.culprit(instance), "is not ready".to_owned())));
        }

        for instance in round.all {
            if let Some(port) = listeners::closed(stack, name(instance), &self.ports).await? {
                return Ok(Some((instance, format!("does not listen on port {port}"))));
            }
        }
        Ok(None)
    }

    fn starts(&self, instance: &InstanceFull) -> bool {
        matches!(Phase::of(instance), Phase::Stopped | Phase::Exited(_))
            || self.repeated.contains(&name(instance))
    }

    fn is_reached(&self, phase: Phase) -> bool {
        match self.goal {
            Goal::Started => phase.meets(Condition::Started),
            Goal::Settled => phase.is_final(),
        }
    }
}

impl Runs {
    fn add<'a>(&mut self, started: impl IntoIterator<Item = &'a InstanceFull>) {
        for instance in started {
            self.times.entry(name(instance).to_owned()).or_default();
        }
    }

    /// Records the present run of an instance, and returns their number if the command has started it.
    fn count(&mut self, instance: &InstanceFull) -> Option<usize> {
        let times = self.times.get_mut(name(instance))?;
        if times.insert(instance.instance.last_used_at) {
            self.last_starts.insert(name(instance).to_owned(), Instant::now());
        }
        Some(times.len())
    }

    /// Returns the rest of the time in which one of these instances could fail at once. A completed job no longer can.
    fn settling(&self, all: &[InstanceFull]) -> Option<Duration> {
        let fallible = all.iter().filter(|instance| Phase::of(instance) != Phase::Completed);
        let last = fallible.filter_map(|instance| self.last_starts.get(name(instance))).max()?;
        SETTLING.checked_sub(last.elapsed())
    }
}

impl<'a> Round<'a> {
    fn is_due(&self, instance: &InstanceFull) -> bool {
        self.due.contains(name(instance))
    }

    /// Returns an instance that does not meet the condition of another one. Running copies restart one at a time.
    fn awaited(&self, instance: &InstanceFull) -> Option<&'a InstanceFull> {
        let mut needed = dependencies::of(&instance.instance.config).into_iter();
        let dependency = needed.find_map(|Dependency { name, condition }| {
            self.all.iter().find(|other| {
                copies::answers_to(other, &name)
                    && (self.is_due(other) || !Phase::of(other).meets(condition))
            })
        });

        let turn = |copy: &InstanceFull| (Phase::of(copy) == Phase::Ready, name(copy).to_owned());
        let precedes = |other: &&InstanceFull| match self.is_due(other) {
            true => turn(other) < turn(instance),
            false => name(other) != name(instance) && !Phase::of(other).is_final(),
        };
        let serves = copies::is_copy(instance) && Phase::of(instance) == Phase::Ready;
        let siblings =
            self.all.iter().filter(|other| serves && service(other) == service(instance));
        dependency.or_else(|| siblings.into_iter().find(precedes))
    }

    /// Returns the instance at the end of the chain for which one waits.
    fn culprit(&self, instance: &'a InstanceFull) -> &'a InstanceFull {
        let next =
            |instance: &&'a InstanceFull| self.awaited(instance).filter(|_| self.is_due(instance));
        std::iter::successors(Some(instance), next).take(self.all.len()).last().unwrap_or(instance)
    }
}

/// Stops instances, each before those that it depends on.
pub(super) async fn stop(
    stack: &Stack,
    mut rest: Vec<&InstanceFull>,
    grace: Grace,
) -> anyhow::Result<()> {
    schedules::pause(stack, &rest).await?;
    while !rest.is_empty() {
        let needed = rest.iter().flat_map(|instance| dependencies::of(&instance.instance.config));
        let needed = BTreeSet::from_iter(needed.map(|dependency| dependency.name));
        let mut batch = Vec::from_iter(
            rest.extract_if(.., |instance| !needed.contains(&copies::common_name(instance))),
        );
        if batch.is_empty() {
            batch.append(&mut rest);
        }

        // Stops mostly wait, so their number is not limited.
        let stops = join_all(batch.into_iter().map(|instance| stop_one(stack, instance, grace)));
        ui::without_progress(stops).await.into_iter().collect::<anyhow::Result<()>>()?;
    }
    Ok(())
}

/// Returns these instances and all that a relation leads to, directly or through others.
pub(super) fn with_related<'a>(
    mut found: Vec<&'a InstanceFull>,
    all: &'a [InstanceFull],
    leads_to: impl Fn(&InstanceFull, &InstanceFull) -> bool,
) -> Vec<&'a InstanceFull> {
    let mut rest = Vec::from_iter(
        all.iter().filter(|instance| !found.iter().any(|known| name(known) == name(instance))),
    );
    let mut index = 0;
    while let Some(instance) = found.get(index).copied() {
        found.extend(rest.extract_if(.., |other| leads_to(instance, other)));
        index += 1;
    }
    found
}

/// Returns why a service will not become ready. `runs` is `None` unless this command has started it.
fn failure(instance: &InstanceFull, runs: Option<usize>) -> Option<String> {
    let restarts = autorestart(instance) != Autorestart::Never;
    let has_given_up = runs.is_some_and(|runs| !restarts || runs >= RUNS_MAX);

    let is_out_of_memory = instance.state.as_ref().is_some_and(|state| state.out_of_memory);
    let cause = if is_out_of_memory { "has run out of memory, and " } else { "" };

    match Phase::of(instance) {
        Phase::Unhealthy => Some(format!("{cause}is unhealthy")),
        Phase::Exited(code) if has_given_up => {
            Some(format!("{cause}has ended with exit code {code}"))
        }
        Phase::Stopped if has_given_up => Some("has stopped".to_owned()),
        _ => None,
    }
}

fn autorestart(instance: &InstanceFull) -> Autorestart {
    Autorestart::of(&instance.instance.expanded_config)
}

/// Starts an instance, or restarts it if it runs.
async fn start_one(stack: &Stack, instance: &InstanceFull, grace: Grace) -> anyhow::Result<()> {
    let name = name(instance);
    let is_running = Phase::of(instance).is_running();
    let start = async {
        // Unlike a stop, a restart first checks that the instance can start again.
        if is_running && end(stack, instance, "restart", grace).await? {
            return Ok(());
        }
        match put(stack, name, "start", None).await {
            // The daemon may have restarted the instance meanwhile.
            Err(error) if is_stopped(stack, name).await? => Err(error),
            _ => Ok(()),
        }
    };

    let action = if is_running { "restart" } else { "start" };
    match stack.change(format_args!("{action} {}", label(instance)), start).await {
        Err(error) => {
            Err(with_log(stack, instance, &format!("cannot {action}: {}", error.root_cause()))
                .await)
        }
        Ok(_) => Ok(()),
    }
}

/// Stops an instance. The request also ends a wait for a start or restart.
async fn stop_one(stack: &Stack, instance: &InstanceFull, grace: Grace) -> anyhow::Result<()> {
    let stop = end(stack, instance, "stop", grace);
    match Phase::of(instance) {
        Phase::Completed => Ok(()),
        Phase::Stopped | Phase::Exited(_) if stack.is_dry => Ok(()),
        Phase::Stopped | Phase::Exited(_) => stop.await.map(drop),
        _ => stack.change(format_args!("stop {}", label(instance)), stop).await.map(drop),
    }
}

/// Stops or restarts an instance, and kills it after its grace period. Returns `false` if the request has failed and the
/// instance is stopped.
async fn end(
    stack: &Stack,
    instance: &InstanceFull,
    action: &str,
    grace: Grace,
) -> anyhow::Result<bool> {
    let mut limit = Some(grace.of(instance)).filter(|seconds| *seconds > 0);
    loop {
        match put(stack, name(instance), action, limit).await {
            Ok(()) => return Ok(true),
            Err(_) if is_stopped(stack, name(instance)).await? => return Ok(false),
            Err(_) if limit.is_some() => limit = None,
            Err(error) => return Err(error),
        }
    }
}

/// Changes the state of an instance. Without a limit, a running one is killed.
async fn put(stack: &Stack, name: &str, action: &str, limit: Option<u64>) -> anyhow::Result<()> {
    let timeout = limit.map_or(Ok(-1), i64::try_from)?;
    let force = action != "start" && limit.is_none();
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

/// Returns the error about a service, with the end of the output of its last run if that can be read.
async fn with_log(stack: &Stack, instance: &InstanceFull, reason: &str) -> anyhow::Error {
    let lines = logs::of_last_run(&stack.client, &instance.instance.name, LOG_LINES).await;
    let lines = lines.unwrap_or_default();

    let heading = if lines.is_empty() { "" } else { "; its last output is:" };
    let log: String =
        lines.iter().map(|line| format!("\n  {}", String::from_utf8_lossy(line))).collect();
    let text = format!("Service {} {reason}{heading}{log}", label(instance));
    Failed { service: service(instance).to_owned(), text }.into()
}
