//! Instances. Each belongs to one member, its owner, to which the others forward requests for it.

mod abandon;
mod addresses;
mod admission;
mod all_states;
mod apply;
pub mod autorestart;
mod change;
mod console;
mod console_log;
mod copied_volumes;
mod copy;
mod crash_log;
mod create;
mod delete;
pub mod dependencies;
mod disk_import;
mod ephemeral;
mod exec;
mod exits;
pub mod exports;
mod files;
mod foreign;
mod group;
mod guest;
mod hardware;
pub mod health;
mod hotplug;
mod identities;
mod life_cycle;
mod list;
mod logs;
mod loopback_ports;
mod machine_import;
mod metadata;
mod migrated_volumes;
mod migration;
mod names;
mod needs;
mod neighbours;
mod origin;
pub mod outages;
mod parents;
mod plan;
mod ports;
mod profile_users;
mod provider;
mod publish;
mod rebuild;
mod rebuild_check;
mod rebuild_restart;
mod reconnect;
mod recording;
mod recovery;
mod refresh;
mod rehearsal;
pub mod relocate;
mod rename;
mod repair;
mod resume;
pub mod runs;
mod scheduled_starts;
mod screen;
mod shared;
pub(crate) mod snapshots;
pub(crate) mod standby;
pub mod state;
mod streams;
mod tenancy;
pub mod trial;
mod unlisted;
pub mod values;
mod watch;
mod withdrawal;

pub use abandon::AbandonedInstances;
pub use addresses::{follow_move, shortage_on};
pub use all_states::{StateChanges, change_all};
pub use apply::{NetworkUsers, update_volume};
pub use change::{Patch, patch, replace};
pub use console::{clear_console_log, open_console};
pub use console_log::{follow_console_log, read_console_log};
pub use copied_volumes::DiscardCopy;
pub use copy::inherit;
pub use create::create;
pub use delete::forget_container;
pub use delete::{IfRunning, InstanceData, ReleaseInstance, delete};
pub use disk_import::{Import, import_disk};
pub use exec::exec;
pub use exec::program_in as exec_program;
pub use exports::{
    backup_url, create_backup, delete_backup, export, get_backup, list_backups, rename_backup,
    restore_backup,
};
pub use files::{
    FileInfo, FileKind, FileRequest, Modify, NewFile, change_file, describe_file, open_sftp,
    read_file,
};
pub use group::{lock_all_named, require_group_start, start_group};
pub use guest::{Changes, Guest, Guests};
pub use hardware::note_rollback;
pub use host::instance::LogExcerpt;
pub use hotplug::UsbHotplug;
pub use identities::{Renewal, follow_profile};
pub use list::{HostState, count_running, get, here, list, writable};
pub use logs::{delete_log, list_logs, list_outputs, open_log};
pub use loopback_ports::LoopbackPorts;
pub use machine_import::import_machine;
pub use metadata::{
    MetadataPatch, delete_template, get_metadata, list_templates, read_template, update_metadata,
    write_template,
};
pub use migration::{receive_migration, send_instance, send_snapshot};
pub use needs::needs;
pub use profile_users::{Reach, apply_profile_everywhere, apply_profile_here, check_profile};
pub use publish::publish;
pub use rebuild::{RebuildInstance, rebuild, set_image};
pub use rebuild_check::check_rebuilds;
pub use recovery::{
    Descriptions, RecoveredReplica, Recovery, RecoveryReport, RecoveryStep, known_pools, recover,
    unknown_data, unknown_volumes,
};
pub use rehearsal::{Rehearsal, needs_ovn, require_shared_paths};
pub use relocate::{ArrivingData, MovingData, StartMoved, UsedReplica, relocate};
pub use rename::{RenameInstance, Restart, rename};
pub use repair::Repair;
pub use resume::start_unattended;
pub use resume::{GuardedStarts, LateStarts, remove_all, resume, stop_all};
pub use scheduled_starts::ScheduledStarts;
pub use snapshots::{
    RestoreGroup, RestoreSnapshot, Schedules, TemporarySnapshot, create_snapshot, delete_snapshot,
    follow_schedule, get_snapshot, list_snapshots, rename_snapshot, set_snapshot_expiry,
    snapshot_url,
};
pub use state::change_state;
pub use withdrawal::{Stopping, Withdrawals, before_shutdown};

