//! The files of tails in a store.
//!
//! A segment that a round has made obsolete becomes a *spare*, and a later segment overwrites it. That saves freeing and
//! allocating its blocks, and a flush has no metadata to write. Readers ignore the former batches, which have another mark.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use base::id::Segment;
use base::limits::TAIL_BYTES;

use super::super::{Store, exists, names};
use super::{SEGMENT_BYTES, UNUSED_BYTES_MAX};
use crate::storage::volumes::flush;
use crate::storage::{Error, dir};
use host_system::path::Directory;

/// The start of the names of segments.
const PREFIX: &str = "tail-";
/// The start of the names of spares.
const SPARE_PREFIX: &str = "spare-";

/// The sizes of spares. Smaller files are not worth keeping, and readers would take larger ones for damage.
pub(super) const SPARE_BYTES: RangeInclusive<u64> = SEGMENT_BYTES / 8..=UNUSED_BYTES_MAX;

impl Store {
    /// Returns whether the store has the first segment of a tail.
    pub fn has_tail(&self, start: Segment) -> bool {
        exists(&self.segment(start))
    }

    /// Returns the segments of all tails.
    pub fn segments(&self) -> Result<Vec<Segment>, Error> {
        Ok(names(&self.folder)?.iter().filter_map(|name| segment_of(name)).collect())
    }

    /// Removes the segments in `among`, except for those of the tail from `start` on.
    ///
    /// The earlier segments of its session can stay as spares until the next call. Those of another session may still be
    /// open, and are deleted.
    pub fn prune_tails(&self, start: Option<Segment>, among: &[Segment]) -> Result<(), Error> {
        for path in self.spares()? {
            dir::gone(fs::remove_file(&path), &path)?;
        }

        // These file systems never overwrite a block.
        let mut room = if self.is_btrfs() || self.is_zfs() { 0 } else { TAIL_BYTES };
        for &segment in among {
            let start = start.filter(|start| start.session == segment.session);
            if start.is_some_and(|start| segment.number >= start.number) {
                continue;
            }

            let path = self.segment(segment);
            let bytes = self.segment_bytes(segment);
            let spare = self.folder.entry(&format!("{SPARE_PREFIX}{}", segment.number));
            let is_reusable = start.is_some() && SPARE_BYTES.contains(&bytes) && bytes <= room;

            // A full pool can lack the room for another name.
            if is_reusable && fs::rename(&path, spare).is_ok() {
                room -= bytes;
            } else {
                dir::gone(fs::remove_file(&path), &path)?;
            }
        }
        Ok(())
    }

    /// Creates a segment durably, from a spare if the store has one.
    pub(super) fn create_segment(&self, segment: Segment) -> Result<File, Error> {
        self.create_folder()?;

        let path = self.segment(segment);
        if exists(&path) {
            return Err(Error::host("create", &path)(ErrorKind::AlreadyExists.into()));
        }

        // A round may be deleting the spares.
        let is_reused = self.spares()?.iter().any(|spare| fs::rename(spare, &path).is_ok());
        let file = File::options().write(true).create_new(!is_reused).mode(0o600).open(&path);
        let file = file.map_err(Error::host("create", &path))?;

        flush::entry(&path)?;
        flush::entry(&self.folder)?;
        Ok(file)
    }

    pub(super) fn segment(&self, Segment { session, number }: Segment) -> PathBuf {
        self.folder.entry(&format!("{PREFIX}{session}-{number}"))
    }

    /// Returns the size of all segments.
    pub(super) fn tail_bytes(&self) -> u64 {
        self.segments()
            .unwrap_or_default()
            .into_iter()
            .map(|segment| self.segment_bytes(segment))
            .sum()
    }

    pub(super) fn spares(&self) -> Result<Vec<PathBuf>, Error> {
        let names = names(&self.folder)?.into_iter().filter(|name| name.starts_with(SPARE_PREFIX));
        Ok(names.map(|name| self.folder.entry(&name)).collect())
    }

    fn segment_bytes(&self, segment: Segment) -> u64 {
        self.segment(segment).metadata().map_or(0, |found| found.len())
    }
}

/// Returns the segment that has this name in a store.
fn segment_of(name: &str) -> Option<Segment> {
    let (session, number) = name.strip_prefix(PREFIX)?.rsplit_once('-')?;
    Some(Segment { session: session.parse().ok()?, number: number.parse().ok()? })
}
