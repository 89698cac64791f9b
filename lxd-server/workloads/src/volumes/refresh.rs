//! Bringing a copy of a volume up to date: `lxc storage volume copy --refresh`.

use super::copy::{find_source, gone};
use super::data::{block_size, pool_for, quota, restore_size};
use super::snapshots::announce_deletion;
use super::users::{require_stopped_users, require_unused};
use super::{NamedVolume, reload_named, task};
use crate::data::original::Original;
use crate::data::replacement::{Replacement, Supplier, compare, without_data};
use crate::data::transfer::Purpose;
use base::id::VolumeId;
use futures::future::BoxFuture;
use lxd_member::access::{Action, Caller, authorize};
use lxd_member::context::Context;
use lxd_member::db::tables::snapshots::{self, SavedVolume};
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Result};
use lxd_resources::model::delete_protection;
use lxd_resources::model::locks::volume_lock;
use shared_api::migration;
use shared_api::operations::Operation;
use shared_api::volumes::VolumeSource;

/// Returns the copy on this member that a request refreshes. A missing copy has to be created.
pub(super) async fn find(
    ctx: &Context,
    subject: NamedVolume<'_>,
    source: &VolumeSource,
) -> Result<Option<Volume>> {
    if !source.refresh || !["copy", migration::KIND].contains(&source.kind.as_str()) {
        return Ok(None);
    }
    let found = ctx.db.read(|tx| subject.find_all(tx)).await?;
    let node = ctx.node.id();
    let copy = found.into_iter().find(|volume| volume.node == node);
    if let Some(copy) = &copy {
        authorize(subject.who, Action::Edit, &super::object(copy))?;
    }
    Ok(copy)
}

/// Replaces the files of a volume of this member by those of the original. It gets the snapshots that it lacks, and loses
/// those that the original does not have.
pub(super) async fn refresh(
    ctx: &Context,
    subject: NamedVolume<'_>,
    copy: Volume,
    source: VolumeSource,
) -> Result<Operation> {
    let (found, snapshot) = find_source(ctx, subject, &source).await?;
    if snapshot.is_some() {
        return Err(Error::invalid("Only volumes can be refreshed, not snapshots"));
    }
    check(&found, &copy)?;
    let task = task("Copying storage volume", subject.project);
    let who = subject.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |progress| async move {
        let original = async {
            let purpose = Purpose::Copy { live: false };
            let original = Original::read(&ctx, found.id, copy.id, purpose, &progress).await?;
            original.map(Box::new).map(Supplier::Member).ok_or_else(gone)
        };
        replace(&ctx, &who, &copy, !source.volume_only, Some(found.id), Box::pin(original)).await
    })
}

/// Checks that a copy can receive the files of a volume.
pub(super) fn check(original: &Volume, copy: &Volume) -> Result<()> {
    if original.id == copy.id {
        return Err(Error::invalid("The storage volume is its own copy"));
    }
    if original.content_type() != copy.content_type() {
        return Err(Error::invalid("The storage volume and its copy have different content types"));
    }
    if block_size(original) > block_size(copy) {
        return Err(Error::invalid("The copy is smaller than the block volume; increase its size"));
    }
    Ok(())
}

/// Refreshes a copy. Unless `has_snapshots` is set, it keeps its snapshots. `original` is read when the copy and the volume
/// `locked` are locked.
pub(super) async fn replace(
    ctx: &Context,
    who: &Caller,
    named: &Volume,
    has_snapshots: bool,
    locked: Option<VolumeId>,
    original: BoxFuture<'_, Result<Supplier<SavedVolume>>>,
) -> Result<()> {
    let id = named.id;
    let objects = [volume_lock(id), volume_lock(locked.unwrap_or(id))];
    let replaced = ctx.jobs.run(ctx, "Refreshing storage volume", objects, async |job| {
        let copy = reload_named(ctx, named).await?;
        require_stopped_users(ctx, id, "refresh").await?;
        // The copies on other members would keep the former contents.
        if copy.is_iso {
            ctx.db.read(|tx| require_unused(tx, id)).await?;
        }
        ctx.db.read(|tx| delete_protection::check_volume(tx, id)).await?;
        let mut original = original.await?;
        let present = ctx.db.read(|tx| snapshots::of_volume(tx, id)).await?;
        let pool = pool_for(ctx, &copy).await?;
        let volume = copy.on_host();
        let mut outdated = compare(original.snapshots(), &present);
        if !has_snapshots {
            original.snapshots().clear();
            outdated = without_data(&pool, &volume, &present);
        } else if !outdated.is_empty() {
            authorize(who, Action::ManageSnapshots, &super::object(&copy))?;
        }
        let new =
            Replacement::new(id, &pool, &volume, quota(&copy), original.snapshots(), &outdated)?;
        new.receive(ctx, job, &pool, &original).await?;
        new.activate(job, &pool).await?;
        for old in outdated {
            announce_deletion(ctx, who, &copy, &old.name);
        }
        restore_size(ctx, &copy).await
    });
    replaced.await
}
