//! Notifications about warnings, lost members, a lost quorum, and a `restart` of the whole cluster.
//!
//! The leader compares the open alerts (`situation`) with those that a target knows (`news`). After a delay (`grouping`),
//! one write records them as known and queues a message, so a new leader neither loses nor repeats a change. It then
//! empties the queues (`delivery`). Without a quorum nothing can be written, and a member sends directly (`quorum`).

mod delivery;
mod grouping;
mod news;
mod quorum;
mod restart;
mod sending;
mod situation;
pub mod targets;

pub use restart::note_stop;

use futures::FutureExt;
use lxd_member::context::Context;
use lxd_member::db::Changes;
use lxd_member::db::tables::notification_targets;
use lxd_member::error::{Kind, Result};
use lxd_member::tasks::{LastRun, Task};
use lxd_resources::model::cache;
use std::time::Duration;

/// Pause between two runs while a target exists.
const POLL: Duration = Duration::from_secs(1);

/// The task that composes and sends notifications. It is idle without targets.
pub struct Notifier {
    changes: Changes,
    has_targets: bool,
    windows: grouping::Windows,
    senders: delivery::Senders,
    quorum: quorum::Watch,
    restart: restart::Watch,
}

impl Notifier {
    pub fn new(ctx: &Context) -> Self {
        Self {
            changes: ctx.db.changes(),
            has_targets: false,
            windows: grouping::Windows::default(),
            senders: delivery::Senders::default(),
            quorum: quorum::Watch::default(),
            restart: restart::Watch::new(ctx),
        }
    }

    async fn notify(&mut self, ctx: &Context) -> Result<()> {
        let read = cache::list(ctx, |tx, _| notification_targets::list(tx));
        let targets = self.changes.follow(read.boxed()).await?;
        self.has_targets = !targets.is_empty();

        let status = ctx.db.status();
        let served = if status.leads() && status.quorum { &targets[..] } else { &[] };
        self.senders.serve(ctx, served);

        self.quorum.run(ctx, &status, &targets).await?;
        self.windows.run(ctx, &status, served).await?;
        Box::pin(self.restart.run(ctx, &status, &targets)).await
    }
}

impl Task<Context> for Notifier {
    const RETRY: Option<Duration> = Some(Duration::from_secs(5));

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        match self.has_targets {
            true => tokio::time::sleep(POLL).await,
            false => self.changes.next().await,
        }
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        self.notify(ctx).await.inspect_err(|error| {
            if error.kind != Kind::Unavailable {
                tracing::warn!("Notifications were postponed: {}", error.chain());
            }
        })
    }
}
