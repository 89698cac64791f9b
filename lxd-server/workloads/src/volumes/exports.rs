//! Backups of custom volumes, which are stored like those of instances, and volumes created from them.

use super::create::{Draft, Origin, announce, build};
use super::data::block_size;
use super::snapshots::show;
use super::{NamedVolume, task};
use crate::data::dates::stored;
use crate::data::exports;
use crate::data::foreign::{Foreign, Upload};
use crate::data::reading::{LocalVolume, parts, read_volumes};
use crate::data::snapshot_names;
use crate::data::streamed_exports::{self, Destination, Export};
use base::id::{SnapshotId, TemporaryId, VolumeId};
use host::export::{CUSTOM, NewExport};
use host::path::Directory;
use host::storage::volumes::{BackupPart, HostIds};
use lxd_member::context::Context;
use lxd_member::db::tables::snapshots::{self as table, SavedVolume, Snapshot};
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Result};
use lxd_member::events::old_name;
use lxd_member::operations::{Notes, Progress};
use lxd_resources::model::locks::volume_lock;
use lxd_resources::model::names::located;
use lxd_resources::model::projects;
use shared_api::config::Map;
use shared_api::config::volume::is_supported;
use shared_api::exports::{
    Compression, Config, Index, InstanceBackup, InstanceBackupsPost, VolumeBackup,
    VolumeBackupsPost,
};
use shared_api::operations::Operation;
use shared_api::paths;
use std::collections::BTreeSet;
use std::mem;
use std::path::PathBuf;
use std::sync::Arc;

/// The error for backups of the volume of an instance.
const ONLY_CUSTOM: &str = "Invalid storage volume type \"container\"";
/// The key with the owners of files that LXD has changed on disk.
const OWNERS: &str = "volatile.idmap.last";

/// Returns the backups of a volume of this member with their URLs, sorted by name.
pub async fn list_backups(
    ctx: &Context,
    subject: NamedVolume<'_>,
) -> Result<Vec<(String, VolumeBackup)>> {
    let volume = subject.custom(ctx, ONLY_CUSTOM).await?;
    let all = exports::list(ctx, volume.id)?.into_iter();
    Ok(all.map(|backup| (url(&volume, &backup.name), shown(backup))).collect())
}

/// Returns a backup and its file.
pub async fn get_backup(
    ctx: &Context,
    subject: NamedVolume<'_>,
    name: &str,
) -> Result<(VolumeBackup, PathBuf)> {
    let (volume, backup) = find(ctx, subject, name).await?;
    Ok((shown(backup), exports::directory(ctx, volume.id).entry(name).join("backup")))
}

/// Creates a backup of a volume of this member.
pub async fn create_backup(
    ctx: &Context,
    subject: NamedVolume<'_>,
    request: VolumeBackupsPost,
) -> Result<Operation> {
    let volume = subject.custom(ctx, ONLY_CUSTOM).await?;
    projects::require_allowed(&ctx.db, subject.project, "backup").await?;
    if !request.name.is_empty() {
        exports::check_name(&request.name)?;
    }
    let compression =
        exports::compression(ctx, subject.project, &request.compression_algorithm).await?;
    let request = InstanceBackupsPost {
        name: request.name,
        expires_at: request.expires_at,
        instance_only: request.volume_only,
        ..InstanceBackupsPost::default()
    };
    let backup = exports::reserve(ctx, volume.id, &volume.name, &request)?;
    let mut task = task("Creating custom volume backup", subject.project);
    task.may_cancel = true;
    // LXD's client reads the name from this URL, although there is nothing at it.
    let place = format!("/1.0/backups/{}", backup.name);
    task.resources.insert("backups".to_owned(), vec![place]);
    let who = subject.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |progress| async move {
        exports::store(&ctx, volume.id, &backup, async |new| {
            let has_snapshots = !backup.instance_only;
            let to = Destination::Stored { directory: new, project: &volume.project };
            write(&ctx, &progress, &volume, has_snapshots, &compression, to).await
        })
        .await?;
        let source = url(&volume, &backup.name);
        ctx.events.lifecycle_in(
            &volume.project,
            "storage-volume-backup-created",
            source,
            &who,
            None,
        );
        Ok(())
    })
}

/// Returns a backup of a volume of this member without storing it.
pub async fn export(
    ctx: &Context,
    subject: NamedVolume<'_>,
    request: VolumeBackupsPost,
) -> Result<Export> {
    let volume = subject.custom(ctx, ONLY_CUSTOM).await?;
    projects::require_allowed(&ctx.db, subject.project, "backup").await?;
    let compression =
        exports::compression(ctx, subject.project, &request.compression_algorithm).await?;
    let own = ctx.clone();
    let task = task("Creating custom volume backup", subject.project);
    let started = streamed_exports::start(ctx, task, move |progress, to| async move {
        write(&own, &progress, &volume, !request.volume_only, &compression, to).await
    });
    started.await
}

