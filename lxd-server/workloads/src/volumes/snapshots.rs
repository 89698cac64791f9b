//! Snapshots of custom volumes, with the names, expiry dates, schedules and jobs of those of instances.

use super::data::{quota, restore_size};
use super::users::require_stopped_users;
use super::{NamedVolume, pool, reload, reload_named, type_name};
use crate::data::daemon_storage;
use crate::data::dates::{limit_expiry, schedule, stored, surplus, time};
use crate::data::snapshot_names::{self, choose, used_names};
use crate::data::snapshots::{self, DeleteSnapshot, SnapshotContents, Target};
use base::clock;
use base::failpoint::reached;
use base::id::{SnapshotId, TemporaryId, VolumeId};
use host::storage::{self, volumes as in_pool};
use jiff::Timestamp;
use jiff::civil::DateTime;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::State;
use lxd_member::db::tables::replicas;
use lxd_member::db::tables::snapshots::{self as table, SavedVolume, Snapshot, TakenBy};
use lxd_member::db::tables::volumes::{self, Volume};
use lxd_member::error::{Error, Result};
use lxd_member::events::old_name;
use lxd_member::operations::{Metadata, NewOperation};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::locks::volume_lock;
use lxd_resources::model::names::located;
use lxd_resources::model::volume_users::users_of;
use lxd_resources::model::{projects, protect};
use shared_api::config::protect::{SNAPSHOTS_KEEP, is_protection_key};
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::volumes::{VolumeSnapshot, VolumeSnapshotPut, VolumeSnapshotsPost};
use std::collections::HashSet;

pub(super) type Taken = Snapshot<SavedVolume>;

/// The error for snapshots of the volume of an instance.
const ONLY_CUSTOM: &str = "Only \"custom\" volumes can be snapshotted";

/// Returns the URL of a snapshot.
pub fn snapshot_url(volume: &Volume, snapshot: &str) -> String {
    let kind = type_name(volume);
    let path = paths::storage_volume_snapshot(&volume.pool, kind, &volume.name, snapshot);
    located(path, &volume.project, &volume.member)
}

/// Returns the snapshots of a volume of this member, oldest first.
pub async fn list_snapshots(
    ctx: &Context,
    subject: NamedVolume<'_>,
) -> Result<Vec<VolumeSnapshot>> {
    let node = ctx.node.id();
    let read = ctx.db.read(|tx| {
        let volume = subject.find(tx, node)?;
        Ok((table::of_volumes(tx, std::slice::from_ref(&volume))?, volume))
    });
    let (taken, volume) = read.await?;

    Ok(taken.into_iter().map(|taken| show(&volume, taken)).collect())
}

/// Returns a snapshot of a volume of this member.
pub async fn get_snapshot(
    ctx: &Context,
    subject: NamedVolume<'_>,
    name: &str,
) -> Result<VolumeSnapshot> {
    let all = list_snapshots(ctx, subject).await?;
    all.into_iter().find(|shown| shown.name == name).ok_or_else(missing)
}

/// Takes a snapshot of a volume of this member.
pub async fn create_snapshot(
    ctx: &Context,
    subject: NamedVolume<'_>,
    request: VolumeSnapshotsPost,
) -> Result<Operation> {
    let volume = subject.custom(ctx, ONLY_CUSTOM).await?;
    projects::require_allowed(&ctx.db, subject.project, "snapshot").await?;
    if !request.name.is_empty() {
        check(&request.name)?;
        let taken = ctx.db.read(|tx| table::names(tx, volume.id)).await?;
        if taken.contains(&request.name) {
            let text = format_args!("Snapshot \"{}\" already in use", request.name);
            return Err(Error::conflict(text));
        }
    }
    let task = task("Creating storage volume snapshot", subject);
    let who = subject.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |_| async move {
        take(&ctx, &who, &volume, &request, TakenBy::Hand).await
    })
}

/// Renames a snapshot of a volume of this member.
pub async fn rename_snapshot(
    ctx: &Context,
    subject: NamedVolume<'_>,
    old: &str,
    new: &str,
) -> Result<Operation> {
    if new.is_empty() {
        return Err(Error::invalid("No name provided"));
    }
    check(new)?;
    let (volume, taken) = find(ctx, subject, old).await?;
    let task = task("Renaming storage volume snapshot", subject);
    let ctx = ctx.clone();
    let who = subject.who.clone();
    let new = new.to_owned();
    ctx.operations.clone().spawn(task, move |_| async move {
        let id = volume.id;
        let renamed = ctx.jobs.run(&ctx, "Renaming snapshot", [volume_lock(id)], async |job| {
            if ctx.db.read(|tx| table::names(tx, id)).await?.contains(&new) {
                return Err(Error::conflict(format_args!("Snapshot \"{new}\" already in use")));
            }
            let (volume, taken) = find_locked(&ctx, &volume, &taken.name).await?;
            contents(&volume, &taken).rename(&ctx, job, &new).await
        });
        renamed.await?;
        let old = old_name(&taken.name);
        let event = "storage-volume-snapshot-renamed";
        let source = snapshot_url(&volume, &new);
        ctx.events.lifecycle_in(&volume.project, event, source, &who, Some(old));
        Ok(())
    })
}

