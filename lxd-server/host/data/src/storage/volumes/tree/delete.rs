//! The deletion of a tree by several threads, because each waits for the disk while a file's blocks are released.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use rustix::fs::{AtFlags, FileType, Mode, OFlags, StatxAttributes, unlinkat};

use super::Tree;
use super::flags::{self, Flags};
use super::walk::{Entry, Visitor, walk};

/// The threads of a deletion. More are not faster.
const THREADS: usize = 4;
/// The levels that the threads enter. A walk finds each directory by its whole path, which is slow in very deep trees.
const DEPTH_MAX: usize = 32;

/// A visitor that deletes everything except for directories.
#[derive(Clone, Copy)]
struct Unlink;

/// A visitor that removes the flags of `chattr +i` and `+a`, which prevent a deletion even for root.
struct Unprotect<'a>(&'a Tree);

/// Like [`fs::remove_dir_all`], which also follows no link, but immutable files are deleted, too. Blocks.
pub(crate) fn all(path: &Path) -> io::Result<()> {
    let options = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let Ok(root) = rustix::fs::open(path, options, Mode::empty()) else {
        return fs::remove_dir_all(path);
    };
    let tree = Tree::of(root.into(), path, false);

    // The next step deletes the entries that remain after an error, or reports it.
    let _ = walk(&tree, 0, &mut [Unlink; THREADS]);
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            // The second attempt reports the files that keep their flags.
            let _ = flags::lift(&tree.root);
            let _ = walk(&tree, (), &mut [Unprotect(&tree)]);
            fs::remove_dir_all(path)
        }
        deleted => deleted,
    }
}

/// Like [`fs::remove_file`], but an immutable file is deleted, too. Blocks.
pub(crate) fn file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            flags::lift(&flags::open(path)?)?;
            fs::remove_file(path)
        }
        deleted => deleted,
    }
}

impl Visitor for Unlink {
    /// The depth of the directory.
    type Parent = usize;

    fn visit(&mut self, depth: &usize, entry: &Entry) -> io::Result<Option<usize>> {
        if entry.file_type() != FileType::Directory {
            unlinkat(entry.directory, entry.name, AtFlags::empty())?;
        }

        Ok((*depth < DEPTH_MAX && !is_mount(entry)).then_some(depth + 1))
    }
}

impl Visitor for Unprotect<'_> {
    type Parent = ();

    fn visit(&mut self, (): &(), entry: &Entry) -> io::Result<Option<()>> {
        if is_mount(entry) {
            return Ok(None);
        }

        if Flags::of(&entry.status).protect()
            && let Some(found) = self.0.find(entry.path.as_os_str())?
        {
            flags::lift(&found.descriptor)?;
        }
        Ok(Some(()))
    }
}

fn is_mount(entry: &Entry) -> bool {
    entry.status.stx_attributes.contains(StatxAttributes::MOUNT_ROOT)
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