/// Renames a backup.
pub async fn rename_backup(
    ctx: &Context,
    subject: NamedVolume<'_>,
    old: &str,
    new: &str,
) -> Result<Operation> {
    exports::check_name(new)?;
    let (volume, backup) = find(ctx, subject, old).await?;
    let task = task("Renaming custom volume backup", subject.project);
    let ctx = ctx.clone();
    let who = subject.who.clone();
    let new = new.to_owned();
    ctx.operations.clone().spawn(task, move |_| async move {
        let old = old_name(&backup.name);
        exports::rename(&ctx, volume.id, &volume.name, backup, &new)?;
        let event = "storage-volume-backup-renamed";
        let source = url(&volume, &new);
        ctx.events.lifecycle_in(&volume.project, event, source, &who, Some(old));
        Ok(())
    })
}

/// Deletes a backup.
pub async fn delete_backup(
    ctx: &Context,
    subject: NamedVolume<'_>,
    name: &str,
) -> Result<Operation> {
    let (volume, backup) = find(ctx, subject, name).await?;
    let task = task("Deleting custom volume backup", subject.project);
    let who = subject.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |_| async move {
        exports::delete(&ctx, &exports::directory(&ctx, volume.id).entry(&backup.name))?;
        let event = "storage-volume-backup-deleted";
        let source = url(&volume, &backup.name);
        ctx.events.lifecycle_in(&volume.project, event, source, &who, None);
        Ok(())
    })
}

/// Creates a volume from a backup on this member. An empty name stands for that in the backup.
pub async fn restore(
    ctx: &Context,
    subject: NamedVolume<'_>,
    mut upload: Upload,
) -> Result<Operation> {
    let mut index = mem::take(&mut upload.index);
    let dropped = index.config.as_mut().map(remove_foreign_keys).unwrap_or_default();
    let (draft, origin) = plan(ctx, subject, &index, Foreign::Upload(Arc::new(upload))).await?;
    let mut task = task("Restoring custom volume backup", subject.project);
    task.may_cancel = true;
    let who = subject.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |progress| async move {
        build(&ctx, &draft, &origin).await?;
        if !dropped.is_empty() {
            let keys = Vec::from_iter(dropped).join(", ");
            let note = format!("Dropped keys that only apply to the former server: {keys}");
            Notes::new(&progress).add(note);
        }

        announce(&ctx, &who, &draft, &ctx.events.location());
        Ok(())
    })
}

/// Checks a new volume that gets the data which `index` describes.
pub(super) async fn plan(
    ctx: &Context,
    subject: NamedVolume<'_>,
    index: &Index,
    data: Foreign,
) -> Result<(Draft, Origin)> {
    if index.kind != CUSTOM {
        return Err(Error::invalid("The backup does not contain a custom volume"));
    }
    exports::check_format(index)?;

    let name = if subject.name.is_empty() { &index.name } else { subject.name };
    let described = index.config.as_ref().and_then(|config| config.volume.clone());
    let mut volume = described.unwrap_or_default();
    forget_storage(&mut volume.config);
    let new = NamedVolume { name, ..subject };
    super::check_schedules(ctx, new, &volume.config).await?;
    let draft =
        Draft::new(ctx, new, volume.config, volume.description, &volume.content_type).await?;

    let (parts, snapshots) = contents(index, &draft.row(ctx.node.id()))?;
    let original = index.volume_ids.get(&index.name).copied().map(VolumeId::new);
    Ok((draft, Origin::Backup { data, parts, snapshots, original }))
}

/// Returns the parts of a backup and its snapshots, as those of a volume of this member.
pub(super) fn contents(
    index: &Index,
    volume: &Volume,
) -> Result<(Vec<BackupPart>, Vec<Snapshot<SavedVolume>>)> {
    let config = index.config.clone().unwrap_or_default();
    let block_bytes = block_size(volume);
    let mut parts = Vec::new();
    let mut snapshots = Vec::new();
    let described = config.volume_snapshots.into_iter();
    for mut taken in described.filter(|taken| index.snapshots.contains(&taken.name)) {
        snapshot_names::check(&taken.name)?;
        let owners = owners_of(&taken.config)?;
        forget_storage(&mut taken.config);
        parts.push(BackupPart { snapshot: Some(taken.name.clone()), owners, block_bytes });
        snapshots.push(Snapshot {
            id: SnapshotId::random(),
            volume: volume.id,
            name: taken.name,
            created: taken.created_at.to_string(),
            expires: taken.expires_at.map(stored).unwrap_or_default(),
            saved: SavedVolume::new(taken.description, taken.config),
        });
    }
    let owners = owners_of(&config.volume.unwrap_or_default().config)?;
    parts.push(BackupPart { snapshot: None, owners, block_bytes });
    Ok((parts, snapshots))
}