use base::id::InstanceId;
use host::{facts, storage};
use lxd_member::context::Context;
use lxd_member::db::tables::instances::Instance;
use lxd_member::error::{Error, Result};
use lxd_member::jobs;
use lxd_member::operations::NewOperation;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::locks::instance_lock;
use lxd_resources::model::names::instance_url;
use lxd_resources::pools::{mounted_pool, no_pool, volume_path};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Locks an instance of this member and returns it as it is then.
///
/// # Errors
/// Not found: it was deleted or has moved to another member or project in the meantime.
async fn lock_here(ctx: &Context, row: &Instance) -> Result<(jobs::Locked, Expanded)> {
    let locked = ctx.jobs.lock([instance_lock(row.id)]).await;
    Ok((locked, require_here(ctx, row.id, &row.project).await?))
}

/// Locks an instance of this member that a request has named, and returns it as it is then.
///
/// # Errors
/// Not found: the name no longer means this instance. Conflict: an unknown container runs from its volume.
pub async fn lock_named(ctx: &Context, named: &Instance) -> Result<(jobs::Locked, Expanded)> {
    let locked = ctx.jobs.lock([instance_lock(named.id)]).await;
    Ok((locked, require_named(ctx, named).await?))
}

/// Like [`lock_named`], for an instance that the caller has locked.
async fn require_named(ctx: &Context, named: &Instance) -> Result<Expanded> {
    let found = require_here(ctx, named.id, &named.project).await?;
    require_name(&found.row, named)?;
    recovery::require_no_successor(ctx, &found.row).await.map(|()| found)
}

/// Returns an error if an instance was renamed or moved to another project after a request had named it.
fn require_name(present: &Instance, named: &Instance) -> Result<()> {
    let is_same = (&present.project, &present.name) == (&named.project, &named.name);
    if is_same { Ok(()) } else { Err(overtaken()) }
}

/// Returns an instance if it is still on this member, and in the project for which the client was authorised.
async fn require_here(ctx: &Context, id: InstanceId, project: &str) -> Result<Expanded> {
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    match found.row.node == ctx.node.id() && found.row.project == project {
        true => Ok(found),
        false => Err(overtaken()),
    }
}

/// Returns the error of a request that has waited for a move or a rename of its instance.
fn overtaken() -> Error {
    Error::not_found("Instance not found: It was moved or renamed in the meantime")
}

/// Returns the pool with the root disk of an instance of this host.
async fn available_pool(ctx: &Context, instance: &Expanded) -> Result<storage::Pool> {
    let found = mounted_pool(ctx, &instance.row.pool).await?;
    found.ok_or_else(no_pool)
}

/// Returns an error unless the pool of an instance works and contains its root disk.
async fn require_root_disk(ctx: &Context, instance: &Expanded) -> Result<()> {
    let Instance { project, name, .. } = &instance.row;
    let pool = available_pool(ctx, instance).await?;
    lxd_resources::pools::require_data(&pool, &instance_volume(project, name), name)
}

/// Returns an instance as the host runs it.
fn on_host(ctx: &Context, instance: &Expanded) -> Result<host::instance::Instance> {
    let Instance { id, name, .. } = &instance.row;
    let mut on_host = host::instance::Instance {
        id: *id,
        name: name.clone(),
        architecture: facts::architecture_name(instance.row.architecture),
        kind: instance.row.kind,
        ephemeral: instance.row.ephemeral,
        volume: directory(ctx, &instance.row),
        config: host::instance::with_ssh_keys(instance.config.clone()),
        devices: instance.devices.clone(),
        denies_subvolumes: false,
    };
    trial::connect(ctx, &mut on_host).map(|()| on_host)
}

/// Returns the directory of the volume of an instance on this host.
fn directory(ctx: &Context, row: &Instance) -> PathBuf {
    volume_path(ctx, &row.pool, &instance_volume(&row.project, &row.name))
}

/// Describes an operation on an instance.
pub fn task(description: &str, project: &str, name: &str) -> NewOperation {
    let urls = vec![instance_url(project, name)];
    NewOperation {
        description: description.to_owned(),
        resources: BTreeMap::from([("instances".to_owned(), urls)]),
        project: Some(project.to_owned()),
        may_cancel: false,
    }
}
