//! Block volumes. Each is a sparse file in an ordinary volume, so snapshots and transfers need no code of their own.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use rustix::fs::OFlags;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

use super::tree::holes::{CHUNK_BYTES, is_zero};
use super::{Volume, flush, quota, set_volume_size, snapshot_path};
use crate::export::Parts;
use crate::image::{Disk, Room};
use crate::storage::{Error, Pool, blocking, driver, ext4};

/// The name of the file, as in LXD.
pub const FILE: &str = "root.img";
/// The size of a volume without the key `size`, as in LXD.
pub const DEFAULT_BYTES: u64 = 10 << 30;
/// The unit to which sizes are rounded up, as in LXD.
pub(super) const UNIT_BYTES: u64 = 8 << 10;

/// Returns the size of a file system that has space for a block volume of this size.
pub fn capacity(bytes: u64) -> u64 {
    bytes.saturating_add(bytes / 8 + (64 << 20))
}

/// Returns the length of the file for a volume of this size.
pub fn rounded(bytes: u64) -> u64 {
    bytes.next_multiple_of(UNIT_BYTES)
}

/// Returns the size of a new disk without the key `size`, in bytes.
pub fn default_size(pool: &Pool) -> u64 {
    Some(ext4::volume_bytes(pool)).filter(|bytes| *bytes > 0).unwrap_or(DEFAULT_BYTES)
}

/// Returns the size of a volume in bytes, or `None` if it has no file yet.
pub fn size(pool: &Pool, volume: &Volume) -> Option<u64> {
    length_in(&volume.path(&pool.path()))
}

/// Like [`size`], for a snapshot.
pub async fn snapshot_size(
    pool: &Pool,
    volume: &Volume,
    snapshot: &str,
) -> Result<Option<u64>, Error> {
    let path = snapshot_path(pool, volume, snapshot);
    match driver::of(pool)? {
        driver::Kind::Managed(managed) => blocking(move || managed.inspect(&path, length_in)).await,
        _ => Ok(length_in(&path)),
    }
}

/// Returns the time of the last change of a volume's file.
pub async fn changed_at(pool: &Pool, volume: &Volume) -> Result<Timestamp, Error> {
    let path = path(pool, volume);
    let read = |path: &Path| {
        let found = fs::symlink_metadata(path)?;
        let nanoseconds = found.ctime_nsec().try_into().map_err(io::Error::other)?;
        Timestamp::new(found.ctime(), nanoseconds).map_err(io::Error::other)
    };
    blocking(move || read(&path).map_err(Error::host("read", &path))).await
}

/// Writes the cached changes of a volume's file to disk.
pub async fn write_back(pool: &Pool, volume: &Volume) -> Result<(), Error> {
    let path = path(pool, volume);
    blocking(move || flush(&path)).await
}

/// Creates or enlarges the file of a volume.
///
/// # Errors
/// The file is already larger.
pub async fn grow(pool: &Pool, volume: &Volume, bytes: u64) -> Result<(), Error> {
    if size(pool, volume) > Some(rounded(bytes)) {
        return Err(Error::BlockShrinks);
    }
    extend(pool, volume, bytes).await.map(drop)
}

/// Gives the file of a volume at least this size, and the space to fill it. Returns its length.
pub async fn extend(pool: &Pool, volume: &Volume, bytes: u64) -> Result<u64, Error> {
    let present = size(pool, volume);
    let length = rounded(bytes).max(present.unwrap_or(0));
    set_volume_size(&pool.clone().with_volume_size(Some(capacity(length))), volume, None).await?;

    // A new ctime would cause the next transfer to read the whole file.
    if present != Some(length) {
        resize(path(pool, volume), move |found| found.max(length)).await?;
    }
    if present.is_none() {
        flush::directory(&volume.path(&pool.path())).await?;
    }
    Ok(length)
}

