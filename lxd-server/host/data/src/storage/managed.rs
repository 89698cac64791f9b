//! Pools of volume managers, which are LVM, ZFS and Ceph. Each volume is a separate file system.
//!
//! The pool's directory is also one. It contains a link to the mount point of each volume, so that volumes are renamed and
//! exchanged in one step, like directories. A link is created before its volume and deleted after it, so that every
//! volume can be found after a crash.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use shared_api::config::Map;
use shared_api::config::pool::{INITIAL_SOURCE, WIPE, validate};
use uuid::Uuid;

use super::state::Start;
use super::{Error, Pool, Resources, device, dir, driver, file, health, mount};

/// The directory of a pool with a closed directory for each volume, in which it is mounted.
pub(super) const MOUNTS: &str = ".mounts";
/// The mount point in the directory of a volume.
const MOUNT: &str = "volume";
/// The id of the volume that is mounted at the pool's directory.
pub(super) const POOL: &str = "pool";

/// The place of a pool's data.
pub(super) enum Source {
    /// A file in the daemon's directory.
    File,
    /// A block device.
    Device(PathBuf),
    /// A volume group or zpool, which can contain other data.
    Existing(String),
}

impl Source {
    pub(super) fn of(pool: &Pool) -> Self {
        match pool.get(INITIAL_SOURCE).or_else(|| pool.get("source")) {
            None => Self::File,
            Some(path) if Path::new(path) == file::path(pool) => Self::File,
            Some(path) if path.starts_with('/') => Self::Device(path.into()),
            Some(name) => Self::Existing(name.to_owned()),
        }
    }

    /// Returns the configuration of a new pool. `key` has the name of its volume group or zpool.
    pub(super) fn plan(pool: &Pool, key: &str) -> Result<Map, Error> {
        let name = pool.get(key).unwrap_or(pool.name.as_str()).to_owned();
        let mut config = pool.config.clone();
        let (given, name) = match Self::of(pool) {
            Self::File => (None, name),
            Self::Device(path) => {
                device::check_source(pool, &path)?;
                (Some(path.display().to_string()), name)
            }
            Self::Existing(source) => {
                config.remove(WIPE);
                (Some(source.clone()), source)
            }
        };
        // The name becomes an argument of programs, also if it is the source or the name of the pool.
        validate(&pool.driver, &Map::from([(key.to_owned(), name.clone())]))?;
        match given {
            None => config = file::plan(pool)?,
            Some(given) => {
                config.remove("size");
                config.insert(INITIAL_SOURCE.to_owned(), given);
                config.insert("source".to_owned(), name.clone());
            }
        }
        config.insert(key.to_owned(), name);
        Ok(config)
    }

    /// Returns the empty file or device of a new pool, or `None` if its volume group or zpool exists.
    pub(super) fn create(pool: &Pool) -> Result<Option<PathBuf>, Error> {
        match Self::of(pool) {
            Self::File => {
                file::create(pool)?;
                Ok(Some(file::path(pool)))
            }
            Self::Device(path) => device::prepare_source(pool, &path).map(Some),
            Self::Existing(_) => Ok(None),
        }
    }
}

/// A volume manager with the volumes of one pool. Its functions block.
pub(super) trait Manager: Send + Sync {
    /// Returns the configuration of a new pool with the values that are chosen now.
    fn plan(&self) -> Result<Map, Error>;

    /// Returns an error if a new volume group or zpool has the name of another, or an existing one is missing or has
    /// data of another pool.
    fn check(&self) -> Result<(), Error>;

