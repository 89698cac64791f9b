//! Unpacks images into the volumes that instances are created from, and disks into the volumes of machines.

use std::path::Path;

use base::id::TemporaryId;

use super::{Claim, Quota, block, close, flush_and_rename, image_path, quota, unfinished};
use crate::image::{self, Disk, Room, Unpacker};
use crate::storage::{Error, Pool, blocking, driver, ext4};

/// Unpacks an image into the pool, unless that was already done. `quota` is that of the instance that needs it.
pub async fn unpack_image(
    pool: &Pool,
    image: &image::Files,
    fingerprint: &str,
    quota: Quota,
    id: TemporaryId,
) -> Result<(), Error> {
    let target = image_path(pool, fingerprint);
    if target.exists() {
        return Ok(());
    }

    let unpacker = Unpacker::open(image, &[quota.for_snapshot(pool)]).await?;
    if let Err(error) = create(pool, unpacker, &target, quota, id).await {
        // Another instance may have needed the same image at the same time.
        return if target.exists() { Ok(()) } else { Err(error) };
    }

    // A read-only volume could not be moved.
    driver::of(pool)?.protect_volume(&target, true).await
}

/// Creates the claimed volume of a machine with the data of a disk file.
pub async fn unpack_disk(
    pool: &Pool,
    claim: &Claim,
    disk: &Disk,
    quota: Quota,
    id: TemporaryId,
) -> Result<(), Error> {
    let target = claim.prepare(pool, None)?;
    create(pool, Unpacker::Disk(disk), &target, quota, id).await
}

/// Fills a new volume, and moves it to `target` once its data is on disk.
async fn create(
    pool: &Pool,
    unpacker: Unpacker<'_>,
    target: &Path,
    quota: Quota,
    id: TemporaryId,
) -> Result<(), Error> {
    // Even the holes of a disk count towards the limit of a project.
    Room::take(&mut [quota.for_snapshot(pool)], 0, unpacker.disk_bytes().unwrap_or(0))?;

    let size = unpacker.disk_bytes().map(block::capacity);
    let pool = &pool.clone().with_volume_size(size.filter(|size| *size > ext4::volume_bytes(pool)));
    let driver = driver::of(pool)?;
    let new = unfinished(pool, &id);
    driver.delete_volume(&new).await?;
    driver.create_volume(&new).await?;

    let unpacked = async {
        unpacker.unpack(&new, &[quota.for_volume(pool), quota::of_pool(pool).await?]).await?;
        let unpacked = new.clone();
        blocking(move || close(&unpacked)).await?;
        flush_and_rename(&driver, &new, target).await
    };

    let unpacked = Box::pin(unpacked).await;
    if unpacked.is_err() {
        driver.delete_volume(&new).await?;
    }
    unpacked
}
