//! Storage pools of type `btrfs`. A pool is a separate file system on a block device or in a file (`disks/NAME.img`),
//! or a directory of an existing one.
//!
//! [`plan`] chooses the UUID of the file system, which is recorded before the file system is created. After a crash,
//! the UUID identifies an unfinished pool on a device, so that no other device is ever wiped.

use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::statfs::{BTRFS_SUPER_MAGIC, statfs};
use parking_lot::Mutex;
use shared_api::config::pool::{INITIAL_SOURCE, WIPE};
use shared_api::config::{Effective, Map, setting};
use tokio::runtime::Handle;
use uuid::Uuid;

use super::health::{self, Failure};
use super::{Error, Pool, device, dir, driver, file, mount, volumes};
use base::failpoint::reached;
use host_system::programs::Program;

/// The directory in which udev links file systems by UUID. A `source` with this prefix also works without udev.
pub(super) const BY_UUID: &str = "/dev/disk/by-uuid/";

/// The size of file systems is a multiple of it.
const SECTOR: u64 = 4096;

/// The location of a pool's data.
enum Location {
    /// An existing path, normally a directory.
    Path(PathBuf),
    /// A file in the daemon's directory.
    File(PathBuf),
    /// A block device whose file system has or will get this UUID.
    Device(String),
}

impl Location {
    fn of(pool: &Pool) -> Self {
        let file = file::path(pool);
        match pool.get("source") {
            None => Self::File(file),
            Some(source) if Path::new(source) == file => Self::File(file),
            Some(source) => match source.strip_prefix(BY_UUID) {
                Some(uuid) => Self::Device(uuid.to_owned()),
                None => Self::Path(PathBuf::from(source)),
            },
        }
    }
}

/// Returns whether a directory is on a btrfs file system.
pub fn is_btrfs(path: &Path) -> Result<bool, Error> {
    let found = statfs(path).map_err(|errno| Error::host("measure", path)(errno.into()))?;
    Ok(found.filesystem_type() == BTRFS_SUPER_MAGIC)
}

/// Returns whether a pool is a whole file system and not a directory in one.
pub(super) fn is_file_system(pool: &Pool) -> bool {
    !matches!(Location::of(pool), Location::Path(_))
}

pub(super) fn plan(pool: &Pool) -> Result<Map, Error> {
    driver::require("btrfs")?;
    dir::check_free(pool)?;
    let mut config = pool.config.clone();
    let source = match Location::of(pool) {
        Location::File(_) => return file::plan(pool),
        Location::Path(path) => path,
        // The user has named a device by its present file system.
        Location::Device(uuid) => Path::new(BY_UUID).join(uuid),
    };
    config.remove("size");
    if source.is_absolute() && device::is_block(&source) {
        device::check_source(pool, &source)?;
        config.insert("source".to_owned(), format!("{BY_UUID}{}", Uuid::new_v4()));
        config.insert(INITIAL_SOURCE.to_owned(), source.display().to_string());
    } else {
        check_directory(pool, &source)?;
        config.remove(WIPE);
    }
    Ok(config)
}

pub(super) fn create(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    dir::make(&pool.root.join("storage-pools"), dir::MODE)?;
    match Location::of(pool) {
        Location::Path(source) => {
            if source == path && !path.exists() {
                device::run(Program::new("btrfs").args(["subvolume", "create"]).arg(&path))?;
            }
            return dir::create(pool);
        }
        Location::File(file) => {
            file::create(pool)?;
            format(pool, &file, &Uuid::new_v4().to_string())?;
        }
        Location::Device(uuid) => format_device(pool, &uuid)?,
    }
    fill(pool)
}

pub(super) fn start(pool: &Pool) -> Result<(), Error> {
    if matches!(Location::of(pool), Location::Path(_)) {
        return dir::start(pool);
    }
    mount_file_system(pool)?;

    let checked = health::check(pool, &pool.path());
    if let Err(Error::Disk(Failure::Erroring(..))) = checked {
        // A device that returns needs a new mount. The next start repeats this if the file system is in use.
        let _ = mount::unmount(&pool.path());
    }
    checked?;

    if let Location::File(file) = Location::of(pool) {
        grow(pool, &file)?;
    }
    dir::create_layout(&pool.path())
}

