//! Claims of jobs on names in storage pools. A job can only create data with a claim, and its rollback only deletes the
//! data of that claim. The database alone cannot decide this, because it may be older than the pool.

use super::exports;
use base::id::{InstanceId, SnapshotId, TemporaryId, VolumeId};
use host::path::Directory;
use host::storage::volumes::{self, Claim, Volume, is_temporary};
use host::storage::{self, Pool};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, State};
use lxd_member::db::tables::{snapshots, volumes as table};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Undo};
use lxd_resources::model::errors::host_error;
use lxd_resources::pools::mounted_pool;
use serde::{Deserialize, Serialize};

/// The row that needs the data of a claim once it is complete, by its id.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum User {
    Instance(InstanceId),
    CustomVolume(VolumeId),
    Snapshot(SnapshotId),
    /// The data is temporary.
    Nobody,
}

/// Claims a new volume for a job. A row must already reserve its name.
pub(crate) async fn volume(
    job: &mut Job,
    pool: &Pool,
    volume: &Volume,
    user: User,
) -> Result<Claim> {
    record(job, pool, Claim::volume(pool, volume).map_err(error)?, user).await
}

/// Claims new snapshots of a volume that the job has locked.
pub async fn snapshots(
    job: &mut Job,
    pool: &Pool,
    volume: &Volume,
    names: Vec<String>,
    user: User,
) -> Result<Claim> {
    record(job, pool, Claim::snapshots(pool, volume, names).map_err(error)?, user).await
}

/// Returns an error if a volume has snapshots in its pool that the database does not list. A move would delete them.
pub(crate) async fn require_known(ctx: &Context, id: VolumeId) -> Result<()> {
    let read = ctx.db.read(|tx| Ok((table::by_id(tx, id)?, snapshots::names(tx, id)?)));
    let (Some(row), known) = read.await? else { return Ok(()) };
    let Some(pool) = mounted_pool(ctx, &row.pool).await? else { return Ok(()) };
    let volume = row.on_host();
    let present = volumes::snapshot_names(&pool, &volume).map_err(error)?;
    match present.iter().find(|name| !known.contains(name) && !is_temporary(name)) {
        Some(name) => {
            Err(error(storage::Error::Occupied(volume.snapshots_path(&pool.path()).entry(name))))
        }
        None => Ok(()),
    }
}

/// Converts an error of the storage layer. An occupied name is a conflict.
pub fn error(error: storage::Error) -> Error {
    match error {
        storage::Error::Occupied(_) => Error::conflict(error),
        error => host_error(&error),
    }
}

/// Deletes the data that a job has created, unless it is complete and in use.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DiscardData {
    pool: String,
    claim: Claim,
    user: User,
}

impl Undo for DiscardData {
    const NAME: &'static str = "discard new data";

    async fn undo(self, ctx: &Context) -> Result<()> {
        if ctx.db.read(|tx| self.user.is_complete(tx)).await? {
            return Ok(());
        }
        if let User::CustomVolume(id) = self.user {
            // The id is new, so these are the copies that a move has fetched.
            exports::delete_all(ctx, id)?;
        }
        discard(ctx, &self.pool, &self.claim).await
    }
}

/// Deletes the data of a claim. The pool may have been deleted with its contents.
pub async fn discard(ctx: &Context, pool: &str, claim: &Claim) -> Result<()> {
    let Some(pool) = mounted_pool(ctx, pool).await? else { return Ok(()) };
    claim.discard(&pool, TemporaryId::random()).await.map_err(error)
}

impl User {
    fn is_complete(self, tx: &mut Tx<'_>) -> Result<bool> {
        let state = match self {
            Self::Instance(id) => instances::by_id(tx, id)?.map(|row| row.state),
            Self::CustomVolume(id) => table::by_id(tx, id)?.map(|row| row.state),
            Self::Snapshot(id) => return snapshots::exists(tx, id),
            Self::Nobody => None,
        };
        Ok(state == Some(State::Ready))
    }
}

async fn record(job: &mut Job, pool: &Pool, claim: Claim, user: User) -> Result<Claim> {
    job.undo(&DiscardData { pool: pool.name.to_string(), claim: claim.clone(), user }).await?;
    Ok(claim)
}
