//! Changing, renaming and deleting volumes.

use super::create::{check, check_size};
use super::data::{RenameVolume, VolumeData, change_size};
use super::list::show;
use super::users::require_unused;
use super::{NamedVolume, RENAMED, check_values, pool, reload, reload_named, snapshots, type_name};
use crate::data::claims;
use base::failpoint::reached;
use base::id::VolumeId;
use host::storage::volumes::{Claim, Volume as HostVolume};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::failovers;
use lxd_member::db::tables::instances::State;
use lxd_member::db::tables::volumes::{self as table, Kind, Volume};
use lxd_member::error::{self, Error, Result};
use lxd_member::events::old_name;
use lxd_member::operations::Metadata;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::locks::{name_lock, volume_lock};
use lxd_resources::model::names::{check_new_name, located};
use lxd_resources::model::{links, protect};
use lxd_resources::pools::require_data;
use serde::Deserialize;
use shared_api::config::{self, Map, usable};
use shared_api::name::VolumeName;
use shared_api::paths;
use shared_api::volumes::{self, VolumePut};

/// A change of a part of a volume. Missing fields stay as they are, and an empty value removes a key.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Patch {
    #[serde(deserialize_with = "config::lenient")]
    config: Map,
    description: Option<String>,
    restore: String,
}

/// Changes a volume of this member, or restores one of its snapshots. `unchanged` fails if the client has seen another
/// version. Returns the id of a block volume with a new size, which its guest does not know yet.
pub(crate) async fn update(
    ctx: &Context,
    subject: NamedVolume<'_>,
    unchanged: impl Fn(&volumes::Volume) -> Result<()> + Sync,
    edit: Edit<VolumePut, Patch>,
) -> Result<Option<VolumeId>> {
    let (Edit::Replace(VolumePut { restore, .. }) | Edit::Patch(Patch { restore, .. })) = &edit;
    if !restore.is_empty() {
        return snapshots::restore(ctx, subject, restore).await.map(|()| None);
    }

    if let Some(ended) = ctx.db.finished_result() {
        return ended.map(|()| None);
    }
    let node = ctx.node.id();
    let Volume { id, kind, config: former, .. } = ctx.db.read(|tx| subject.find(tx, node)).await?;
    let changed = ctx.jobs.run(ctx, "Changing storage volume", [volume_lock(id)], async |job| {
        let present = super::load(ctx, id).await?;
        unchanged(&show(present.clone(), Vec::new()))?;
        let VolumePut { mut config, description, .. } = edit.apply(present.clone(), merge);
        config.retain(|_, value| !value.is_empty());
        let new = Volume { config, description, ..present.clone() };
        if kind == Kind::Custom {
            check(&new)?;
            check_values(ctx, subject, &usable::changed(&present.config, &new.config)).await?;
            let kept = ctx.db.read_local(|tx| {
                protect::require_kept(tx, subject.who, &new.project, &present.config, &new.config)
            });
            kept.await?;
        } else {
            check_root(&new.config)?;
        }
        if new.config.get("size") != present.config.get("size") {
            change_size(ctx, job, &new).await?;
        }
        reached("volume: resized");
        let store = ctx.db.finish_request(Ok(()), |tx| {
            table::update(tx, id, &new.description, &new.config)?;
            let checked = if kind == Kind::Custom { check_size(tx, &new) } else { Ok(()) };
            checked.map_err(|error| error.prefix("Failed checking if volume update allowed"))
        });
        store.await?;
        Ok(new)
    });
    let new = changed.await?;
    publish(ctx, subject, "storage-volume-updated", &new, None);
    Ok((new.is_block && new.config.get("size") != former.get("size")).then_some(id))
}

fn merge(mut present: Volume, patch: Patch) -> VolumePut {
    present.config.extend(patch.config);
    let description = patch.description.unwrap_or(present.description);
    VolumePut { config: present.config, description, restore: patch.restore }
}

/// Checks the keys of an instance's volume. All keys with an effect belong to the instance and its root disk.
fn check_root(config: &Map) -> Result<()> {
    match config.keys().find(|key| !key.starts_with("user.")) {
        None => usable::check_keys(config).map_err(Error::invalid),
        Some(key) => Err(Error::invalid(format_args!(
            "The volumes of instances only have \"user.*\" keys; set \"{key}\" on the instance or its root disk"
        ))),
    }
}

