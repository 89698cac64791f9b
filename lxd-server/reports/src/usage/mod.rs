//! The usage of this member and of its instances during the last day, which is kept in memory.

mod series;

use base::clock;
use base::id::InstanceId;
use host::instance::Runtime;
use host::resources::Reading;
use lxd_member::context::{Context, FeatureState};
use lxd_member::error::{ErrorContext, Result};
use lxd_member::tasks::Task;
use lxd_resources::model::expand;
use parking_lot::{Mutex, MutexGuard};
use series::Series;
use shared_api::usage::{Usage, UsageSample};
use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

/// Returns the usage of an instance of this member. Needs no quorum.
pub async fn of_instance(ctx: &Context, project: &str, name: &str) -> Result<Usage> {
    let id = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row.id;
    Ok(of(ctx, Subject::Instance(id)))
}

/// Returns the usage of this member's host.
pub fn of_host(ctx: &Context) -> Usage {
    of(ctx, Subject::Host)
}

/// The task that adds a sample for the host and for each running instance.
#[derive(Default)]
pub struct Sampler {
    previous: Option<Readings>,
}

impl Task<Context> for Sampler {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(60));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let runtime = ctx.runtime.clone();
        let taken = tokio::task::spawn_blocking(move || Readings::take(&*runtime)).await;
        let readings = taken.context("read the counters").flatten().inspect_err(|error| {
            tracing::warn!("The usage was not recorded: {}", error.chain());
        })?;

        if let Some(previous) = &self.previous {
            record(&mut all_series(ctx), previous, &readings);
        }
        self.previous = Some(readings);
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Subject {
    Host,
    Instance(InstanceId),
}

#[derive(Default)]
struct State(Mutex<HashMap<Subject, Series>>);

impl FeatureState for State {}

/// The counters of the host and of all running instances.
struct Readings {
    taken: Instant,
    by_subject: HashMap<Subject, Reading>,
}

impl Readings {
    fn take(runtime: &dyn Runtime) -> Result<Self> {
        let ids = Vec::from_iter(runtime.running(&|_| true).iter().map(|one| one.id));
        let running = runtime.inspect(&ids, true).context("read the states of instances")?;

        let mut by_subject = HashMap::from([(Subject::Host, Reading::of_host(Path::new("/")))]);
        for (id, inspection) in running {
            by_subject.insert(Subject::Instance(id), Reading::of_instance(&inspection));
        }
        Ok(Self { taken: Instant::now(), by_subject })
    }
}

fn of(ctx: &Context, subject: Subject) -> Usage {
    all_series(ctx).get(&subject).unwrap_or(&Series::default()).usage()
}

fn all_series(ctx: &Context) -> MutexGuard<'_, HashMap<Subject, Series>> {
    ctx.state::<State>().0.lock()
}

/// Adds the samples between two readings. The series of a deleted instance disappears with its last sample.
fn record(all: &mut HashMap<Subject, Series>, previous: &Readings, current: &Readings) {
    let now = clock::now().as_second();
    all.values_mut().for_each(|series| series.expire(now));
    all.retain(|_, series| !series.is_empty());

    let elapsed = current.taken - previous.taken;
    for (subject, after) in &current.by_subject {
        if let Some(before) = previous.by_subject.get(subject) {
            all.entry(*subject).or_default().add(sample(now, elapsed, before, after));
        }
    }
}

/// Returns the usage between two readings. A counter that a restart has reset gives 0.
fn sample(time: i64, elapsed: Duration, before: &Reading, after: &Reading) -> UsageSample {
    let elapsed = elapsed.max(Duration::from_millis(1));
    let per_second = |bytes: u64| {
        u64::try_from(u128::from(bytes) * 1000 / elapsed.as_millis()).unwrap_or(u64::MAX)
    };

    UsageSample {
        time,
        cpu: after.cpu.saturating_sub(before.cpu).div_duration_f64(elapsed),
        memory: after.memory,
        received: per_second(after.received.saturating_sub(before.received)),
        sent: per_second(after.sent.saturating_sub(before.sent)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_become_rates_unless_they_were_reset() {
        let minute = Duration::from_secs(60);
        let before = Reading { cpu: minute, memory: 1, received: 600, sent: 600 };
        let after = Reading { cpu: 3 * minute, memory: 5, received: 1800, sent: 60 };

        let expected = UsageSample { time: 7, cpu: 2.0, memory: 5, received: 20, sent: 0 };
        assert_eq!(sample(7, minute, &before, &after), expected);
    }
}
