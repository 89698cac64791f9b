//! Custom volumes that receive the files of an off-site backup.

use super::create::{Draft, Origin, announce, build};
use super::data::{block_size, pool_for, quota};
use super::exports::forget_storage;
use super::{NamedVolume, refresh, reload_named};
use crate::data::download::Download;
use crate::data::foreign::Foreign;
use crate::data::replacement::{Replaced, Replacement, Supplier};
use base::id::{InstanceId, VolumeId};
use futures::FutureExt;
use lxd_member::access::{Action, Caller, authorize};
use lxd_member::context::Context;
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Job;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::placement::Together;
use lxd_resources::model::volume_users::users_of;
use shared_api::volumes::{self, ISO, is_disk};

/// Returns a volume as a backup describes it.
pub fn describe(volume: &Volume) -> volumes::Volume {
    super::list::show(volume.clone(), Vec::new())
}

/// Creates a volume on this member with the settings in a backup.
pub async fn create(
    ctx: &Context,
    subject: NamedVolume<'_>,
    id: VolumeId,
    saved: &volumes::Volume,
    files: Download,
) -> Result<()> {
    let mut config = saved.config.clone();
    let description = saved.description.clone();
    forget_storage(&mut config);
    let draft = Draft::new(ctx, subject, config, description, &saved.content_type).await?;
    let draft = Draft { id, ..draft };
    let data = Foreign::Download(Box::new(files));
    let origin = Origin::Backup { data, parts: Vec::new(), snapshots: Vec::new(), original: None };
    Box::pin(build(ctx, &draft, &origin)).await?;
    announce(ctx, subject.who, &draft, &ctx.events.location());
    Ok(())
}

/// Replaces the files of a volume of this member whose users are stopped. It keeps its settings and snapshots.
pub async fn replace(
    ctx: &Context,
    who: &Caller,
    present: &Volume,
    saved: &volumes::Volume,
    files: Download,
) -> Result<()> {
    authorize(who, Action::Edit, &super::object(present))?;
    check_fit(present, saved)?;

    let project = present.project.clone();
    let supplier = Supplier::Backup { files: Box::new(files), project, snapshots: Vec::new() };
    Box::pin(refresh::replace(ctx, who, present, false, None, async { Ok(supplier) }.boxed())).await
}

/// Checks that a volume can receive the files of a saved one.
pub fn check_fit(present: &Volume, saved: &volumes::Volume) -> Result<()> {
    let config = saved.config.clone();
    let is_block = is_disk(&saved.content_type);
    let is_iso = saved.content_type == ISO;
    let original = Volume { config, is_block, is_iso, ..present.clone() };
    if original.content_type() != present.content_type() {
        return Err(Error::invalid(
            "The storage volume and its backup have different content types",
        ));
    }
    if block_size(&original) > block_size(present) {
        return Err(Error::invalid(
            "The block volume is smaller than its backup; increase its size",
        ));
    }
    Ok(())
}

/// Downloads the new files of a volume that a job has locked.
pub(crate) async fn download(
    ctx: &Context,
    job: &mut Job,
    named: &Volume,
    files: &Download,
) -> Result<Replacement> {
    let volume = reload_named(ctx, named).await?;
    let pool = pool_for(ctx, &volume).await?;
    let target = Replaced {
        id: volume.id,
        project: &volume.project,
        pool: &pool,
        volume: &volume.on_host(),
        size: quota(&volume),
    };
    Replacement::download(ctx, job, target, files).await
}

/// Returns an error if another instance has begun to use a volume, unless that is a stopped one of the same group.
pub(crate) async fn require_only_user(
    ctx: &Context,
    volume: &Volume,
    instance: InstanceId,
) -> Result<()> {
    let read = ctx.db.read(|tx| Ok((Together::by_id(tx, instance)?, users_of(tx, volume.id)?)));
    let (group, users) = read.await?;

    let mut others = users.iter().filter_map(|user| user.instance).filter(|id| *id != instance);
    if group.carrier(&users).is_none() || others.any(|id| ctx.runtime().is_running(id)) {
        let name = &volume.name;
        return Err(Error::conflict(format_args!("Other instances use the volume \"{name}\"")));
    }
    Ok(())
}
