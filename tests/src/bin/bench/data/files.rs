//! Trees of files: their creation, their size, and their pages in the cache.

use std::{
    fs::{self, File, Metadata},
    io::{BufWriter, Write},
    path::Path,
};

use anyhow::{Context, Result, ensure};
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use tests::history::random::Random;

const SMALL_FILE_BYTES: u64 = 5_000;
const FILES_PER_DIRECTORY: u64 = 1_000;

/// The size of a tree, which shows cheaply whether a copy is complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Census {
    /// Files of all types, including the directory at the top.
    pub(super) entries: u64,
    /// The content of the regular files.
    pub(super) bytes: u64,
}

impl Census {
    pub(super) fn of(tree: &Path) -> Result<Self> {
        let mut census = Self::default();
        walk(tree, &mut |_, metadata| {
            census.entries += 1;
            census.bytes += if metadata.is_file() { metadata.len() } else { 0 };
            Ok(())
        })?;
        Ok(census)
    }

    /// Fails unless a tree has this size.
    pub(super) fn check(self, copy: &Path) -> Result<()> {
        let found = Self::of(copy)?;
        ensure!(found == self, "{} has {found:?} instead of {self:?}", copy.display());
        Ok(())
    }
}

/// Creates a tree of hexadecimal text, which is the same in every run. Two thirds of the bytes are in one file.
pub(super) fn create_hexadecimal(tree: &Path, bytes: u64) -> Result<()> {
    let mut random = Random(1);
    let mut write = |path: &Path, bytes: u64| {
        fs::create_dir_all(path.parent().expect("below the tree"))?;
        let mut file = BufWriter::with_capacity(1 << 16, File::create(path)?);
        (0..bytes.div_ceil(16))
            .try_for_each(|_| write!(file, "{:016x}", random.below(u64::MAX)))?;
        file.flush()
    };
    write(&tree.join("large"), bytes / 3 * 2).context("write the large file")?;
    for number in 1..bytes / 3 / SMALL_FILE_BYTES {
        let path = tree.join(format!("{}/{number}", number / FILES_PER_DIRECTORY));
        write(&path, SMALL_FILE_BYTES).context("write a small file")?;
    }
    Ok(())
}

/// Removes the content of the files from the page cache, unless it is dirty or mapped.
pub(super) fn evict(tree: &Path) -> Result<()> {
    walk(tree, &mut |path, metadata| {
        if metadata.is_file() {
            posix_fadvise(File::open(path)?, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
        }
        Ok(())
    })
}

fn walk(path: &Path, visit: &mut impl FnMut(&Path, &Metadata) -> Result<()>) -> Result<()> {
    let context = || format!("read {}", path.display());
    let metadata = fs::symlink_metadata(path).with_context(context)?;
    visit(path, &metadata).with_context(context)?;
    if metadata.is_dir() {
        for entry in fs::read_dir(path).with_context(context)? {
            walk(&entry?.path(), visit)?;
        }
    }
    Ok(())
}
