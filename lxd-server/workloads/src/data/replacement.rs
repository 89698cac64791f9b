//! Replacing the files and snapshots of a copy by those of its original, for instances and custom volumes.
//!
//! Everything new is first received as temporary snapshots. The copy only changes when all of them are complete.

use super::claims::{self, User, error};
use super::download::Download;
use super::migration::OfferedVolume;
use super::original::Original;
use super::snapshots::SnapshotContents;
use super::transfer::{Delivery, fetch_together};
use base::failpoint::reached;
use base::id::{InstanceId, SnapshotId, VolumeId};
use host::storage::volumes::points::keeping_cache;
use host::storage::volumes::{self, Claim, Exchange, Limits, Quota, Volume, block, temporary};
use host::storage::{self, Pool};
use lxd_member::context::Context;
use lxd_member::db::tables::replicas;
use lxd_member::db::tables::snapshots::{self as table, Snapshot};
use lxd_member::error::{ErrorContext, Kind, Result};
use lxd_member::jobs::{Finish, Job, Outcome};
use lxd_resources::model::project_limits;
use lxd_resources::model::root_disk::{self, RootDisk};
use lxd_resources::pools::{mounted_pool, no_pool};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The new files and snapshots of a volume, and the snapshots that it loses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Replacement {
    /// The volume, unless the job is [unrecorded](Self::unrecorded) or from an earlier release.
    #[serde(default)]
    id: Option<VolumeId>,
    /// The temporary snapshot with the new files.
    files: SnapshotContents,
    /// The limit of the volume in bytes.
    size: Option<u64>,
    new: Vec<Snapshot<Value>>,
    outdated: Vec<SnapshotContents>,
    /// The instance whose root disk gets its size afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    instance: Option<InstanceId>,
    /// The way to replace the files without copying them, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exchange: Option<Exchange>,
}

/// The original from which a copy is refreshed. Its snapshots have configurations of type `C`.
pub(crate) enum Supplier<C> {
    Member(Box<Original<C>>),
    /// Another cluster, whose offer has been read.
    Server {
        offered: OfferedVolume,
        snapshots: Vec<Snapshot<C>>,
        sizes: Limits,
    },
    /// An off-site backup for a volume of this project. It has no snapshots.
    Backup {
        files: Box<Download>,
        project: String,
        snapshots: Vec<Snapshot<C>>,
    },
}

impl<C> Supplier<C> {
    /// Returns the snapshots to copy, as those of the copy.
    pub(crate) fn snapshots(&mut self) -> &mut Vec<Snapshot<C>> {
        match self {
            Self::Member(original) => &mut original.snapshots,
            Self::Server { snapshots, .. } | Self::Backup { snapshots, .. } => snapshots,
        }
    }
}

/// Removes the snapshots that the copy already has from those of the original. Returns those that only the copy has.
pub(crate) fn compare<'a, C>(
    original: &mut Vec<Snapshot<C>>,
    copy: &'a [Snapshot<C>],
) -> Vec<&'a Snapshot<C>> {
    let is_same = |a: &Snapshot<C>, b: &Snapshot<C>| (&a.name, &a.created) == (&b.name, &b.created);
    let outdated = copy.iter().filter(|old| !original.iter().any(|new| is_same(new, old)));
    let outdated = outdated.collect();
    original.retain(|new| !copy.iter().any(|old| is_same(new, old)));
    outdated
}

/// Returns the snapshots of a volume that were lost, as with a replaced disk. They would fail its moves and replicas.
pub(crate) fn without_data<'a, C>(
    pool: &Pool,
    volume: &Volume,
    all: &'a [Snapshot<C>],
) -> Vec<&'a Snapshot<C>> {
    all.iter().filter(|snapshot| volumes::is_snapshot_lost(pool, volume, &snapshot.name)).collect()
}

/// A volume whose files a download replaces.
pub struct Replaced<'a> {
    pub id: VolumeId,
    pub project: &'a str,
    pub pool: &'a Pool,
    pub volume: &'a Volume,
    /// The limit of its size in bytes.
    pub size: Option<u64>,
}

