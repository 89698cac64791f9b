//! Block volumes. Each is a sparse file in an ordinary volume, so snapshots and transfers need no code of their own.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

use super::tree::holes::{CHUNK_BYTES, is_zero};
use super::{Volume, set_volume_size};
use crate::backup::Parts;
use crate::image::Room;
use crate::storage::{Error, Pool, blocking};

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

/// Returns the size of a volume in bytes, or `None` if it has no file yet.
pub fn size(pool: &Pool, volume: &Volume) -> Option<u64> {
    fs::metadata(path(pool, volume)).ok().map(|found| found.len())
}

/// Creates or enlarges the file of a volume.
pub async fn grow(pool: &Pool, volume: &Volume, bytes: u64) -> Result<(), Error> {
    let bytes = bytes.next_multiple_of(UNIT_BYTES);
    if size(pool, volume) > Some(bytes) {
        return Err(Error::BlockShrinks);
    }
    set_volume_size(&pool.clone().with_volume_size(Some(capacity(bytes))), volume, None).await?;
    set_size(pool, volume, bytes).await
}

/// Sets the size of a volume's file. Data beyond it is lost.
pub async fn set_size(pool: &Pool, volume: &Volume, bytes: u64) -> Result<(), Error> {
    let path = path(pool, volume);
    blocking(move || {
        match open(&path).and_then(|file| file.set_len(bytes).and_then(|()| file.sync_all())) {
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => Err(Error::BlockTooLarge),
            resized => resized.map_err(Error::host("resize", &path)),
        }
    })
    .await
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

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path)
}

fn path(pool: &Pool, volume: &Volume) -> PathBuf {
    volume.path(&pool.path()).join(FILE)
}