/// Changes the description of a snapshot and the time at which it is deleted. `unchanged` fails if the client has seen
/// another version.
pub async fn set_snapshot(
    ctx: &Context,
    subject: NamedVolume<'_>,
    name: &str,
    unchanged: impl Fn(&VolumeSnapshot) -> Result<()> + Sync,
    change: impl Fn(&VolumeSnapshot) -> VolumeSnapshotPut + Sync,
) -> Result<()> {
    let (volume, taken) = find(ctx, subject, name).await?;
    let changed = ctx.db.write("update snapshot", |tx| {
        let present = table::of_volume(tx, volume.id)?;
        let present =
            present.into_iter().find(|present| present.id == taken.id).ok_or_else(missing)?;
        let shown = show(&volume, present.clone());
        unchanged(&shown)?;
        let VolumeSnapshotPut { description, expires_at } = change(&shown);
        let expires = expires_at.map(stored).unwrap_or_default();
        table::set_saved(tx, taken.id, &SavedVolume { description, ..present.saved })?;
        table::set_expiry(tx, taken.id, &expires)
    });
    changed.await?;
    let event = "storage-volume-snapshot-updated";
    let source = snapshot_url(&volume, name);
    ctx.events.lifecycle_in(&volume.project, event, source, subject.who, None);
    Ok(())
}

/// Deletes a snapshot of a volume of this member.
pub async fn delete_snapshot(
    ctx: &Context,
    subject: NamedVolume<'_>,
    name: &str,
) -> Result<Operation> {
    let (volume, taken) = find(ctx, subject, name).await?;
    let task = task("Deleting storage volume snapshot", subject);
    let who = subject.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |_| async move {
        remove(&ctx, &who, &volume, &taken.name, |_, _| Ok(true)).await
    })
}

/// Replaces the files of a volume of this member with those of a snapshot.
pub(super) async fn restore(ctx: &Context, subject: NamedVolume<'_>, name: &str) -> Result<()> {
    let volume = subject.custom(ctx, ONLY_CUSTOM).await?;
    let id = volume.id;
    let restored = ctx.jobs.run(ctx, "Restoring storage volume", [volume_lock(id)], async |_| {
        let volume = reload_named(ctx, &volume).await?;
        let taken = ctx.db.read(|tx| table::of_volume(tx, id)).await?;
        let taken = taken.into_iter().find(|taken| taken.name == name);
        let taken = taken.ok_or_else(|| Error::not_found("Snapshot not found"))?;
        replace_files(ctx, &volume, &taken.name).await?.map_err(host_error)
    });
    restored.await?;
    announce_restore(ctx, subject.who, &volume, name);
    Ok(())
}

/// Gives a locked volume the files of a snapshot. The inner error is that of the exchange of the files.
pub(super) async fn replace_files(
    ctx: &Context,
    volume: &Volume,
    name: &str,
) -> Result<Result<(), storage::Error>> {
    require_stopped_users(ctx, volume.id, "restore").await?;
    let pool = pool(ctx, &volume.pool).await?;
    let on_host = volume.on_host();
    let size = quota(volume);

    let replaced = async {
        in_pool::check_snapshot_size(&pool, &on_host, name, size).await?;
        in_pool::replace_volume(&pool, &on_host, name, size, None, TemporaryId::random()).await
    };
    if let Err(error) = replaced.await {
        return Ok(Err(error));
    }

    ctx.db.write_idempotent(|tx| replicas::outdate(tx, volume.id)).await?;
    restore_size(ctx, volume).await?;
    reached("volume: restored");
    Ok(Ok(()))
}

/// Publishes the restore of a snapshot.
pub(super) fn announce_restore(ctx: &Context, who: &Caller, volume: &Volume, name: &str) {
    let path = paths::storage_volume(&volume.pool, type_name(volume), &volume.name);
    let source = located(path, &volume.project, &volume.member);
    let context = Metadata::from_iter([("snapshot".to_owned(), name.into())]);
    ctx.events.lifecycle_in(&volume.project, "storage-volume-restored", source, who, Some(context));
}

