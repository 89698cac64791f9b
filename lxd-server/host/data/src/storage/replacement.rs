//! Puts a new disk in the place of a failed one. Nothing here deletes or overwrites data, not even after an error,
//! because the former disk can return at any time.

use std::path::PathBuf;

use shared_api::config::Map;
use shared_api::config::pool::{INITIAL_SOURCE, WIPE};

use super::driver::{self, Kind};
use super::{Error, Pool, blocking, btrfs, dir, identity, mount, state};

/// A replacement that has passed all checks.
#[derive(Clone, Debug)]
pub struct Replacement {
    /// The pool with its new keys. Callers record them before [`apply`], so that a repetition finds the disk.
    pub pool: Pool,
    disk: Disk,
}

/// The contents of the new disk.
#[derive(Clone, Debug)]
enum Disk {
    Blank,
    /// An empty file system at this directory, such as that of an interrupted replacement.
    Formatted(PathBuf),
    /// The pool itself at this directory, because the disk was moved or copied.
    Own(PathBuf),
}

/// Unmounts a failed pool, and checks its new disk. `keys` replace member-specific keys. The default source is the one
/// with which the pool was created.
pub async fn plan(failed: &Pool, keys: &Map) -> Result<Replacement, Error> {
    // Threads that wait for the former disk hold its locks.
    state::forget(failed).await;

    let wanted = with_keys(failed, keys);
    let names_source = keys.contains_key("source");
    let failed = failed.clone();
    blocking(move || {
        let driver = driver::of(&wanted)?;
        // With shared mounts, unmounting a disk that covers the source would also unmount it there.
        if !driver.directory(&wanted).is_some_and(|source| mount::is_bound(&source, &failed.path()))
        {
            driver::of(&failed)?.release(&failed)?;
        }

        let is_unchanged = wanted == with_keys(&failed, &Map::new());
        let candidate = match driver {
            _ if is_unchanged => Some(failed),
            // The keys still name the former volume group or zpool.
            Kind::Managed(_) => None,
            _ => Some(wanted.clone()),
        };
        if let Some(pool) = candidate
            && let Some(disk) = recognise(&pool)?
        {
            // An interrupted replacement has recorded its keys. Another file system can have data in other subvolumes.
            if is_unchanged || matches!(disk, Disk::Own(_)) {
                return Ok(Replacement { pool, disk });
            }
            driver.release(&pool)?;
        }

        let config = driver.plan(&wanted)?;
        // In an empty mount point, the pool would fill the system's disk until the new one hides it.
        if let Some(source) = driver.directory(&wanted).filter(|source| *source != wanted.path())
            && !names_source
            && !mount::is_mount_point(&source)
        {
            return Err(Error::NotMounted(source.display().to_string()));
        }
        Ok(Replacement { pool: Pool { config, ..wanted }, disk: Disk::Blank })
    })
    .await
}

/// Creates the pool on its new disk. After an error, the former disk is still accepted.
pub async fn apply(replacement: &Replacement) -> Result<(), Error> {
    let disk = replacement.disk.clone();
    let created = state::STARTS.with(&replacement.pool, |pool, _| match disk {
        Disk::Blank => {
            driver::of(pool)?.create(pool)?;
            identity::renew(pool, &pool.path())
        }
        Disk::Formatted(directory) => {
            dir::create_layout(&directory)?;
            identity::renew(pool, &directory)
        }
        Disk::Own(directory) => dir::create_layout(&directory),
    });
    created.await
}

/// Returns a pool as a request would describe it, with changed keys.
fn with_keys(pool: &Pool, keys: &Map) -> Pool {
    let mut pool = pool.clone();
    if let Some(source) = pool.config.remove(INITIAL_SOURCE) {
        pool.config.insert("source".to_owned(), source);
    }

    pool.config.extend(keys.clone());
    pool.config.retain(|key, value| key != WIPE && !value.is_empty());
    pool
}

/// Returns the contents of a pool's source, if it can be used without a creation.
fn recognise(pool: &Pool) -> Result<Option<Disk>, Error> {
    let driver = driver::of(pool)?;
    if let Some(source) = driver.directory(pool) {
        let is_own = identity::is_at(pool, &source)
            && (matches!(driver, Kind::Dir) || btrfs::is_btrfs(&source)?);
        return Ok(is_own.then_some(Disk::Own(source)));
    }

    dir::check_free(pool)?;
    let mounted = match &driver {
        Kind::Managed(managed) => managed.mount_directory(),
        _ => btrfs::mount_file_system(pool),
    };
    if mounted.is_err() {
        return Ok(None);
    }

    let path = pool.path();
    if identity::is_at(pool, &path) {
        return Ok(Some(Disk::Own(path)));
    }
    if dir::is_blank(&path).unwrap_or(false) {
        return Ok(Some(Disk::Formatted(path)));
    }
    driver.release(pool).map(|()| None)
}
