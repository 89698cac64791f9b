//! The only writer of descriptions. It reconciles them with the database, so no use case has to know them.
//!
//! A description can therefore lag behind the database, or be that of the original in a new copy.

use super::describe::{self, Described};
use super::{RECOVERY, has_successor, is_busy, is_supported, lock_of};
use crate::app::model::errors::host_error;
use crate::app::pools::available_on_host;
use crate::context::Context;
use crate::db::Changes;
use crate::error::{ErrorContext, Result};
use crate::tasks::{LastRun, Task};
use base::id::VolumeId;
use host::storage::descriptions::{self, Description, Version};
use host::storage::{self, Pool, volumes};
use shared_api::backups::Config;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

/// Bounds of the time in which changes are collected. It is longer if there are many volumes.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The pause after a round as a multiple of its duration.
const PAUSE_FACTOR: u32 = 20;
/// Interval at which failed writes are repeated, and replaced files are noticed while the database does not change.
const INTERVAL: Duration = Duration::from_secs(30);

/// The last attempt to write each description, by the id of its volume.
type Attempts = HashMap<VolumeId, Attempt>;

#[derive(Clone, Copy)]
struct Attempt {
    /// The hash of the wanted description.
    wanted: blake3::Hash,
    /// The file after the attempt.
    version: Option<Version>,
    failed_at: Option<Instant>,
}

/// The task that keeps the descriptions of this member's volumes current.
pub struct Descriptions {
    changes: Changes,
    attempts: Attempts,
    /// Whether a job has delayed a description in the last run.
    is_delayed: bool,
}

impl Descriptions {
    /// Creates the task.
    pub fn new(ctx: &Context) -> Self {
        Self { changes: ctx.db.changes(), attempts: Attempts::new(), is_delayed: false }
    }
}

impl Task<Context> for Descriptions {
    const PERIOD: Option<Duration> = Some(INTERVAL);

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let is_complete = reconcile(ctx, &mut self.attempts).await;
        self.is_delayed = matches!(is_complete, Ok(false));
        is_complete.map(drop).inspect_err(|error| {
            tracing::warn!("Descriptions of volumes may be outdated: {}", error.chain());
        })
    }

    async fn wake_up(&mut self, _: &Context, last: LastRun) {
        tokio::time::sleep((last.duration * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        if !self.is_delayed {
            self.changes.next().await;
        }
    }
}

/// Writes the descriptions that differ. Returns false if a job has delayed one of them.
async fn reconcile(ctx: &Context, attempts: &mut Attempts) -> Result<bool> {
    let node = ctx.node.id();
    let all = ctx.db.read_local(|tx| describe::all(tx, node)).await?;
    let former = std::mem::take(attempts);
    let mut is_complete = true;
    let mut available = available_on_host(ctx).await?;
    available.retain(is_supported);
    for pool in &available {
        let wanted = Vec::from_iter(all.iter().filter(|one| one.pool == pool.name.as_str()));
        let volumes = Vec::from_iter(wanted.iter().map(|one| &one.volume));
        let Ok(versions) = descriptions::versions(pool, &volumes).await else { continue };
        for (one, version) in wanted.into_iter().zip(versions) {
            let wanted = hash(&one.config)?;
            let last = former.get(&one.id).copied();
            let is_current = |last: &Attempt| {
                (last.wanted, last.version) == (wanted, version)
                    && last.failed_at.is_none_or(|time| time.elapsed() < INTERVAL)
            };
            let attempt = match last.filter(is_current) {
                Some(last) => Some(last),
                None => attempt(ctx, pool, one, Attempt { wanted, version, failed_at: None }).await,
            };
            is_complete &= attempt.is_some();
            attempts.extend(attempt.map(|attempt| (one.id, attempt)));
        }
        descriptions::prune(pool).await.map_err(|error| host_error(&error))?;
    }
    Ok(is_complete)
}

/// Writes a description under the lock of its volume. Returns `None` if the volume is in use or has changed.
async fn attempt(ctx: &Context, pool: &Pool, one: &Described, begun: Attempt) -> Option<Attempt> {
    let _only = ctx.jobs.lock([RECOVERY]).await;
    if ctx.stop.is_cancelled() || is_busy(ctx, &one.volume, &[one.id]) {
        return None;
    }
    let _locked = ctx.jobs.lock([lock_of(&one.volume, one.id)]).await;
    let node = ctx.node.id();
    let now = ctx.db.read_local(|tx| describe::one(tx, node, one.id)).await.ok()??;
    if now.config != one.config {
        return None;
    }
    Some(match write(ctx, pool, now).await {
        Ok(version) => Attempt { version: version.or(begun.version), ..begun },
        Err(error) => {
            let volume = one.volume.path(&pool.path());
            let reason = host_error(&error).chain();
            tracing::warn!(?volume, "The description of a volume is outdated: {reason}");
            Attempt { failed_at: Some(Instant::now()), ..begun }
        }
    })
}

/// Returns the version of the new file, or `None` if nothing had to be written.
async fn write(
    ctx: &Context,
    pool: &Pool,
    Described { id, volume, mut config, .. }: Described,
) -> Result<Option<Version>, storage::Error> {
    let path = volume.path(&pool.path());
    if !path.is_dir() {
        return Ok(None);
    }
    let former = descriptions::read(pool, &volume).await?;
    // The recovery of the successor needs its description.
    if former.as_ref().is_some_and(|former| has_successor(ctx, id, &path, former)) {
        return Ok(None);
    }
    if let Some(former) = &former {
        let exists = |name: &str| volumes::has_snapshot(pool, &volume, name);
        keep(&mut config.snapshots, &former.config.snapshots, |one| &one.name, exists);
        keep(
            &mut config.volume_snapshots,
            &former.config.volume_snapshots,
            |one| &one.name,
            exists,
        );
    }
    let new = Description { id: Some(id), config };
    if former.as_ref() == Some(&new) {
        Ok(None)
    } else {
        descriptions::write(pool, &volume, &new).await
    }
}

/// Keeps the entries of snapshots that exist although the database does not list them.
fn keep<T: Clone>(
    wanted: &mut Vec<T>,
    former: &[T],
    name: fn(&T) -> &String,
    exists: impl Fn(&str) -> bool,
) {
    let listed = HashSet::<String>::from_iter(wanted.iter().map(name).cloned());
    let unknown = former.iter().filter(|one| !listed.contains(name(one)) && exists(name(one)));
    wanted.extend(unknown.cloned());
}

fn hash(config: &Config) -> Result<blake3::Hash> {
    Ok(blake3::hash(&serde_json::to_vec(config).context("encode a description")?))
}
