//! Changed blocks of files that the receiver of a volume already has. They are written in place, so the other blocks remain
//! shared with snapshots.
//!
//! A patch is a frame that describes the file, one frame for each block, and an empty frame. The frame of a block starts with
//! its number, and has no data if the block only contains zeros.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{Mode, OFlags, ResolveFlags, Timespec, Timestamps};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};

use super::kept::Stamp;
use crate::image::Room;
use crate::storage::volumes::frames::{Reader, Writer};
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::tree::holes::{erase, is_zero};
use crate::storage::volumes::tree::shared::Shared;
use crate::storage::{Error, blocking};

/// The unit in which files are compared. The checksums of one terabyte need 40 MB of memory.
pub(super) const BLOCK_BYTES: usize = 1 << 20;

/// The changes of a file.
#[derive(Serialize, Deserialize)]
pub(super) struct Patch {
    pub(super) path: String,
    /// The new size and mtime.
    pub(super) stamp: Stamp,
    pub(super) nanoseconds: i64,
    /// The numbers of the changed blocks.
    #[serde(skip)]
    pub(super) blocks: Vec<u64>,
}

/// Sends patches with the data of the volume at `root`.
pub(super) async fn send(
    root: &Path,
    patches: &[Patch],
    frames: &mut Writer<impl AsyncWrite + Unpin>,
) -> Result<(), Error> {
    for patch in patches {
        let failed = || Error::host("read", &root.join(&patch.path));
        let file = Arc::new(open(root, &patch.path, OFlags::RDONLY).map_err(failed())?);
        frames.send_value(patch).await?;
        for &number in &patch.blocks {
            let file = Arc::clone(&file);
            let size = patch.stamp.size;
            let failed = failed();
            let frame = blocking(move || read_block(&file, number, size).map_err(failed));
            frames.send(frame.await?.into()).await?;
        }
        frames.end().await?;
    }
    frames.end().await
}

/// Applies the patches of a stream to the volume at `root`, and counts their blocks in the rooms. Shared files are copied first.
pub(crate) async fn receive(
    root: &Path,
    mut shared: Shared,
    frames: &mut Reader<impl AsyncRead + Unpin>,
    rooms: &mut [Room],
) -> Result<(), Error> {
    while let Some(patch) = frames.next_value::<Patch>().await? {
        let tree = Tree::open(root, false)?;
        let path = OsString::from(&patch.path);
        let separated = blocking(move || match shared.separate(&tree, &path) {
            Ok(()) => Ok(shared),
            Err(error) => Err(tree.failed("update", &path, error)),
        });
        shared = separated.await?;

        let failed = || Error::host("update", &root.join(&patch.path));
        let file = Arc::new(open(root, &patch.path, OFlags::WRONLY).map_err(failed())?);
        while let Some(frame) = frames.next().await? {
            Room::take(rooms, 0, frame.len() as u64)?;
            let file = Arc::clone(&file);
            let size = patch.stamp.size;
            let failed = failed();
            blocking(move || write_block(&file, &frame, size).map_err(failed)).await?;
        }

        let failed = failed();
        blocking(move || complete(&file, &patch).map_err(failed)).await?;
    }
    Ok(())
}

/// Opens a regular file of a volume without following links, which containers control.
pub(super) fn open(root: &Path, path: &str, access: OFlags) -> io::Result<File> {
    let flags = access | OFlags::CLOEXEC | OFlags::NOCTTY | OFlags::NONBLOCK | OFlags::NOATIME;
    let inside = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
    let file =
        File::from(rustix::fs::openat2(File::open(root)?, path, flags, Mode::empty(), inside)?);
    if file.metadata()?.is_file() { Ok(file) } else { Err(ErrorKind::InvalidInput.into()) }
}

/// Returns the offset and the length of a block in a file of this size.
pub(super) fn locate(number: u64, size: u64) -> (u64, usize) {
    let offset = number.saturating_mul(BLOCK_BYTES as u64);
    let rest = usize::try_from(size.saturating_sub(offset)).unwrap_or(usize::MAX);
    (offset, rest.min(BLOCK_BYTES))
}

fn read_block(file: &File, number: u64, size: u64) -> io::Result<Vec<u8>> {
    let (offset, length) = locate(number, size);
    let mut data = vec![0; length];
    file.read_exact_at(&mut data, offset)?;
    Ok([&number.to_be_bytes()[..], if is_zero(&data) { &[] } else { &data }].concat())
}

fn write_block(file: &File, frame: &[u8], size: u64) -> io::Result<()> {
    let (number, data) = frame.split_first_chunk().ok_or(ErrorKind::InvalidData)?;
    let (offset, length) = locate(u64::from_be_bytes(*number), size);
    if data.is_empty() { erase(file, offset, length) } else { file.write_all_at(data, offset) }
}

fn complete(file: &File, patch: &Patch) -> io::Result<()> {
    file.set_len(patch.stamp.size)?;
    let time = Timespec { tv_sec: patch.stamp.modified, tv_nsec: patch.nanoseconds };
    Ok(rustix::fs::futimens(file, &Timestamps { last_access: time, last_modification: time })?)
}
