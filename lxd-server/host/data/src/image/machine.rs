//! Images of virtual machines.
//!
//! The tarball is extracted beside the image, because the size of the disk decides that of the new volume.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use base::limits;
use shared_api::disks::IMAGE_FILE;
use tempfile::TempDir;

use super::disk::Disk;
use super::layout::{self, METADATA, TEMPLATES};
use super::{Error, Files, NEW, Room, unpack};
use crate::storage::volumes::block;

/// A checked image of a virtual machine.
pub(crate) struct Machine {
    pub(super) disk: Disk,
    /// The directory with the contents of the tarball.
    contents: PathBuf,
    /// The parent of that directory, whose mode the tarball cannot change.
    _temporary: TempDir,
}

impl Machine {
    /// Extracts the tarball of an image, and checks its contents and the disk.
    pub(super) async fn open(image: &Files, rooms: &[Room]) -> Result<Self, Error> {
        let temporary = temporary_directory(&image.metadata)?;
        let contents = temporary.path().join("image");
        fs::create_dir(&contents).map_err(Error::file("create", &contents))?;

        let mut rooms = [rooms, &[Room::IMAGE, free_space(&contents)?]].concat();
        unpack::extract(&image.metadata, &contents, &mut rooms).await?;
        layout::check_machine_tarball(&contents)?;

        let disk = match &image.rootfs {
            Some(disk) => disk.clone(),
            None if layout::is_file(&contents.join(IMAGE_FILE)) => contents.join(IMAGE_FILE),
            None => return Err(Error::InvalidPart(IMAGE_FILE.into())),
        };
        Ok(Self { disk: Disk::open(&disk).await?, contents, _temporary: temporary })
    }

    /// Fills an empty directory with the raw disk, the metadata and the templates.
    pub(super) async fn unpack(&self, into: &Path, rooms: &[Room]) -> Result<(), Error> {
        let from = self.contents.clone();
        let to = into.to_owned();
        let copied = tokio::task::spawn_blocking(move || copy_metadata(&from, &to)).await;
        copied.expect("copying does not panic and is not cancelled")?;

        self.disk.write_raw(&into.join(block::FILE), rooms).await
    }
}

/// Creates a private directory among the unfinished files of the image store that contains `file`.
pub(super) fn temporary_directory(file: &Path) -> Result<TempDir, Error> {
    let folder = file.parent().unwrap_or(file);
    let new = if folder.ends_with(NEW) { folder.to_owned() } else { folder.join(NEW) };
    let private = Permissions::from_mode(0o700);

    fs::create_dir_all(&new)
        .and_then(|()| tempfile::Builder::new().permissions(private).tempdir_in(&new))
        .map_err(Error::file("create", &new))
}

fn free_space(directory: &Path) -> Result<Room, Error> {
    let found = rustix::fs::statvfs(directory).map_err(io::Error::from);
    let found = found.map_err(Error::file("measure", directory))?;

    let bytes = found.f_bavail * found.f_frsize / 100 * limits::UNPACKED_POOL_PERCENT_MAX;
    Ok(Room::new("the free space for images", bytes).with_files(limits::MACHINE_IMAGE_FILES_MAX))
}

/// Copies `metadata.yaml` and the templates, without their owners and modes.
fn copy_metadata(from: &Path, to: &Path) -> Result<(), Error> {
    let mut names = vec![PathBuf::from(METADATA)];
    if from.join(TEMPLATES).exists() {
        fs::create_dir(to.join(TEMPLATES)).map_err(Error::file("write", to))?;
        let templates = layout::names(&from.join(TEMPLATES))?;
        names.extend(templates.iter().map(|name| Path::new(TEMPLATES).join(name)));
    }

    let mut rooms = [Room::new("the limit for templates", limits::MACHINE_TEMPLATES_BYTES_MAX)];
    for name in names {
        let failed = || Error::file("copy", &name);
        let mut source = File::open(from.join(&name)).map_err(failed())?;
        Room::take(&mut rooms, 1, source.metadata().map_err(failed())?.len())?;

        let mut target = File::create_new(to.join(&name)).map_err(failed())?;
        io::copy(&mut source, &mut target).map_err(failed())?;
    }
    Ok(())
}