/// Enlarges a pool in a file to its size, unless that was already done.
fn grow(pool: &Pool, file: &Path) -> Result<(), Error> {
    let path = pool.path();
    let size = file::size(pool)?;
    if mount::resources(&path)?.space_total >= size - size % SECTOR {
        return Ok(());
    }
    file::enlarge(pool)?;
    for device in device::loops(file)? {
        device::run(Program::new("losetup").arg("--set-capacity").arg(device))?;
    }
    device::run(Program::new("btrfs").args(["filesystem", "resize", "max"]).arg(path))?;
    Ok(())
}

pub(super) fn stop(pool: &Pool) -> Result<(), Error> {
    match Location::of(pool) {
        Location::Path(_) => dir::stop(pool),
        // Unmounting also frees the loop device of a file.
        Location::File(_) | Location::Device(_) => mount::unmount(&pool.path()),
    }
}

pub(super) fn delete(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    let location = Location::of(pool);
    if matches!(location, Location::Path(_)) {
        for part in dir::parts(&path).filter(|part| part.exists()) {
            Handle::current().block_on(volumes::btrfs::delete_nested(&part))?;
        }
        return dir::delete(pool);
    }
    mount::unmount(&path)?;
    match location {
        Location::Path(_) => {}
        Location::File(_) => file::delete(pool)?,
        // Only the pool's file system has this UUID. A missing device is ignored.
        Location::Device(uuid) => {
            device::find(&uuid)?.map_or(Ok(()), |found| device::wipe(&found))?;
        }
    }
    dir::gone(fs::remove_dir(&path), &path)
}

/// Mounts an empty file system and creates the pool's directories in it.
fn fill(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    mount_file_system(pool)?;
    if !dir::is_blank(&path).map_err(Error::host("read", &path))? {
        return Err(Error::Exists(path));
    }
    dir::create_layout(&path)
}

/// Mounts the file system of a pool in a file or on a device, unless it is mounted.
pub(super) fn mount_file_system(pool: &Pool) -> Result<(), Error> {
    /// Held while a pool is mounted, because several tasks may need it first.
    static MOUNTING: Mutex<()> = Mutex::new(());
    let path = pool.path();
    if mount::is_mount_point(&path) {
        return Ok(());
    }
    let _mounting = MOUNTING.lock();
    if mount::is_mount_point(&path) {
        return Ok(());
    }
    dir::make(&path, dir::MODE)?;
    let mounted = match Location::of(pool) {
        Location::Path(source) => Err(Error::NotBtrfs(source.display().to_string())),
        Location::Device(uuid) => match device::find(&uuid)? {
            Some(device) => mount_at(pool, &device),
            None => Err(Error::DeviceMissing(uuid)),
        },
        Location::File(file) => device::attach(&file).and_then(|device| {
            let mounted = mount_at(pool, &device);
            // The loop device now exists only as long as the mount.
            device::detach(&device).and(mounted)
        }),
    };
    mounted.inspect_err(|_| drop(fs::remove_dir(&path)))
}

fn mount_at(pool: &Pool, device: &Path) -> Result<(), Error> {
    let options = Effective::pool(&pool.config).text(setting::pool::BTRFS_MOUNT_OPTIONS);
    let program = Program::new("mount").args(["--types", "btrfs", "--options", options]);
    device::run(program.arg(device).arg(pool.path()))?;
    Ok(())
}

/// Creates the file system on its device, which must be blank or wiped.
fn format_device(pool: &Pool, uuid: &str) -> Result<(), Error> {
    let device = pool.get(INITIAL_SOURCE).ok_or_else(|| Error::DeviceMissing(uuid.to_owned()))?;
    let device = device::prepare_source(pool, Path::new(device))?;
    format(pool, &device, uuid)
}

fn format(pool: &Pool, path: &Path, uuid: &str) -> Result<(), Error> {
    // Discarding a large device would exceed the timeout of requests between members.
    let program = Program::new("mkfs.btrfs").args(["--quiet", "--nodiscard", "--uuid", uuid]);
    device::run(program.args(["--label", pool.name.as_str()]).arg(path))?;
    reached("pool: formatted");
    Ok(())
}

fn check_directory(pool: &Pool, source: &Path) -> Result<(), Error> {
    let own = source == pool.path();
    if !own {
        dir::check(pool)?;
    }
    // The directory of the pool does not exist yet.
    let checked = source.parent().filter(|_| own).unwrap_or(source);
    if is_btrfs(checked)? { Ok(()) } else { Err(Error::NotBtrfs(checked.display().to_string())) }
}
