//! The files that processes have opened for direct writes. All functions block.
//!
//! A write with `O_DIRECT` sets the ctime when it begins. Neither a flush nor a read of the file waits for its end.

use std::collections::HashSet;
use std::path::Path;
use std::{fs, io};

use rustix::fs::{AtFlags, CWD, OFlags, StatxFlags};

/// Returns the numbers of these inodes in all file systems, because overlays report other devices than their layers.
pub(super) fn open_inodes() -> io::Result<HashSet<u64>> {
    let mut inodes = HashSet::new();

    for process in fs::read_dir("/proc")? {
        let process = process?.path();
        // The entry is no process, or one that has ended.
        let Ok(descriptors) = fs::read_dir(process.join("fdinfo")) else { continue };

        for descriptor in descriptors.map_while(Result::ok) {
            if flags(&descriptor.path()).is_some_and(writes_directly) {
                inodes.extend(inode(&process.join("fd").join(descriptor.file_name())));
            }
        }
    }

    Ok(inodes)
}

/// Reads the flags of a descriptor, unless it was closed.
fn flags(description: &Path) -> Option<OFlags> {
    let text = fs::read_to_string(description).ok()?;
    let octal = text.lines().find_map(|line| line.strip_prefix("flags:"))?;

    u32::from_str_radix(octal.trim(), 8).ok().map(OFlags::from_bits_retain)
}

fn writes_directly(flags: OFlags) -> bool {
    flags.contains(OFlags::DIRECT) && flags.intersects(OFlags::WRONLY | OFlags::RDWR)
}

/// Returns the inode of a descriptor without asking the server of a network file system, which may be down.
fn inode(descriptor: &Path) -> Option<u64> {
    let status = rustix::fs::statx(CWD, descriptor, AtFlags::STATX_DONT_SYNC, StatxFlags::INO);
    Some(status.ok()?.stx_ino)
}
