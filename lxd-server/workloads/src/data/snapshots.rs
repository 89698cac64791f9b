//! The contents of snapshots on this host, and the actions of jobs that create, rename and delete them.

use super::claims::{self, User};
use super::disks::{self, Disk, Source};
use super::pause;
use base::failpoint::reached;
use base::id::{InstanceId, SnapshotId, VolumeId};
use host::storage::Pool;
use host::storage::volumes::{self, Claim, Draft, Origin, Volume};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::snapshots::{self as table, Snapshot};
use lxd_member::db::tables::volumes::Volume as Row;
use lxd_member::error::{Kind, Result};
use lxd_member::jobs::{Finish, Job, Outcome, Undo};
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::Expanded;
use lxd_resources::pools::{mounted_pool, no_pool};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The contents of a snapshot of an instance or custom volume.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotContents {
    /// The id of the snapshot.
    pub(crate) id: SnapshotId,
    pub(crate) pool: String,
    pub(crate) volume: Volume,
    pub(crate) name: String,
}

impl SnapshotContents {
    pub(crate) fn new(instance: &Expanded, snapshot: &Snapshot) -> Self {
        let id = snapshot.id;
        let name = snapshot.name.clone();
        let volume = instance_volume(&instance.row.project, &instance.row.name);
        Self { id, pool: instance.row.pool.clone(), volume, name }
    }

    /// Renames the snapshot as the last step of a job.
    pub(crate) async fn rename(self, ctx: &Context, job: &mut Job, new: &str) -> Result<()> {
        if let Some(pool) = mounted_pool(ctx, &self.pool).await? {
            Claim::snapshots(&pool, &self.volume, [new]).map_err(claims::error)?;
        }
        job.must_finish(RenameSnapshot { contents: self, new: new.to_owned() }).await
    }

    pub(crate) async fn delete(&self, ctx: &Context) -> Result<()> {
        let Some(pool) = mounted_pool(ctx, &self.pool).await? else { return Ok(()) };
        let deleted =
            volumes::delete_snapshot(&pool, &self.volume, &self.name, self.id.temporary()).await;
        deleted.map_err(host_error)
    }
}

/// A new snapshot whose name a job has claimed.
pub(crate) struct Target {
    id: SnapshotId,
    name: String,
    row: Row,
    pool: Pool,
    claim: Claim,
}

impl Target {
    /// Claims a snapshot of a volume that the job has locked.
    pub(crate) async fn claim(
        ctx: &Context,
        job: &mut Job,
        row: &Row,
        id: SnapshotId,
        name: &str,
    ) -> Result<Self> {
        let pool = mounted_pool(ctx, &row.pool).await?.ok_or_else(no_pool)?;
        let names = vec![name.to_owned()];
        let claim =
            claims::snapshots(job, &pool, &row.on_host(), names, User::Snapshot(id)).await?;

        Ok(Self { id, name: name.to_owned(), row: row.clone(), pool, claim })
    }

    fn source<'a>(&'a self, users: &'a [InstanceId]) -> Source<'a> {
        let Self { row, pool, claim, .. } = self;
        Source { id: row.id, pool, volume: claim.volume_name(), is_block: row.is_block, users }
    }

    /// Copies the files, or completes the live copy of `disk`. The users must be paused.
    async fn copy(&self, disk: Option<Disk<'_>>) -> Result<Draft> {
        let Self { id, name, pool, claim, .. } = self;
        let live_copy = match disk {
            Some(disk) => disk.finish().await?.live_copy,
            None => None,
        };

        let origin = Origin::Volume(claim.volume_name());
        let draft = match live_copy {
            Some(live_copy) => Draft::of_live_copy(pool, claim, name, live_copy),
            None => Draft::new(pool, claim, Some(name), origin, id.temporary()).await,
        };
        draft.map_err(host_error)
    }
}

/// Copies volumes to their claimed snapshots, during one pause of their users.
pub(crate) async fn take(
    ctx: &Context,
    job: &mut Job,
    targets: &[Target],
    users: &[InstanceId],
) -> Result<()> {
    let pools = Vec::from_iter(targets.iter().map(|target| target.pool.clone()));
    require_room(targets).await?;
    let mut disks = Box::pin(live_copyed_disks(ctx, targets, users)).await?;

    let mut drafts = Vec::new();
    let copy = async {
        for target in targets {
            drafts.push(target.copy(disks.remove(&target.row.id)).await?);
        }
        reached("snapshot: copied");
        Ok(())
    };
    let mut taken = pause::with_frozen_guests(ctx, job, users, &pools, Box::pin(copy)).await;

    // The drafts are also completed after a failure, because the rollback only finds them under their claimed names.
    for draft in drafts {
        taken = taken.and(draft.complete().await.map(drop).map_err(host_error));
    }
    taken
}

