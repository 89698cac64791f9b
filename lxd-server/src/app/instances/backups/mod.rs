//! Backups of instances: files that the owner keeps until clients have fetched them, and instances created from such files.
//!
//! A backup is a directory `backups/instances/ID/NAME` with the files `backup` and `info.json`. Unfinished ones and uploads are
//! in `backups/.new`, which is emptied when the daemon starts. Backups of custom volumes are in the same directories.

mod create;
mod restore;

pub use create::create_backup;
pub(in crate::app) use create::{compression, reserve, store};
pub(super) use restore::Restored;
pub use restore::{Upload, restore_backup};

use super::expand;
use super::{lock_here, task};
use crate::caller::Caller;
use crate::context::Context;
use crate::error::{Error, ErrorContext, Result};
use crate::host::path::Directory;
use crate::operations::Metadata;
use base::id::VolumeId;
use jiff::Timestamp;
use shared_api::backups::InstanceBackup;
use shared_api::instances::NEVER;
use shared_api::operations::Operation;
use shared_api::paths;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// Returns the URL of a backup.
pub fn backup_url(project: &str, instance: &str, name: &str) -> String {
    crate::app::projects::url(paths::instance_backup(instance, name), project)
}

/// Returns the backups of an instance of this member, sorted by name.
pub async fn list_backups(
    ctx: &Context,
    project: &str,
    instance: &str,
) -> Result<Vec<InstanceBackup>> {
    let id = ctx.db.read_local(|tx| expand::find(tx, project, instance)).await?.row.id;
    list(ctx, id.volume())
}

/// Returns a backup and its file.
pub async fn get_backup(
    ctx: &Context,
    project: &str,
    instance: &str,
    name: &str,
) -> Result<(InstanceBackup, PathBuf)> {
    let id = ctx.db.read_local(|tx| expand::find(tx, project, instance)).await?.row.id.volume();
    let found = list(ctx, id)?.into_iter().find(|backup| backup.name == name);
    let found = found
        .ok_or_else(|| Error::not_found("Load backup from database: Instance backup not found"))?;
    Ok((found, directory(ctx, id).entry(name).join("backup")))
}

/// Renames a backup.
pub async fn rename_backup(
    ctx: &Context,
    who: &Caller,
    (project, instance): (&str, &str),
    (old, new): (&str, &str),
) -> Result<Operation> {
    check_name(new)?;
    let (backup, _) = get_backup(ctx, project, instance, old).await?;
    let id = ctx.db.read_local(|tx| expand::find(tx, project, instance)).await?.row.id;
    let (task, operations) = (task("Renaming instance backup", project, instance), &ctx.operations);
    let [project, instance, old, new] = [project, instance, old, new].map(str::to_owned);
    let (ctx, who) = (ctx.clone(), who.clone());
    operations.clone().spawn(task, move |_| async move {
        let _locked = lock_here(&ctx, id).await?;
        rename(&ctx, id.volume(), &instance, (backup, &new))?;
        let old = Metadata::from_iter([("old_name".to_owned(), old.into())]);
        let source = backup_url(&project, &instance, &new);
        let event = "instance-backup-renamed";
        ctx.events.lifecycle_in(&project, event, source, &who, Some(old));
        Ok(())
    })
}

/// Gives a backup another name. `owner` is the name of the instance or volume.
pub(in crate::app) fn rename(
    ctx: &Context,
    id: VolumeId,
    owner: &str,
    (mut backup, new): (InstanceBackup, &str),
) -> Result<()> {
    let (from, to) = (directory(ctx, id).entry(&backup.name), directory(ctx, id).entry(new));
    if to.exists() {
        return Err(exists(owner, new));
    }
    new.clone_into(&mut backup.name);
    fs::rename(&from, &to).context("rename the backup")?;
    write_info(&to, &backup)
}

