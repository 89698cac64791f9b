//! The last step of a round at the standby: all copies of a unit get their new files and settings, also after a crash.

use super::offer::Contents;
use super::unit::Unit;
use crate::data::failed_over;
use crate::data::replacement::Replacement;
use crate::instances::exports::from_backup::{give_up, resize};
use crate::instances::standby;
use crate::volumes::{block_size, capacity, quota, restore_size};
use base::clock;
use base::failpoint::reached;
use base::id::{InstanceId, PointId, VolumeId};
use host::programs::cancellable;
use host::storage::Pool;
use host::storage::volumes::points::Staging;
use host::storage::volumes::{Claim, Limits, block};
use jiff::Timestamp;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::replicas;
use lxd_member::db::tables::sites::{self, Record};
use lxd_member::db::tables::snapshots::Saved;
use lxd_member::db::tables::volumes::{self, Volume};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::{Finish, Job, Outcome};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::project_limits;
use lxd_resources::model::root_disk::RootDisk;
use lxd_resources::pools::{mounted_pool, no_pool};
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

/// A copy whose new files are on their way.
pub(super) struct Arrival {
    pub id: VolumeId,
    /// The point whose files it has.
    pub point: Option<PointId>,
    is_block: bool,
    files: Replacement,
    pool: Pool,
    claim: Claim,
    limits: Limits,
    instance: Option<(Settings, RootDisk)>,
}

/// The new configuration of an instance.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Settings {
    id: InstanceId,
    saved: Saved,
    description: String,
    /// The id of its first device.
    device: i64,
    is_running: bool,
}

/// Gives the stopped copies of a unit the files and the settings of a point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplaceCopies {
    point: PointId,
    /// A time before the moment of the point.
    current: Timestamp,
    volumes: Vec<Received>,
    instances: Vec<Settings>,
}

/// The new files of a copy.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Received {
    id: VolumeId,
    files: Replacement,
    disk_bytes: Option<u64>,
}

impl Arrival {
    /// Checks the offered settings of a locked unit, and claims the room for the files of each volume.
    pub(super) async fn plan(
        ctx: &Context,
        job: &mut Job,
        who: &Caller,
        unit: &Unit,
        contents: &Contents,
    ) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for (position, volume) in unit.volumes.iter().enumerate() {
            require_still(ctx, volume).await?;

            let mut instance = None;
            if let Some(offered) = contents.instances.get(position) {
                let admit = |tx: &mut Tx<'_>| {
                    standby::admit(tx, who, volume.id.instance(), &offered.request)
                };
                instance = Some((ctx.db.read(admit).await?, offered.is_running));
            }
            all.push(Self::new(ctx, job, volume, instance).await?);
        }
        Ok(all)
    }

    /// Returns the place for the sections.
    pub(super) async fn staging(&self) -> Result<Staging<'_>> {
        let names = self.files.names();
        Staging::foreign(&self.pool, &self.claim, &names, self.limits).await.map_err(host_error)
    }

    async fn new(
        ctx: &Context,
        job: &mut Job,
        volume: &Volume,
        instance: Option<(Expanded, bool)>,
    ) -> Result<Self> {
        let pool = mounted_pool(ctx, &volume.pool).await?.ok_or_else(no_pool)?;
        let disk = instance.as_ref().map(|(changed, _)| RootDisk::of(changed));
        let (pool, limit, room) = match disk {
            Some(disk) => (disk.pool_for(&pool), disk.limit(), disk.room()),
            None => (pool.with_volume_size(capacity(volume)), quota(volume), quota(volume)),
        };
        let block_bytes = match &instance {
            Some((changed, _)) => standby::disk_limit(changed),
            None => block_size(volume),
        };

        let read = ctx.db.read(|tx| {
            let quota = project_limits::quota(tx, &volume.project, &volume.pool, room)?;
            Ok((quota.of_backup(), sites::record(tx, volume.id)?))
        });
        let (quota, record) = read.await?;
        let files = Replacement::new::<()>(volume.id, &pool, &volume.on_host(), limit, &[], &[])?;

        // A disk grows with its settings, and then differs from its point.
        let disk_bytes = block::size(&pool, &volume.on_host()).filter(|_| volume.is_block);
        let record = record.filter(|record| record.disk_bytes == disk_bytes);

        Ok(Self {
            id: volume.id,
            point: record.and_then(|record| record.point),
            is_block: volume.is_block,
            claim: files.claim(job, &pool).await?,
            files,
            pool,
            limits: Limits { quota, block_bytes },
            instance: instance.map(Settings::new).zip(disk),
        })
    }
}

impl Settings {
    fn new((Expanded { row, .. }, is_running): (Expanded, bool)) -> Self {
        let saved = Saved::of(&row, String::new());
        Self { id: row.id, saved, description: row.description, device: new_id(), is_running }
    }
}

