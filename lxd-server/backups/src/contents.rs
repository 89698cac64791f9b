//! The contents of a new backup: its description and its volumes.

use super::catalog::Entry;
use super::manifest::{INSTANCE, Manifest, SavedVolume};
use super::{dependencies, mounts};
use base::id::{InstanceId, ProjectId, VolumeId};
use host::restic;
use host::storage::Pool;
use host::storage::volumes;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::volumes::{self as table, Volume};
use lxd_member::db::tables::{backup_heirs, backup_targets, projects};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Locked, Object};
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, volume_lock};
use lxd_resources::model::member::cluster_id;
use lxd_resources::model::placement::Together;
use lxd_resources::model::volume_users;
use lxd_resources::pools::{mounted_pool, no_pool};
use lxd_workloads::data::{daemon_storage, disks};
use lxd_workloads::instances;
use lxd_workloads::instances::exports::from_backup::read_complete;
use lxd_workloads::instances::exports::index;
use lxd_workloads::volumes::{attached, from_backup, iso_copies};
use shared_api::backups::{Backup, Kind, Subject};
use shared_api::config::project::is_restricted;
use shared_api::config::protect::POLICY;
use shared_api::config::{Map, device};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// An object of this member that is backed up.
#[derive(Clone, Debug)]
pub(super) enum Item {
    Instance(Box<Instance>),
    Volume(Box<Volume>),
    Database,
}

/// An instance with its volumes, a volume, or the database.
pub(super) struct BackupContents {
    pub manifest: Manifest,
    pub mounts: Map,
    /// The id of the project of the instance or volume.
    pub project: Option<ProjectId>,
    /// The policy that it names, if that project is restricted.
    pub policy: String,
    /// The instances that can change the files.
    pub users: Vec<InstanceId>,
    pub sources: Vec<Source>,
    /// Whether the disks are stored in pieces. A single volume remains the file that
    /// `lxc backup restore --file` returns.
    pub has_pieces: bool,
    customs: Vec<Volume>,
}

/// The contents of the backups of one moment: of all instances of a group, or of one other object.
pub(super) struct Batch(pub Vec<BackupContents>);

/// A batch with the locks under which it was read.
pub(super) struct LockedBatch {
    /// The locks of the instances. Volumes and the database have none.
    pub locked: Locked,
    pub batch: Batch,
}

/// A volume on this host, and its directory in the backup.
pub(super) struct Source {
    pub id: VolumeId,
    pub tree: PathBuf,
    pub pool: Pool,
    pub volume: volumes::Volume,
    pub is_block: bool,
    is_iso: bool,
}

impl Item {
    pub(super) fn volume(&self) -> Option<VolumeId> {
        match self {
            Self::Instance(row) => Some(row.id.volume()),
            Self::Volume(row) => Some(row.id),
            Self::Database => None,
        }
    }

    /// Returns the objects that are backed up together with this one, and itself.
    pub(super) fn with_group(&self, tx: &mut Tx<'_>) -> Result<Vec<Self>> {
        let Self::Instance(row) = self else { return Ok(vec![self.clone()]) };
        let item = |user: Expanded| match user.row.id == row.id {
            true => self.clone(),
            false => Self::Instance(Box::new(user.row)),
        };
        Ok(Together::by_id(tx, row.id)?.expand(tx)?.into_iter().map(item).collect())
    }

    /// Returns the value of the tag `object`.
    pub(super) fn object(&self) -> i64 {
        self.volume().map_or(0, VolumeId::get)
    }

    pub(super) fn subject(&self) -> Subject {
        match self {
            Self::Instance(row) => Subject {
                kind: Kind::Instance,
                project: row.project.clone(),
                pool: String::new(),
                name: row.name.clone(),
            },
            Self::Volume(row) => Subject {
                kind: Kind::Volume,
                project: row.project.clone(),
                pool: row.pool.clone(),
                name: row.name.clone(),
            },
            Self::Database => Subject { kind: Kind::Database, ..Subject::default() },
        }
    }