/// Returns an error if the snapshots would fill one of their pools.
async fn require_room(targets: &[Target]) -> Result<()> {
    let mut by_pool = BTreeMap::new();
    for Target { row, pool, claim, .. } in targets {
        let (_, origins) = by_pool.entry(&row.pool).or_insert((pool, Vec::new()));
        origins.push(Origin::Volume(claim.volume_name()));
    }

    for (pool, origins) in Vec::from_iter(by_pool.into_values()) {
        volumes::require_room(pool, &origins).await.map_err(host_error)?;
    }
    Ok(())
}

/// Prepares the disks of running machines for a pause, and returns those whose pools need a live copy.
async fn live_copyed_disks<'a>(
    ctx: &'a Context,
    targets: &'a [Target],
    users: &'a [InstanceId],
) -> Result<BTreeMap<VolumeId, Disk<'a>>> {
    let mut all = BTreeMap::new();
    for target in targets {
        let source = target.source(users);
        if !source.is_block || !source.is_in_use(ctx) {
            continue;
        }
        if volumes::copies_consistently(source.pool) {
            source.write_back().await?;
            continue;
        }

        let mut disk = Disk::new(ctx, source);
        disk.add_live_copy(None)?;
        all.insert(source.id, disk);
    }

    disks::catch_up(&mut all).await.map(|()| all)
}

/// The rollback of a snapshot in the jobs of an older release. Its record has no claim, so the data stays.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemoveSnapshot(SnapshotContents);

impl Undo for RemoveSnapshot {
    const NAME: &'static str = "roll back snapshot";

    async fn undo(self, _: &Context) -> Result<()> {
        Ok(())
    }
}

/// Deletes a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeleteSnapshot {
    #[serde(flatten)]
    pub(crate) contents: SnapshotContents,
    /// The snapshots of attached volumes that are deleted with that of an instance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) attached: Vec<SnapshotContents>,
}

impl Finish for DeleteSnapshot {
    const NAME: &'static str = "delete snapshot";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        let mut all = self.attached;
        all.push(self.contents);

        let node = ctx.node.id();
        let deleted = |tx: &mut Tx<'_>| {
            all.iter().try_for_each(|SnapshotContents { id, .. }| {
                table::require_kept(tx, *id, node).and_then(|()| table::delete(tx, *id))
            })
        };
        match ctx.db.write_idempotent(deleted).await {
            Err(error) if error.kind == Kind::Conflict => return Ok(Outcome::Impossible(error)),
            deleted => deleted?,
        }

        reached("snapshot: forgotten");
        for contents in &all {
            contents.delete(ctx).await?;
        }
        Ok(Outcome::Complete)
    }
}

/// Renames a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RenameSnapshot {
    contents: SnapshotContents,
    new: String,
}

impl Finish for RenameSnapshot {
    const NAME: &'static str = "rename snapshot";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        let Self { contents: SnapshotContents { id, pool, volume, name }, new } = self;
        let pool = mounted_pool(ctx, &pool).await?;
        let node = ctx.node.id();
        if let Some(pool) = &pool {
            let renamed = volumes::rename_snapshot(pool, &volume, &name, &new).await;
            if let Err(error) = renamed {
                let exists = |name| volumes::has_snapshot(pool, &volume, name);
                let has_moved = exists(&new) && !exists(&name);
                let error = host_error(&error);
                return if has_moved { Err(error) } else { Ok(Outcome::Impossible(error)) };
            }
        }

        let renamed = |tx: &mut Tx<'_>| {
            table::require_kept(tx, id, node).and_then(|()| table::rename(tx, id, &new))
        };
        match (ctx.db.write_idempotent(renamed).await, pool) {
            // The new owner knows the snapshot by its former name.
            (Err(error), Some(pool)) if error.kind == Kind::Conflict => {
                let restored = volumes::rename_snapshot(&pool, &volume, &new, &name).await;
                restored.map(|()| Outcome::Impossible(error)).map_err(host_error)
            }
            (renamed, _) => renamed.map(|()| Outcome::Complete),
        }
    }
}