/// Takes the scheduled snapshots of this member's volumes that are due after `last` until `minute`, and deletes those that
/// have expired `now` or that their keep rules do not need.
///
/// A volume that only follows the policy of its project needs no second snapshot, if its instance has given it one since
/// the pass has `begun`.
pub async fn follow_schedule(
    ctx: &Context,
    last: DateTime,
    minute: DateTime,
    now: Timestamp,
    begun: Timestamp,
) -> Result<()> {
    let node = ctx.node.id();
    let who = Caller::Daemon;
    let read = ctx.db.read_local(|tx| {
        let mut all = volumes::on_member(tx, node)?;
        all.retain(|volume| volume.state == State::Ready);
        let taken: Vec<Taken> = table::of_all(tx, all.iter().map(|volume| volume.id))?;

        let recent = taken.iter().filter(|snapshot| time(&snapshot.created) >= begun);
        let mut served = HashSet::<VolumeId>::from_iter(recent.map(|snapshot| snapshot.volume));
        for volume in
            all.iter().filter(|volume| volume.config.keys().any(|key| is_protection_key(key)))
        {
            served.remove(&volume.id);
        }

        protect::apply_to_volumes(tx, &mut all)?;
        Ok((all, taken, served))
    });
    let (all, taken, served) = read.await?;
    let has_expired =
        |taken: &Taken| taken.expires.parse::<Timestamp>().is_ok_and(|expires| expires <= now);
    for volume in all {
        // The policy of a project also reaches the volumes that the daemon uses.
        let is_allowed = || daemon_storage::require_unreserved(ctx, &volume).is_ok();
        let is_due = schedule(&volume.config).is_due(last, minute) && !served.contains(&volume.id);
        if is_due && is_allowed() {
            let request = VolumeSnapshotsPost::default();
            if let Err(error) = take(ctx, &who, &volume, &request, TakenBy::Schedule).await {
                let volume = volume.name.as_str();
                tracing::warn!(volume, "No scheduled snapshot was taken: {}", error.chain());
            }
        }
        let own = taken.iter().filter(|taken| taken.volume == volume.id);
        for expired in own.filter(|taken| has_expired(taken)) {
            let removed =
                remove(ctx, &who, &volume, &expired.name, |_, snapshot| Ok(has_expired(snapshot)));
            if let Err(error) = removed.await {
                let volume = volume.name.as_str();
                tracing::warn!(volume, "An expired snapshot remains: {}", error.chain());
            }
        }
        if let Err(error) = delete_surplus(ctx, &volume).await {
            let volume = volume.name.as_str();
            tracing::warn!(volume, "The keep rules were not applied: {}", error.chain());
        }
    }
    Ok(())
}

/// Deletes the scheduled snapshots of a volume that its keep rules do not need.
async fn delete_surplus(ctx: &Context, volume: &Volume) -> Result<()> {
    if !volume.config.contains_key(SNAPSHOTS_KEEP) {
        return Ok(());
    }
    // The rules and the snapshots can change while the pass deletes others or waits for a lock.
    let present = |tx: &mut Tx<'_>| {
        let mut found = Vec::from_iter(volumes::by_id(tx, volume.id)?);
        protect::apply_to_volumes(tx, &mut found)?;
        surplus(tx, volume.id, &found.pop().ok_or_else(missing)?.config, clock::now())
    };
    let is_surplus = |tx: &mut Tx<'_>, taken: &Taken| Ok(present(tx)?.contains(&taken.name));
    let mut result = Ok(());
    for name in ctx.db.read_local(present).await? {
        result = result.and(remove(ctx, &Caller::Daemon, volume, &name, is_surplus).await);
    }
    result
}

/// Takes a snapshot. After a crash, it is complete or does not exist.
async fn take(
    ctx: &Context,
    who: &Caller,
    volume: &Volume,
    request: &VolumeSnapshotsPost,
    taken_by: TakenBy,
) -> Result<()> {
    let id = volume.id;
    let taken = ctx.jobs.run(ctx, "Creating snapshot", [volume_lock(id)], async |job| {
        let volume = reload(ctx, id).await?;
        let read = ctx.db.read(|tx| {
            let mut applied = [volume.clone()];
            protect::apply_to_volumes(tx, &mut applied)?;
            Ok((applied, table::names(tx, id)?, users_of(tx, id)?))
        });
        let ([Volume { config: mut keys, .. }], present, users) = read.await?;
        limit_expiry(&mut keys, &volume.config, taken_by);
        let pool = pool(ctx, &volume.pool).await?;
        let on_host = volume.on_host();
        let present = used_names(&pool, &on_host, present, &request.name)?;
        let present = Vec::from_iter(present.iter().map(String::as_str));
        let now = clock::now();
        let config = volume.config.clone();
        let (name, expires) = choose(&keys, &present, &request.name, request.expires_at, now)?;
        if present.contains(&name.as_str()) {
            return Err(Error::conflict(format_args!("Snapshot \"{name}\" already in use")));
        }
        let description = match request.description.as_str() {
            "" => volume.description.clone(),
            given => given.to_owned(),
        };
        let created = now.to_string();
        let saved = SavedVolume { description, config, taken_by };
        let new = Snapshot { id: SnapshotId::random(), volume: id, name, created, expires, saved };
        let target = Target::claim(ctx, job, &volume, new.id, &new.name).await?;
        let users = Vec::from_iter(users.iter().filter_map(|user| user.instance));
        snapshots::take(ctx, job, &[target], &users).await?;

        let node = ctx.node.id();
        ctx.db.write_idempotent(|tx| table::insert_on(tx, &new, node)).await?;
        Ok(new.name)
    });
    announce_creation(ctx, who, volume, &taken.await?);
    Ok(())
}

