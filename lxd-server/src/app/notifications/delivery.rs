//! The leader's deliveries: queued messages in their order, heartbeats, and the repetitions for Alertmanager.

use super::sending::{self, Attempt, BackOff, REPEAT};
use crate::context::Context;
use crate::db::tables::notification_targets::Target;
use crate::db::tables::notifications::{self, Queued};
use crate::error::Result;
use futures::FutureExt;
use host::notify;
use shared_api::config::{Effective, setting};
use shared_api::notifications::Kind;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// A separate sender for each target, so that a slow receiver delays no other.
#[derive(Default)]
pub(super) struct Senders(Vec<Sender>);

struct Sender {
    target: Target,
    work: AbortOnDropHandle<()>,
}

impl Senders {
    /// Runs the senders of exactly these targets. A changed target gets a new sender, which tries again at once.
    pub(super) fn serve(&mut self, ctx: &Context, targets: &[Target]) {
        self.0.retain(|Sender { target, work }| {
            !work.is_finished() && targets.iter().any(|one| one.is_configured_as(target))
        });

        for target in targets {
            if self.0.iter().all(|sender| sender.target.id != target.id) {
                let work = tokio::spawn(keep_sending(ctx.clone(), target.clone()).boxed());
                self.0.push(Sender { target: target.clone(), work: AbortOnDropHandle::new(work) });
            }
        }
    }
}

async fn keep_sending(ctx: Context, target: Target) {
    let mut back_off = BackOff::default();
    loop {
        let round = async {
            if let Some(attempt) = send_all(&ctx, &target).await? {
                sending::record(&ctx, &target, &attempt).await?;
                if attempt.is_err() {
                    return Ok(false);
                }
            }
            wait_for_work(&ctx, &target).await.map(|()| true)
        };

        let has_succeeded = round.await.unwrap_or_else(|error| {
            tracing::warn!(name = target.name, "A delivery was postponed: {}", error.chain());
            false
        });
        match (has_succeeded, period(&target)) {
            (true, _) => back_off = BackOff::default(),
            (false, Some(period)) => timeout(period, back_off.wait()).await.unwrap_or_default(),
            (false, None) => back_off.wait().await,
        }
    }
}

/// Sends everything that is due, and returns the last attempt.
async fn send_all(ctx: &Context, target: &Target) -> Result<Option<Attempt>> {
    let last = send_queue(ctx, target).await?;
    if period(target).is_none() || matches!(last, Some(Err(notify::Error::Failed(_)))) {
        return Ok(last);
    }

    // This read needs a quorum, which a heartbeat therefore proves.
    let open = ctx.db.read(|tx| notifications::announced(tx, target.id)).await?;
    let message = sending::message(ctx, open.into_values().collect());
    let repeated = sending::send(ctx, target, &message).await;
    Ok(Some(last.unwrap_or(Ok(())).and(repeated)))
}

/// Empties a queue, and returns the last attempt. A rejected message stays until the receiver accepts a later one.
async fn send_queue(ctx: &Context, target: &Target) -> Result<Option<Attempt>> {
    let mut last = None;
    let mut position = 0;
    while let Some(Queued { number, message }) =
        ctx.db.read(|tx| notifications::next(tx, target.id, position)).await?
    {
        position = number;
        match last.insert(sending::send(ctx, target, &message).await) {
            Ok(()) => {
                ctx.db.write_idempotent(|tx| notifications::dequeue(tx, target.id, number)).await?;
            }
            Err(notify::Error::Rejected(_)) => {}
            Err(_) => break,
        }
    }
    Ok(last)
}

/// Waits for a message in the queue, or for the end of the target's period.
async fn wait_for_work(ctx: &Context, target: &Target) -> Result<()> {
    let queued = async {
        let mut changes = ctx.db.changes();
        let count = || ctx.db.read_local(|tx| notifications::count(tx, target.id)).boxed();
        while changes.follow(count()).await? == 0 {
            changes.next().await;
        }
        Ok(())
    };

    tokio::select! {
        result = queued => result,
        () = sleep(period(target).unwrap_or(Duration::MAX)) => Ok(()),
    }
}

/// Returns the longest pause between two requests, for the targets that need them without news.
fn period(target: &Target) -> Option<Duration> {
    let interval = Effective::notification(&target.config).parsed(setting::notification::INTERVAL);
    match target.kind {
        Kind::Heartbeat => Some(Duration::from_secs(interval)),
        Kind::Alertmanager => Some(REPEAT),
        Kind::Smtp | Kind::Webhook => None,
    }
}
