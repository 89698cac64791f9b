//! Container backups of Proxmox VE: tarballs of the root directory that begin with the configuration.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use shared_api::images::ImageMetadata;

use super::write_yaml;
use crate::image::{Error, NOT_INSTALLED};
use crate::tar::{self, Reader, Room, Source};
use base::{clock, limits};

const CONFIG: &str = "./etc/vzdump/pct.conf";

/// Returns the configuration in a backup of Proxmox, or `None` for any other file, which may also be damaged.
pub async fn read_config(file: Source) -> Result<Option<String>, Error> {
    let text = match Reader::open(file).await {
        Ok(reader) if is_backup(&reader) => reader.find(&[CONFIG]).await?.unwrap_or_default(),
        Err(Error::Program(failed)) if failed.code() == Some(NOT_INSTALLED) => {
            return Err(Error::NoDecompressor(failed));
        }
        _ => return Ok(None),
    };

    let room = Room::new("the limit for pct.conf", limits::PROXMOX_CONFIG_BYTES_MAX);
    Room::take(&mut [room], 0, text.len() as u64)?;
    Ok(Some(text))
}

/// Returns whether a tarball that was just opened is a backup of Proxmox.
pub(super) fn is_backup(reader: &Reader) -> bool {
    reader.name() == Some(CONFIG.as_bytes())
}

/// Extracts a backup into the empty volume of an instance.
pub(super) async fn extract(
    reader: &mut Reader,
    volume: &Path,
    rooms: &mut [Room],
) -> Result<(), Error> {
    let root = volume.join("rootfs");
    fs::create_dir(&root).map_err(Error::file("create", &root))?;
    // The configuration cannot be skipped, because backups in the mode `suspend` repeat it as a hard link.
    reader.extract(tar::extract(&root), |_| true, rooms).await?;
    hide_config(&root)?;

    let metadata =
        ImageMetadata { creation_date: clock::now().as_second(), ..ImageMetadata::default() };
    write_yaml(&volume.join("metadata.yaml"), &metadata)
}

/// Lets only root read the configuration, whose description can contain passwords.
fn hide_config(root: &Path) -> Result<(), Error> {
    let directory = root.join("etc/vzdump");
    // A link could lead to a directory of the host.
    let is_directory = |path: &Path| fs::symlink_metadata(path).is_ok_and(|found| found.is_dir());
    if !is_directory(&root.join("etc")) || !is_directory(&directory) {
        return Err(Error::InvalidPart("etc/vzdump".into()));
    }

    let changed = fs::set_permissions(&directory, Permissions::from_mode(0o700));
    changed.map_err(Error::file("protect", &directory))
}
