//! Block devices and loop devices: their contents, users and paths. The functions block, so they must run in blocking
//! tasks.

use std::fs::{self, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc::O_EXCL;
use rustix::fs::{major, minor};
use shared_api::config::{Effective, setting};
use tokio::runtime::Handle;

use super::{Error, Pool};
use host_system::programs::{Failed, Program};

/// Exit status of blkid(8) if it finds nothing.
const NOT_FOUND: i32 = 2;

/// Runs a program to its end and returns what it printed.
pub(super) fn run(program: Program) -> Result<String, Failed> {
    Handle::current().block_on(program.run())
}

/// Repeats an attempt for up to `limit` while a device is in use. Scans of udev and LVM only open it for a moment.
pub(super) fn while_busy<T>(
    limit: Duration,
    attempt: impl Fn() -> T,
    is_busy: impl Fn(&T) -> bool,
) -> T {
    let started = Instant::now();
    loop {
        let result = attempt();
        if !is_busy(&result) || started.elapsed() > limit {
            return result;
        }
        std::thread::sleep(Duration::from_secs(1));
    }
}

/// Returns whether a path refers to a block device.
pub fn is_block(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.file_type().is_block_device())
}

/// Returns whether the block device that contains a file is read-only.
pub(super) fn is_read_only(file: &Path) -> bool {
    let Ok(found) = fs::metadata(file) else { return false };

    let flag = format!("/sys/dev/block/{}:{}/ro", major(found.dev()), minor(found.dev()));
    fs::read_to_string(flag).is_ok_and(|flag| flag.trim() == "1")
}

/// Returns an error if a block device is missing, in use or not empty.
pub(super) fn check_blank(path: &Path) -> Result<(), Error> {
    check_unused(path)?;
    match kind(path)? {
        Some(what) => Err(Error::DeviceNotEmpty { device: path.display().to_string(), what }),
        None => Ok(()),
    }
}

/// Returns an error if the device of a new pool is missing or in use, or if it is not empty and may not be wiped.
pub(super) fn check_source(pool: &Pool, path: &Path) -> Result<(), Error> {
    if may_wipe(pool) { check_unused(path) } else { check_blank(path) }
}

/// Wipes the device of a new pool if that is allowed. Otherwise, the device must be blank. Returns its path without links,
/// because those to the former contents disappear.
pub(super) fn prepare_source(pool: &Pool, path: &Path) -> Result<PathBuf, Error> {
    check_source(pool, path)?;
    let path = path.canonicalize().map_err(Error::host("find", path))?;
    if may_wipe(pool) {
        wipe(&path)?;
    }
    Ok(path)
}

fn may_wipe(pool: &Pool) -> bool {
    Effective::pool(&pool.config).is_on(setting::pool::SOURCE_WIPE)
}

/// Returns an error if a block device is missing or in use: mounted, or a part of another device.
pub(super) fn check_unused(path: &Path) -> Result<(), Error> {
    let name = || path.display().to_string();
    match OpenOptions::new().read(true).write(true).custom_flags(O_EXCL).open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Err(Error::SourceMissing(name())),
        Err(error) if error.raw_os_error() == Some(Errno::EBUSY as i32) => {
            Err(Error::DeviceBusy(name()))
        }
        opened => opened.map(drop).map_err(Error::host("open", path)),
    }
}

/// Returns the type of the contents of a block device or file, such as `ext4` or `dos` (a partition table), or `None`
/// if it is blank.
pub(super) fn kind(path: &Path) -> Result<Option<String>, Error> {
    let listed = Program::new("wipefs").args(["--noheadings", "--output", "TYPE"]).arg(path);
    let listed = run(listed)?;
    Ok(listed.split_whitespace().next().map(str::to_owned))
}

/// Returns the block device with this file system UUID, regardless of its name.
pub(super) fn find(uuid: &str) -> Result<Option<PathBuf>, Error> {
    // The cache is disabled, because it may contain devices that no longer exist. blkid uses the links of udev if they
    // exist.
    match run(Program::new("blkid").args(["--cache-file", "/dev/null", "--uuid", uuid])) {
        Ok(printed) => Ok(Some(PathBuf::from(printed.trim()))),
        Err(failed) if failed.code() == Some(NOT_FOUND) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Wipes the signatures of a block device, so that it counts as blank. Fails if the device is in use.
pub(super) fn wipe(path: &Path) -> Result<(), Error> {
    run(Program::new("wipefs").arg("--all").arg(path))?;
    Ok(())
}

/// Creates an ext4 file system on a device that only contains zeros, so that nothing has to be initialized.
pub(super) fn format(device: &str) -> Result<(), Error> {
    let options = "nodiscard,lazy_itable_init=1,lazy_journal_init=1";
    run(Program::new("mkfs.ext4").args(["-q", "-F", "-m", "0", "-E", options, device]))?;
    Ok(())
}

/// Returns the loop device of a file, and creates one if necessary.
pub(super) fn attach(file: &Path) -> Result<PathBuf, Error> {
    // For a missing file, losetup may return a device whose file had the same name, even in another namespace.
    fs::metadata(file).map_err(Error::host("find", file))?;
    let program =
        Program::new("losetup").args(["--find", "--nooverlap", "--direct-io=on", "--show"]);
    Ok(PathBuf::from(run(program.arg(file))?.trim()))
}

/// Frees a loop device immediately, or when its file system is unmounted.
pub(super) fn detach(device: &Path) -> Result<(), Error> {
    run(Program::new("losetup").arg("--detach").arg(device))?;
    Ok(())
}

/// Frees all loop devices of an existing file.
pub(super) fn detach_all(file: &Path) -> Result<(), Error> {
    if !file.exists() {
        return Ok(());
    }
    for device in loops(file)? {
        if let Err(error) = detach(&device)
            // A loop device may disappear at any time.
            && loops(file)?.contains(&device)
        {
            return Err(error);
        }
    }
    Ok(())
}

/// Returns the loop devices of a file.
pub(super) fn loops(file: &Path) -> Result<Vec<PathBuf>, Error> {
    let program =
        Program::new("losetup").args(["--noheadings", "--output", "NAME", "--associated"]);
    Ok(run(program.arg(file))?.split_whitespace().map(PathBuf::from).collect())
}