    /// Returns the key with the name of the volume group or zpool, if an existing pool can be recovered by that name.
    fn name_key(&self) -> Option<&'static str> {
        None
    }

    /// Returns the prefix of the ids of this member's volumes.
    fn prefix(&self) -> String {
        String::new()
    }

    /// Creates the pool without volumes.
    fn create(&self) -> Result<(), Error>;

    /// Makes the volumes of an existing pool available after the host has started.
    fn start(&self) -> Result<(), Error>;

    /// Returns whether the manager has stopped all access to its disks, although its cache still answers reads.
    /// Does not block.
    fn is_suspended(&self) -> bool {
        false
    }

    /// Returns whether the manager rejects writes for another reason than a lack of space. May run a program.
    fn rejects_writes(&self) -> bool {
        false
    }

    /// Uses the whole file of the pool after it was enlarged.
    fn expand(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Releases the devices of the pool. No volume is mounted.
    fn stop(&self) -> Result<(), Error>;

    /// Deletes the pool with its volumes, none of which is mounted. Missing parts are ignored.
    fn delete(&self) -> Result<(), Error>;

    /// Returns the used and the total size of the pool.
    fn resources(&self) -> Result<Resources, Error>;

    /// Writes the changes to disk that remain in memory after the file system of a volume was flushed.
    fn flush(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Creates an empty volume.
    fn create_volume(&self, id: &str) -> Result<(), Error>;

    /// Creates a volume with the data of another, which may be in use.
    fn copy_volume(&self, from: &str, id: &str) -> Result<(), Error>;

    /// Mounts a volume at an empty directory.
    fn mount_volume(&self, id: &str, at: &Path) -> Result<(), Error>;

    /// Releases the device of a volume that was unmounted.
    fn release_volume(&self, _id: &str) -> Result<(), Error> {
        Ok(())
    }

    /// Returns whether another member has cut this host off from the device of a volume.
    fn is_cut_off(&self, _id: &str) -> bool {
        false
    }

    /// Deletes a volume that is not mounted, if it exists.
    fn delete_volume(&self, id: &str) -> Result<(), Error>;

    /// Limits the size of a volume that is mounted at `at` and contains less than `bytes`, or removes the limit.
    fn limit_volume(&self, id: &str, at: &Path, bytes: Option<u64>) -> Result<(), Error>;
}

/// A function that returns the volume manager of a pool.
pub(super) type NewManager = fn(Pool) -> Box<dyn Manager>;

/// A pool with its volume manager.
pub(super) struct Managed {
    pool: Pool,
    manager: Box<dyn Manager>,
    new_manager: NewManager,
}

impl Managed {
    pub(super) fn new(pool: &Pool, new_manager: NewManager) -> Self {
        Self { pool: pool.clone(), manager: new_manager(pool.clone()), new_manager }
    }

    pub(super) fn name_key(&self) -> Option<&'static str> {
        self.manager.name_key()
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.manager.is_suspended()
    }

    pub(super) fn rejects_writes(&self) -> bool {
        device::is_read_only(&self.pool.path()) || self.manager.rejects_writes()
    }

    pub(super) fn plan(&self) -> Result<Map, Error> {
        let Self { pool, manager, new_manager } = self;
        driver::require(&pool.driver)?;
        dir::check_free(pool)?;
        let config = manager.plan()?;
        new_manager(Pool { config: config.clone(), ..pool.clone() }).check()?;
        Ok(config)
    }

    pub(super) fn create(&self) -> Result<(), Error> {
        let path = self.pool.path();
        dir::make(&self.pool.root.join("storage-pools"), dir::MODE)?;
        self.manager.create()?;
        self.manager.create_volume(POOL)?;
        dir::make(&path, dir::MODE)?;
        self.manager.mount_volume(POOL, &path)?;
        create_layout(&path)
    }

    /// Mounts the pool and its volumes, unless that was already done.
    pub(super) fn start(&self, start: Start) -> Result<(), Error> {
        let path = self.pool.path();
        let is_mounted = mount::is_mount_point(&path);
        let has_grown =
            matches!(Source::of(&self.pool), Source::File) && file::enlarge(&self.pool)?;
        if is_mounted && start == Start::Repeated {
            health::check(&self.pool, &path)?;
            return if has_grown { self.manager.expand() } else { Ok(()) };
        }
        self.mount_directory()?;
        health::check(&self.pool, &path)?;
        create_layout(&path)?;
        for directory in ["containers", "custom"] {
            self.mount_all(&path.join(directory))?;
        }
        Ok(())
    }

    /// Mounts the file system with the pool's directory, unless it is mounted.
    pub(super) fn mount_directory(&self) -> Result<(), Error> {
        let path = self.pool.path();
        self.manager.start()?;
        if mount::is_mount_point(&path) {
            return Ok(());
        }

        dir::make(&path, dir::MODE)?;
        self.manager.mount_volume(POOL, &path)
    }

    pub(super) fn stop(&self) -> Result<(), Error> {
        if !mount::is_mount_point(&self.pool.path()) {
            return Ok(());
        }
        self.unmount_all()?;
        self.manager.stop()
    }

    pub(super) fn delete(&self) -> Result<(), Error> {
        let path = self.pool.path();
        self.unmount_all()?;
        self.manager.delete()?;
        dir::gone(fs::remove_dir(&path), &path)
    }

    pub(super) fn resources(&self) -> Result<Resources, Error> {
        self.manager.resources()
    }

    pub(super) fn flush(&self) -> Result<(), Error> {
        self.manager.flush()
    }

    /// Creates an empty volume, or a copy of the one with the id `from`.
    pub(super) fn create_volume(&self, path: &Path, from: Option<&str>) -> Result<(), Error> {
        let id = format!("{}{}", self.manager.prefix(), Uuid::new_v4().simple());
        let at = mount_point(&self.pool, &id);
        symlink(&at, path).map_err(Error::host("create", path))?;
        match from {
            Some(from) => self.manager.copy_volume(from, &id)?,
            None => self.manager.create_volume(&id)?,
        }
        make_mount_point(&at)?;
        self.manager.mount_volume(&id, &at)?;
        remove_lost_and_found(&at);
        Ok(())
    }

    /// Unmounts a snapshot or an image, because nothing reads its files.
    pub(super) fn unmount_volume(&self, path: &Path) -> Result<(), Error> {
        let (id, at) = volume(path)?;
        mount::unmount_closed(&at)?;
        self.manager.release_volume(&id)
    }

    /// Mounts a volume again if this host was cut off from it, or if it could not be mounted before.
    pub(super) fn reconnect_volume(&self, path: &Path) -> Result<(), Error> {
        let (id, at) = volume(path)?;
        if self.manager.is_cut_off(&id) {
            mount::unmount(&at)?;
            dir::gone(fs::remove_dir(&at), &at)?;
            self.manager.release_volume(&id)?;
        }
        self.mount_existing(&id, &at)
    }

    /// Deletes a volume, if it exists.
    pub(super) fn delete_volume(&self, path: &Path) -> Result<(), Error> {
        let (id, at) = match volume(path) {
            Err(Error::Host { source, .. }) if source.kind() == ErrorKind::NotFound => {
                return Ok(());
            }
            found => found?,
        };
        mount::unmount_closed(&at)?;
        self.manager.delete_volume(&id)?;
        for directory in at.ancestors().take(2) {
            dir::gone(fs::remove_dir(directory), directory)?;
        }
        dir::gone(fs::remove_file(path), path)
    }

    /// Returns the used bytes of a volume or snapshot.
    pub(super) fn volume_usage(&self, path: &Path) -> Result<u64, Error> {
        Ok(self.inspect(path, mount::resources)??.space_used)
    }

    /// Passes the directory of a volume or snapshot to a function, and mounts it for that time if necessary.
    pub(super) fn inspect<T>(&self, path: &Path, read: fn(&Path) -> T) -> Result<T, Error> {
        let (id, at) = volume(path)?;
        if mount::is_mount_point(&at) {
            return Ok(read(&at));
        }

        self.manager.mount_volume(&id, &at)?;
        let found = read(&at);
        self.unmount_volume(path)?;
        Ok(found)
    }

    /// Limits the size of a volume, or removes the limit.
    pub(super) fn limit_volume(&self, path: &Path, bytes: Option<u64>) -> Result<(), Error> {
        let (id, at) = volume(path)?;
        Error::check_size(mount::resources(&at)?.space_used, bytes)?;
        self.manager.limit_volume(&id, &at, bytes)?;
        remove_lost_and_found(&at);
        Ok(())
    }

    fn mount_all(&self, directory: &Path) -> Result<(), Error> {
        for entry in fs::read_dir(directory).map_err(Error::host("read", directory))? {
            let (id, at) = volume(&entry.map_err(Error::host("read", directory))?.path())?;
            if let Err(error) = self.mount_existing(&id, &at) {
                tracing::error!(volume = id, %error, "A volume is not available");
            }
        }
        Ok(())
    }

    /// Mounts a volume, unless it is mounted.
    fn mount_existing(&self, id: &str, at: &Path) -> Result<(), Error> {
        if mount::is_mount_point(at) {
            return Ok(());
        }
        dir::make(at, 0o700)?;
        let mounted = self.manager.mount_volume(id, at);
        if mounted.is_err() {
            // Instances must not write into the empty directory.
            dir::gone(fs::remove_dir(at), at)?;
        }
        mounted
    }

    fn unmount_all(&self) -> Result<(), Error> {
        let path = self.pool.path();
        let mounts = path.join(MOUNTS);
        if mounts.exists() {
            for entry in fs::read_dir(&mounts).map_err(Error::host("read", &mounts))? {
                mount::unmount(&entry.map_err(Error::host("read", &mounts))?.path().join(MOUNT))?;
            }
        }
        mount::unmount(&path)
    }
}