impl ReplaceCopies {
    /// Checks that the received files fit into their copies.
    pub(super) async fn new(
        arrivals: Vec<Arrival>,
        point: PointId,
        current: Timestamp,
    ) -> Result<Self> {
        let mut action = Self { point, current, volumes: Vec::new(), instances: Vec::new() };
        for Arrival { id, is_block, files, pool, limits, instance, .. } in arrivals {
            let disk_bytes = if is_block { files.disk_bytes(&pool).await? } else { None };
            if let Some((settings, disk)) = instance {
                disk.check_length(disk_bytes, limits.quota)?;
                action.instances.push(settings);
            }

            let files = files.checked(&pool).await?.unrecorded();
            action.volumes.push(Received { id, files, disk_bytes });
        }
        Ok(action)
    }

    /// Changes the copies as the last step of a job.
    pub(super) async fn commit(self, job: &mut Job) -> Result<()> {
        // From now on, a cancellation must not kill the programs that copy files.
        Box::pin(cancellable(CancellationToken::new(), job.must_finish(self))).await
    }

    /// Stores the settings, and the records of data that has arrived `now`.
    fn store(&self, tx: &mut Tx<'_>, now: Timestamp) -> Result<()> {
        for Settings { id, saved, description, device, .. } in &self.instances {
            standby::store(tx, *id, *device, saved, description)?;
        }

        for Received { id, disk_bytes, .. } in &self.volumes {
            replicas::outdate(tx, *id)?;
            let is_running =
                self.instances.iter().any(|own| own.id.volume() == *id && own.is_running);
            sites::change_record(tx, *id, |record| {
                *record = Record {
                    since: record.since,
                    point: Some(self.point),
                    disk_bytes: *disk_bytes,
                    current: Some(self.current),
                    changed: Some(now),
                    is_running,
                    ..Record::default()
                };
            })?;
        }
        Ok(())
    }

    /// Marks the copies as incomplete until the next round, because they may be from different points.
    async fn give_up(&self, ctx: &Context, error: Error) -> Result<Outcome> {
        let incomplete = |record: &mut Record| {
            *record =
                Record { since: record.since, is_running: record.is_running, ..Record::default() };
        };
        let marked = ctx.db.write_idempotent(|tx| {
            self.volumes.iter().try_for_each(|Received { id, .. }| {
                replicas::outdate(tx, *id)?;
                sites::change_record(tx, *id, incomplete)
            })
        });
        marked.await?;

        for Settings { id, .. } in &self.instances {
            give_up(ctx, *id, Error::conflict(&error.message)).await?;
        }
        Ok(Outcome::Impossible(error))
    }
}

impl Finish for ReplaceCopies {
    const NAME: &'static str = "replace copies";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        for Settings { id, .. } in &self.instances {
            if let Some(outcome) = failed_over::outcome(ctx, id.volume()).await? {
                return Ok(outcome);
            }
            // The file helpers of the instance would still use the old files.
            ctx.runtime().close_files(*id).await;
        }

        for Received { files, .. } in &self.volumes {
            if let Outcome::Impossible(error) = Box::pin(files.clone().finish(ctx)).await? {
                return self.give_up(ctx, error).await;
            }
            reached("standby: replaced");
        }
        let now = clock::now();
        match ctx.db.write_idempotent(|tx| self.store(tx, now)).await {
            Err(error) if matches!(error.kind, Kind::Invalid | Kind::Conflict | Kind::NotFound) => {
                return self.give_up(ctx, error).await;
            }
            stored => stored?,
        }

        for Received { id, .. } in self.volumes.iter().skip(self.instances.len()) {
            if let Some(volume) = ctx.db.read_local(|tx| volumes::by_id(tx, *id)).await? {
                restore_size(ctx, &volume).await?;
            }
        }
        for Settings { id, .. } in &self.instances {
            if let impossible @ Outcome::Impossible(_) = Box::pin(resize(ctx, *id)).await? {
                return Ok(impossible);
            }
        }
        Ok(Outcome::Complete)
    }
}

/// Returns an error unless a locked volume is still in its place on this member, and no instance runs on it.
pub(super) async fn require_still(ctx: &Context, volume: &Volume) -> Result<()> {
    let present = ctx.db.read(|tx| volumes::by_id(tx, volume.id)).await?;
    let place = |volume: &Volume| (volume.pool.clone(), volume.full_name());
    let present = present.filter(|present| place(present) == place(volume));
    let Some(present) = present else {
        return Err(Error::conflict(format_args!("The copy \"{}\" was changed", volume.name)));
    };

    if present.node != ctx.node.id() {
        return Err(Error::invalid(format_args!(
            "The copy \"{}\" has to be on member \"{}\" with the rest of its group; move it there",
            volume.name,
            ctx.events.location()
        )));
    }
    let mut users = vec![volume.id.instance()];
    users.extend(crate::volumes::local_users(ctx, volume.id, "replace").await?);
    if users.iter().any(|id| ctx.runtime().is_running(*id)) {
        return Err(Error::invalid(format_args!(
            "An instance runs on the copy \"{}\"",
            volume.name
        )));
    }
    Ok(())
}
