//! Writes single files to disk. All functions block.

use std::io::{Error, Result};
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd};

use rustix::fs::{Mode, OFlags, fsync, openat};
use rustix::io::Errno;

/// Starts writing the contents of a file to disk, without waiting for the result.
pub fn start_writeback(file: impl AsFd) -> Result<()> {
    start_writeback_of(file, 0..0)
}

/// Like [`start_writeback`], for a range of bytes. An empty range extends to the end of the file.
#[allow(unsafe_code, reason = "rustix lacks sync_file_range")]
pub fn start_writeback_of(file: impl AsFd, range: Range<u64>) -> Result<()> {
    let descriptor = file.as_fd().as_raw_fd();
    let offset = range.start.cast_signed();
    let bytes = (range.end - range.start).cast_signed();

    // SAFETY: the call takes no pointers, and the descriptor is open.
    match unsafe { libc::sync_file_range(descriptor, offset, bytes, libc::SYNC_FILE_RANGE_WRITE) } {
        0 => Ok(()),
        _ => Err(Error::last_os_error()),
    }
}

/// Writes a file or directory of a container to disk. Linux's file systems include the name of a new one.
pub(crate) fn file(file: impl AsFd) -> Result<()> {
    match fsync(file) {
        // File systems such as /proc have no disk.
        Err(Errno::INVAL) => Ok(()),
        flushed => Ok(flushed?),
    }
}

/// Writes the names in a directory to disk. The descriptor need not give access to them.
pub(crate) fn names(directory: impl AsFd) -> Result<()> {
    match openat(directory, ".", OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty()) {
        // A directory of the host can be writable for the container without being readable.
        Err(Errno::ACCESS) => Ok(()),
        opened => file(opened?),
    }
}
