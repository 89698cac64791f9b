//! Backups of the cluster: for clients, and daily copies on each member. They contain private keys, so only root can read
//! the files.

use base::clock;
use host::path::Directory;
use jiff::tz::TimeZone;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::backup::{self, Manifest};
use lxd_member::error::{ErrorContext, Kind, Result};
use lxd_member::release;
use lxd_member::tasks::{LastRun, Task};
use shared_api::paths;
use std::fs::{self, File};
use std::future::pending;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// Number of daily copies that each member keeps.
const COPIES: usize = 7;
/// Pause before the next attempt if the cluster had no majority.
const RETRY: Duration = Duration::from_secs(60);

/// Returns a new backup. Its file has no name, so nothing is left when it is closed.
pub async fn back_up(ctx: &Context, caller: &Caller) -> Result<File> {
    lxd_resources::model::member::require_clustered(ctx)?;
    // The daemon empties this directory when it starts.
    let directory = ctx.dir.join("backups/.new");
    fs::create_dir_all(&directory).context("create a directory for the backup")?;
    let directory = TempDir::with_prefix_in("cluster-", directory)
        .context("create a directory for the backup")?;
    let path = directory.path().join("backup");
    write(ctx, &path).await?;
    let file = File::open(&path).context("read the backup")?;
    ctx.events.lifecycle("cluster-backup-retrieved", paths::CLUSTER, caller, None);
    Ok(file)
}

/// The task that keeps a copy of the database for each of the last days on which this member ran.
pub struct DailyBackup;

impl Task<Context> for DailyBackup {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(3600));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        back_up_today(ctx).await.inspect_err(|error| {
            // The loss of the quorum is reported elsewhere.
            if error.kind != Kind::Unavailable {
                tracing::warn!("The daily backup of the cluster failed: {}", error.chain());
            }
        })
    }

    async fn wake_up(&mut self, _: &Context, last: LastRun) {
        match last.failure {
            Some(Kind::Unavailable) => tokio::time::sleep(RETRY).await,
            _ => pending().await,
        }
    }
}

/// Deletes the daily copies when this server leaves its cluster.
pub(super) fn delete_daily_backups(ctx: &Context) {
    let _ = fs::remove_dir_all(daily(ctx));
}

async fn back_up_today(ctx: &Context) -> Result<()> {
    if !lxd_resources::model::member::is_clustered(ctx) {
        return Ok(());
    }
    let directory = daily(ctx);
    let today = clock::now().to_zoned(TimeZone::UTC).date();
    fs::create_dir_all(&directory).context("create the directory of the backups")?;
    let part = directory.join("part");
    let _ = fs::remove_file(&part);
    if let Err(error) = write(ctx, &part).await {
        // The disk may be full.
        let _ = fs::remove_file(&part);
        return Err(error);
    }
    fs::rename(&part, directory.entry(&format!("{today}.db"))).context("store the backup")?;
    let all = fs::read_dir(&directory).context("list the backups")?.flatten();
    let mut all = Vec::from_iter(all.map(|entry| entry.path()));
    all.sort();
    let old = all.len().saturating_sub(COPIES);
    all.iter().take(old).try_for_each(fs::remove_file).context("delete an old backup")
}

fn daily(ctx: &Context) -> PathBuf {
    ctx.dir.join("backups/cluster")
}

/// Writes a backup to a new file. It contains all changes that were made before the call.
pub async fn write(ctx: &Context, path: &Path) -> Result<()> {
    // From now on, this member's replica has them.
    ctx.db.read(|_| Ok(())).await?;
    let created = File::options().write(true).create_new(true).mode(0o600).open(path);
    let file = created.context("create the backup")?;
    let replica = ctx.node.replica();
    replica.db.copy_to(path).await.context("copy the database")?;
    let cluster = replica.cluster.as_ref().context("find the cluster's certificate")?;
    let keys = replica.keys();
    let authority = keys.authority.key_pair();
    let manifest = Manifest {
        created_at: clock::now(),
        version: release::version(),
        schema: release::schema_version(),
        cluster: replica.membership.cluster.clone(),
        incarnation: replica.membership.incarnation,
        authority_certificate: authority.certificate.clone(),
        authority_key: authority.secret_key().to_owned(),
        also_trusted: keys.authority.also_trusted().to_owned(),
        cluster_certificate: cluster.certificate.clone(),
        cluster_key: cluster.secret_key().to_owned(),
    };
    backup::complete(path, &manifest)?;
    file.sync_all().context("write the backup")
}
