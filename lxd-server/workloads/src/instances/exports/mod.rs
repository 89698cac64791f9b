//! Backups of instances: files that the owner keeps until clients have fetched them, and instances created from such files.

pub(super) mod attached;
mod create;
pub(super) mod disk;
mod foreign_keys;
pub mod from_backup;
pub mod lost;
mod proxmox;
mod restore;

pub use create::index;
pub use create::{create_backup, export};
pub use restore::restore_backup;
pub(super) use restore::{
    Restored, check_changes, configuration, find_substitutes, forget_host, kind_of, saved,
};

use super::{lock_here, task};
use crate::data::exports::{check_name, delete, directory, list, rename};
use host::path::Directory;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::events::old_name;
use lxd_resources::model::expand;
use shared_api::exports::InstanceBackup;
use shared_api::operations::Operation;
use shared_api::paths;
use std::path::PathBuf;

/// Returns the URL of a backup.
pub fn backup_url(project: &str, instance: &str, name: &str) -> String {
    lxd_resources::model::projects::url(paths::instance_backup(instance, name), project)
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
    project: &str,
    instance: &str,
    old: &str,
    new: &str,
) -> Result<Operation> {
    check_name(new)?;
    let (backup, _) = get_backup(ctx, project, instance, old).await?;
    let row = ctx.db.read_local(|tx| expand::find(tx, project, instance)).await?.row;
    let task = task("Renaming instance backup", project, instance);
    let operations = &ctx.operations;
    let [project, instance, old, new] = [project, instance, old, new].map(str::to_owned);
    let ctx = ctx.clone();
    let who = who.clone();
    operations.clone().spawn(task, move |_| async move {
        let _locked = lock_here(&ctx, &row).await?;
        rename(&ctx, row.id.volume(), &instance, backup, &new)?;
        let old = old_name(&old);
        let source = backup_url(&project, &instance, &new);
        let event = "instance-backup-renamed";
        ctx.events.lifecycle_in(&project, event, source, &who, Some(old));
        Ok(())
    })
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
    let task = task("Removing instance backup", project, instance);
    let operations = &ctx.operations;
    let source = backup_url(project, instance, name);
    let ctx = ctx.clone();
    let who = who.clone();
    let project = project.to_owned();
    operations.clone().spawn(task, move |_| async move {
        delete(&ctx, file.parent().unwrap_or(&file))?;
        ctx.events.lifecycle_in(&project, "instance-backup-deleted", source, &who, None);
        Ok(())
    })
}
