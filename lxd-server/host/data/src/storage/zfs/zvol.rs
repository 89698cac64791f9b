//! Opening the block devices of ZFS.
//!
//! The first user of such a device needs a lock that all zpools of the host share, and ZFS only waits a second for it.
//! Creating or importing any zpool can hold the lock for longer. See <https://github.com/openzfs/zfs/issues/12301>.

use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;

use super::run;
use crate::storage::Error;

/// The kernel's internal error number, which ZFS returns if it has not got the lock.
const ERESTARTSYS: i32 = 512;
/// The most attempts to open a device.
const ATTEMPTS_MAX: u32 = 10;

/// A block device that stays open, so that programs can open it without the lock.
pub(super) struct Zvol {
    pub(super) path: String,
    _file: File,
}

impl Zvol {
    /// Opens the device of a volume.
    pub(super) fn open(volume: &str) -> Result<Self, Error> {
        let path = format!("/dev/zvol/{volume}");
        let mut attempts = 0;

        loop {
            // udev creates the link, for which it may also have to open the device.
            run("udevadm", &["settle"])?;
            let error = match File::open(&path) {
                Ok(file) => return Ok(Self { path, _file: file }),
                Err(error) => error,
            };

            attempts += 1;
            let lacks_link = error.kind() == ErrorKind::NotFound;
            let may_be_locked = lacks_link || error.raw_os_error() == Some(ERESTARTSYS);
            if !may_be_locked || attempts == ATTEMPTS_MAX {
                return Err(Error::host("open", Path::new(&path))(error));
            }

            // The listing waits for the lock, and fails if the volume is missing.
            run("zfs", &["list", volume])?;
            if lacks_link {
                run("udevadm", &["trigger", "--subsystem-match=block", "--sysname-match=zd*"])?;
            }
        }
    }
}
