//! Creating volumes: empty, as copies, and from backups.

use super::data::{ReleaseVolume, capacity, limit, quota, resize};
use super::{NamedVolume, copy, home, migration, pool, refresh, relocate};
use crate::data::claims::{self, User};
use crate::data::foreign::Foreign;
use crate::data::original::Original;
use base::failpoint::reached;
use base::id::{MemberId, VolumeId};
use host::image::Disk;
use host::storage::Pool;
use host::storage::volumes::{self, BackupPart, Claim, Origin as HostOrigin, block};
use lxd_member::access::{Action, Caller, EntityType, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::State;
use lxd_member::db::tables::projects;
use lxd_member::db::tables::snapshots::{self, SavedVolume, Snapshot};
use lxd_member::db::tables::volume_imports::{self, Import};
use lxd_member::db::tables::volumes::{self as table, Kind, Volume};
use lxd_member::error::{Error, Result};
use lxd_member::history::Entry;
use lxd_member::jobs::{self, Job};
use lxd_member::operations::Metadata;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::isos;
use lxd_resources::model::locks::{name_lock, volume_lock};
use lxd_resources::model::names::located;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::project_limits;
use lxd_resources::pools::require_usable;
use serde::{Deserialize, Serialize};
use shared_api::config::{Map, volume};
use shared_api::migration::KIND as MIGRATION;
use shared_api::name::VolumeName;
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::volumes::{BLOCK, CUSTOM, FILESYSTEM, ISO, VolumesPost};
use std::path::PathBuf;

/// A volume that is to be created on this member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Draft {
    pub(super) id: VolumeId,
    pub(super) pool: String,
    pub(super) project: String,
    pub(super) name: String,
    pub(super) description: String,
    pub(super) config: Map,
    #[serde(default)]
    pub(super) is_block: bool,
    #[serde(default)]
    pub(super) is_iso: bool,
}

/// The initial contents of a volume.
pub(super) enum Origin {
    Empty,
    /// A file with the disk.
    File(PathBuf),
    /// A file in one of the formats of disks.
    Disk(Disk),
    Copy(Box<Original<SavedVolume>>),
    Backup {
        data: Foreign,
        parts: Vec<BackupPart>,
        snapshots: Vec<Snapshot<SavedVolume>>,
        /// The id of the volume whose data it is, if the source names that.
        original: Option<VolumeId>,
    },
}

/// Creates a volume on this member. Copying another volume is an operation.
pub async fn create(
    ctx: &Context,
    subject: NamedVolume<'_>,
    mut request: VolumesPost,
) -> Result<Option<Operation>> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended.map(|()| None);
    }
    if subject.kind != CUSTOM {
        let text = format_args!(
            "Currently not allowed to create storage volumes of type \"{}\"",
            subject.kind
        );
        return Err(Error::invalid(text));
    }
    if request.source.kind == MIGRATION {
        request.source = migration::resolve(ctx, subject.who, request.source).await?;
    }
    let subject = NamedVolume { name: &request.name, ..subject };
    if request.source.kind == MIGRATION {
        return Box::pin(migration::receive(ctx, subject, &request)).await.map(Some);
    }
    if let Some(copy) = refresh::find(ctx, subject, &request.source).await? {
        return refresh::refresh(ctx, subject, copy, request.source).await.map(Some);
    }
    let config = request.config.clone();
    let description = request.description.clone();
    let draft = Draft::new(ctx, subject, config, description, &request.content_type).await?;
    super::check_values(ctx, subject, &request.config).await?;
    match request.source.kind.as_str() {
        "" if draft.is_iso => {
            return Err(Error::invalid("ISO volumes can only be imported or copied"));
        }
        "" => {}
        "copy" => return copy::copy(ctx, subject, draft, request.source).await.map(Some),
        other => return Err(Error::invalid(format_args!("Unknown source type \"{other}\""))),
    }
    build(ctx, &draft, &Origin::Empty).await?;
    announce(ctx, subject.who, &draft, &ctx.events.location());
    Ok(None)
}

impl Draft {
    /// Checks the request for a new volume.
    pub(super) async fn new(
        ctx: &Context,
        subject: NamedVolume<'_>,
        mut config: Map,
        description: String,
        content_type: &str,
    ) -> Result<Self> {
        let is_block = is_block(content_type)?;
        let is_iso = content_type == ISO;
        let pool = pool(ctx, subject.pool).await?;
        let node = ctx.node.id();
        let project = ctx.db.read(|tx| Self::place(tx, subject, node)).await?;
        authorize(subject.who, Action::Create, &Object::all(EntityType::StorageVolume, &project))?;
        config.retain(|_, value| !value.is_empty());
        let mut defaults = pool.config;
        defaults.retain(|key, _| !(is_block && key.starts_with("volume.security.")));
        volume::add_defaults(&mut config, &defaults);
        let [pool, name] = [subject.pool, subject.name].map(str::to_owned);
        let draft = Self {
            id: VolumeId::random(),
            pool,
            project,
            name,
            description,
            config,
            is_block,
            is_iso,
        };
        check(&draft.row(node)).map(|()| draft)
    }