impl Replacement {
    /// Describes the change of the volume `id`, whose limit is `size` bytes.
    pub fn new<C: Serialize>(
        id: VolumeId,
        pool: &Pool,
        volume: &Volume,
        size: Option<u64>,
        new: &[Snapshot<C>],
        outdated: &[&Snapshot<C>],
    ) -> Result<Self> {
        let added = new.iter().filter(|new| !outdated.iter().any(|old| old.name == new.name));
        Claim::snapshots(pool, volume, added.map(|new| &new.name)).map_err(error)?;
        let contents = |id, name| {
            let pool = pool.name.to_string();
            let volume = volume.clone();
            SnapshotContents { id, pool, volume, name }
        };

        let new = serde_json::to_value(new).and_then(serde_json::from_value);
        let files = SnapshotId::random();
        Ok(Self {
            id: Some(id),
            files: contents(files, temporary(files)),
            size,
            new: new.context("record the snapshots")?,
            outdated: outdated.iter().map(|old| contents(old.id, old.name.clone())).collect(),
            instance: None,
            exchange: None,
        })
    }

    /// Marks the volume as that of an instance which keeps its configuration.
    pub(crate) fn of_instance(self, id: InstanceId) -> Self {
        Self { instance: Some(id), ..self }
    }

    /// Checks the received files as those of a root disk.
    pub(crate) async fn check_disk(&self, pool: &Pool, disk: RootDisk, quota: Quota) -> Result<()> {
        disk.check_snapshot(pool, &self.files.volume, &self.files.name, quota).await
    }

    /// Returns the length of the received disk of a block volume.
    pub(crate) async fn disk_bytes(&self, pool: &Pool) -> Result<Option<u64>> {
        block::snapshot_size(pool, &self.files.volume, &self.files.name).await.map_err(error)
    }

    /// Returns the names of the temporary snapshots, in the order in which they are received.
    pub(crate) fn names(&self) -> Vec<Option<String>> {
        let ids = self.new.iter().map(|new| new.id).chain([self.files.id]);
        ids.map(temporary).map(Some).collect()
    }

    /// Leaves it to the caller to record that the volume has other files.
    pub(crate) fn unrecorded(self) -> Self {
        Self { id: None, ..self }
    }

    /// Claims the temporary snapshots for a job.
    pub(crate) async fn claim(&self, job: &mut Job, pool: &Pool) -> Result<Claim> {
        let names = self.names().into_iter().flatten().collect();
        claims::snapshots(job, pool, &self.files.volume, names, User::Nobody).await
    }

    /// Receives the new snapshots, and then the files, as temporary snapshots that the job claims.
    pub(crate) async fn receive<C: DeserializeOwned + Send + Sync + 'static>(
        &self,
        ctx: &Context,
        job: &mut Job,
        pool: &Pool,
        original: &Supplier<C>,
    ) -> Result<()> {
        let received = self.names();
        let claim = self.claim(job, pool).await?;

        let pool = &pool.clone().with_volume_size(self.size);
        match original {
            Supplier::Member(original) => {
                let delivery = Delivery { data: original.data(received), pool, claim: &claim };
                Box::pin(fetch_together(ctx, vec![delivery])).await
            }
            Supplier::Backup { files, project, .. } => {
                let quota = ctx
                    .db
                    .read(|tx| project_limits::quota(tx, project, pool.name.as_str(), self.size))
                    .await?;
                let id = self.files.id.temporary();
                files.fetch(pool, &claim, Some(&self.files.name), quota, id).await
            }
            Supplier::Server { offered, snapshots, sizes } => {
                let wanted = Vec::from_iter(snapshots.iter().map(|snapshot| snapshot.name.clone()));
                Box::pin(offered.receive(pool, &claim, wanted, &received, *sizes)).await
            }
        }
    }

    /// Receives the files of a backup for a volume whose limit is `size` bytes. The caller's job finishes the result.
    pub async fn download(
        ctx: &Context,
        job: &mut Job,
        target: Replaced<'_>,
        files: &Download,
    ) -> Result<Self> {
        let Replaced { id, project, pool, volume, size } = target;
        let present = ctx.db.read(|tx| table::of::<Value>(tx, id)).await?;
        let new = Self::new(id, pool, volume, size, &[], &without_data(pool, volume, &present))?;

        let files = Box::new(files.clone());
        let project = project.to_owned();
        let backup = Supplier::<Value>::Backup { files, project, snapshots: Vec::new() };
        Box::pin(new.receive(ctx, job, pool, &backup)).await?;
        new.checked(pool).await
    }

    /// Changes the volume after everything was received. From its first step on, this is completed even after a crash.
    pub async fn activate(self, job: &mut Job, pool: &Pool) -> Result<()> {
        let checked = self.checked(pool).await?;
        reached("refresh: copied");
        job.must_finish(checked).await
    }

    /// Checks that the received files fit into the volume, and chooses how they replace its present ones.
    pub(crate) async fn checked(self, pool: &Pool) -> Result<Self> {
        let SnapshotContents { volume, name, .. } = &self.files;
        volumes::check_snapshot_size(pool, volume, name, self.size).await.map_err(error)?;
        Ok(Self { exchange: Exchange::of(pool, volume, name, self.size), ..self })
    }
}

