//! The directories that a pass leaves out, so that the pause of an instance is short. All functions block.
//!
//! An entry with the same version before and after the pause also had it during the pause. Directories without recent
//! changes can therefore be checked while the instance runs again. If that check fails, a complete pass has to follow.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::manifest::{Comparison, Entry, Manifest};
use crate::storage::Error;
use crate::storage::volumes::tree::{TOP, Tree};

/// Returns the highest directories below the top in which nothing has changed since the manifest was loaded.
pub(crate) fn find(manifest: &Manifest) -> HashSet<PathBuf> {
    let mut busy = HashSet::from([Path::new(TOP)]);
    for (path, _) in manifest.entries.iter().filter(|(_, entry)| needs_pass(entry)) {
        busy.extend(Path::new(path).ancestors());
    }

    let directories = manifest.entries.iter().filter(|(_, entry)| entry.kind.is_directory());
    directories
        .map(|(path, _)| Path::new(path))
        .filter(|path| !busy.contains(path) && path.parent().is_some_and(|at| busy.contains(at)))
        .map(Path::to_owned)
        .collect()
}

/// Returns whether these directories and all entries in them still have the versions in the manifest.
///
/// The pass during the pause has no horizon, so it leaves a skipped directory that has changed without a version.
pub(crate) fn are_unchanged(
    directories: &HashSet<PathBuf>,
    manifest: &mut Manifest,
    tree: &Tree,
) -> Result<bool, Error> {
    let Comparison { listing, missing } = manifest.compare(tree)?;
    let changed = listing.entries.iter().filter(|(path, found)| !manifest.is_current(path, found));
    let mut differences = changed.map(|(path, _)| path).chain(&missing);

    let is_inside = |path: &OsStr| Path::new(path).ancestors().any(|at| directories.contains(at));
    Ok(!differences.any(|path| is_inside(path)))
}

/// Returns whether an entry is likely to change, has no reliable version, or has names that a pass must find together.
fn needs_pass(entry: &Entry) -> bool {
    entry.is_confirmed || entry.version.is_none() || entry.links.is_some()
}