    /// Checks that a member can have a volume of this name, and returns its project.
    pub(super) fn place(tx: &mut Tx<'_>, new: NamedVolume<'_>, node: MemberId) -> Result<String> {
        let _: VolumeName = new.name.parse().map_err(Error::invalid)?;
        let project = home(tx, new.who, new.project)?;
        Policy::of(tx, new.who, &project)?.check_member(tx, node)?;
        let taken = new.find_all(tx)?;
        if taken.iter().any(|volume| volume.is_available_on(node)) {
            return Err(Error::conflict("Volume by that name already exists"));
        }
        Ok(project)
    }

    /// Takes the content type and the size from the original of a copy, because clients may omit them.
    pub(super) fn adapt_to(&mut self, original: &Volume) {
        self.is_block = original.is_block;
        self.is_iso = original.is_iso;
        if original.is_iso {
            self.config.remove("size");
        }
        if original.is_block {
            self.config.retain(|key, _| !key.starts_with("security."));
            if let Some(size) = original.config.get("size") {
                self.config.entry("size".to_owned()).or_insert_with(|| size.clone());
            }
        }
    }

    /// Returns an error unless a pool can hold the volume.
    pub(super) fn require_support(&self, pool: &Pool) -> Result<()> {
        if self.is_block && !pool.capabilities().holds_block_volumes {
            let text =
                format!("Storage pools of type {} do not support block volumes", pool.driver);
            return Err(Error::invalid(text));
        }
        Ok(())
    }

    /// Returns the objects that the job of the creation locks.
    pub(super) fn locks(&self) -> [jobs::Object; 2] {
        [volume_lock(self.id), name_lock(&volumes::Volume::custom(&self.project, &self.name))]
    }

    pub(super) fn row(&self, node: MemberId) -> Volume {
        let Self { id, pool, project, name, description, config, is_block, is_iso } = self.clone();
        let kind = Kind::Custom;
        let state = State::Creating;
        let member = String::new();
        Volume {
            id,
            kind,
            pool,
            project,
            name,
            node,
            member,
            description,
            state,
            config,
            is_block,
            is_iso,
            is_shared: false,
        }
    }
}

/// Checks the configuration of a volume.
pub(super) fn check(row: &Volume) -> Result<()> {
    let validate = if row.is_block { volume::validate_block } else { volume::validate };
    validate(&format!("{}_{}", row.project, row.name), &row.config).map_err(Error::invalid)
}

/// Returns whether the content type of a request is that of block or ISO volumes.
fn is_block(content_type: &str) -> Result<bool> {
    match content_type {
        "" | FILESYSTEM => Ok(false),
        BLOCK | ISO => Ok(true),
        _ => Err(Error::invalid("Invalid volume content type name")),
    }
}

/// Checks the sizes of the volumes in a project after one of them was stored.
pub(super) fn check_size(tx: &mut Tx<'_>, stored: &Volume) -> Result<()> {
    let project = projects::by_name(tx, &stored.project)?;
    project.map_or(Ok(()), |project| project_limits::check_disk(tx, &project, &stored.pool))
}

/// Creates the row and the files of a volume, or neither.
pub(super) async fn build(ctx: &Context, draft: &Draft, origin: &Origin) -> Result<()> {
    let created = ctx.jobs.run(ctx, "Creating storage volume", draft.locks(), async |job| {
        Box::pin(prepare(ctx, job, draft, origin)).await?;
        ctx.db.finish_request(Ok(()), |tx| origin.complete(tx, draft.id)).await
    });
    created.await
}

/// Creates the row and the files of a volume that is not ready yet, as steps of a job that has its locks.
pub(super) async fn prepare(
    ctx: &Context,
    job: &mut Job,
    draft: &Draft,
    origin: &Origin,
) -> Result<()> {
    let pool = pool(ctx, &draft.pool).await?;
    draft.require_support(&pool)?;
    let row = Volume { is_shared: pool.capabilities().shares_volumes, ..draft.row(ctx.node.id()) };
    let pool = pool.with_volume_size(capacity(&row));

    job.undo(&ReleaseVolume(draft.id)).await?;
    let insert = ctx.db.write_idempotent(|tx| {
        require_usable(tx, &row.pool)?;
        isos::check_name(tx, &row)?;
        table::insert(tx, &row)?;
        let checked = origin.check_limits(tx, &row);
        checked.map_err(|error| error.prefix("Failed checking if volume creation allowed"))
    });
    insert.await?;
    reached("volume: inserted");
    if !row.is_block && !origin.continues(&row) {
        project_limits::require_enforced(&ctx.db, &row.project, &pool).await?;
    }

    let claim = claims::volume(job, &pool, &row.on_host(), User::CustomVolume(row.id)).await?;
    origin.fill(ctx, &pool, &row, &claim).await?;
    reached("volume: filled");
    Ok(())
}

