//! Reads tarballs and squashfs files with GNU tar and unsquashfs.
//!
//! Images come from anyone who may create instances, but are unpacked as root. Both programs keep absolute paths, `..`
//! and links of an archive inside the target; the tests check that. Neither writes much more than its [`Room`] allows.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use shared_api::disks::{DiskFormat, IMAGE_FILE, SECTOR_BYTES};
use shared_api::images::ImageMetadata;
use shared_api::instances::InstanceKind;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::layout::{self, ROOTFS};
use super::machine::Machine;
use super::{Disk, Error, Files};
use crate::storage::volumes::block;
use crate::tar::{self, Reader, Room};
use base::limits;
use host_system::programs::Program;

/// The pause between two measurements of a squashfs file or disk that is being unpacked and may be too large.
pub(super) const MEASURE_INTERVAL: Duration = Duration::from_millis(100);

/// A kind of tarball: the offset and the bytes by which it is recognised, the extension of its name, and its compressor.
type Tarball = (usize, &'static [u8], &'static str, Option<&'static str>);

const TARBALLS: [Tarball; 7] = [
    (0, b"\x1f\x8b", "tar.gz", Some("gzip")),
    (0, b"BZh", "tar.bz2", Some("bzip2")),
    (0, b"\xfd7zXZ\0", "tar.xz", Some("xz")),
    (0, b"\x28\xb5\x2f\xfd", "tar.zst", Some("zstd")),
    (0, b"\x5d\0\0", "tar.lzma", Some("xz")),
    (0, b"\x04\x22\x4d\x18", "tar.lz4", Some("lz4")),
    (257, b"ustar", "tar", None),
];

/// The format of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// A tarball, which may be compressed.
    Tar,
    Squashfs,
    Disk(DiskFormat),
}

impl Format {
    /// Returns the format of a file, which its first bytes show.
    pub(super) fn of(path: &Path) -> Result<Self, Error> {
        let head = head(path)?;
        if head.starts_with(b"hsqs") {
            return Ok(Self::Squashfs);
        }
        if tarball(&head).is_some() {
            return Ok(Self::Tar);
        }

        let length = path.metadata().map_err(Error::file("read", path))?.len();
        DiskFormat::of(&head, length).map(Self::Disk).ok_or(Error::UnknownFormat)
    }
}

/// Returns the usual extension for the name of a tarball, squashfs file or disk.
pub fn extension(path: &Path) -> Result<&'static str, Error> {
    match Format::of(path)? {
        Format::Squashfs => Ok("squashfs"),
        Format::Disk(format) => Ok(format.name()),
        Format::Tar => {
            tarball(&head(path)?).map(|(_, _, extension, _)| extension).ok_or(Error::UnknownFormat)
        }
    }
}

/// Returns the name of the program that has compressed a tarball with these first bytes, if it is compressed.
pub(crate) fn compressor_of(head: &[u8]) -> Result<Option<&'static str>, Error> {
    tarball(head).map(|(.., compressor)| compressor).ok_or(Error::UnknownFormat)
}

/// Returns the program that decompresses a tarball with these first bytes, if it is compressed.
pub fn decompressor(head: &[u8]) -> Option<Program> {
    tar::Decompressor::program(head)
}

fn head(path: &Path) -> Result<Vec<u8>, Error> {
    let mut head = Vec::new();
    let read = File::open(path).and_then(|file| file.take(SECTOR_BYTES).read_to_end(&mut head));
    read.map_err(Error::file("read", path))?;
    Ok(head)
}

fn tarball(head: &[u8]) -> Option<Tarball> {
    let is_at = |offset: usize, magic: &[u8]| {
        head.get(offset..).is_some_and(|rest| rest.starts_with(magic))
    };
    TARBALLS.into_iter().find(|(offset, magic, ..)| is_at(*offset, magic))
}

/// Reads `metadata.yaml` from the first file of an image.
pub(super) async fn read_metadata(tarball: &Path) -> Result<ImageMetadata, Error> {
    if Format::of(tarball)? != Format::Tar {
        return Err(Error::NoMetadata);
    }
    // `tar --create .` writes names in the second way.
    let text = Reader::open(tarball).await?.find(&["metadata.yaml", "./metadata.yaml"]).await?;
    let text = text.ok_or(Error::NoMetadata)?;
    shared_api::yaml::from_str(&text).map_err(Error::InvalidMetadata)
}

/// Returns the type of an image. A unified one is only read up to the beginning of its root.
pub async fn kind(image: &Files) -> Result<InstanceKind, Error> {
    let has_disk = match &image.rootfs {
        Some(rootfs) => matches!(Format::of(rootfs)?, Format::Disk(_)),
        None => {
            Format::of(&image.metadata)? == Format::Tar && contains_disk(&image.metadata).await?
        }
    };
    Ok(if has_disk { InstanceKind::VirtualMachine } else { InstanceKind::Container })
}

/// Unpacks an image into an empty directory: `rootfs/` or `root.img`, `metadata.yaml` and `templates/`.
///
/// Keeps the numeric owners, modes, extended attributes, capabilities, devices and links of a container.
/// The image must fit into each of the `rooms`.
pub async fn unpack(image: &Files, into: &Path, rooms: &[Room]) -> Result<(), Error> {
    Unpacker::open(image, rooms).await?.unpack(into, rooms).await
}