    /// Describes a backup of this time.
    pub(super) fn entry(&self, ctx: &Context, scheduled: bool, created_at: Timestamp) -> Entry {
        let backup = Backup {
            subject: self.subject(),
            created_at,
            scheduled,
            cluster: cluster_id(ctx),
            object: self.object(),
            location: ctx.events.location(),
            ..Backup::default()
        };
        Entry { backup, ..Entry::default() }
    }
}

impl Batch {
    /// Describes objects. Instances are locked before that.
    pub(super) async fn read(ctx: &Context, items: &[Item]) -> Result<LockedBatch> {
        let rows = items.iter().filter_map(|item| match item {
            Item::Instance(row) => Some(Instance::clone(row)),
            Item::Volume(_) | Item::Database => None,
        });
        let rows = Vec::from_iter(rows);
        let locked = instances::lock_all_named(ctx, &rows).await?;

        let mut all = Vec::new();
        for item in items {
            all.push(BackupContents::read(ctx, item).await?);
        }
        Ok(LockedBatch { locked, batch: Self(all) })
    }

    /// Returns the instances that can change the files.
    pub(super) fn users(&self) -> Vec<InstanceId> {
        let all = BTreeSet::from_iter(self.0.iter().flat_map(|item| &item.users));
        all.into_iter().copied().collect()
    }

    /// Returns the locks of the job that pauses the users. As one set, they have the same order as in moves.
    pub(super) fn data_locks(&self) -> Vec<Object> {
        let volumes = self.0.iter().flat_map(|item| &item.customs).map(|item| volume_lock(item.id));
        self.users().into_iter().map(|id| data_lock(id.volume())).chain(volumes).collect()
    }

    /// Returns the pools of the volumes.
    pub(super) fn pools(&self) -> Vec<Pool> {
        self.0.iter().flat_map(|item| &item.sources).map(|source| source.pool.clone()).collect()
    }
}

impl BackupContents {
    /// Describes an object that is locked if it is an instance.
    async fn read(ctx: &Context, item: &Item) -> Result<Self> {
        let mut found = None;
        if let Item::Instance(row) = item {
            found = Some(read_complete(ctx, row.id).await?);
        }

        let mut contents = ctx.db.read(|tx| Self::outline(ctx, tx, item, found.as_ref())).await?;
        if matches!(item, Item::Database) {
            contents.manifest.moves = ctx.db.read(backup_heirs::moves).await?;
            contents.manifest.flaws = ctx.db.read(backup_targets::all_flaws).await?;
        }
        if let Some(found) = &found {
            contents.add_instance(ctx, found).await?;
        }
        for volume in contents.customs.clone() {
            contents.add_volume(ctx, &volume).await?;
        }
        Ok(contents)
    }

    /// Returns an error if a volume has changed before its lock was taken.
    pub(super) async fn require_unchanged(&self, ctx: &Context) -> Result<()> {
        let read = ctx.db.read(|tx| {
            for volume in &self.customs {
                reload(ctx, tx, volume)?;
            }
            Ok(())
        });
        read.await
    }

    /// Writes the files of the pools to disk, because writes to a mapped file only change its ctime if the page was there.
    pub(super) async fn flush(&self) -> Result<()> {
        for Source { pool, volume, .. } in &self.sources {
            if !volumes::copies_consistently(pool) {
                volumes::write_back(pool, volume).await.map_err(host_error)?;
            }
        }
        Ok(())
    }