/// Publishes the creation of a volume on a member.
pub(super) fn announce(ctx: &Context, who: &Caller, new: &Draft, member: &str) {
    let url = announce_arrival(ctx, who, new, member);
    ctx.events.record(Entry::new("storage-volume-created", url, who));
}

/// Like [`announce`], but leaves the entry in the history to the caller. Returns the URL of the volume.
pub(super) fn announce_arrival(ctx: &Context, who: &Caller, new: &Draft, member: &str) -> String {
    let path = paths::storage_volume(&new.pool, CUSTOM, &new.name);
    let url = located(path, &new.project, member);
    let context = Metadata::from_iter([("type".to_owned(), CUSTOM.into())]);
    let event = "storage-volume-created";
    ctx.events.lifecycle_only(&new.project, event, &url, who, Some(context));
    url
}

impl Origin {
    /// Returns whether a volume is restored from a backup target, or comes from the same pool of another member.
    fn continues(&self, row: &Volume) -> bool {
        match self {
            Self::Backup { data, .. } => data.is_from_target(),
            Self::Copy(original) => {
                let from = &original.row;
                from.node != row.node && (&from.project, &from.pool) == (&row.project, &row.pool)
            }
            Self::Empty | Self::File(_) | Self::Disk(_) => false,
        }
    }

    /// Checks the limits towards which a stored volume counts, unless it replaces one that already does.
    fn check_limits(&self, tx: &mut Tx<'_>, row: &Volume) -> Result<()> {
        let Self::Copy(original) = self else { return check_size(tx, row) };
        if !original.is_moving() || original.row.project != row.project {
            return check_size(tx, row);
        }
        if original.row.pool == row.pool {
            return Ok(());
        }

        let project = projects::by_name(tx, &row.project)?;
        project.map_or(Ok(()), |project| project_limits::check_pool(tx, &project, &row.pool))
    }

    /// Creates the data of a volume, and limits its size.
    async fn fill(&self, ctx: &Context, pool: &Pool, row: &Volume, claim: &Claim) -> Result<()> {
        match self {
            Self::Empty | Self::File(_) | Self::Disk(_) => {
                let created =
                    volumes::create_volume(pool, claim, HostOrigin::Empty, row.id.temporary())
                        .await;
                created.map_err(host_error)?;

                let volume = claim.volume_name();
                let filled = match self {
                    Self::File(source) => block::import(pool, volume, source).await,
                    Self::Disk(disk) => Box::pin(block::convert(pool, volume, disk)).await,
                    _ => Ok(()),
                };
                filled.map_err(host_error)?;
                resize(ctx, row).await
            }
            Self::Copy(original) => {
                original.fetch(ctx, pool, claim).await?;
                resize(ctx, row).await
            }
            Self::Backup { data, parts, .. } => {
                let quota = ctx
                    .db
                    .read(|tx| project_limits::quota(tx, &row.project, &row.pool, quota(row)))
                    .await?;
                let quota = quota.of_backup();
                data.restore(pool, claim, parts, quota, row.id.temporary()).await?;
                quota.tolerate(limit(ctx, row).await?).map_err(host_error)
            }
        }
    }

    /// Makes the volume available, unless its creation was cancelled.
    pub(super) fn complete(&self, tx: &mut Tx<'_>, id: VolumeId) -> Result<()> {
        let is_open = table::by_id(tx, id)?.is_some_and(|row| row.state == State::Creating);
        if !is_open {
            return Err(Error::conflict("The volume was deleted in the meantime"));
        }
        let snapshots = match self {
            Self::Empty | Self::File(_) | Self::Disk(_) => &[][..],
            Self::Copy(original) => &original.snapshots,
            Self::Backup { snapshots, .. } => snapshots,
        };
        snapshots.iter().try_for_each(|snapshot| snapshots::insert(tx, snapshot))?;
        if let Self::Backup { data, original, .. } = self
            && !data.is_from_target()
        {
            volume_imports::insert(tx, id, Import { original: *original })?;
        }
        if let Self::Copy(original) = self
            && original.is_moving()
        {
            relocate::give_up(tx, original.row.id, id)?;
        }
        table::set_state(tx, id, State::Ready)
    }
}
