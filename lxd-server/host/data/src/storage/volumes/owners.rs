//! The owners of a container's files on disk. All functions block.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use super::flagged::while_all_lifted;

/// Ranges of containers begin above the ids of the host's own users.
const IDS_OF_HOST: u32 = 65536;

/// Returns the difference between the ids of files on disk and those in the container.
pub fn shift(root: &Path) -> io::Result<u32> {
    // The root directory belongs to the container's root, unless the container has given it to another of its users.
    let owner = fs::metadata(root)?.uid();
    Ok(if owner < IDS_OF_HOST { 0 } else { owner })
}

/// Changes the [`shift`] of all files, including protected ones.
pub fn change(root: &Path, from: u32, to: u32) -> io::Result<()> {
    while_all_lifted(root, || containers::shift(root, from, to))
}

/// Gives the files of a new container the ids that they have inside, if the mount can translate them. Otherwise its
/// first start would do that, and a crash could leave owners of both kinds.
pub(super) fn unshift(root: &Path) -> io::Result<()> {
    match shift(root)? {
        first if first != 0 && containers::supports_idmap(root) => change(root, first, 0),
        _ => Ok(()),
    }
}
