//! Writes single files to disk. All functions block.

use std::io::{Error, Result};
use std::os::fd::{AsFd, AsRawFd};

use rustix::fs::{Mode, OFlags, fsync, openat};
use rustix::io::Errno;

/// Starts writing the contents of a file to disk, without waiting for the result.
#[allow(unsafe_code, reason = "rustix lacks sync_file_range")]
pub fn start_writeback(file: impl AsFd) -> Result<()> {
    let descriptor = file.as_fd().as_raw_fd();

    // SAFETY: the call takes no pointers, and the descriptor is open.
    match unsafe { libc::sync_file_range(descriptor, 0, 0, libc::SYNC_FILE_RANGE_WRITE) } {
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
