//! The task that begins the attempts that are due, and ends those that were cancelled.

use super::attempt::Attempt;
use super::{Situation, Subject};
use base::clock;
use futures::FutureExt;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::{self, Changes};
use lxd_member::error::Result;
use lxd_member::tasks::{LastRun, Task};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

/// The number of simultaneous attempts.
const RUNNING_MAX: usize = 32;
/// The number of simultaneous attempts in one queue, which leaves room for the others.
const QUEUE_MAX: usize = 8;

/// The task that orders and renews the certificates of one type.
pub struct Orders<S> {
    changes: Changes,
    /// The time of the next attempt, while this member leads.
    next: Option<Timestamp>,
    running: BTreeMap<S, Running>,
    tasks: JoinSet<()>,
}

/// An attempt of this member.
struct Running {
    id: i64,
    /// The name without a wildcard.
    domain: String,
    task: AbortHandle,
}

impl<S: Subject> Orders<S> {
    pub fn new(ctx: &Context) -> Self {
        let changes = ctx.db.changes();
        Self { changes, next: None, running: BTreeMap::new(), tasks: JoinSet::new() }
    }

    async fn begin_due(&mut self, ctx: &Context) -> Result<()> {
        // Other members than the leader only survey the orders to end their remaining attempts.
        let survey = async {
            match ctx.db.status().leads() || !self.running.is_empty() {
                true => ctx.db.read_local(S::survey).await,
                false => Ok(BTreeMap::new()),
            }
        };
        let mut all = self.changes.follow(survey.boxed()).await?;
        self.end_cancelled(&all);

        if !ctx.db.status().leads() {
            all.clear();
        }
        let now = clock::now();
        self.next = all.values().filter_map(Situation::next_order).filter(|next| *next > now).min();

        for (subject, situation) in all.iter().filter(|(_, situation)| situation.is_due(now)) {
            let domain = situation.name.trim_start_matches("*.");
            if !self.has_room(subject, domain) {
                continue;
            }

            // Without an attempt, the database has changed since the survey, which causes another run.
            let id = db::new_id();
            let begin = ctx.db.write_idempotent(|tx| Attempt::begin(tx, subject, id, now));
            let Some(attempt) = begin.await? else { break };

            let task = self.tasks.spawn(attempt.run(ctx.clone()).boxed());
            self.running.insert(subject.clone(), Running { id, domain: domain.to_owned(), task });
        }
        Ok(())
    }

    fn end_cancelled(&mut self, all: &BTreeMap<S, Situation>) {
        self.running.retain(|subject, running| {
            let stored = all.get(subject).and_then(|situation| situation.order.running);
            let continues = stored == Some(running.id) && !running.task.is_finished();
            if !continues {
                running.task.abort();
            }
            continues
        });
    }

    /// Returns whether an attempt may begin. Two for one domain would share their challenge at the authority or in DNS.
    fn has_room(&self, subject: &S, domain: &str) -> bool {
        self.running.len() < RUNNING_MAX
            && self.running.values().all(|running| running.domain != domain)
            && self.running.keys().filter(|other| subject.shares_queue(other)).count() < QUEUE_MAX
    }
}

impl<S: Subject> Task<Context> for Orders<S> {
    // The clock can jump during a long pause.
    const PERIOD: Option<Duration> = Some(Duration::from_secs(600));
    const RETRY: Option<Duration> = Some(Duration::from_secs(10));

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        let until = |next: Timestamp| next.duration_since(clock::now()).try_into();
        let pause = self.next.map_or(Duration::MAX, |next| until(next).unwrap_or_default());

        tokio::select! {
            _ = timeout(pause, self.changes.next()) => {}
            Some(_) = self.tasks.join_next() => {}
        }
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        self.begin_due(ctx).await.inspect_err(|error| {
            tracing::warn!("Orders of certificates are delayed: {}", error.chain());
        })
    }
}