/// Returns the ids that the files of a volume have in its backup.
fn owners_of(config: &Map) -> Result<HostIds> {
    let text = config.get(OWNERS).filter(|text| !text.is_empty());
    let Some(text) = text else { return Ok(HostIds::default()) };

    HostIds::parse(text).map_err(|error| {
        Error::invalid(format!("Invalid value for {OWNERS:?} in the backup: {error}"))
    })
}

/// Removes the keys that describe how the original volume was stored.
pub(crate) fn forget_storage(config: &mut Map) {
    config.retain(|key, _| !key.starts_with("volatile.") && !key.starts_with("block."));
}

/// Removes the keys that only LXD and Incus have from a volume and its snapshots, and returns them. The owners of files
/// remain for [`owners_of`].
fn remove_foreign_keys(described: &mut Config) -> BTreeSet<String> {
    let own = described.volume.iter_mut().map(|volume| &mut volume.config);
    let saved = described.volume_snapshots.iter_mut().map(|taken| &mut taken.config);

    let mut removed = BTreeSet::new();
    for config in own.chain(saved) {
        let foreign = config
            .extract_if(.., |key, _| !is_supported(key) && !key.starts_with("volatile.idmap."));
        removed.extend(foreign.map(|(key, _)| key));
    }
    removed
}

/// Locks a volume and writes its backup.
async fn write(
    ctx: &Context,
    progress: &Progress,
    volume: &Volume,
    has_snapshots: bool,
    compression: &Compression,
    to: Destination<'_>,
) -> Result<()> {
    let _locked = progress.unless_cancelled(ctx.jobs.lock([volume_lock(volume.id)])).await?;
    let index = index(ctx, volume, has_snapshots).await?;
    let parts = parts(&index.snapshots, None);
    let (source, pool) = LocalVolume::find(ctx, volume.id, &parts).await?;
    let written =
        read_volumes(ctx, &source, &pool, &parts, TemporaryId::random(), async |volumes| {
            to.write(ctx, &NewExport { index, volumes: volumes.directories() }, compression).await
        });
    // The future is too large for the stack of a task.
    Box::pin(written).await
}

/// Describes a volume that the caller has locked.
pub(crate) async fn index(ctx: &Context, volume: &Volume, has_snapshots: bool) -> Result<Index> {
    let mut taken = ctx.db.read(|tx| table::of_volume(tx, volume.id)).await?;
    taken.retain(|_| has_snapshots);
    let driver = super::pool(ctx, &volume.pool).await?.driver;
    let snapshots = taken.iter().map(|taken| taken.name.clone()).collect();
    let config = Config {
        volume: Some(super::list::show(volume.clone(), Vec::new())),
        volume_snapshots: taken.into_iter().map(|taken| show(volume, taken)).collect(),
        ..Config::default()
    };
    Ok(Index {
        name: volume.name.clone(),
        backend: driver,
        pool: volume.pool.clone(),
        snapshots,
        kind: CUSTOM.to_owned(),
        config: Some(config),
        volume_ids: [(volume.name.clone(), volume.id.get())].into(),
        ..Index::default()
    })
}

async fn find(
    ctx: &Context,
    subject: NamedVolume<'_>,
    name: &str,
) -> Result<(Volume, InstanceBackup)> {
    let volume = subject.custom(ctx, ONLY_CUSTOM).await?;
    let found = exports::list(ctx, volume.id)?.into_iter().find(|backup| backup.name == name);
    let missing = || Error::not_found("Storage volume backup not found");
    Ok((volume, found.ok_or_else(missing)?))
}

fn url(volume: &Volume, name: &str) -> String {
    let path = paths::storage_volume_backup(&volume.pool, &volume.name, name);
    located(path, &volume.project, &volume.member)
}

fn shown(backup: InstanceBackup) -> VolumeBackup {
    let InstanceBackup { name, created_at, expires_at, instance_only, optimized_storage, .. } =
        backup;
    VolumeBackup { name, created_at, expires_at, volume_only: instance_only, optimized_storage }
}
