//! Recovery of a replica that has stopped because of a disk error. It reports the reason and is reopened when the disk
//! accepts writes again. A leader transfers the leadership before its disk is full.

use super::MEMBERSHIP;
use super::rejoin::rejoin;
use super::replica::{self, database_dir};
use crate::app::cluster::leader::control_loop;
use crate::context::Context;
use crate::error::{ErrorContext, Kind, Result};
use crate::peers::Replica;
use host::disk;
use shared_api::storage::Usage;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Interval between checks of the disk.
const INTERVAL: Duration = Duration::from_secs(2);
/// Longest pause before a replica that fails repeatedly is reopened.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// Free disk space in bytes below which a leader transfers the leadership.
const FREE_MIN: u64 = 16 << 20;

/// Watches the replica and its disk until the daemon stops.
pub async fn recover_stopped_replica(ctx: Context) {
    let (mut pause, mut almost_full, mut stored) = (INTERVAL, false, Vec::new());
    let mut opened = Instant::now();
    loop {
        let replica = ctx.node.replica();
        let mut status = replica.db.watch();
        let stops = async {
            // An error means that the replica was closed.
            let _ = status.wait_for(|status| status.stopped.is_some()).await;
        };
        tokio::select! {
            () = ctx.stop.cancelled() => return,
            () = tokio::time::sleep(INTERVAL) => {
                almost_full = check_disk(&ctx, almost_full).await;
                store_member_addresses(&ctx, &mut stored).await;
            }
            () = stops => {}
        }
        let Some(reason) = replica.db.status().stopped else { continue };
        // A replica that was replaced has been closed.
        if ctx.stop.is_cancelled() || !Arc::ptr_eq(&replica, &ctx.node.replica()) {
            continue;
        }
        tracing::error!(reason, "The database of this server has stopped");
        // The pause grows if the replica stops repeatedly.
        pause = if opened.elapsed() < PAUSE_MAX { (pause * 2).min(PAUSE_MAX) } else { INTERVAL };
        match reopen(&ctx, &replica, pause).await {
            Ok(()) => {}
            Err(error) if error.kind == Kind::Lost && replica.cluster.is_some() => {
                tracing::error!("{}", error.chain());
                rejoin(&ctx, &replica).await;
            }
            Err(error) => {
                tracing::error!("Could not reopen the database: {}", error.chain());
            }
        }
        opened = Instant::now();
    }
}

/// Stores the addresses of the members on this host, in case its replica is lost.
async fn store_member_addresses(ctx: &Context, stored: &mut Vec<String>) {
    let addresses = ctx.db.replica().status().addresses;
    let now: Vec<String> = addresses.into_values().filter(|address| !address.is_empty()).collect();
    if now.is_empty() || now == *stored {
        return;
    }
    match ctx.local.set_members(&now).await {
        Ok(()) => *stored = now,
        Err(error) => tracing::warn!("{}", error.chain()),
    }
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
        if let Some(problem) =
            problem.as_ref().filter(|problem| reported.as_ref() != Some(*problem))
        {
            tracing::error!("The database has stopped: {problem}");
        }
        // If the disk works, only the log contains the reason.
        let text = problem
            .clone()
            .unwrap_or_else(|| "the database has stopped; see the log of this member".to_owned());
        replica.db.set_problem(Some(text));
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