    /// Returns contents that only name the custom volumes, their users and the needed objects. `instance` is the item, if
    /// that is an instance.
    fn outline(
        ctx: &Context,
        tx: &mut Tx<'_>,
        item: &Item,
        instance: Option<&Expanded>,
    ) -> Result<Self> {
        let mut customs = Vec::new();
        let objects = if let Some(instance) = instance {
            customs = volumes_of(tx, instance)?;
            dependencies::of_instance(tx, instance, &customs)?
        } else if let Item::Volume(named) = item {
            customs.push(reload(ctx, tx, named)?);
            dependencies::of_volume(tx, &customs[0])?
        } else {
            dependencies::of_cluster(tx)?
        };

        let writable = Vec::from_iter(customs.iter().filter(|volume| !volume.is_iso).cloned());
        let users = volume_users::users(tx, &writable)?.into_values().flatten();
        let mut users = BTreeSet::from_iter(users.filter_map(|user| user.instance));
        users.extend(instance.map(|instance| instance.row.id));

        let project = projects::by_name(tx, &item.subject().project)?;
        let config = instance
            .map(|instance| &instance.config)
            .or(customs.first().map(|volume| &volume.config));
        let config = config
            .filter(|_| project.as_ref().is_some_and(|project| is_restricted(&project.config)));
        let policy = config.and_then(|config| config.get(POLICY)).cloned().unwrap_or_default();

        Ok(Self {
            manifest: Manifest { objects, ..Manifest::default() },
            mounts: Map::new(),
            project: project.map(|project| project.id),
            policy,
            users: Vec::from_iter(users),
            sources: Vec::new(),
            has_pieces: false,
            customs,
        })
    }

    /// Adds the description, the mounts and the root volume of an instance.
    async fn add_instance(&mut self, ctx: &Context, found: &Expanded) -> Result<()> {
        let pool = mounted_pool(ctx, &found.row.pool).await?.ok_or_else(no_pool)?;
        self.manifest.instance = Some(index(ctx, found, &pool.driver, true).await?);
        self.manifest.was_running = ctx.runtime().is_running(found.row.id);

        self.mounts = mounts::of(&found.devices);

        let volume = instance_volume(&found.row.project, &found.row.name);
        let id = found.row.id.volume();
        let is_block = found.row.kind.has_block_disks();
        self.sources.push(Source {
            id,
            tree: INSTANCE.into(),
            pool,
            volume,
            is_block,
            is_iso: false,
        });

        self.has_pieces = is_block && restic::supports_pieces();
        Ok(())
    }

    /// Adds the description and the files of a custom volume.
    async fn add_volume(&mut self, ctx: &Context, row: &Volume) -> Result<()> {
        daemon_storage::require_unreserved(ctx, row)?;
        if row.is_iso {
            iso_copies::provide(ctx, row).await?;
        }

        let Volume { id, project, pool, member, is_block, is_iso, .. } = row.clone();
        let saved = SavedVolume { id, project, pool, member, volume: from_backup::describe(row) };
        let pool = mounted_pool(ctx, &row.pool).await?.ok_or_else(no_pool)?;
        self.sources.push(Source {
            id,
            tree: saved.tree(),
            pool,
            volume: row.stored_on(ctx.node.id()),
            is_block,
            is_iso,
        });
        self.manifest.volumes.push(saved);
        Ok(())
    }
}

impl Source {
    /// Returns the volume with those of these instances that can change it.
    pub(super) fn with_users<'a>(&'a self, users: &'a [InstanceId]) -> disks::Source<'a> {
        let Self { id, pool, volume, is_block, is_iso, .. } = self;
        let users = if *is_iso { &[] } else { users };
        disks::Source { id: *id, pool, volume, is_block: *is_block, users }
    }
}

/// Returns the custom volumes of an instance, each once.
fn volumes_of(tx: &mut Tx<'_>, found: &Expanded) -> Result<Vec<Volume>> {
    let names = device::volumes(&found.devices).map(|(_, pool, name)| (pool, name));
    let find = |(pool, name)| {
        let missing = || Error::invalid(format_args!("Storage volume \"{pool}/{name}\" not found"));
        attached(tx, found.row.node, &found.row.project, pool, name)?.ok_or_else(missing)
    };
    BTreeSet::from_iter(names).into_iter().map(find).collect()
}

/// Returns a volume as it is now, unless it was renamed, moved or deleted.
fn reload(ctx: &Context, tx: &mut Tx<'_>, named: &Volume) -> Result<Volume> {
    let is_same = |row: &Volume| {
        (&row.name, row.state) == (&named.name, named.state)
            && (row.is_iso || row.is_available_on(ctx.node.id()))
    };
    let row = table::by_id(tx, named.id)?.filter(is_same);
    row.ok_or_else(|| Error::conflict("The volume was changed in the meantime"))
}
