//! The checks of volumes that another cluster sends. They are those of backups: every entry is counted before it is
//! created, and nested subvolumes become directories.

use std::fs;
use std::path::Path;

use base::limits::TREE_DEPTH_MAX;
use tokio::io::{AsyncRead, AsyncWriteExt};

use super::{machine, tarball};
use crate::image::{self, Room};
use crate::storage::managed::contents;
use crate::storage::volumes::changes::section::{Action, Change};
use crate::storage::volumes::frames::Reader;
use crate::storage::volumes::{Claim, Quota, Volume, block, close, dir, quota};
use crate::storage::{Error, Pool, blocking, descriptions};
use crate::tar;

/// Bytes between the stream and the reader of a tarball.
const BUFFER_BYTES: usize = 512 << 10;
/// The usual bytes of a change's path and attributes. Further ones count as data.
const DESCRIPTION_BYTES: usize = 2048;
/// The least space that a write within a file can occupy, in bytes.
const PAGE_BYTES: usize = 4096;

/// The sizes that the volume and each of its snapshots may have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    pub quota: Quota,
    /// The size of the volume, if it is a block volume or a virtual machine's.
    pub block_bytes: Option<u64>,
}

/// The state of the checks during one transfer.
#[derive(Clone)]
pub(crate) struct Guard {
    limits: Limits,
    is_instance: bool,
    /// The limit for the disk of a virtual machine in the present part.
    disk_bytes: Option<u64>,
    /// The room of the present part before anything has arrived.
    empty: Room,
    /// The rooms of the present part and of the pool.
    rooms: [Room; 2],
}

impl Guard {
    pub(crate) async fn new(pool: &Pool, claim: &Claim, limits: Limits) -> Result<Self, Error> {
        let is_instance = matches!(claim.volume_name(), Volume::Instance(_));
        let empty = limits.quota.for_snapshot(pool);
        let disk_bytes = limits.block_bytes.map(|size| machine::snapshot_limit(size, limits.quota));
        Ok(Self {
            limits,
            is_instance,
            disk_bytes,
            empty,
            rooms: [empty, quota::of_pool(pool).await?],
        })
    }

    /// Begins a part with the room of the volume. The parts before it are snapshots.
    pub(crate) fn begin_last(&mut self, pool: &Pool) {
        self.disk_bytes = self.limits.block_bytes;
        self.empty = self.limits.quota.for_volume(pool);
        self.rooms[0] = self.empty;
    }

    /// Counts a change of a section, and returns whether it is to be applied.
    pub(crate) fn admit(&mut self, Change { path, action, data }: &Change) -> Result<bool, Error> {
        // The depth counts the top directory, and the name in the deepest one.
        if Path::new(path).components().nth(TREE_DEPTH_MAX + 1).is_some() {
            return Err(image::Error::Damaged.into());
        }

        let described = postcard::to_stdvec(&(path, action)).map_err(|_| Error::Interrupted)?;
        let written = match action {
            Action::Block { offset: 1.. } if !data.is_empty() => data.len().max(PAGE_BYTES),
            _ => data.len(),
        };
        let bytes = written + described.len().saturating_sub(DESCRIPTION_BYTES);
        Room::take(&mut self.rooms, action.creates_entry().into(), bytes as u64)?;

        // The check of the previous part has deleted the description of the instance.
        let is_description = self.is_instance && descriptions::is_in_tree(path);
        Ok(!(is_description && matches!(action, Action::Expect(_))))
    }

    /// Extracts the next tarball of a stream into an empty volume.
    pub(crate) async fn extract(
        &mut self,
        root: &Path,
        frames: &mut Reader<impl AsyncRead + Unpin>,
    ) -> Result<(), Error> {
        let flagged = tarball::receive_flags(frames).await?;
        let (from, mut to) = tokio::io::duplex(BUFFER_BYTES);
        let arrived = async move {
            while let Some(frame) = frames.next().await? {
                if to.write_all(&frame).await.is_err() {
                    return Ok(false);
                }
            }
            Ok::<_, Error>(true)
        };

        let extracted = async {
            let mut reader = tar::Reader::uncompressed(from).await?;
            reader.extract(tar::receive(root), |_| true, &mut self.rooms).await?;
            reader.finish().await
        };
        let (arrived, extracted) = tokio::join!(arrived, Box::pin(extracted));
        let is_complete = arrived?;
        extracted?;
        if is_complete { flagged.apply(root).await } else { Err(image::Error::Damaged.into()) }
    }

    /// Checks and returns the bytes of a part after a section, including the files that it had before.
    pub(crate) async fn check_size(&mut self, root: &Path) -> Result<u64, Error> {
        let bytes = dir::count_bytes(&contents(root)).await?;
        Room::take(&mut [self.empty], 0, bytes)?;
        self.rooms[0] = self.empty;
        Ok(bytes)
    }

    /// Checks a complete part, and returns its size in bytes.
    pub(crate) async fn check(&mut self, root: &Path) -> Result<u64, Error> {
        let bytes = self.check_size(root).await?;
        let root = contents(root);
        if let Some(limit) = self.limits.block_bytes.filter(|_| !self.is_instance) {
            let file = fs::symlink_metadata(root.join(block::FILE)).ok();
            let size = file.filter(fs::Metadata::is_file).map_or(0, |file| file.len());
            if !(1..=limit.next_multiple_of(block::UNIT_BYTES)).contains(&size) {
                return Err(Error::InvalidBlock);
            }
        }
        if self.is_instance {
            let disk_bytes = self.disk_bytes;
            blocking(move || {
                machine::check(&root, disk_bytes)?;
                close(&root)
            })
            .await?;
        }
        Ok(bytes)
    }

    /// Counts the copy of a part, with which the next one begins.
    pub(crate) fn count_copy(&mut self, bytes: u64) -> Result<(), Error> {
        Ok(Room::take(&mut self.rooms[1..], 0, bytes)?)
    }
}
