//! The task that takes the samples.

use super::{Sample, Samples, Subject, files, folder, store};
use base::clock;
use base::id::MemberId;
use base::limits;
use host::instance::Runtime;
use host::resources::Reading;
use lxd_member::context::Context;
use lxd_member::db::tables::members::without_witnesses;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::peers::{Method, lookup};
use lxd_member::tasks::Task;
use lxd_resources::model::host_parts::OnHost;
use shared_api::paths;
use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// The task that adds a sample for the host and for each running instance.
#[derive(Default)]
pub struct Sampler {
    previous: Option<Readings>,
}

impl Task<Context> for Sampler {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(60));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        self.record(ctx).await.inspect_err(|error| {
            tracing::warn!("The usage was not recorded: {}", error.chain());
        })
    }
}

impl Sampler {
    async fn record(&mut self, ctx: &Context) -> Result<()> {
        let runtime = ctx.runtime().clone();
        let own = ctx.node.id();
        let taken = spawn_blocking(move || Readings::take(&*runtime, own)).await;
        let readings = taken.context("read the counters")??;

        let samples = self.previous.as_ref().map(|previous| readings.since(previous));
        self.previous = Some(readings);
        let Some(samples) = samples else { return Ok(()) };

        // The copy comes first, so that it also shows a host whose disk is full.
        if let Err(error) = send_copy(ctx, &samples).await {
            tracing::debug!("The usage was not copied: {}", error.chain());
        }

        let folder = folder(ctx);
        let expired = spawn_blocking(move || files::expire(&folder, clock::now())).await;
        expired.context("wait for the usage")?.context("delete the former usage")?;
        store(ctx, samples).await
    }
}

/// The counters of the host and of all running instances.
struct Readings {
    taken: Instant,
    by_subject: HashMap<Subject, Reading>,
}

impl Readings {
    fn take(runtime: &dyn Runtime, own: MemberId) -> Result<Self> {
        let ids = Vec::from_iter(runtime.running(&|_| true).iter().map(|container| container.id));
        let running = runtime.inspect(&ids, true).context("read the states of instances")?;

        let root = Path::new("/");
        let mut by_subject = HashMap::from([(Subject::Member(own), Reading::of_host(root))]);
        for (id, inspection) in running {
            // The instance may have stopped since its inspection.
            let Ok(statistics) = runtime.statistics(id) else { continue };
            let reading = Reading::of_instance(root, &inspection, &statistics);
            by_subject.insert(Subject::Instance(id), reading);
        }
        Ok(Self { taken: Instant::now(), by_subject })
    }

    /// Returns the samples of the subjects that are in both readings.
    fn since(&self, previous: &Self) -> Samples {
        let now = clock::now().as_second();
        let elapsed = self.taken - previous.taken;
        let samples = self.by_subject.iter().filter_map(|(subject, after)| {
            let before = previous.by_subject.get(subject)?;
            Some((*subject, Sample::between(now, elapsed, before, after)))
        });
        samples.collect()
    }
}

/// Sends samples to the next responding member in the order of the ids, so that each member gets those of one other.
async fn send_copy(ctx: &Context, samples: &Samples) -> Result<()> {
    let own = ctx.node.id();
    let others = lookup::online(ctx, without_witnesses).await?.answering;
    let Some(next) = others.iter().min_by_key(|member| (member.id < own, member.id)) else {
        return Ok(());
    };

    let body = serde_json::to_value(samples).context("write the usage")?;
    let sent = next.remote.notify(Method::PUT, paths::INTERNAL_USAGE, Some(body));
    timeout(limits::STATE_TIMEOUT, sent).await.map_err(|_| next.remote.lost())?.map(drop)
}
