//! New images that contain the files of an instance.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use shared_api::disks::{IMAGE_FILE, SECTOR_BYTES};
use shared_api::exports::Compression;
use shared_api::images::ImageMetadata;
use shared_api::instances::application::DEFAULTS_FILE;

use super::layout::{METADATA, ROOTFS, TEMPLATES, has_disk};
use super::{Error, disk, machine};
use crate::allowance::Allowance;
use crate::storage::volumes::block;
use crate::tar::Archive;
use base::limits;

/// Reads the metadata of an instance, which is that of its image. A machine may have none.
pub fn metadata(volume: &Path) -> Result<ImageMetadata, Error> {
    let path = volume.join(METADATA);
    if has_disk(volume) && !path.exists() {
        return Ok(ImageMetadata::default());
    }

    if path.metadata().is_ok_and(|file| file.len() > limits::INDEX_BYTES_MAX) {
        let limit = "the limit for metadata.yaml";
        return Err(Error::TooLarge { limit, bytes: limits::INDEX_BYTES_MAX });
    }

    let text = fs::read_to_string(&path).map_err(Error::file("read", &path))?;
    shared_api::yaml::from_str(&text).map_err(Error::InvalidMetadata)
}

/// Writes a unified image with the files of an instance and this metadata.
pub async fn pack(
    volume: &Path,
    metadata: &ImageMetadata,
    compression: &Compression,
    file: &Path,
    allowance: &Allowance,
) -> Result<(), Error> {
    let temporary = machine::temporary_directory(file)?;
    let described = temporary.path().join(METADATA);
    let text = serde_yaml::to_string(metadata).map_err(Error::InvalidMetadata)?;
    fs::write(&described, text).map_err(Error::file("write", &described))?;

    let mut archive = Archive::new().add(&described, METADATA);
    if has_disk(volume) {
        let raw = volume.join(block::FILE);
        let sectors = raw.metadata().map_err(Error::file("read", &raw))?.blocks();
        allowance.require_free(temporary.path(), sectors * SECTOR_BYTES)?;

        let converted = temporary.path().join(IMAGE_FILE);
        disk::write_qcow2(&raw, &converted).await?;
        archive = archive.add(&converted, IMAGE_FILE);
    }
    for name in [DEFAULTS_FILE, ROOTFS, TEMPLATES] {
        if volume.join(name).exists() {
            archive = archive.add(&volume.join(name), name);
        }
    }

    archive.write(file, compression, allowance).await
}