/// The two steps of [`unpack`], between which a volume of the right size can be created.
pub(crate) enum Unpacker<'a> {
    Container(&'a Files),
    Machine(Machine),
    /// A disk without metadata.
    Disk(&'a Disk),
}

impl<'a> Unpacker<'a> {
    /// Opens an image. The `rooms` limit its temporary files.
    pub(crate) async fn open(image: &'a Files, rooms: &[Room]) -> Result<Self, Error> {
        match kind(image).await?.has_block_disks() {
            true => Box::pin(Machine::open(image, rooms)).await.map(Self::Machine),
            false => Ok(Self::Container(image)),
        }
    }

    /// Returns the size of the disk, if the image has one.
    pub(crate) fn disk_bytes(&self) -> Option<u64> {
        match self {
            Self::Container(_) => None,
            Self::Machine(machine) => Some(machine.disk.bytes),
            Self::Disk(disk) => Some(disk.bytes),
        }
    }

    pub(crate) async fn unpack(self, into: &Path, rooms: &[Room]) -> Result<(), Error> {
        let mut rooms = [rooms, &[Room::IMAGE]].concat();
        match self {
            Self::Container(image) => unpack_container(image, into, &mut rooms).await,
            Self::Machine(machine) => machine.unpack(into, &rooms).await,
            Self::Disk(disk) => disk.write_raw(&into.join(block::FILE), &rooms).await,
        }
    }
}

async fn unpack_container(image: &Files, into: &Path, rooms: &mut [Room]) -> Result<(), Error> {
    extract(&image.metadata, into, rooms).await?;

    let root = into.join(ROOTFS);
    if let Some(rootfs) = &image.rootfs {
        // Fails if the first archive contains it, maybe as a link to a directory of the host.
        fs::create_dir(&root).map_err(Error::file("create", &root))?;
        extract(rootfs, &root, rooms).await?;
    }
    layout::check_container(into)
}

/// Returns whether the first root in a tarball is a disk.
async fn contains_disk(tarball: &Path) -> Result<bool, Error> {
    let mut reader = Reader::open(tarball).await?;
    let mut rooms = [Room::IMAGE];
    while let Some(name) = reader.name() {
        match String::from_utf8_lossy(name).trim_start_matches("./").split('/').next() {
            Some(IMAGE_FILE) => return Ok(true),
            Some(ROOTFS) => break,
            _ => {}
        }
        reader.skip(&mut rooms).await?;
    }
    Ok(false)
}

pub(super) async fn extract(archive: &Path, into: &Path, rooms: &mut [Room]) -> Result<(), Error> {
    if Format::of(archive)? == Format::Squashfs {
        return unsquash(archive, into, rooms).await;
    }
    let mut reader = Reader::open(archive).await?;
    reader.extract(tar::extract(into), |_| true, rooms).await?;
    reader.finish().await
}

async fn unsquash(archive: &Path, into: &Path, rooms: &mut [Room]) -> Result<(), Error> {
    let listed = list_squashfs(archive, rooms).await?;
    // The list includes holes, and each name of a file. If it is too large, only the unpacked files show their size.
    let may_exceed = Room::take(&mut rooms.to_vec(), 0, listed).is_err();
    let unsquashfs = Program::worker("unsquashfs").args(["-force", "-quiet", "-no-progress"]);
    let mut exceeded = None;
    let found = &mut exceeded;
    let rooms = &*rooms;
    let unpacked = unsquashfs.arg("-dest").arg(into).arg(archive).drain(|mut output| async move {
        let mut sink = tokio::io::sink();
        tokio::select! {
            ended = tokio::io::copy(&mut output, &mut sink) => ended.map(drop),
            error = watch(into, rooms), if may_exceed => {
                *found = Some(error);
                Err(io::ErrorKind::QuotaExceeded.into())
            }
        }
    });
    let unpacked = unpacked.await;
    exceeded.map_or(Ok(()), Err)?;
    unpacked?;
    if may_exceed { measure(into, rooms).await } else { Ok(()) }
}

/// Counts the files of a squashfs file in the rooms, and returns the sum of their sizes.
async fn list_squashfs(archive: &Path, rooms: &mut [Room]) -> Result<u64, Error> {
    let mut bytes = 0u64;
    let mut counted = Ok(());
    let sum = &mut bytes;
    let result = &mut counted;
    let list = Program::worker("unsquashfs").arg("-lls").arg(archive).drain(|output| async move {
        let mut lines = BufReader::new(output).split(b'\n');
        while let Some(line) = lines.next_segment().await? {
            // Mode, owner, size, time and name.
            let line = String::from_utf8_lossy(&line);
            let size = line.split_whitespace().nth(2).and_then(|size| size.parse().ok());
            *sum = sum.saturating_add(size.unwrap_or(0));
            *result = Room::take(rooms, 1, 0);
            if result.is_err() {
                return Err(io::ErrorKind::QuotaExceeded.into());
            }
        }
        Ok(())
    });
    let listed = list.await;
    counted?;
    listed?;
    Ok(bytes)
}

/// Waits until the files of a directory exceed one of the rooms.
async fn watch(directory: &Path, rooms: &[Room]) -> Error {
    loop {
        tokio::time::sleep(MEASURE_INTERVAL).await;
        // Measuring can fail while files are created.
        if let Err(error @ Error::TooLarge { .. }) = measure(directory, rooms).await {
            return error;
        }
    }
}

/// Returns an error if the files of a directory exceed one of the rooms.
async fn measure(directory: &Path, rooms: &[Room]) -> Result<(), Error> {
    let du = Program::worker("du").args(["--summarize", "--block-size=1", "--"]).arg(directory);
    let printed = du.limit(limits::VOLUME_TIMEOUT).run().await?;
    let bytes = printed.split_whitespace().next().and_then(|bytes| bytes.parse().ok());
    Room::take(&mut rooms.to_vec(), 0, bytes.unwrap_or(u64::MAX))
}
