//! The directories and disks of virtual machines in backups.

use std::fs;
use std::path::Path;

use super::{DISK_SUFFIX, Parts, find_directory, move_up};
use crate::image::{DEVICE_LAYOUT, Error};
use crate::storage::volumes::block;
use crate::tar::{self, Room};

const NVRAM: &str = "qemu.nvram";

impl Parts {
    /// Makes the disk that follows an extracted directory the present part.
    pub(crate) fn begin_disk(&mut self) -> Result<(), Error> {
        self.current.push_str(DISK_SUFFIX);
        if self.reader.name() != Some(self.current.as_bytes()) {
            return Err(Error::MisplacedDisk(self.current.clone()));
        }
        Ok(())
    }

    /// Returns the length of the present disk if its holes are stored as zeros, as LXD stores them.
    pub(crate) fn dense_length(&self) -> Option<u64> {
        self.reader.dense_length()
    }

    /// Extracts the present disk into a volume without reading its holes. The caller checks its type and length.
    pub(crate) async fn extract_sparse(
        &mut self,
        volume: &Path,
        rooms: &mut [Room],
    ) -> Result<(), Error> {
        // Tar gets an empty directory, because it would follow the links that an earlier run has created.
        let empty = volume.join("disk");
        fs::create_dir(&empty).map_err(Error::file("create", &empty))?;

        let Self { reader, current, .. } = self;
        let is_wanted = |name: &[u8]| name == current.as_bytes();
        reader.extract(tar::extract(&empty), is_wanted, rooms).await?;

        let (folder, name) = current.rsplit_once('/').unwrap_or_default();
        let disk = find_directory(&empty, folder)?.join(name);
        fs::rename(&disk, volume.join(block::FILE)).map_err(Error::file("move", &disk))?;
        fs::remove_dir_all(&empty).map_err(Error::file("delete", &empty))
    }
}

/// Moves the files that a machine uses to its volume. LXD's directory also has its agent, keys and saved memory.
pub(super) fn keep_files(folder: &Path, volume: &Path) -> Result<(), Error> {
    move_up(folder, volume, |name| {
        matches!(name, DEVICE_LAYOUT | "metadata.yaml" | "templates") || name.starts_with("tpm.")
    })?;

    // LXD links to a file in the same directory. Only the last component counts, so no link leads elsewhere.
    let target = fs::read_link(folder.join(NVRAM)).unwrap_or_else(|_| NVRAM.into());
    let nvram = folder.join(target.file_name().unwrap_or_default());
    if fs::symlink_metadata(&nvram).is_ok_and(|found| found.is_file()) {
        fs::rename(&nvram, volume.join(NVRAM)).map_err(Error::file("move", &nvram))?;
    }
    Ok(())
}
