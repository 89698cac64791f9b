//! restic's locks, which keep prunes and backups apart. The host name in a lock names the run that holds it, so its member
//! can confirm that it has ended. No other lock is removed before restic considers it stale.
//!
//! A lock in the database would not be enough, because other clusters and programs may use the repository.

use super::access::Access;
use super::{report, runs};
use base::backoff::Backoff;
use base::limits;
use futures::future::BoxFuture;
use lxd_member::context::Context;
use lxd_member::db::tables::backup_records::Run;
use lxd_member::error::{Kind, Result};
use lxd_member::operations::Progress;
use lxd_resources::model::member::cluster_id;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause between attempts.
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(500), max: Duration::from_secs(60) };

/// Returns the host name for the locks of a run.
pub(super) fn hostname(ctx: &Context, run: Run) -> String {
    format!("{}{}-{}", prefix(ctx), run.node, run.id)
}

/// Repeats work while locks are in its way. It waits without a limit for other runs of this cluster.
pub(super) async fn retry<'a, T>(
    ctx: &Context,
    access: &Access,
    progress: &Progress,
    work: impl Fn() -> BoxFuture<'a, Result<T>>,
) -> Result<T> {
    let mut pause = BACKOFF.min;
    let mut since = Instant::now();
    loop {
        let error = match work().await {
            Err(error) if error.kind == Kind::Busy => error,
            done => return done,
        };

        report(progress, "Waiting for a lock of the repository");
        if remove_stale(ctx, access).await? == Holders::Running {
            since = Instant::now();
        } else if since.elapsed() > limits::REPOSITORY_LOCK_WAIT {
            return Err(error);
        }

        // A prune and a backup that begin together can lock each other out.
        progress.unless_cancelled(sleep(pause.mul_f64(rand::random_range(0.5..1.0)))).await?;
        pause = BACKOFF.after(pause);
    }
}

/// The holders of the locks that remain.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holders {
    None,
    /// Other programs and clusters, or members that do not answer.
    Unknown,
    /// At least one run of this cluster.
    Running,
}

/// Removes the locks of runs that have ended, and returns the holders of the others.
async fn remove_stale(ctx: &Context, access: &Access) -> Result<Holders> {
    let repository = &access.repository;
    let failed = |error| access.error(&error);
    let mut remaining = Holders::None;
    for holder in repository.lock_holders().await.map_err(failed)? {
        let is_alive = match parse(ctx, &holder) {
            // No process of this run is left after its attempt.
            Some(run) if run == access.run => Some(false),
            Some(run) => runs::is_alive(ctx, run).await,
            None => None,
        };

        match is_alive {
            Some(false) => repository.unlock(&holder).await.map_err(failed)?,
            Some(true) => remaining = Holders::Running,
            None => remaining = remaining.max(Holders::Unknown),
        }
    }

    if remaining == Holders::Unknown {
        // This removes the locks that have not been refreshed for half an hour.
        repository.unlock(&repository.hostname).await.map_err(failed)?;
    }
    Ok(remaining)
}

/// Returns the beginning of host names. A cluster that was restored from a backup of its database has another incarnation.
fn prefix(ctx: &Context) -> String {
    format!("lxd-{:.8}-{}-", cluster_id(ctx), ctx.node.replica().membership.incarnation)
}

/// Returns the run that a host name stands for, if it belongs to this incarnation of this cluster.
pub(super) fn parse(ctx: &Context, hostname: &str) -> Option<Run> {
    let (node, id) = hostname.strip_prefix(&prefix(ctx))?.split_once('-')?;
    Some(Run { node: node.parse().ok()?, id: id.parse().ok()? })
}
