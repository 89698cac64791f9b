//! Instances. Each belongs to one member, its owner, to which the others forward requests for it.

mod addresses;
mod admission;
mod apply;
pub(in crate::app) mod backups;
mod change;
pub(in crate::app) mod claims;
mod console;
mod copy;
mod create;
mod delete;
mod dns;
mod ephemeral;
mod exec;
mod expand;
mod files;
mod guest;
mod identities;
mod leases;
mod list;
mod logs;
mod maintenance;
mod metadata;
pub(in crate::app) mod moved_backups;
mod names;
mod parents;
pub(in crate::app) mod pause;
mod project_limits;
mod publish;
mod recovery;
mod refresh;
mod relocate;
mod rename;
mod replacement;
mod resume;
pub(in crate::app) mod snapshots;
mod state;
mod streams;
mod transfer;
mod watch;

pub use apply::{apply_network, apply_profile, apply_profile_here, check_profile};
pub use backups::{
    Upload, backup_url, clean_backups, create_backup, delete_backup, get_backup, list_backups,
    rename_backup, restore_backup,
};
pub use change::{Patch, patch, replace};
pub use claims::DiscardData;
pub use console::{clear_console_log, open_console, read_console_log};
pub use create::create;
pub use delete::{InstanceData, ReleaseInstance, delete};
pub use dns::{hosts, publish_names};
pub use exec::exec;
pub use files::{
    FileInfo, FileKind, FileRequest, NewFile, change_file, describe_file, open_sftp, read_file,
};
pub use guest::{Changes, Guest, Guests};
pub use identities::follow_profile;
pub use leases::{addresses_on, leases};
pub use list::{HostState, get, here, list, writable};
pub use logs::{delete_log, list_logs, read_log};
pub use maintenance::{evacuate, plan_evacuation, reboot, restore, resume_evacuation};
pub use metadata::{
    MetadataPatch, delete_template, get_metadata, list_templates, patch_metadata, read_template,
    replace_metadata, write_template,
};
pub use pause::Unpause;
pub use project_limits::{check_change as check_limits, check_disk, quota, resources};
pub use publish::publish;
pub use recovery::{Recovery, RecoveryReport, RecoveryStep, known_pools, recover, unknown_data};
pub use relocate::{
    ArrivingData, Move, MovingData, Precopies, StartMoved, receive_instance, relocate,
};
pub use rename::{RenameInstance, rename};
pub use replacement::Replacement;
pub use resume::{remove_all, resume, stop_all};
pub use snapshots::{
    DeleteSnapshot, RemoveSnapshot, RenameSnapshot, RestoreSnapshot, create_snapshot,
    delete_snapshot, follow_schedule, follow_schedules, get_snapshot, list_snapshots,
    rename_snapshot, set_snapshot_expiry, snapshot_url,
};
pub use state::{change_all, change_state};
pub use transfer::{DataRequest, has_subvolumes, send_data};

pub(super) use delete::delete_volumes;
pub(super) use expand::{Expanded, expand_all};
pub(super) use replacement::compare;
pub(super) use transfer::{Fetch, Purpose, Source, parts, read_volumes};

use crate::app::everywhere::pools;
use crate::app::projects;
use crate::context::Context;
use crate::db::tables::instances::Instance;
use crate::error::{Error, Result};
use crate::host::path::Directory;
use crate::host::storage::volumes::Volume;
use crate::host::{self, facts, storage};
use crate::jobs;
use crate::operations::NewOperation;
use base::id::{InstanceId, VolumeId};
use jiff::Timestamp;
use shared_api::config::{Devices, device};
use shared_api::instances::NEVER;
use shared_api::paths;
use shared_api::size::Size;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Returns what is locked during work on an instance.
fn lock(id: InstanceId) -> jobs::Object {
    jobs::Object::named("instance", &id.to_string())
}

/// Locks an instance of this member and returns it as it is then.
///
/// # Errors
/// Not found: it was deleted or has moved to another member in the meantime.
async fn lock_here(ctx: &Context, id: InstanceId) -> Result<(jobs::Locked, Expanded)> {
    let locked = ctx.jobs.lock([lock(id)]).await;
    Ok((locked, require_here(ctx, id).await?))
}

