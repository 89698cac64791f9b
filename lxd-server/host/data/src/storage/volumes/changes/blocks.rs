//! The blocks of a changed file that a pass reads.

use std::collections::{BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::manifest::Entry;
use super::section::{BLOCK_BYTES, block_length};
use crate::storage::volumes::tree::version::Version;
use crate::storage::volumes::tree::{TOP, holes};

/// The ranges of bytes in which files have changed, as a source that tracks its writes reports them.
///
/// A pass reads every block of a changed file to compare it, unless the file is listed here.
#[derive(Clone, Default)]
pub struct ChangedRanges(HashMap<OsString, Report>);

#[derive(Clone)]
struct Report {
    ranges: Vec<Range<u64>>,
    /// The only version of the file for which the ranges are complete, if they come from earlier checksums.
    version: Option<Version>,
}

/// Ranges of a file that start and end at the borders of blocks. They are sorted and do not overlap.
pub(super) struct Selection(pub(super) Vec<Range<u64>>);

impl ChangedRanges {
    /// Lists a file by its path in the volume. The ranges must cover all of its changes since the previous section began.
    pub fn insert(&mut self, path: &Path, ranges: Vec<Range<u64>>) {
        self.0.insert(Path::new(TOP).join(path).into(), Report { ranges, version: None });
    }

    /// Lists the blocks in which the receiver's file differs from a version that the sender has read before.
    pub(super) fn insert_difference(
        &mut self,
        path: &OsStr,
        blocks: BTreeSet<u64>,
        version: Version,
    ) {
        let ranges = blocks.into_iter().map(|offset| offset..offset + BLOCK_BYTES).collect();
        self.0.insert(path.to_owned(), Report { ranges, version: Some(version) });
    }

    /// Returns whether the source of a file has reported its changes. A write that the report just misses can already
    /// have set the ctime, so the version of such a file does not stand for the blocks that were read.
    pub(super) fn is_tracked(&self, path: &OsStr) -> bool {
        self.0.get(path).is_some_and(|report| report.version.is_none())
    }

    /// Returns the blocks to read of a file that the receiver has as `old`.
    pub(super) fn select(&self, path: &OsStr, old: &Entry, new: &Entry) -> Selection {
        let applies = |report: &&Report| report.version.is_none() || report.version == new.version;
        let Some(report) = self.0.get(path).filter(applies) else {
            return Selection::all(new.size);
        };

        let resized = old.size.min(new.size)..old.size.max(new.size);
        let mut ranges = Vec::from_iter(report.ranges.iter().cloned().chain([resized]));
        ranges.retain(|range| !range.is_empty());
        ranges.sort_unstable_by_key(|range| range.start);

        let mut merged = Vec::<Range<u64>>::new();
        for range in ranges {
            let start = range.start / BLOCK_BYTES * BLOCK_BYTES;
            let end = range.end.div_ceil(BLOCK_BYTES).saturating_mul(BLOCK_BYTES);
            match merged.last_mut() {
                Some(last) if start <= last.end => last.end = last.end.max(end),
                _ => merged.push(start..end),
            }
        }

        Selection(merged)
    }
}

impl Selection {
    /// Selects all blocks of a file of this size.
    pub(super) fn all(size: u64) -> Self {
        Self(Vec::from_iter(Some(0..size.next_multiple_of(BLOCK_BYTES))))
    }
}

/// Reads the first block of a range that is not a hole, and returns its offset. A file that has become shorter continues
/// with zeros. Blocks.
pub(super) fn read(file: &File, range: Range<u64>, data: &mut Vec<u8>) -> io::Result<Option<u64>> {
    if range.is_empty() {
        return Ok(None);
    }

    // The search also waits for a buffered write in progress, which has already set the ctime.
    let Some(start) = holes::next_data(file, range.start)? else { return Ok(None) };
    let offset = start / BLOCK_BYTES * BLOCK_BYTES;

    *data = vec![0; block_length(offset, range.end)];
    let mut filled = 0;
    while filled < data.len() {
        match file.read_at(&mut data[filled..], offset + filled as u64)? {
            0 => break,
            length => filled += length,
        }
    }

    Ok((offset < range.end).then_some(offset))
}
