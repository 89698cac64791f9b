//! Files in the daemon's directory that contain storage pools.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use shared_api::config::Map;
use shared_api::config::pool::{INITIAL_SOURCE, WIPE};
use shared_api::size::Size;

use super::{Error, Pool, device, dir, mount};

/// Returns the path of a pool's file, `disks/NAME.img`.
pub(super) fn path(pool: &Pool) -> PathBuf {
    pool.root.join("disks").join(format!("{}.img", pool.name))
}

/// Returns the default size, as in LXD. It is a fifth of the file system with the daemon's directory, but at least 5 GiB
/// and at most 30 GiB.
pub fn default_size(root: &Path) -> Result<Size, Error> {
    let total = mount::resources(root)?.space_total;
    Size::from_bytes(((total / 5) >> 30).clamp(5, 30) << 30).ok_or(Error::NoSize)
}

/// Returns the configuration of a pool in a new file.
pub(super) fn plan(pool: &Pool) -> Result<Map, Error> {
    let file = path(pool);
    if file.exists() {
        return Err(Error::Exists(file));
    }
    let mut config = pool.config.clone();
    config.remove(WIPE);
    let file = file.display().to_string();
    config.insert(INITIAL_SOURCE.to_owned(), file.clone());
    config.insert("source".to_owned(), file);
    if pool.get("size").is_none() {
        config.insert("size".to_owned(), default_size(&pool.root)?.to_string());
    }
    Ok(config)
}

pub(super) fn size(pool: &Pool) -> Result<u64, Error> {
    let size = pool.get("size").and_then(|size| size.parse::<Size>().ok());
    size.map(Size::bytes).ok_or(Error::NoSize)
}

/// Creates an empty file of the pool's size.
pub(super) fn create(pool: &Pool) -> Result<(), Error> {
    let file = path(pool);
    let size = size(pool)?;
    dir::make(&pool.root.join("disks"), 0o700)?;
    let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file);
    opened.and_then(|opened| opened.set_len(size)).map_err(Error::host("create", &file))
}

/// Enlarges the file to the size of the pool. Returns whether that was necessary.
pub(super) fn enlarge(pool: &Pool) -> Result<bool, Error> {
    let file = path(pool);
    let size = size(pool)?;
    let enlarge = || {
        let opened = OpenOptions::new().write(true).open(&file)?;
        // Somebody may have enlarged it by hand.
        let is_smaller = opened.metadata()?.len() < size;
        if is_smaller { opened.set_len(size).map(|()| true) } else { Ok(false) }
    };
    enlarge().map_err(Error::host("enlarge", &file))
}

/// Deletes the file, if it exists, and its loop devices.
pub(super) fn delete(pool: &Pool) -> Result<(), Error> {
    let file = path(pool);
    device::detach_all(&file)?;
    dir::gone(fs::remove_file(&file), &file)
}