/// Locks an instance of this member that a request has named, and returns it as it is then.
///
/// # Errors
/// Not found: the name no longer means this instance. Conflict: an unknown container runs from its volume.
async fn lock_named(ctx: &Context, named: &Instance) -> Result<(jobs::Locked, Expanded)> {
    let (locked, found) = lock_here(ctx, named.id).await?;
    require_name(&found.row, named)?;
    recovery::require_no_successor(ctx, &found.row).await.map(|()| (locked, found))
}

/// Returns an error if an instance was renamed after a request had named it.
fn require_name(present: &Instance, named: &Instance) -> Result<()> {
    if present.name == named.name { Ok(()) } else { Err(Error::not_found("Instance not found")) }
}

/// Returns an instance that the caller has locked, if it is on this member.
async fn require_here(ctx: &Context, id: InstanceId) -> Result<Expanded> {
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    match found.row.node == ctx.node.id() {
        true => Ok(found),
        false => Err(Error::not_found("Instance not found")),
    }
}

/// Returns what jobs lock in addition if others have already locked the instance or custom volume.
fn data_lock(id: VolumeId) -> jobs::Object {
    jobs::Object::named("data of instance", &id.to_string())
}

/// Returns what is locked while a volume is created or renamed. Between two steps of the latter, the directory of another
/// volume can have its name.
pub(in crate::app) fn name_lock(volume: &Volume) -> jobs::Object {
    jobs::Object::named("directory", &volume.path(Path::new("")).display().to_string())
}

/// Returns the URL of an instance.
pub fn url(project: &str, name: &str) -> String {
    projects::url(paths::instance(name), project)
}

/// Returns the volume of an instance.
pub(crate) fn volume(project: &str, name: &str) -> Volume {
    Volume::Instance(match project {
        projects::DEFAULT => name.to_owned(),
        _ => format!("{project}_{name}"),
    })
}

/// Returns a pool of this host, or `None` if the host does not have it. Jobs of an earlier run need it before all pools
/// are started.
pub(in crate::app) async fn mounted_pool(
    ctx: &Context,
    name: &str,
) -> Result<Option<storage::Pool>> {
    let pool = pools::find_on_host(ctx, name).await?;
    if let Some(pool) = &pool {
        pools::mount(ctx, pool).await?;
    }
    Ok(pool)
}

/// Returns the pool with the root disk of an instance of this host.
async fn available_pool(ctx: &Context, instance: &Expanded) -> Result<storage::Pool> {
    let found = mounted_pool(ctx, &instance.row.pool).await?;
    found.ok_or_else(no_pool)
}

pub(in crate::app) fn no_pool() -> Error {
    Error::invalid("The storage pool is not available on this member")
}

/// Returns the size limit of the root disk in bytes.
fn root_size(devices: &Devices) -> Option<u64> {
    let (_, root) = device::root(devices).ok()?;
    device::get(root, "size")?.parse().ok().map(Size::bytes)
}

/// Parses a stored date, which is empty for events that have never happened.
pub(in crate::app) fn time(text: &str) -> Timestamp {
    text.parse().unwrap_or(NEVER)
}

/// Returns the directory of a volume on this host.
pub(in crate::app) fn volume_path(ctx: &Context, pool: &str, volume: &Volume) -> PathBuf {
    volume.path(&ctx.dir.join("storage-pools").entry(pool))
}

/// Returns an instance as the host runs it.
fn on_host(ctx: &Context, instance: &Expanded) -> Result<host::instance::Instance> {
    let Instance { id, project, name, .. } = &instance.row;
    Ok(host::instance::Instance {
        id: *id,
        name: name.clone(),
        architecture: facts::architecture_name(instance.row.architecture),
        ephemeral: instance.row.ephemeral,
        volume: volume_path(ctx, &instance.row.pool, &volume(project, name)),
        config: instance.config.clone(),
        devices: instance.devices.clone(),
    })
}

/// Describes an operation on an instance.
fn task(description: &str, project: &str, name: &str) -> NewOperation {
    let urls = vec![url(project, name)];
    NewOperation {
        description: description.to_owned(),
        resources: BTreeMap::from([("instances".to_owned(), urls)]),
        project: Some(project.to_owned()),
        may_cancel: false,
    }
}