/// Returns the directory with the contents of a volume, which its path may only link to.
pub(super) fn contents(path: &Path) -> PathBuf {
    fs::read_link(path).unwrap_or_else(|_| path.to_owned())
}

/// Returns the directory where the volume with this id is mounted.
pub(super) fn mount_point(pool: &Pool, id: &str) -> PathBuf {
    pool.path().join(MOUNTS).join(id).join(MOUNT)
}

/// Creates the link and the mount point of a volume that the caller creates and never mounts, and returns its id.
pub(super) fn reserve(pool: &Pool, path: &Path) -> Result<String, Error> {
    let id = Uuid::new_v4().simple().to_string();
    let at = mount_point(pool, &id);
    symlink(&at, path).map_err(Error::host("create", path))?;
    make_mount_point(&at).map(|()| id)
}

/// Returns the id of a volume and the directory where it is mounted.
pub(super) fn volume(path: &Path) -> Result<(String, PathBuf), Error> {
    let at = fs::read_link(path).map_err(Error::host("find", path))?;
    let id = at.parent().and_then(Path::file_name).unwrap_or_default();
    Ok((id.to_string_lossy().into_owned(), at))
}

/// Lets the root user of a container pass through the directory above its volume. Nobody else can enter the volume itself.
/// Custom volumes stay closed, because they may contain set-uid programs of containers.
pub fn open_to_instance(volume: &Path) -> io::Result<()> {
    match fs::read_link(volume) {
        Ok(at) => fs::set_permissions(at.parent().unwrap_or(&at), Permissions::from_mode(0o711)),
        // The volume is a directory.
        Err(_) => Ok(()),
    }
}

