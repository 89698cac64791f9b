//! Volumes as streams, for moves, copies and refreshes. Nothing is stored on the way.
//!
//! A stream contains snapshots and then the volume, in [`super::frames`]. The receiver chooses their [`Format`].

pub(crate) mod cache;
pub(super) mod linked;
pub(super) mod receive;
pub(super) mod rounds;
pub(super) mod send;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use base::id::TemporaryId;
use serde::{Deserialize, Serialize};
use shared_api::config::pool::capabilities;

use super::changes::manifest::Manifest;
use super::unfinished;
use crate::storage::{Pool, btrfs};

/// The frame that begins a pass in [`Format::Files`].
const PASS: &[u8] = b"pass";

/// The format of the volumes in a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Format {
    /// Whole volumes as tarballs. Only members of 0.5 request them.
    Tar,
    /// The changed files and blocks since the volume before, for all pools.
    ///
    /// Each volume has a frame with its position in the transfer, and then a section. If there is nothing to compare it
    /// with, or it has too many files for that, the section is empty, and a tarball follows. A volume in use can begin with
    /// *passes*, each of which is a mark and a section.
    Files,
    /// Btrfs subvolumes that contain no others.
    Subvolumes,
    /// Btrfs subvolumes, of which all but the first contain only the changes since the one before.
    Changes,
    /// The names of images in the same Ceph pool, which the receiver clones. The sender keeps them until the receiver has
    /// closed the stream.
    Clones,
}

/// The receiver's description of the files that it has before a transfer. By default, it has none.
#[derive(Default, Serialize, Deserialize)]
pub struct Base {
    manifest: Option<Manifest>,
    /// Whether the receiver has directories in the place of nested subvolumes.
    lacks_subvolumes: bool,
}

impl Format {
    /// Returns whether the format lacks the subvolumes in a volume, so that such a volume needs another one.
    pub fn lacks_nested(self) -> bool {
        matches!(self, Self::Subvolumes | Self::Changes)
    }

    /// Returns the best format for a whole volume from a pool with this driver.
    pub fn between(source: &str, target: &Pool) -> Self {
        if !capabilities(source).has_subvolumes || !target.capabilities().has_subvolumes {
            return Self::Files;
        }

        // The tools only find the volume before in a whole file system.
        if btrfs::is_file_system(target) { Self::Changes } else { Self::Subvolumes }
    }
}

impl Base {
    /// Returns whether there are no files to compare with.
    pub fn is_empty(&self) -> bool {
        self.manifest.is_none()
    }

    /// Returns the description for the sender. It is incomplete if its digests cannot be read.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).unwrap_or_default()
    }

    /// Parses the result of [`Self::encode`]. Returns `None` if it is incomplete.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let base: Self = postcard::from_bytes(bytes).ok()?;

        // Versions from another cluster could make the sender's cache describe files that it has never read.
        Some(Self { manifest: base.manifest.map(Manifest::for_sender), ..base })
    }
}

/// Returns the path of the temporary copy for a part of a stream. A received subvolume has the name of the sent one.
fn copy_path(pool: &Pool, id: TemporaryId, number: usize) -> PathBuf {
    unfinished(pool, &format_args!("{id}-{number}"))
}