/// Deletes a backup.
pub async fn delete_backup(
    ctx: &Context,
    who: &Caller,
    project: &str,
    instance: &str,
    name: &str,
) -> Result<Operation> {
    let (_, file) = get_backup(ctx, project, instance, name).await?;
    let (task, operations) = (task("Removing instance backup", project, instance), &ctx.operations);
    let source = backup_url(project, instance, name);
    let (ctx, who, project) = (ctx.clone(), who.clone(), project.to_owned());
    operations.clone().spawn(task, move |_| async move {
        delete(&ctx, file.parent().unwrap_or(&file))?;
        ctx.events.lifecycle_in(&project, "instance-backup-deleted", source, &who, None);
        Ok(())
    })
}

/// Deletes the backups of this host that have expired.
pub(super) fn delete_expired(ctx: &Context, now: Timestamp) -> Result<()> {
    let Ok(instances) = fs::read_dir(ctx.dir.join("backups/instances")) else { return Ok(()) };
    for instance in instances.flatten() {
        let Some(id) = instance.file_name().to_str().and_then(|id| id.parse().ok()) else {
            continue;
        };
        for backup in list(ctx, id)? {
            if backup.expires_at != NEVER && backup.expires_at <= now {
                delete(ctx, &directory(ctx, id).entry(&backup.name))?;
            }
        }
    }
    Ok(())
}

/// Deletes all backups of an instance or volume.
pub(in crate::app) fn delete_all(ctx: &Context, id: VolumeId) -> Result<()> {
    delete(ctx, &directory(ctx, id))
}

/// Deletes unfinished backups and uploads of an earlier run of the daemon.
pub fn clean_backups(ctx: &Context) {
    let _ = fs::remove_dir_all(ctx.dir.join("backups/.new"));
    let instances = fs::read_dir(ctx.dir.join("backups/instances"));
    for instance in instances.into_iter().flatten().flatten() {
        for backup in fs::read_dir(instance.path()).into_iter().flatten().flatten() {
            // Only a name that was reserved for an unfinished one is an empty directory.
            let _ = fs::remove_dir(backup.path());
        }
    }
}

/// Returns the backups of an instance or volume of this host, sorted by name.
pub(in crate::app) fn list(ctx: &Context, id: VolumeId) -> Result<Vec<InstanceBackup>> {
    let found = match fs::read_dir(directory(ctx, id)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        found => found.context("read the backups")?,
    };
    let mut backups = Vec::new();
    for entry in found {
        let path = entry.context("read the backups")?.path().join("info.json");
        // It may have been deleted a moment ago.
        let Ok(text) = fs::read(path) else { continue };
        backups.push(serde_json::from_slice::<InstanceBackup>(&text).context("read a backup")?);
    }
    backups.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(backups)
}

/// Returns the directory with the backups of an instance or volume.
pub(in crate::app) fn directory(ctx: &Context, id: VolumeId) -> PathBuf {
    ctx.dir.join("backups/instances").join(id.to_string())
}

/// Creates an empty directory for an unfinished backup or an upload.
fn unfinished(ctx: &Context) -> Result<PathBuf> {
    let path = ctx.dir.join("backups/.new").join(Uuid::new_v4().to_string());
    fs::create_dir_all(&path).context("create a directory for the backup")?;
    Ok(path)
}

/// Deletes a directory in one step.
pub(in crate::app) fn delete(ctx: &Context, path: &Path) -> Result<()> {
    if !path.exists() {
        return Ok(());
    }
    let new = unfinished(ctx)?;
    fs::rename(path, &new).context("delete the backup")?;
    fs::remove_dir_all(new).context("delete the backup")
}

fn write_info(directory: &Path, backup: &InstanceBackup) -> Result<()> {
    let text = serde_json::to_vec(backup).context("describe the backup")?;
    fs::write(directory.join("info.json"), text).context("describe the backup")
}

pub(in crate::app) fn check_name(name: &str) -> Result<()> {
    match name {
        _ if name.contains('/') => Err(Error::invalid("Backup names may not contain slashes")),
        "" | "." | ".." => Err(Error::invalid("Invalid backup name")),
        _ if name.len() > 255 || name.contains('\0') => Err(Error::invalid("Invalid backup name")),
        _ => Ok(()),
    }
}

fn exists(instance: &str, name: &str) -> Error {
    Error::conflict(format_args!("Create backup: Backup \"{instance}/{name}\" already exists"))
}
