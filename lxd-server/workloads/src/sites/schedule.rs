//! The times at which the replicators run on this member.

use super::pass::{self, Occasion};
use super::{shared, steps};
use base::clock;
use futures::FutureExt;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use lxd_member::context::Context;
use lxd_member::db::tables::replicators;
use lxd_member::db::tables::sites::{self, Phase};
use lxd_member::db::{Changes, Tx};
use lxd_member::error::Result;
use lxd_member::tasks::{LastRun, Task};
use shared_api::config::sites::Timing;
use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// The time between two looks at a schedule, and at the instances that a promotion has yet to start.
const CHECK: Duration = Duration::from_secs(10);

/// The task that starts the passes of this member.
pub struct Passes {
    /// The projects that this site leads.
    projects: BTreeMap<String, Progress>,
    changes: Changes,
}

/// The latest look at a project.
struct Progress {
    timing: Option<Timing>,
    date: Timestamp,
    next: Instant,
}

impl Passes {
    pub fn new(ctx: &Context) -> Self {
        Self { projects: BTreeMap::new(), changes: ctx.db.changes() }
    }
}

impl Task<Context> for Passes {
    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let led = self.changes.follow(Box::pin(ctx.db.read_local(led_projects))).await?;
        for (project, _) in
            self.projects.extract_if(.., |name, old| led.get(name) != Some(&old.timing))
        {
            if led.get(&project).is_some_and(Option::is_none) {
                shared::cancel_outflow(ctx, &project);
            }
        }

        let date = clock::now();
        let now = Instant::now();
        for (project, timing) in led {
            let new = Progress { timing, date, next: now };
            let progress = self.projects.entry(project.clone()).or_insert(new);
            if progress.next <= now {
                let sends = progress.advance(date, now);
                tokio::spawn(serve(ctx.clone(), project, sends).boxed());
            }
        }

        let modes = ctx.db.read_local(replicated_projects).await?;
        pass::forget_bases(ctx, |base| !modes.contains(&base.volume.project)).await
    }

    async fn wake_up(&mut self, _: &Context, last: LastRun) {
        let due = async {
            match self.projects.values().map(|progress| progress.next).min() {
                _ if last.failure.is_some() => sleep(CHECK).await,
                Some(next) => sleep_until(next).await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = due => {}
            () = self.changes.next() => {}
        }
    }
}

impl Progress {
    /// Plans the next look, and returns whether a pass is due now.
    fn advance(&mut self, date: Timestamp, now: Instant) -> bool {
        let served = std::mem::replace(&mut self.date, date);
        self.next = now + CHECK;

        match &self.timing {
            Some(Timing::Interval(interval)) => {
                self.next = now + *interval;
                true
            }
            Some(Timing::Schedule(schedule)) => {
                schedule.unserved(Some(served), date, &TimeZone::system()).is_some()
            }
            None => false,
        }
    }
}

/// Returns the projects that this site leads, with the timing of their replicators.
fn led_projects(tx: &mut Tx<'_>) -> Result<BTreeMap<String, Option<Timing>>> {
    let all = replicators::list(tx)?;
    let timing = |project: &str| {
        all.iter().find(|own| own.project == project).map(|own| Timing::of(&own.config))
    };

    let led = sites::list(tx)?.into_iter().filter(|(_, site)| site.phase == Phase::Leader);
    Ok(led.map(|(project, _)| (project.clone(), timing(&project))).collect())
}

/// Returns the projects whose bases are still needed, which includes those that are being demoted.
fn replicated_projects(tx: &mut Tx<'_>) -> Result<Vec<String>> {
    let modes = sites::list(tx)?;
    let sends = |project: &String| {
        modes
            .get(project)
            .is_some_and(|site| matches!(site.phase, Phase::Leader | Phase::Demoting(_)))
    };
    Ok(replicators::list(tx)?.into_iter().map(|own| own.project).filter(sends).collect())
}

/// Completes the starts of a promotion that a crash has interrupted, and runs a pass if it `sends`.
async fn serve(ctx: Context, project: String, sends: bool) {
    let mut result = steps::start(&ctx, &project).boxed().await;
    if sends {
        result = result.and(pass::run(&ctx, &project, Occasion::Regular).boxed().await);
    }

    if let Err(error) = result {
        tracing::info!(project, "A pass of the replicator has failed: {}", error.chain());
    }
}
