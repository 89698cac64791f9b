//! The attached volumes that go to another cluster together with their instance.

use super::create::Draft;
use super::exports::attached::exported_devices;
use crate::data::link::Link;
use crate::data::migration::{Offer, OfferedVolume};
use crate::volumes::exclusive::{Disk, disks_of};
use crate::volumes::{self, OfferedRefresh, devices_of, export_index};
use base::id::InstanceId;
use lxd_member::access::{Action, Caller, authorize};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Locked;
use lxd_resources::model::expand;
use lxd_resources::model::locks::volume_lock;
use lxd_resources::model::placement::Together;
use shared_api::config::disk_source;
use shared_api::instances::ROOT_ONLY;

/// Returns the volumes that only this instance uses.
pub(super) async fn own(ctx: &Context, id: InstanceId) -> Result<Vec<Disk>> {
    let read = ctx.db.read(|tx| {
        let instance = expand::by_id(tx, id)?;
        disks_of(tx, &instance, &Together::alone(id))
    });

    let mut disks = read.await?;
    disks.retain(|disk| disk.is_part_of(id));
    Ok(disks)
}

/// Locks the volumes of a locked instance, and adds them to its offer.
pub(super) async fn offer(
    ctx: &Context,
    who: &Caller,
    link: &Link,
    disks: &[Disk],
    offer: &mut Offer,
) -> Result<Locked> {
    let locks = Vec::from_iter(disks.iter().map(|disk| volume_lock(disk.volume.id)));
    let locked = link.unless_closed(ctx.jobs.lock(locks)).await?;

    for disk in disks {
        disk.authorize(who, Action::ManageBackups)?;
        offer.index.attached.push(export_index(ctx, &disk.volume, offer.has_snapshots).await?);
    }
    Ok(locked)
}

/// Pairs the offered volumes with those that the same disks of the existing copy `draft` attach.
///
/// # Errors
/// The request attaches an offered volume of which the copy has no counterpart.
pub(super) async fn plan_refresh(
    ctx: &Context,
    link: &Link,
    draft: &Draft,
    offer: &Offer,
) -> Result<Vec<OfferedRefresh>> {
    let present = own(ctx, draft.id).await?;
    let copy = ctx.db.read_local(|tx| expand::by_id(tx, draft.id)).await?.row;

    // Clients give the copy these devices afterwards.
    let mut devices = draft.request.instance.devices.clone();
    disk_source::keep_copied(&copy.name, &copy.devices, &mut devices);
    let stays = |disk: &str, volume: &str| {
        devices.get(disk).is_none_or(|new| disk_source::volume(new) == Some(volume))
    };

    let mut all = Vec::new();
    for (position, index) in offer.index.attached.iter().enumerate() {
        let names = devices_of(&exported_devices(&offer.index), &index.pool, &index.name);
        let is_kept =
            |disk: &&Disk| names.contains(&disk.name) && stays(&disk.name, &disk.volume.name);

        if let Some(Disk { volume, .. }) = present.iter().find(is_kept) {
            authorize(&draft.who, Action::Edit, &volumes::object(volume))?;
            let offered = OfferedVolume::of(link).attached(position);
            all.push(OfferedRefresh::plan(ctx, offer, index, offered, volume.clone()).await?);
        } else if names.iter().any(|disk| stays(disk, &index.name)) {
            return Err(Error::conflict(format_args!(
                "The copy has no counterpart of the storage volume \"{}\"; delete it and copy the instance again, or \
                 leave out the volumes with --disk-volumes {ROOT_ONLY}",
                index.name
            )));
        }
    }
    Ok(all)
}