/// Publishes a new snapshot.
pub(super) fn announce_creation(ctx: &Context, who: &Caller, volume: &Volume, name: &str) {
    let source = snapshot_url(volume, name);
    let event = "storage-volume-snapshot-created";
    let kind = ("type".to_owned(), "custom".into());
    let context = Some(Metadata::from_iter([kind]));
    ctx.events.lifecycle_in(&volume.project, event, source, who, context);
}

/// Deletes the snapshot that has this name once the volume is locked, if it then meets a condition.
async fn remove(
    ctx: &Context,
    who: &Caller,
    named: &Volume,
    name: &str,
    condition: impl Fn(&mut Tx<'_>, &Taken) -> Result<bool> + Sync,
) -> Result<()> {
    let removed = ctx.jobs.run(ctx, "Deleting snapshot", [volume_lock(named.id)], async |job| {
        let (volume, taken) = find_locked(ctx, named, name).await?;
        if ctx.db.read_local(|tx| condition(tx, &taken)).await? {
            let contents = contents(&volume, &taken);
            job.must_finish(DeleteSnapshot { contents, attached: Vec::new() }).await?;
            announce_deletion(ctx, who, &volume, name);
        }
        Ok(())
    });
    removed.await
}

/// Publishes the deletion of a snapshot.
pub(super) fn announce_deletion(ctx: &Context, who: &Caller, volume: &Volume, name: &str) {
    let event = "storage-volume-snapshot-deleted";
    let source = snapshot_url(volume, name);
    ctx.events.lifecycle_in(&volume.project, event, source, who, None);
}

/// Returns a custom volume of this member and the snapshot that a request changes.
async fn find(ctx: &Context, subject: NamedVolume<'_>, name: &str) -> Result<(Volume, Taken)> {
    let text = "Snapshots of instances cannot be changed with the storage API";
    with_snapshot(ctx, subject.custom(ctx, text).await?, name).await
}

/// Returns a volume that the caller has locked and its snapshot, as they are now.
async fn find_locked(ctx: &Context, named: &Volume, name: &str) -> Result<(Volume, Taken)> {
    with_snapshot(ctx, reload_named(ctx, named).await?, name).await
}

async fn with_snapshot(ctx: &Context, volume: Volume, name: &str) -> Result<(Volume, Taken)> {
    let taken = ctx.db.read(|tx| table::of_volume(tx, volume.id)).await?;
    let taken = taken.into_iter().find(|taken| taken.name == name);
    Ok((volume, taken.ok_or_else(missing)?))
}

fn missing() -> Error {
    Error::not_found("Storage pool volume not found")
}

pub(super) fn contents(volume: &Volume, taken: &Taken) -> SnapshotContents {
    let id = taken.id;
    let name = taken.name.clone();
    SnapshotContents { id, pool: volume.pool.clone(), volume: volume.on_host(), name }
}

/// Checks a name that a client has chosen.
pub(super) fn check(name: &str) -> Result<()> {
    match name {
        _ if name.contains('/') => Err(Error::invalid("Storage name cannot contain \"/\"")),
        _ if name.contains(char::is_whitespace) => {
            Err(Error::invalid("Storage name cannot contain white space"))
        }
        _ => snapshot_names::check(name),
    }
}

pub(super) fn show(volume: &Volume, taken: Taken) -> VolumeSnapshot {
    VolumeSnapshot {
        description: taken.saved.description,
        expires_at: Some(time(&taken.expires)),
        name: taken.name,
        config: taken.saved.config,
        content_type: volume.content_type().to_owned(),
        created_at: time(&taken.created),
    }
}

/// Describes an operation on the snapshots of a volume. pylxd requires its resources.
fn task(description: &str, subject: NamedVolume<'_>) -> NewOperation {
    let path = paths::storage_volume(subject.pool, subject.kind, subject.name);
    let urls = vec![projects::url(path, subject.project)];
    let resources = [("storage_volumes".to_owned(), urls)].into();
    NewOperation { resources, ..super::task(description, subject.project) }
}
