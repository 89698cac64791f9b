//! Reads tarballs and squashfs files with GNU tar and unsquashfs.
//!
//! Images come from anyone who may create instances, but are unpacked as root. Both programs keep absolute paths, `..`
//! and links of an archive inside the target; the tests check that.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use shared_api::images::ImageMetadata;

use super::{Error, Files};
use crate::host::programs::{Failed, Program};
use crate::host::tar;
use crate::limits;

/// Offset and bytes by which compressed and plain tarballs are recognised, and the extensions of their names.
const TARBALLS: [(usize, &[u8], &str); 6] = [
    (0, b"\x1f\x8b", "tar.gz"),
    (0, b"BZh", "tar.bz2"),
    (0, b"\xfd7zXZ\0", "tar.xz"),
    (0, b"\x28\xb5\x2f\xfd", "tar.zst"),
    (0, b"\x5d\0\0", "tar.lzma"),
    (257, b"ustar", "tar"),
];

/// The format of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// A tarball, which may be compressed.
    Tar,
    Squashfs,
}

impl Format {
    /// Returns the format of a file, which its first bytes show.
    pub(super) fn of(path: &Path) -> Result<Self, Error> {
        let head = head(path)?;
        if head.starts_with(b"hsqs") {
            return Ok(Self::Squashfs);
        }
        tarball(&head).map(|_| Self::Tar).ok_or(Error::UnknownFormat)
    }
}

/// Returns the usual extension for the name of a tarball.
pub fn extension(path: &Path) -> Result<&'static str, Error> {
    tarball(&head(path)?).ok_or(Error::UnknownFormat)
}

fn head(path: &Path) -> Result<Vec<u8>, Error> {
    let mut head = Vec::new();
    let read = File::open(path).and_then(|file| file.take(512).read_to_end(&mut head));
    read.map_err(Error::file("read", path))?;
    Ok(head)
}

fn tarball(head: &[u8]) -> Option<&'static str> {
    let is_at =
        |offset: usize, magic| head.get(offset..).is_some_and(|rest| rest.starts_with(magic));
    let mut known = TARBALLS.iter();
    known.find(|(offset, magic, _)| is_at(*offset, magic)).map(|(.., extension)| *extension)
}

/// Reads `metadata.yaml` from the first file of an image.
pub(super) async fn read_metadata(tarball: &Path) -> Result<ImageMetadata, Error> {
    if Format::of(tarball)? != Format::Tar {
        return Err(Error::NoMetadata);
    }
    let text = match print(tarball, "metadata.yaml").await? {
        Some(text) => text,
        // `tar --create .` writes names in this way.
        None => print(tarball, "./metadata.yaml").await?.ok_or(Error::NoMetadata)?,
    };
    serde_yaml::from_str(&text).map_err(Error::InvalidMetadata)
}

/// Unpacks an image into an empty directory: `rootfs/`, `metadata.yaml` and `templates/`.
///
/// Keeps numeric owners, modes, extended attributes, capabilities, devices and links.
pub async fn unpack(image: &Files, into: &Path) -> Result<(), Error> {
    extract(&image.metadata, into).await?;
    let root = into.join("rootfs");
    if let Some(rootfs) = &image.rootfs {
        // Fails if the first archive contains it, maybe as a link to a directory of the host.
        fs::create_dir(&root).map_err(Error::file("create", &root))?;
        extract(rootfs, &root).await?;
    }
    check(into)
}

/// Rejects links in places where the daemon reads or writes files later.
pub fn check(image: &Path) -> Result<(), Error> {
    let is = |path: &Path, expected: fn(&fs::FileType) -> bool| {
        fs::symlink_metadata(path).is_ok_and(|found| expected(&found.file_type()))
    };
    let invalid =
        |path: &Path| Err(Error::InvalidPart(path.strip_prefix(image).unwrap_or(path).to_owned()));
    let [root, metadata, templates] =
        ["rootfs", "metadata.yaml", "templates"].map(|name| image.join(name));
    if !is(&root, fs::FileType::is_dir) {
        return invalid(&root);
    }
    if !is(&metadata, fs::FileType::is_file) {
        return invalid(&metadata);
    }
    if fs::symlink_metadata(&templates).is_err() {
        return Ok(());
    }
    if !is(&templates, fs::FileType::is_dir) {
        return invalid(&templates);
    }
    for entry in fs::read_dir(&templates).map_err(Error::file("read", &templates))? {
        let path = entry.map_err(Error::file("read", &templates))?.path();
        if !is(&path, fs::FileType::is_file) {
            return invalid(&path);
        }
    }
    Ok(())
}

/// Returns a text file of a tarball, or `None` if there is no such file.
pub(in crate::host) async fn read_file(
    tarball: &Path,
    name: &str,
) -> Result<Option<String>, Error> {
    match Format::of(tarball)? {
        Format::Tar => print(tarball, name).await,
        Format::Squashfs => Err(Error::UnknownFormat),
    }
}

async fn print(tarball: &Path, name: &str) -> Result<Option<String>, Error> {
    // Tar stops at the first match instead of reading the whole image.
    let tar =
        Program::new("tar").args(["--extract", "--to-stdout", "--occurrence=1", "--force-local"]);
    let tar = tar.arg("--file").arg(tarball).arg("--").arg(name);
    match tar.limit(limits::VOLUME_TIMEOUT).run().await {
        Ok(text) => Ok(Some(text)),
        Err(Failed { stderr, .. }) if stderr.contains("Not found in archive") => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn extract(archive: &Path, into: &Path) -> Result<(), Error> {
    let program = match Format::of(archive)? {
        Format::Tar => tar::extract(into).arg("--file").arg(archive),
        Format::Squashfs => Program::new("unsquashfs")
            .args(["-force", "-quiet", "-no-progress", "-dest"])
            .arg(into)
            .arg(archive),
    };
    program.limit(limits::VOLUME_TIMEOUT).run().await?;
    Ok(())
}
