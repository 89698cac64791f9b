//! Recovery of a replica that has stopped because of a disk error. It reports the reason and is reopened when the disk
//! accepts writes again. A leader transfers the leadership before its disk is full.

use super::MEMBERSHIP;
use super::rejoin::rejoin;
use super::replica::{self, database_dir};
use crate::cluster::leader::control_loop;
use base::backoff::Backoff;
use host::disk;
use lxd_member::context::Context;
use lxd_member::error::{ErrorContext, Kind, Result};
use lxd_member::peers::Replica;
use lxd_member::tasks::{LastRun, Task};
use shared_api::storage::Usage;
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Interval between checks of the disk.
const INTERVAL: Duration = Duration::from_secs(2);
/// Pause before a stopped replica is reopened.
const BACKOFF: Backoff = Backoff { min: INTERVAL, max: Duration::from_secs(60) };
/// Free disk space in bytes below which a leader transfers the leadership.
const FREE_MIN: u64 = 16 << 20;

/// The task that watches the replica and its disk.
#[derive(Default)]
pub struct ReplicaRecovery {
    almost_full: bool,
    /// The addresses of the members in the local database.
    stored: Vec<String>,
    reopened: Option<Reopening>,
}

/// The last attempt to reopen the replica.
#[derive(Clone, Copy)]
struct Reopening {
    ended: Instant,
    /// The pause before the attempt.
    pause: Duration,
}

impl Task<Context> for ReplicaRecovery {
    const PERIOD: Option<Duration> = Some(INTERVAL);
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let replica = ctx.node.replica();
        let Some(reason) = replica.status().stopped else {
            self.almost_full = check_disk(ctx, self.almost_full).await;
            return store_member_addresses(ctx, &mut self.stored).await;
        };

        // A replica that was replaced has been closed.
        if ctx.stop.is_cancelled() || !Arc::ptr_eq(&replica, &ctx.node.replica()) {
            return Ok(());
        }
        tracing::error!(reason, "The database of this server has stopped");

        // The pause grows if the replica stops repeatedly.
        let last = self.reopened.unwrap_or(Reopening { ended: ctx.started, pause: INTERVAL });
        let is_repeat = last.ended.elapsed() < BACKOFF.max;
        let pause = if is_repeat { BACKOFF.after(last.pause) } else { BACKOFF.min };

        let outcome = reopen(ctx, &replica, pause).await;
        match &outcome {
            Ok(()) => {}
            Err(error) if error.kind == Kind::Lost && replica.cluster.is_some() => {
                tracing::error!("{}", error.chain());
                rejoin(ctx, &replica).await;
            }
            Err(error) => tracing::error!("Could not reopen the database: {}", error.chain()),
        }
        self.reopened = Some(Reopening { ended: Instant::now(), pause });
        outcome
    }

    async fn wake_up(&mut self, ctx: &Context, _: LastRun) {
        let mut status = ctx.node.replica().db.watch();
        let is_closed = status.wait_for(|status| status.stopped.is_some()).await.is_err();
        if is_closed {
            pending::<()>().await;
        }
    }
}

/// Stores the addresses of the members on this host, in case its replica is lost.
async fn store_member_addresses(ctx: &Context, stored: &mut Vec<String>) -> Result<()> {
    let addresses = ctx.db.status().addresses;
    let now: Vec<String> = addresses.into_values().filter(|address| !address.is_empty()).collect();
    if now.is_empty() || now == *stored {
        return Ok(());
    }

    ctx.local.set_members(&now).await.inspect_err(|error| tracing::warn!("{}", error.chain()))?;
    *stored = now;
    Ok(())
}

/// Transfers the leadership when the disk becomes almost full. Returns whether it is almost full.
async fn check_disk(ctx: &Context, almost_full: bool) -> bool {
    let Ok(Usage { used, total }) = disk::usage(&database_dir(ctx)) else { return almost_full };
    let now = total - used < FREE_MIN;
    if now && !almost_full {
        tracing::warn!("The disk of the database is almost full");
        control_loop::transfer_leadership(ctx).await;
    }
    now
}

/// Waits until the disk accepts writes, then reopens the replica.
async fn reopen(ctx: &Context, replica: &Arc<Replica>, pause: Duration) -> Result<()> {
    let mut reported: Option<String> = None;
    loop {
        let dir = database_dir(ctx);
        let problem = tokio::task::spawn_blocking(move || disk::problem(&dir)).await;
        let problem = problem.context("try the disk")?;
        if problem != reported
            && let Some(problem) = &problem
        {
            tracing::error!("The database has stopped: {problem}");
        }

        // If the disk works, only the log contains the reason.
        let unknown = "the database has stopped; see the log of this member";
        replica.db.set_problem(Some(problem.as_deref().unwrap_or(unknown).to_owned()));

        let wait = if problem.is_some() { INTERVAL } else { pause };
        tokio::select! {
            () = ctx.stop.cancelled() => return Ok(()),
            () = tokio::time::sleep(wait) => {}
        }
        if problem.is_none() {
            break;
        }
        reported = problem;
    }

    // A join or a departure may have replaced the replica during the wait.
    let _locked = ctx.jobs.lock([MEMBERSHIP]).await;
    if !Arc::ptr_eq(replica, &ctx.node.replica()) {
        return Ok(());
    }

    // Until now, the stopped replica has still served reads.
    ctx.node.serve_streams(None);
    replica.db.close().await;

    let opened = Replica::open(&database_dir(ctx), &replica.directory, &ctx.options).await?;
    replica::exchange(ctx, Arc::new(opened));
    tracing::info!("The database is open again");
    Ok(())
}
