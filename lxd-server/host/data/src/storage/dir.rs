//! Storage pools of type `dir`. A pool is a directory below the daemon's directory, at which an external `source` can
//! be mounted.

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use shared_api::config::Map;

use super::volumes::{NEW, cache, points};
use super::{Error, Pool, descriptions, health, identity, managed, mount};

/// The directories of a pool and their modes, which are LXD's except for the first one.
const LAYOUT: [(&str, u32); 9] = [
    (NEW, 0o700),
    ("buckets", 0o711),
    ("containers", 0o711),
    ("containers-snapshots", 0o711),
    ("custom", 0o700),
    ("custom-snapshots", 0o700),
    ("images", 0o700),
    ("virtual-machines", 0o700),
    ("virtual-machines-snapshots", 0o700),
];

/// The mode of a pool's directory and its parent.
pub(super) const MODE: u32 = 0o711;

pub(super) fn plan(pool: &Pool) -> Result<Map, Error> {
    check(pool)?;
    let mut config = pool.config.clone();
    let source = external_source(pool).unwrap_or_else(|| pool.path());
    config.insert("source".to_owned(), source.to_string_lossy().into_owned());
    Ok(config)
}

/// Performs the checks of [`create`] without changing anything.
pub(super) fn check(pool: &Pool) -> Result<(), Error> {
    if let Some(source) = external_source(pool) {
        check_source(pool, &source)?;
        if !is_blank(&source).map_err(Error::host("read", &source))? {
            return Err(Error::SourceNotEmpty(source.display().to_string()));
        }
    }
    check_free(pool)
}

/// Returns an error if the mount point of the pool is in use.
pub(super) fn check_free(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    match is_blank(&path) {
        Ok(true) => Ok(()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        _ => Err(Error::Exists(path)),
    }
}

pub(super) fn create(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    make(&pool.root.join("storage-pools"), MODE)?;
    let external = external_source(pool);
    let source = external.as_ref().unwrap_or(&path);
    check(pool)?;
    fill(&path, source).inspect_err(|_| undo(&path, source))
}

pub(super) fn start(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    if let Some(source) = external_source(pool).filter(|source| !mount::is_bound(source, &path)) {
        // The mount of a former source would keep its disk busy.
        mount::detach(&path)?;
        check_source(pool, &source)?;
        health::check(pool, &source)?;
        make(&path, MODE)?;
        mount::bind(&source, &path)?;
    }

    health::check(pool, &path)?;
    create_layout(&path)
}

pub(super) fn stop(pool: &Pool) -> Result<(), Error> {
    match external_source(pool) {
        None => Ok(()),
        Some(_) => mount::unmount(&pool.path()),
    }
}

pub(super) fn delete(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    let Some(source) = external_source(pool) else {
        return gone(fs::remove_dir_all(&path), &path);
    };
    mount::unmount(&path)?;
    for part in parts(&source) {
        gone(fs::remove_dir_all(&part), &part)?;
    }
    for file in [identity::FILE, identity::UNFINISHED].map(|name| source.join(name)) {
        gone(fs::remove_file(&file), &file)?;
    }
    gone(fs::remove_dir(&path), &path)
}

/// Returns the directories that a pool has created in its source. Everything else there belongs to the user.
pub(super) fn parts(source: &Path) -> impl Iterator<Item = PathBuf> {
    let names = LAYOUT.into_iter().map(|(name, _)| name).chain([
        cache::FOLDER,
        descriptions::FOLDER,
        points::FOLDER,
    ]);
    names.map(|name| source.join(name))
}

/// Returns the directory with the data, if it is not in the daemon's directory.
pub(super) fn external_source(pool: &Pool) -> Option<PathBuf> {
    pool.get("source").map(PathBuf::from).filter(|source| *source != pool.path())
}

/// Creates the directories of a pool, or completes those of an earlier attempt.
fn fill(path: &Path, source: &Path) -> Result<(), Error> {
    make(path, MODE)?;
    if !mount::is_bound(source, path) {
        mount::bind(source, path)?;
    }
    create_layout(path)
}

/// Undoes a failed [`fill`]. Removes only empty directories.
fn undo(path: &Path, source: &Path) {
    if source != path && mount::is_bound(source, path) && mount::unmount(path).is_err() {
        return;
    }
    for (name, _) in LAYOUT {
        let _ = fs::remove_dir(source.join(name));
    }
    let _ = fs::remove_dir(path);
}

fn check_source(pool: &Pool, source: &Path) -> Result<(), Error> {
    let name = || source.display().to_string();
    if !source.is_absolute() || !source.exists() {
        return Err(Error::SourceMissing(name()));
    }
    if !source.is_dir() {
        return Err(Error::SourceNotDirectory(name()));
    }
    let real = |path: &Path| path.canonicalize().map_err(Error::host("find", path));
    if real(source)?.starts_with(real(&pool.root)?) {
        return Err(Error::SourceWithin(name()));
    }
    Ok(())
}

/// Returns whether a directory is empty except for empty directories of a pool's layout or of a new file system.
pub(super) fn is_blank(source: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        if entry.file_name() == identity::UNFINISHED {
            continue;
        }

        let mut allowed =
            LAYOUT.iter().map(|(name, _)| *name).chain([managed::MOUNTS, "lost+found"]);
        if !allowed.any(|name| entry.file_name() == name)
            || !entry.file_type()?.is_dir()
            || fs::read_dir(entry.path())?.next().is_some()
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Creates the missing directories of a pool.
pub(super) fn create_layout(path: &Path) -> Result<(), Error> {
    LAYOUT.iter().try_for_each(|(name, mode)| make(&path.join(name), *mode))
}

/// Creates a directory unless it exists, and sets its mode regardless of the umask.
pub(super) fn make(path: &Path, mode: u32) -> Result<(), Error> {
    match DirBuilder::new().mode(mode).create(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => {}
        created => created.map_err(Error::host("create", path))?,
    }
    fs::set_permissions(path, Permissions::from_mode(mode))
        .map_err(Error::host("change the mode of", path))
}

/// Converts the result of a removal, for which a missing file is a success.
pub(super) fn gone(removed: io::Result<()>, path: &Path) -> Result<(), Error> {
    host_system::path::gone(removed).map_err(Error::host("remove", path))
}
