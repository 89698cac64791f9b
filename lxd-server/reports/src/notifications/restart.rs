//! The report of an outage of the whole cluster, during which no member could send a message.
//!
//! A file marks a running daemon, so the next one knows whether it was stopped. If it was not, and is the oldest daemon of
//! its first quorum, no member has stayed up. Only one daemon is the oldest, so the cluster sends one message.

use super::sending;
use base::clock;
use lxd_control::cluster;
use lxd_member::context::Context;
use lxd_member::db::Status;
use lxd_member::db::tables::notification_targets::Target;
use lxd_member::db::tables::notifications;
use lxd_member::error::{ErrorContext, Result};
use shared_api::health::{Code, Finding, Remedy};
use shared_api::notifications::{Alert, Kind};
use std::fs::{self, File};
use std::path::PathBuf;

pub(super) struct Watch {
    /// Whether the mark exists. It is only kept while targets exist.
    is_marked: bool,
    /// Whether the previous daemon has ended without a stop, and this one has yet to judge that.
    was_interrupted: bool,
}

impl Watch {
    pub(super) fn new(ctx: &Context) -> Self {
        let is_marked = mark(ctx).exists();
        Self { is_marked, was_interrupted: is_marked }
    }

    pub(super) async fn run(
        &mut self,
        ctx: &Context,
        status: &Status,
        targets: &[Target],
    ) -> Result<()> {
        if self.was_interrupted && status.quorum {
            self.judge(ctx, status, targets).await?;
        }

        match (self.is_marked, targets.is_empty()) {
            (false, false) => {
                let created = File::create(mark(ctx)).and_then(|file| file.sync_all());
                created.context("record that the daemon runs")?;
            }
            (true, true) => {
                note_stop(ctx);
                self.was_interrupted = false;
            }
            _ => {}
        }
        self.is_marked = !targets.is_empty();
        Ok(())
    }

    async fn judge(&mut self, ctx: &Context, status: &Status, targets: &[Target]) -> Result<()> {
        let daemons = cluster::daemons(ctx).await?;
        if 2 * daemons.len() <= status.voters.len() {
            return Ok(());
        }

        let oldest = daemons.iter().min_by_key(|(_, daemon)| daemon.started);
        if oldest.is_some_and(|(name, _)| *name == ctx.events.location()) {
            let message = sending::message(ctx, vec![alert(ctx)]);
            let written = ctx.db.write_idempotent(|tx| {
                let mut receivers = targets.iter().filter(|target| target.kind != Kind::Heartbeat);
                receivers.try_for_each(|target| notifications::enqueue(tx, target.id, &message))
            });
            written.await?;
        }

        self.was_interrupted = false;
        Ok(())
    }
}

/// Records that the daemon ends on request.
pub fn note_stop(ctx: &Context) {
    // The file is missing without targets.
    let _ = fs::remove_file(mark(ctx));
}

fn mark(ctx: &Context) -> PathBuf {
    ctx.dir.join("running")
}

fn alert(ctx: &Context) -> Alert {
    let problem = "All members were down without a shutdown, as after a power failure. The cluster works again";
    let remedy =
        Remedy::command("Check that all members and instances have returned", "lxc cluster doctor");
    Alert {
        since: clock::now() - ctx.started.elapsed(),
        summary: Code::ClusterRestarted.title().to_owned(),
        ..Finding::new(Code::ClusterRestarted, problem).with([remedy]).into()
    }
}
