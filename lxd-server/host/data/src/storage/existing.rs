//! Mounting pools that exist on this host although the database does not list them. Nothing here formats or deletes.

use std::fs;
use std::path::{Path, PathBuf};

use shared_api::config::pool::{INITIAL_SOURCE, WIPE};

use super::driver::Kind;
use super::managed::Source;
use super::state::Start;
use super::{Error, Pool, blocking, btrfs, device, dir, driver, file, identity, mount};
use host_system::programs::Program;

/// Mounts an existing pool, and returns it with the keys that were chosen when it was created. `others` are the pools that
/// this host already uses.
pub async fn open(pool: &Pool, others: &[Pool]) -> Result<Pool, Error> {
    let mut pool = pool.clone();
    let others = others.to_vec();
    pool.config.remove(WIPE);
    blocking(move || {
        driver::require(&pool.driver)?;
        // The record may be that of a former pool with this name.
        identity::forget(&pool)?;
        let mounted = mounted_from(&pool.path());
        if mounted.is_none() {
            dir::make(&pool.root.join("storage-pools"), dir::MODE)?;
        }
        let opened = attach(&mut pool, mounted.as_deref()).and_then(|()| check(&pool, &others));
        if opened.is_err() && mounted.is_none() {
            let _ = driver::of(&pool)?.stop(&pool);
            // Only an empty mount point is removed.
            let _ = fs::remove_dir(pool.path());
        }
        opened.map(|()| pool)
    })
    .await
}

/// Completes the keys of a pool and mounts it. `mounted` is the source of the present mount at its directory.
fn attach(pool: &mut Pool, mounted: Option<&str>) -> Result<(), Error> {
    let source = pool.get("source").map(PathBuf::from);
    let file = file::path(pool);
    let unsupported = rejected(format!("Pools of type {} cannot be recovered yet", pool.driver));
    match (driver::of(pool)?, source) {
        (Kind::Dir, source) => attach_directory(pool, source, mounted),
        (Kind::Btrfs, None) => attach_btrfs(pool, &file, mounted),
        (Kind::Btrfs, Some(source)) if source == file || device::is_block(&source) => {
            attach_btrfs(pool, &source, mounted)
        }
        (Kind::Btrfs, Some(source)) if source.is_dir() && !btrfs::is_btrfs(&source)? => {
            Err(Error::NotBtrfs(source.display().to_string()))
        }
        (Kind::Btrfs, source) => attach_directory(pool, source, mounted),
        (Kind::Managed(managed), _) => attach_managed(pool, managed.name_key().ok_or(unsupported)?),
        (Kind::CephFs, _) => Err(unsupported),
    }
}

fn attach_directory(
    pool: &mut Pool,
    source: Option<PathBuf>,
    mounted: Option<&str>,
) -> Result<(), Error> {
    let path = pool.path();
    if let (None, Some(mounted)) = (&source, mounted) {
        return Err(mounted_elsewhere(mounted));
    }
    let source = source.unwrap_or_else(|| path.clone());
    require_layout(&source, &source)?;
    if !mount::is_bound(&source, &path) {
        mounted.map_or_else(|| dir::check_free(pool), |mounted| Err(mounted_elsewhere(mounted)))?;
    }
    pool.config.remove("size");
    pool.config.insert("source".to_owned(), source.display().to_string());
    dir::start(pool)
}

/// Mounts the file system in a file or on a device.
fn attach_btrfs(pool: &mut Pool, source: &Path, mounted: Option<&str>) -> Result<(), Error> {
    let name = source.display().to_string();
    if !source.exists() {
        return Err(Error::SourceMissing(name));
    }
    if device::kind(source)?.as_deref() != Some("btrfs") {
        return Err(Error::NotBtrfs(name));
    }
    let own = uuid(source)?;
    match mounted {
        Some(mounted) if uuid(Path::new(mounted)).ok().as_ref() != Some(&own) => {
            return Err(mounted_elsewhere(mounted));
        }
        Some(_) => {}
        None => dir::check_free(pool)?,
    }
    if device::is_block(source) {
        pool.config.remove("size");
        pool.config.insert("source".to_owned(), format!("{}{own}", btrfs::BY_UUID));
        pool.config.insert(INITIAL_SOURCE.to_owned(), name);
    } else {
        use_file(pool)?;
    }
    btrfs::mount_file_system(pool)?;
    require_layout(&pool.path(), source)
}

/// Mounts a pool of a volume manager. `key` has the name of its volume group or zpool.
fn attach_managed(pool: &mut Pool, key: &str) -> Result<(), Error> {
    let name = match Source::of(pool) {
        Source::File => {
            use_file(pool)?;
            pool.get(key).unwrap_or(pool.name.as_str()).to_owned()
        }
        Source::Device(_) => {
            return Err(rejected("Give the name of its volume group or zpool instead of a device"));
        }
        Source::Existing(name) => {
            pool.config.remove("size");
            pool.config.insert(INITIAL_SOURCE.to_owned(), name.clone());
            name
        }
    };
    pool.config.insert(key.to_owned(), name);
    driver::of(pool)?.start(pool, Start::First)
}

/// Sets the keys of a pool in a file. Its size is that of the file, so that no start enlarges it.
fn use_file(pool: &mut Pool) -> Result<(), Error> {
    let name = file::path(pool).display().to_string();
    let bytes = fs::metadata(&name).map_err(|_| Error::SourceMissing(name.clone()))?.len();
    pool.config.extend(["source", INITIAL_SOURCE].map(|key| (key.to_owned(), name.clone())));
    pool.config.insert("size".to_owned(), bytes.to_string());
    Ok(())
}

/// Rejects a second name for a pool, because deleting one of them would delete the volumes of the other.
fn check(pool: &Pool, others: &[Pool]) -> Result<(), Error> {
    match others.iter().find(|other| mount::is_bound(&other.path(), &pool.path())) {
        Some(other) => Err(rejected(format!("It is the storage pool \"{}\"", other.name))),
        None => Ok(()),
    }
}

fn require_layout(directory: &Path, source: &Path) -> Result<(), Error> {
    match ["containers", "custom"].iter().all(|name| directory.join(name).is_dir()) {
        true => Ok(()),
        false => Err(rejected(format!("{source:?} does not contain a storage pool"))),
    }
}

/// Returns the source of the mount at a directory, if it is a mount point.
fn mounted_from(path: &Path) -> Option<String> {
    let find = ["--noheadings", "--first-only", "--output", "SOURCE", "--mountpoint"];
    let printed = device::run(Program::new("findmnt").args(find).arg(path)).ok()?;
    Some(printed.trim().to_owned())
}

/// Returns the UUID of the file system in a file or on a device.
fn uuid(path: &Path) -> Result<String, Error> {
    let probe = Program::new("blkid").args(["--probe", "--match-tag", "UUID", "--output", "value"]);
    Ok(device::run(probe.arg("--").arg(path))?.trim().to_owned())
}

fn mounted_elsewhere(source: &str) -> Error {
    rejected(format!(
        "Its directory is mounted from {source}; give the source that it was created with"
    ))
}

fn rejected(reason: impl Into<String>) -> Error {
    Error::NotRecoverable(reason.into())
}
