//! New images that contain the files of an instance.

use std::fs;
use std::path::Path;

use shared_api::backups::Compression;
use shared_api::images::ImageMetadata;

use super::Error;
use crate::tar::Archive;

/// Reads the metadata of an instance, which is that of its image.
pub fn metadata(volume: &Path) -> Result<ImageMetadata, Error> {
    let path = volume.join("metadata.yaml");
    let text = fs::read_to_string(&path).map_err(Error::file("read", &path))?;
    shared_api::yaml::from_str(&text).map_err(Error::InvalidMetadata)
}

/// Writes a unified image with the files of an instance and this metadata.
pub async fn pack(
    volume: &Path,
    metadata: &ImageMetadata,
    compression: &Compression,
    file: &Path,
) -> Result<(), Error> {
    let described = file.with_extension("yaml");
    let text = serde_yaml::to_string(metadata).map_err(Error::InvalidMetadata)?;
    fs::write(&described, text).map_err(Error::file("write", &described))?;
    let mut archive = Archive::new().add(&described, "metadata.yaml");
    for name in ["rootfs", "templates"] {
        if volume.join(name).exists() {
            archive = archive.add(&volume.join(name), name);
        }
    }
    let written = archive.write(file, compression).await;
    let _ = fs::remove_file(&described);
    written
}