/// Creates the file of an empty volume with the data of another file.
pub async fn import(pool: &Pool, volume: &Volume, source: &Path) -> Result<(), Error> {
    let data = tokio::fs::File::open(source).await.map_err(Error::host("open", source))?;
    write(&path(pool, volume), data, u64::MAX, &mut [quota::of_pool(pool).await?]).await?;
    complete(pool, volume).await
}

/// Like [`import`], for a file in one of the formats of disks.
pub async fn convert(pool: &Pool, volume: &Volume, disk: &Disk) -> Result<(), Error> {
    disk.write_raw(&path(pool, volume), &[Room::IMAGE, quota::of_pool(pool).await?]).await?;
    complete(pool, volume).await
}

/// Sets the size of a volume's file. Data beyond it is lost.
pub async fn set_size(pool: &Pool, volume: &Volume, bytes: u64) -> Result<(), Error> {
    resize(path(pool, volume), move |_| bytes).await
}

/// Creates the file in the directory of a new volume of this size from the present part of a backup.
pub(super) async fn extract(
    parts: &mut Parts,
    directory: &Path,
    bytes: u64,
    rooms: &mut [Room],
) -> Result<(), Error> {
    let path = directory.join(FILE);
    let limit = bytes.next_multiple_of(UNIT_BYTES);
    parts.read_block(|data| write(&path, data, limit, rooms)).await
}

/// Writes between one and `limit` bytes, with holes instead of zeros.
async fn write(
    path: &Path,
    mut data: impl AsyncRead + Unpin,
    limit: u64,
    rooms: &mut [Room],
) -> Result<(), Error> {
    let failed = |error| Error::host("write", path)(error);
    let mut file = tokio::fs::File::from_std(open(path).map_err(failed)?);
    let mut block = Vec::new();
    let mut offset = 0;
    while offset <= limit
        && (&mut data).take(CHUNK_BYTES as u64).read_to_end(&mut block).await.map_err(failed)? > 0
    {
        if !is_zero(&block) {
            Room::take(rooms, 0, block.len() as u64)?;
            file.seek(io::SeekFrom::Start(offset)).await.map_err(failed)?;
            file.write_all(&block).await.and(file.flush().await).map_err(failed)?;
        }
        offset += block.len() as u64;
        block.clear();
    }
    if !(1..=limit).contains(&offset) {
        return Err(Error::InvalidBlock);
    }
    file.set_len(offset).await.map_err(failed)
}

/// Rounds the length of a new file up, and writes it to disk.
async fn complete(pool: &Pool, volume: &Volume) -> Result<(), Error> {
    resize(path(pool, volume), rounded).await?;
    flush::directory(&volume.path(&pool.path())).await
}

/// Gives a file the length that `length` returns for its present one, and writes it to disk.
async fn resize(
    path: PathBuf,
    length: impl FnOnce(u64) -> u64 + Send + 'static,
) -> Result<(), Error> {
    let change = |file: File| {
        file.set_len(length(file.metadata()?.len()))?;
        file.sync_all()
    };

    blocking(move || match open(&path).and_then(change) {
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => Err(Error::BlockTooLarge),
        resized => resized.map_err(Error::host("resize", &path)),
    })
    .await
}

fn length_in(directory: &Path) -> Option<u64> {
    let found = fs::symlink_metadata(directory.join(FILE)).ok()?;
    found.is_file().then_some(found.len())
}

pub(super) fn open(path: &Path) -> io::Result<File> {
    let flags = OFlags::NOFOLLOW.bits().cast_signed();
    OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .custom_flags(flags)
        .open(path)
}

/// Writes the cached changes of a file to disk. Blocks.
pub(super) fn flush(path: &Path) -> Result<(), Error> {
    open_readonly(path).and_then(|file| file.sync_data()).map_err(Error::host("flush", path))
}

pub(super) fn open_readonly(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).custom_flags(OFlags::NOFOLLOW.bits().cast_signed()).open(path)
}

/// Returns the file of a volume.
pub fn path(pool: &Pool, volume: &Volume) -> PathBuf {
    volume.path(&pool.path()).join(FILE)
}
