//! A disk as numbered pieces, which a backup stores as separate files.
//!
//! restic skips a file whose time has not changed, so it only reads the pieces that were written, and no holes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};

use super::block;
use super::tree::holes;
use crate::storage::{Error, blocking};

/// The length of each piece but the last. Backups rely on it.
pub const BYTES: u64 = 4 << 20;

/// The versions of the pieces of a disk. A piece keeps its version until it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versions {
    /// The version of the pieces that are not listed.
    initial: Timestamp,
    latest: Timestamp,
    written: BTreeMap<u64, Timestamp>,
}

/// The pieces that a backup has of a disk.
#[derive(Clone, Debug)]
pub struct Layout {
    pub(crate) length: u64,
    /// An estimate of the bytes outside of holes.
    pub(crate) data: u64,
    /// The pieces with data, and always the last one, which has the end of the disk.
    pub(crate) numbers: BTreeSet<u64>,
    pub(crate) versions: Versions,
}

/// An open disk with its layout.
#[derive(Debug)]
pub struct Pieces {
    pub layout: Layout,
    file: File,
    /// The pieces that the file has, unless it has all.
    held: Option<BTreeSet<u64>>,
}

impl Versions {
    /// Gives all pieces a version that none has had before.
    pub fn new(initial: Timestamp) -> Self {
        Self { initial, latest: initial, written: BTreeMap::new() }
    }

    /// Gives the pieces in these ranges a new version, even if the clock has been set back.
    pub fn renew(&mut self, ranges: &[Range<u64>], now: Timestamp) {
        self.latest = now.max(self.latest + SignedDuration::from_nanos(1));
        for number in ranges.iter().flat_map(numbers_of) {
            self.written.insert(number, self.latest);
        }
    }

    pub(crate) fn of(&self, number: u64) -> Timestamp {
        self.written.get(&number).copied().unwrap_or(self.initial)
    }
}

impl Layout {
    /// Returns the place of a piece in the disk.
    pub(crate) fn range(&self, number: u64) -> Range<u64> {
        range_of(number, self.length)
    }

    /// Returns the sum of the lengths of the pieces.
    pub(crate) fn bytes(&self) -> u64 {
        self.numbers.iter().map(|number| self.range(*number)).map(|at| at.end - at.start).sum()
    }

    /// Returns the pieces that have changed in a later state of the disk, or `None` if all may have.
    pub(super) fn outdated(&self, length: u64, later: &Versions) -> Option<BTreeSet<u64>> {
        let changed = later.written.iter().filter(|(at, time)| self.versions.of(**at) != **time);
        let is_related = length == self.length && later.initial == self.versions.initial;
        is_related.then(|| changed.map(|(number, _)| *number).collect())
    }
}

impl Pieces {
    /// Opens the disk in the directory of a volume.
    pub async fn open(directory: &Path, versions: Versions) -> Result<Self, Error> {
        let path = directory.join(block::FILE);
        blocking(move || Self::scan(&path, versions).map_err(Error::host("read", &path))).await
    }

    /// Like [`Self::open`], for a file that only has the `held` pieces, and whose others are those of `base`.
    pub(super) async fn open_changes(
        directory: &Path,
        versions: Versions,
        base: &Layout,
        held: &BTreeSet<u64>,
    ) -> Result<Self, Error> {
        let mut pieces = Self::open(directory, versions).await?;

        let layout = &mut pieces.layout;
        layout.numbers.extend(base.numbers.difference(held));
        layout.data = layout.data.saturating_add(base.data).min(layout.bytes());

        pieces.held = Some(held.clone());
        Ok(pieces)
    }

    /// Returns up to `limit` bytes from an offset in a piece. Blocks.
    pub(crate) fn read(&self, number: u64, offset: u64, limit: u32) -> io::Result<Vec<u8>> {
        if self.held.as_ref().is_some_and(|held| !held.contains(&number)) {
            return Err(io::Error::other("the repository has lost its first pass; try again"));
        }

        let Range { start, end } = self.layout.range(number);
        let start = start.saturating_add(offset).min(end);
        let length = u32::try_from(end - start).map_or(limit, |rest| rest.min(limit));

        let mut data = vec![0; length as usize];
        self.file.read_exact_at(&mut data, start).map(|()| data)
    }

