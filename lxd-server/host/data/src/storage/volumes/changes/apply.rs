//! Applies sections to a tree that is not in use. All functions block.
//!
//! When a journal is applied for the second time, a later section may already have replaced the file or directory that a change
//! needs. Such a change is skipped. [`Action::Expect`] detects a base that really lacks it.
//! Protections are lifted where they prevent a change, because the attributes that follow each change set them again.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

use super::incomplete::Incomplete;
use super::section::{self, Action, Change, Expected, block_length};
use crate::storage::Error;
use crate::storage::volumes::subvolume::{self, Nested};
use crate::storage::volumes::tree::shared::Shared;
use crate::storage::volumes::tree::{Handle, Tree, delete, flags, holes};

/// The file to which blocks are written.
struct Selected {
    file: File,
    size: u64,
}

/// A name in a directory of the tree.
struct Place {
    /// The directory, which keeps the path valid.
    directory: Handle,
    path: PathBuf,
}

/// Applies the next section, and returns the updated list of `incomplete` entries.
pub(crate) fn section(
    tree: &Tree,
    incomplete: Incomplete,
    from: &mut dyn Read,
) -> Result<Incomplete, Error> {
    admitted_changes(tree, Shared::default(), incomplete, from, &mut |_| Ok(true))
}

/// Like [`section()`], but skips the changes that `admit` does not want, and ends with its errors. Shared files are
/// copied before they change.
pub(crate) fn admitted_changes(
    tree: &Tree,
    mut shared: Shared,
    mut incomplete: Incomplete,
    from: &mut dyn Read,
    admit: &mut dyn FnMut(&Change) -> Result<bool, Error>,
) -> Result<Incomplete, Error> {
    if tree.has_subvolumes {
        subvolume::unlock(&tree.path).map_err(Error::host("update", &tree.path))?;
    }

    let mut selected = None;
    while let Some(change) = section::read(from).map_err(|_| Error::Interrupted)? {
        if !admit(&change)? {
            continue;
        }

        let failed = |error| tree.failed("update", &change.path, error);
        if let Action::Expect(expected) = change.action {
            check(tree, &change.path, expected)?;
        }
        if let Some(path) = change.modified() {
            shared.separate(tree, path).map_err(failed)?;
        }
        apply(tree, &change, &mut selected, &mut incomplete).map_err(failed)?;
    }

    Ok(incomplete)
}

/// Returns [`Error::NoBase`] if a tree lacks an entry.
pub(crate) fn check(tree: &Tree, path: &OsStr, expected: Expected) -> Result<(), Error> {
    let found = tree.find(path).map_err(|error| tree.failed("find", path, error))?;
    let fits = found.is_some_and(|Handle { metadata, .. }| match expected {
        Expected::Directory => metadata.is_dir(),
        Expected::File { size } => metadata.is_file() && metadata.len() == size,
    });
    if fits { Ok(()) } else { Err(Error::NoBase) }
}

fn apply(
    tree: &Tree,
    change: &Change,
    selected: &mut Option<Selected>,
    incomplete: &mut Incomplete,
) -> io::Result<()> {
    let Change { path, action, data } = change;
    if action.deletes_entry() {
        incomplete.remove(path.as_ref());
    }

    match action {
        Action::Expect(_) => {}
        Action::Remove => {
            replace(tree, path, |_| Ok(()))?;
        }
        Action::Subvolume if tree.has_subvolumes => {
            replace(tree, path, subvolume::create)?;
        }
        Action::Directory | Action::Subvolume => {
            replace(tree, path, |at| DirBuilder::new().mode(0o700).create(at))?;
        }
        Action::Special(attributes) => {
            replace(tree, path, |at| attributes.create_special(at))?;
        }
        Action::Create { size } => {
            let create =
                |at: &Path| File::options().write(true).create_new(true).mode(0o600).open(at);
            *selected = select(replace(tree, path, create)?, *size)?;
        }
        Action::Patch { size } => {
            let found = tree.find(path)?.filter(|found| found.metadata.is_file());
            let open = |found: Handle| {
                flags::lift(&found.descriptor)?;
                found.open(OFlags::WRONLY)
            };
            *selected = select(found.map(open).transpose()?, *size)?;
        }
        Action::Block { offset } => match selected {
            Some(Selected { file, size }) if data.is_empty() => {
                holes::erase(file, *offset, block_length(*offset, *size))?;
            }
            Some(Selected { file, .. }) => file.write_all_at(data, *offset)?,
            None => {}
        },
        Action::Link { original } => {
            if let Some(original) = place(tree, original)? {
                replace(tree, path, |at| fs::hard_link(&original.path, at))?;
            }
        }
        Action::Attributes(attributes) => {
            if let Some(found) = tree.find(path)? {
                incomplete.update(path.as_ref(), found.set_attributes(attributes)?);
            }
        }
        Action::Lock if tree.has_subvolumes => {
            subvolume::lock(&tree.path, &[Nested { path: path.into(), is_read_only: true }])?;
        }
        Action::Lock => {}
    }
    Ok(())
}

fn select(file: Option<File>, size: u64) -> io::Result<Option<Selected>> {
    file.map(|file| file.set_len(size).map(|()| Selected { file, size })).transpose()
}

/// Deletes an entry, if it exists, and creates another one. Returns `None` if the directory is missing.
fn replace<T>(
    tree: &Tree,
    path: &OsStr,
    create: impl FnOnce(&Path) -> io::Result<T>,
) -> io::Result<Option<T>> {
    let Some(place) = place(tree, path)? else { return Ok(None) };
    flags::lift(&place.directory.descriptor)?;

    match fs::symlink_metadata(&place.path) {
        Ok(found) if found.is_dir() => delete::all(&place.path)?,
        Ok(_) => delete::file(&place.path)?,
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    create(&place.path).map(Some)
}

fn place(tree: &Tree, path: &OsStr) -> io::Result<Option<Place>> {
    let path = Path::new(path);
    let (parent, name) = path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidFilename)?;
    let directory = tree.find_directory(parent.as_os_str())?;
    Ok(directory.map(|found| Place { path: found.path().join(name), directory: found }))
}
