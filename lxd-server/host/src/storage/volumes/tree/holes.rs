//! The holes of sparse files, which restic stores as zeros. All functions block.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

use rustix::fs::{FallocateFlags, SeekFrom, fallocate, seek};
use rustix::io::Errno;

use crate::storage::volumes::legacy::patch::{BLOCK_BYTES, is_zero};

/// The smallest hole.
pub(crate) const PAGE_BYTES: usize = 4096;

/// Returns the bytes of a file that are outside of holes.
pub(crate) fn count_data(file: &File) -> io::Result<u64> {
    let mut end = 0;
    let mut bytes = 0;
    loop {
        let start = match seek(file, SeekFrom::Data(end)) {
            Err(Errno::NXIO) => return Ok(bytes),
            start => start?,
        };
        end = seek(file, SeekFrom::Hole(start))?.max(start + 1);
        bytes += end - start;
    }
}

/// Fills an empty file, with holes instead of zeros. Returns its size.
pub(crate) fn write_with_holes(from: impl Read, to: &File) -> io::Result<u64> {
    let write =
        |offset, run: &[u8]| if is_zero(run) { Ok(()) } else { to.write_all_at(run, offset) };
    let size = for_each_run(from, write)?;
    to.set_len(size).map(|()| size)
}

/// Replaces the zeros of a file by holes.
pub(crate) fn punch(file: &File) -> io::Result<()> {
    let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    let punch = |offset, run: &[u8]| {
        // A hole that ends at the end of the file would keep its last page.
        let length = run.len().next_multiple_of(PAGE_BYTES) as u64;
        if is_zero(run) { Ok(fallocate(file, hole, offset, length)?) } else { Ok(()) }
    };
    for_each_run(file, punch).map(drop)
}

/// Passes data to a function with its offset, in pieces of which either all pages or none are zero. Returns its length.
fn for_each_run(
    mut from: impl Read,
    mut each: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> io::Result<u64> {
    let mut block = Vec::with_capacity(BLOCK_BYTES);
    let mut offset = 0;
    while (&mut from).take(BLOCK_BYTES as u64).read_to_end(&mut block)? > 0 {
        let mut rest = &block[..];
        while let Some(first) = rest.chunks(PAGE_BYTES).next().map(is_zero) {
            let pages = rest.chunks(PAGE_BYTES).take_while(|page| is_zero(page) == first);
            let run;
            (run, rest) = rest.split_at(pages.map(<[u8]>::len).sum());
            each(offset, run)?;
            offset += run.len() as u64;
        }
        block.clear();
    }
    Ok(offset)
}
