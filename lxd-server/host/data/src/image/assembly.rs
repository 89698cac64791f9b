//! New images whose root file system is built in a temporary directory.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use shared_api::exports::Compression;
use shared_api::images::ImageMetadata;
use shared_api::instances::application::DEFAULTS_FILE;
use tempfile::TempDir;

use super::layout::{METADATA, ROOTFS};
use super::{Error, machine};
use crate::allowance::Allowance;
use crate::tar::Archive;

/// The files of an application's image, in a directory that only root can enter.
pub struct Assembly(TempDir);

impl Assembly {
    /// Creates an empty root among the unfinished files, beside the file of the new image.
    pub fn beside(file: &Path) -> Result<Self, Error> {
        let assembly = Self(machine::temporary_directory(file)?);
        let root = assembly.root();

        let created = fs::create_dir(&root).and_then(|()| normalize(&root, 0o755));
        created.map(|()| assembly).map_err(Error::file("create", &root))
    }

    /// Returns the directory of the root file system.
    pub fn root(&self) -> PathBuf {
        self.0.path().join(ROOTFS)
    }

    /// Returns the path for a temporary file, which is not packed.
    pub fn scratch(&self, number: usize) -> PathBuf {
        self.0.path().join(number.to_string())
    }

    /// Writes `metadata.yaml`, and the configuration of the OCI image.
    pub fn describe(&self, metadata: &ImageMetadata, defaults: &[u8]) -> Result<(), Error> {
        let text = serde_yaml::to_string(metadata).map_err(Error::InvalidMetadata)?;
        for (name, data) in [(METADATA, text.as_bytes()), (DEFAULTS_FILE, defaults)] {
            let path = self.0.path().join(name);
            let written = fs::write(&path, data).and_then(|()| normalize(&path, 0o644));
            written.map_err(Error::file("write", &path))?;
        }
        Ok(())
    }

    /// Writes an uncompressed unified image, whose bytes only depend on its files.
    pub async fn pack(&self, file: &Path, allowance: &Allowance) -> Result<(), Error> {
        let mut archive = Archive::new().reproducible();
        for name in [METADATA, DEFAULTS_FILE, ROOTFS] {
            archive = archive.add(&self.0.path().join(name), name);
        }

        archive.write(file, &Compression::NONE, allowance).await
    }

    /// Deletes the directory without blocking other tasks. The next daemon deletes what is left.
    pub async fn remove(self) {
        let _ = tokio::task::spawn_blocking(move || drop(self)).await;
    }
}

/// Gives a file a mode and a time that are the same on all hosts.
fn normalize(path: &Path, mode: u32) -> std::io::Result<()> {
    let file = File::open(path)?;
    file.set_permissions(Permissions::from_mode(mode))?;
    file.set_modified(UNIX_EPOCH)
}
