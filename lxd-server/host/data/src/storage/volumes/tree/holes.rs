//! The holes of sparse files. All functions block.

use std::fs::File;
use std::io::{self, Read};
use std::iter;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use rustix::fs::{FallocateFlags, SeekFrom, fallocate, seek};
use rustix::io::Errno;

/// The smallest hole.
pub(crate) const PAGE_BYTES: usize = 4096;
/// The bytes that are searched for zeros at a time.
pub(crate) const CHUNK_BYTES: usize = 1 << 20;
/// The bytes that a copy takes at a time.
const STEP_BYTES: usize = 64 << 20;
const HOLE: FallocateFlags = FallocateFlags::PUNCH_HOLE.union(FallocateFlags::KEEP_SIZE);

/// Consecutive pages, of which either all or none are zero.
pub(crate) struct Run<'a> {
    pub(crate) offset: u64,
    pub(crate) data: &'a [u8],
    pub(crate) is_zero: bool,
}

pub(crate) fn is_zero(data: &[u8]) -> bool {
    // Comparing slices is much faster than testing each byte.
    data.split_first().is_none_or(|(first, rest)| *first == 0 && data.starts_with(rest))
}

/// Divides the data at an offset of a file into runs.
pub(crate) fn runs(mut offset: u64, mut rest: &[u8]) -> impl Iterator<Item = Run<'_>> {
    iter::from_fn(move || {
        let first = is_zero(rest.chunks(PAGE_BYTES).next()?);
        let pages = rest.chunks(PAGE_BYTES).take_while(|page| is_zero(page) == first);
        let (data, after) = rest.split_at(pages.map(<[u8]>::len).sum());

        let run = Run { offset, data, is_zero: first };
        offset += data.len() as u64;
        rest = after;
        Some(run)
    })
}

/// Returns the first offset from `from` on that is not in a hole.
pub(crate) fn next_data(file: &File, from: u64) -> io::Result<Option<u64>> {
    match seek(file, SeekFrom::Data(from)) {
        Err(Errno::NXIO) => Ok(None),
        start => Ok(Some(start?)),
    }
}

/// Returns the bytes of a file that are outside of holes.
pub(crate) fn count_data(file: &File) -> io::Result<u64> {
    let mut bytes = 0;
    for_each_extent(file, |extent| {
        bytes += extent.end - extent.start;
        Ok(())
    })?;
    Ok(bytes)
}

/// Fills an empty file with the data and the holes of another. They share the data if the file system can.
pub(crate) fn copy(from: &File, to: &File) -> io::Result<()> {
    copy_while(from, to, || Ok(()))
}

/// Like [`copy`], with a check before each step that can end it.
pub(crate) fn copy_while(
    from: &File,
    mut to: &File,
    check: impl Fn() -> io::Result<()>,
) -> io::Result<()> {
    to.set_len(from.metadata()?.len())?;

    for_each_extent(from, |extent| {
        seek(from, SeekFrom::Start(extent.start))?;
        seek(to, SeekFrom::Start(extent.start))?;
        for start in extent.clone().step_by(STEP_BYTES) {
            check()?;
            io::copy(&mut from.take((extent.end - start).min(STEP_BYTES as u64)), &mut to)?;
        }
        Ok(())
    })
}

/// Fills an empty file, with holes instead of zeros. Returns its size.
pub(crate) fn write_with_holes(from: impl Read, to: &File) -> io::Result<u64> {
    let size = write_at(from, to, 0)?;
    to.set_len(size).map(|()| size)
}

/// Writes a stream into the hole at an offset of a file, except for its zeros. Returns its length.
pub(crate) fn write_at(from: impl Read, to: &File, offset: u64) -> io::Result<u64> {
    for_each_run(from, |run| match run.is_zero {
        true => Ok(()),
        false => to.write_all_at(run.data, offset + run.offset),
    })
}

/// Replaces a range of a file by that of another, with holes instead of zeros.
pub(crate) fn copy_range(mut from: &File, to: &File, range: Range<u64>) -> io::Result<()> {
    seek(from, SeekFrom::Start(range.start))?;
    let copied = for_each_run((&mut from).take(range.end - range.start), |run| match run.is_zero {
        true => clear(to, range.start + run.offset, run.data.len() as u64),
        false => to.write_all_at(run.data, range.start + run.offset),
    });
    copied.map(drop)
}

/// Replaces the zeros of a file by holes.
pub(crate) fn punch(file: &File) -> io::Result<()> {
    let punch = |run: Run| {
        // A hole that ends at the end of the file would keep its last page.
        let length = run.data.len().next_multiple_of(PAGE_BYTES) as u64;
        if run.is_zero { Ok(fallocate(file, HOLE, run.offset, length)?) } else { Ok(()) }
    };
    for_each_run(file, punch).map(drop)
}

/// Replaces a block of a file by a hole, or by zeros if the file system has no holes. Only the last block may be short.
pub(crate) fn erase(file: &File, offset: u64, length: usize) -> io::Result<()> {
    // A hole that ends at the end of the file would keep its last page.
    match fallocate(file, HOLE, offset, length.next_power_of_two() as u64) {
        Err(Errno::NOTSUP) => file.write_all_at(&vec![0; length], offset),
        punched => Ok(punched?),
    }
}

/// Like [`erase`], for exactly this range.
pub(crate) fn clear(mut file: &File, offset: u64, length: u64) -> io::Result<()> {
    match fallocate(file, HOLE, offset, length) {
        Err(Errno::NOTSUP) => {
            seek(file, SeekFrom::Start(offset))?;
            io::copy(&mut io::repeat(0).take(length), &mut file).map(drop)
        }
        punched => Ok(punched?),
    }
}

/// Passes each range of a file between its holes to a function.
fn for_each_extent(
    file: &File,
    mut each: impl FnMut(Range<u64>) -> io::Result<()>,
) -> io::Result<()> {
    let mut end = 0;
    while let Some(start) = next_data(file, end)? {
        end = seek(file, SeekFrom::Hole(start))?.max(start + 1);
        each(start..end)?;
    }
    Ok(())
}

/// Passes the runs of a stream to a function, and returns its length.
fn for_each_run(
    mut from: impl Read,
    mut each: impl FnMut(Run) -> io::Result<()>,
) -> io::Result<u64> {
    let mut chunk = Vec::with_capacity(CHUNK_BYTES);
    let mut offset = 0;

    while (&mut from).take(CHUNK_BYTES as u64).read_to_end(&mut chunk)? > 0 {
        runs(offset, &chunk).try_for_each(&mut each)?;
        offset += chunk.len() as u64;
        chunk.clear();
    }

    Ok(offset)
}