/// Renames a volume of this member that has no users.
pub async fn rename_volume(ctx: &Context, subject: NamedVolume<'_>, new: &str) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let row = subject.custom(ctx, RENAMED).await?;
    let _: VolumeName = new.parse().map_err(Error::invalid)?;
    check_new_name(row.id, new)?;
    let taken = ctx.db.read(|tx| table::by_name(tx, Kind::Custom, &row.pool, &row.project, new));
    if taken.await?.iter().any(|volume| volume.node == row.node) {
        return Err(Error::conflict("Volume by that name already exists"));
    }
    rename(ctx, &row, new).await?;
    ctx.db.finish_request(Ok(()), |_| Ok(())).await?;
    let old = old_name(&row.name);
    let renamed = Volume { name: new.to_owned(), ..row };
    publish(ctx, subject, "storage-volume-renamed", &renamed, Some(old));
    Ok(())
}

/// Renames a volume of this member.
pub(super) async fn rename(ctx: &Context, row: &Volume, new: &str) -> Result<()> {
    let id = row.id;
    let names = [&row.name, new].map(|name| name_lock(&HostVolume::custom(&row.project, name)));
    let objects = names.into_iter().chain([volume_lock(id)]);
    let renamed = ctx.jobs.run(ctx, "Renaming storage volume", objects, async |job| {
        let old = reload(ctx, id).await?.name;
        if old != row.name {
            return Err(Error::conflict("The storage volume was renamed in the meantime"));
        }
        if !row.is_shared {
            let pool = pool(ctx, &row.pool).await?;
            let new = HostVolume::custom(&row.project, new);
            Claim::volume(&pool, &new).map_err(claims::error)?;
        }
        job.must_finish(RenameVolume { id, old, new: new.to_owned() }).await
    });
    renamed.await
}

/// Deletes a volume of this member that has no users.
pub async fn delete(ctx: &Context, subject: NamedVolume<'_>) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let text = "Storage volumes of type \"container\" cannot be deleted with the storage API";
    let row = subject.custom(ctx, text).await?;
    let id = row.id;
    let deleted = ctx.jobs.run(ctx, "Deleting storage volume", [volume_lock(id)], async |job| {
        reload_named(ctx, &row).await?;
        // A volume without data is deleted so that `lxd recover` can adopt the copy of a former owner.
        let found = pool(ctx, &row.pool).await;
        let has_data =
            found.is_ok_and(|pool| require_data(&pool, &row.on_host(), &row.name).is_ok());

        job.undo(&VolumeData(id)).await?;
        let hide = ctx.db.write_idempotent(|tx| {
            require_unused(tx, id)?;
            if has_data {
                failovers::note_deletion(tx, id)?;
            }
            links::volumes::retire(tx, &row)?;
            table::set_state(tx, id, State::Deleting)
        });
        hide.await?;
        reached("volume: hidden");
        job.must_finish(VolumeData(id)).await
    });
    deleted.await?;
    ctx.db.finish_request(Ok(()), |_| Ok(())).await?;
    publish(ctx, subject, "storage-volume-deleted", &row, None);
    Ok(())
}

/// Deletes a volume that a failed job has created on this member, unless it has users.
pub async fn discard(ctx: &Context, id: VolumeId) -> Result<()> {
    let row = ctx.db.read(|tx| table::by_id(tx, id)).await?;
    let Some(row) = row.filter(|row| row.node == ctx.node.id()) else { return Ok(()) };

    let Volume { project, pool, name, .. } = &row;
    let subject = NamedVolume { who: &Caller::Daemon, project, pool, kind: volumes::CUSTOM, name };
    match Box::pin(delete(ctx, subject)).await {
        Err(error) if matches!(error.kind, error::Kind::Invalid | error::Kind::NotFound) => Ok(()),
        deleted => deleted,
    }
}

/// Publishes an event about a volume.
pub(super) fn publish(
    ctx: &Context,
    subject: NamedVolume<'_>,
    event: &str,
    row: &Volume,
    context: Option<Metadata>,
) {
    let path = paths::storage_volume(&row.pool, type_name(row), &row.name);
    let source = located(path, &row.project, &row.member);
    ctx.events.lifecycle_in(&row.project, event, source, subject.who, context);
}