/// Removes a directory of ext4, which is not a part of the volume. The tools that repair the file system create it again.
fn remove_lost_and_found(volume: &Path) {
    let _ = fs::remove_dir(volume.join("lost+found"));
}

fn make_mount_point(at: &Path) -> Result<(), Error> {
    dir::make(at.parent().unwrap_or(at), 0o700)?;
    dir::make(at, 0o700)
}

fn create_layout(path: &Path) -> Result<(), Error> {
    dir::make(path, dir::MODE)?;
    dir::create_layout(path)?;
    // The root users of containers pass through it.
    dir::make(&path.join(MOUNTS), 0o711)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_cannot_become_options_of_programs() {
        for (driver, key) in [("lvm", "lvm.vg_name"), ("zfs", "zfs.pool_name")] {
            let plan = |source: &str| {
                let config = Map::from([("source".to_owned(), source.to_owned())]);
                let name = "fast".parse().unwrap();
                let driver = driver.to_owned();
                Source::plan(&Pool { name, driver, config, root: PathBuf::new() }, key)
            };
            assert_eq!(plan("tank-1").unwrap()[key], "tank-1");
            for source in ["--force", "a\" || vg_name!=\"", "a b"] {
                assert!(matches!(plan(source), Err(Error::Config(_))), "{source}");
            }
        }
    }
}
