//! The files at the top of an unpacked image, or of the volume of an instance.

use std::ffi::OsString;
use std::fs;
use std::path::Path;

use shared_api::instances::application::DEFAULTS_FILE;

use super::Error;
use crate::storage::volumes::block;

pub(super) const METADATA: &str = "metadata.yaml";
pub(super) const TEMPLATES: &str = "templates";
pub(super) const ROOTFS: &str = "rootfs";
/// The addresses of a machine's devices.
pub const DEVICE_LAYOUT: &str = "layout.json";
/// The file with the exit code of an application that has ended without a request.
pub const EXIT_CODE: &str = "oci-exit-code";
/// The file that lists the `Volumes` of an application's earlier images.
pub const FORMER_VOLUMES: &str = "oci-volumes.json";
const NVRAM: &str = "qemu.nvram";
/// The beginning of the names of directories with the state of a TPM.
const TPM: &str = "tpm.";

/// Rejects volumes that lack a part of a container and have no disk of a machine, or that fail [`check_types`].
pub fn check(volume: &Path) -> Result<(), Error> {
    if has_disk(volume) { check_types(volume) } else { check_container(volume) }
}

/// Rejects links in places where the daemon reads or writes files later, and volumes with the roots of both types.
pub fn check_types(volume: &Path) -> Result<(), Error> {
    for name in names(volume)? {
        let path = volume.join(&name);
        let text = name.to_string_lossy();
        let is_flat = text == TEMPLATES || text.starts_with(TPM);
        let is_valid = match &*text {
            DEFAULTS_FILE | DEVICE_LAYOUT | METADATA | NVRAM => is_file(&path),
            block::FILE => has_disk(volume),
            ROOTFS => is_directory(&path),
            _ => !is_flat || is_directory(&path),
        };
        if !is_valid {
            return Err(Error::InvalidPart(name.into()));
        }

        if is_flat && let Some(file) = names(&path)?.iter().find(|file| !is_file(&path.join(file)))
        {
            return Err(Error::InvalidPart(Path::new(&name).join(file)));
        }
    }
    Ok(())
}

/// Returns whether a volume has the root file system of a container. Containers without an image have none.
pub fn has_root(volume: &Path) -> bool {
    require(volume, ROOTFS).is_ok()
}

/// Rejects the directory of a container that has no root file system, but a disk or a tree of files in another place.
pub(crate) fn check_data_in_root(volume: &Path) -> Result<(), Error> {
    let is_data = |name: &OsString| match &*name.to_string_lossy() {
        TEMPLATES | "lost+found" => false,
        text => text == block::FILE || is_directory(&volume.join(name)),
    };
    if names(volume)?.iter().any(is_data) { require(volume, ROOTFS) } else { Ok(()) }
}

/// Returns whether a volume is that of a virtual machine.
pub(super) fn has_disk(volume: &Path) -> bool {
    is_file(&volume.join(block::FILE)) && !has_root(volume)
}

/// Like [`check`], but only accepts a container.
pub(super) fn check_container(volume: &Path) -> Result<(), Error> {
    require(volume, ROOTFS)?;
    require(volume, METADATA)?;
    check_types(volume)
}

/// Checks the extracted tarball of a machine's image, which must not contain the files of an instance.
pub(super) fn check_machine_tarball(contents: &Path) -> Result<(), Error> {
    for name in names(contents)? {
        let text = name.to_string_lossy();
        if [ROOTFS, block::FILE, NVRAM].contains(&&*text) || text.starts_with(TPM) {
            return Err(Error::ReservedPart(name.into()));
        }
    }

    require(contents, METADATA)?;
    check_types(contents)
}

/// Returns the names in a directory.
pub(super) fn names(directory: &Path) -> Result<Vec<OsString>, Error> {
    fs::read_dir(directory)
        .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect())
        .map_err(Error::file("read", directory))
}

/// Returns whether a path is a regular file, and not a link to one.
pub(super) fn is_file(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| found.is_file())
}

fn is_directory(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| found.is_dir())
}

fn require(volume: &Path, name: &str) -> Result<(), Error> {
    fs::symlink_metadata(volume.join(name)).map(drop).map_err(|_| Error::InvalidPart(name.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_of_machines_have_no_links_and_no_root_directory() {
        let folder = tempfile::tempdir().unwrap();
        let volume = folder.path();
        fs::create_dir(volume.join("tpm.a")).unwrap();
        fs::write(volume.join("tpm.a/state"), "").unwrap();
        fs::write(volume.join(block::FILE), "").unwrap();
        check(volume).unwrap();

        for name in [NVRAM, METADATA, DEFAULTS_FILE, "tpm.b", "tpm.a/link"] {
            std::os::unix::fs::symlink(volume.join(block::FILE), volume.join(name)).unwrap();
            assert!(check(volume).unwrap_err().to_string().contains(name), "{name}");
            fs::remove_file(volume.join(name)).unwrap();
        }

        fs::create_dir(volume.join(ROOTFS)).unwrap();
        assert!(matches!(check_types(volume), Err(Error::InvalidPart(_))));
    }
}