impl Finish for Replacement {
    const NAME: &'static str = "refresh volume";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        let Self { id, files, size, new, outdated, instance, exchange } = &self;
        let pool = mounted_pool(ctx, &files.pool).await?.ok_or_else(no_pool)?;
        let volume = &files.volume;

        // A temporary snapshot only exists until its step is done.
        if volumes::has_snapshot(&pool, volume, &files.name) {
            let replace = async {
                let id = files.id.temporary();
                match volumes::replace_volume(&pool, volume, &files.name, *size, *exchange, id)
                    .await
                {
                    Ok(()) => files.delete(ctx).await.map(|()| Outcome::Complete),
                    Err(failed) => failed_exchange(failed),
                }
            };

            let outcome = Box::pin(keeping_cache(&pool, volume, replace)).await?;
            if let Outcome::Impossible(_) = outcome {
                return Ok(outcome);
            }
        }

        let node = ctx.node.id();
        let stored = ctx.db.write_idempotent(|tx| {
            id.map_or(Ok(()), |id| replicas::outdate(tx, id))?;

            let ids = outdated.iter().map(|old| old.id).chain(new.iter().map(|new| new.id));
            for id in ids {
                table::require_kept(tx, id, node)?;
                table::delete(tx, id)?;
            }
            new.iter().try_for_each(|new| table::insert_on(tx, new, node))
        });
        match stored.await {
            Err(error) if error.kind == Kind::Conflict => return Ok(Outcome::Impossible(error)),
            stored => stored?,
        }

        let has_arrived =
            |new: &Snapshot<Value>| !volumes::has_snapshot(&pool, volume, &temporary(new.id));
        for old in outdated {
            if !new.iter().any(|new| new.name == old.name && has_arrived(new)) {
                old.delete(ctx).await?;
            }
        }

        for new in new {
            let received = temporary(new.id);
            // The job must also end on a new disk, because it blocks the restore of the volume.
            let is_lost = |name: &str| volumes::is_snapshot_lost(&pool, volume, name);
            if is_lost(&received) && is_lost(&new.name) {
                continue;
            }

            volumes::rename_snapshot(&pool, volume, &received, &new.name).await.map_err(error)?;
        }

        match instance {
            Some(id) => root_disk::finish(ctx, &pool, *id).await,
            None => Ok(Outcome::Complete),
        }
    }
}

/// Returns the outcome of a job that has failed to replace the files of a volume. It is retried if they may be replaced.
pub(crate) fn failed_exchange(failed: storage::Error) -> Result<Outcome> {
    match failed {
        storage::Error::Undecided(_) => Err(error(failed)),
        _ => Ok(Outcome::Impossible(error(failed))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::config::Map;

    #[test]
    fn an_unreadable_snapshot_does_not_count_as_lost() {
        let root = tempfile::tempdir().unwrap();
        let pool = Pool {
            name: "one".parse().unwrap(),
            driver: "dir".to_owned(),
            config: Map::new(),
            root: root.path().to_owned(),
        };

        let volume = Volume::custom("default", "data");
        let all = [Snapshot {
            id: SnapshotId::random(),
            volume: VolumeId::random(),
            name: "first".to_owned(),
            created: String::new(),
            expires: String::new(),
            saved: Value::Null,
        }];
        assert_eq!(without_data(&pool, &volume, &all).len(), 1);

        // A loop of links stands for an error of the disk.
        let folder = volume.snapshots_path(&pool.path());
        std::fs::create_dir_all(folder.parent().unwrap()).unwrap();
        std::os::unix::fs::symlink(&folder, &folder).unwrap();
        assert!(without_data(&pool, &volume, &all).is_empty());
    }
}