    fn scan(path: &Path, versions: Versions) -> io::Result<Self> {
        let file = block::open_readonly(path)?;
        let found = file.metadata()?;
        let length = found.len();

        let mut numbers = BTreeSet::new();
        let mut offset = 0;
        while let Some(start) = holes::next_data(&file, offset)?.filter(|start| *start < length) {
            numbers.insert(start / BYTES);
            offset = (start / BYTES + 1) * BYTES;
        }
        numbers.extend(length.checked_sub(1).map(|last| last / BYTES));

        let layout = Layout { length, data: (found.blocks() * 512).min(length), numbers, versions };
        Ok(Self { layout, file, held: None })
    }
}

/// Returns the directory with the pieces of a tree in a backup.
pub(crate) fn directory(tree: &Path) -> PathBuf {
    Path::new("disks").join(tree)
}

/// Fills an empty file of this length from a tar archive of `count` pieces. Blocks.
pub(super) fn assemble(archive: impl Read, to: &File, length: u64, count: u64) -> io::Result<()> {
    let damaged = |text: String| io::Error::new(ErrorKind::InvalidData, text);
    to.set_len(length)?;

    let mut archive = ::tar::Archive::new(archive);
    let mut found = BTreeSet::new();
    for entry in archive.entries()? {
        let entry = entry?;
        if !entry.header().entry_type().is_file() {
            continue;
        }

        let path = entry.path()?.into_owned();
        let number = path.file_name().and_then(|name| name.to_str()?.parse().ok());
        let place = number.map(|number| range_of(number, length)).unwrap_or_default();
        if place.is_empty() || entry.size() != place.end - place.start {
            return Err(damaged(format!("the piece {path:?} is incomplete")));
        }

        if holes::write_at(entry, to, place.start)? == place.end - place.start {
            found.insert(place.start);
        }
    }

    // restic fails if it cannot write the end of the archive.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    match found.len() as u64 {
        all if all == count => Ok(()),
        some => Err(damaged(format!("the backup only has {some} of its {count} pieces"))),
    }
}

/// Returns the pieces that overlap a range.
pub(super) fn numbers_of(range: &Range<u64>) -> Range<u64> {
    range.start / BYTES..range.end.div_ceil(BYTES)
}

/// Returns the place of a piece in a disk of this length.
pub(super) fn range_of(number: u64, length: u64) -> Range<u64> {
    let start = number.saturating_mul(BYTES).min(length);
    start..start.saturating_add(BYTES).min(length)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LENGTH: u64 = 2 * BYTES + 3;

    fn archive(pieces: &[(&str, &[u8])]) -> Vec<u8> {
        let mut builder = ::tar::Builder::new(Vec::new());
        for (name, data) in pieces {
            let mut header = ::tar::Header::new_ustar();
            header.set_size(data.len() as u64);
            builder.append_data(&mut header, name, *data).unwrap();
        }
        builder.into_inner().unwrap()
    }

    fn assembled(archive: &[u8], count: u64) -> io::Result<File> {
        let file = tempfile::tempfile().unwrap();
        assemble(archive, &file, LENGTH, count).map(|()| file)
    }

    #[test]
    fn a_disk_is_only_assembled_from_all_of_its_pieces() {
        let last = archive(&[("disks/instance/00000/0000002", b"end")]);
        let mut end = [0; 3];
        assembled(&last, 1).unwrap().read_exact_at(&mut end, 2 * BYTES).unwrap();
        assert_eq!(&end, b"end");

        assert!(assembled(&last, 2).unwrap_err().to_string().contains("only has 1 of its 2"));
        assembled(&last[..513], 1).unwrap_err();
        for name in ["0000001", "0000003", "18446744073709551615", "other"] {
            let error = assembled(&archive(&[(name, b"end")]), 1).unwrap_err();
            assert!(error.to_string().contains("is incomplete"), "{name}: {error}");
        }
    }

    #[test]
    fn a_written_piece_gets_a_new_version_although_the_clock_stands_still() {
        let now = Timestamp::UNIX_EPOCH;
        let mut versions = Versions::new(now);
        versions.renew(&[0..1, BYTES..BYTES + 1], now);
        let base =
            Layout { length: LENGTH, data: 0, numbers: [2].into(), versions: versions.clone() };

        versions.renew(&[BYTES..BYTES + 1, 2 * BYTES - 1..LENGTH], now);
        assert_eq!(base.outdated(LENGTH, &versions), Some([1, 2].into()));
        assert_eq!(base.outdated(LENGTH + 1, &versions), None);
        assert_eq!(base.outdated(LENGTH, &Versions::new(Timestamp::MAX)), None);
    }
}
