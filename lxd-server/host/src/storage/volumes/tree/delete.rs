//! The deletion of a tree by several threads, because each waits for the disk while a file's blocks are released.

use std::path::Path;
use std::{fs, io};

use rustix::fs::{AtFlags, FileType, Mode, OFlags, StatxAttributes, unlinkat};

use super::Tree;
use super::walk::{Entry, Visitor, walk};

/// The threads of a deletion. More are not faster.
const THREADS: usize = 4;
/// The levels that the threads enter. A walk finds each directory by its whole path, which is slow in very deep trees.
const DEPTH_MAX: usize = 32;

/// A visitor that deletes everything except for directories.
#[derive(Clone, Copy)]
struct Unlink;

/// Like [`fs::remove_dir_all`], which also follows no link. Blocks.
pub(crate) fn all(path: &Path) -> io::Result<()> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    if let Ok(root) = rustix::fs::open(path, flags, Mode::empty()) {
        // The last step deletes the entries that remain after an error, or reports it.
        let _ = walk(&Tree::of(root.into(), path, false), 0, &mut [Unlink; THREADS]);
    }

    fs::remove_dir_all(path)
}

impl Visitor for Unlink {
    /// The depth of the directory.
    type Parent = usize;

    fn visit(&mut self, depth: &usize, entry: &Entry) -> io::Result<Option<usize>> {
        if entry.file_type() != FileType::Directory {
            unlinkat(entry.directory, entry.name, AtFlags::empty())?;
        }

        let is_mount = entry.status.stx_attributes.contains(StatxAttributes::MOUNT_ROOT);
        Ok((*depth < DEPTH_MAX && !is_mount).then_some(depth + 1))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_wide_and_deep_tree_is_deleted_without_the_targets_of_links() {
        let outside = tempfile::tempdir().unwrap();
        fs::write(outside.path().join("file"), "kept").unwrap();

        let parent = tempfile::tempdir().unwrap();
        symlink(outside.path(), parent.path().join("link")).unwrap();
        for depth in 0..2 * DEPTH_MAX {
            let directory = parent.path().join(format!("tree/{depth}{}", "/d".repeat(depth)));
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("file"), "deleted").unwrap();
            symlink(outside.path(), directory.join("link")).unwrap();
        }

        all(&parent.path().join("tree")).unwrap();
        all(&parent.path().join("link")).unwrap();
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 0);
        assert!(outside.path().join("file").exists());
    }
}
