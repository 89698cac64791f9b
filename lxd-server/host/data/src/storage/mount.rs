//! Mounting and measuring file systems.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;
use std::{fs, thread};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags};

use super::{Error, Resources};

/// The attempts to unmount a busy volume, and the pause between two.
const ATTEMPTS_MAX: u32 = 250;
const PAUSE: Duration = Duration::from_millis(20);

/// Bind-mounts the directory `source` at `target`, which must be an empty directory.
pub(super) fn bind(source: &Path, target: &Path) -> Result<(), Error> {
    let none = None::<&str>;
    nix::mount::mount(Some(source), target, none, MsFlags::MS_BIND, none)
        .map_err(|errno| Error::host("mount", target)(errno.into()))
}

/// Unmounts `target`. Does nothing if it does not exist or is not a mount point.
pub(super) fn unmount(target: &Path) -> Result<(), Error> {
    match nix::mount::umount2(target, MntFlags::UMOUNT_NOFOLLOW) {
        Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => Ok(()),
        Err(errno) => Err(Error::host("unmount", target)(errno.into())),
    }
}

/// Like [`unmount`], for a volume whose files the daemon has just closed. Blocks for some seconds if it is in use.
///
/// A program that another thread is starting has copies of all descriptors until it is executed.
pub(super) fn unmount_closed(target: &Path) -> Result<(), Error> {
    while_busy(|| unmount(target))
}

/// Removes the mount at `target` and those below it, even if they are in use.
pub(super) fn detach(target: &Path) -> Result<(), Error> {
    match nix::mount::umount2(target, MntFlags::UMOUNT_NOFOLLOW | MntFlags::MNT_DETACH) {
        Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => Ok(()),
        Err(errno) => Err(Error::host("unmount", target)(errno.into())),
    }
}

/// Returns whether both paths refer to the same directory, as after [`bind`].
pub(super) fn is_bound(source: &Path, target: &Path) -> bool {
    let id = |path| fs::metadata(path).map(|found| (found.dev(), found.ino())).ok();
    id(source).is_some() && id(source) == id(target)
}

/// Returns whether a path is a mount point. Bind mounts are only detected if they are on another file system than the
/// parent directory.
pub(super) fn is_mount_point(path: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).ok();
    path.parent().is_some_and(|above| device(path).is_some_and(|own| Some(own) != device(above)))
}

/// Returns the usage of the file system with this path.
pub(super) fn resources(path: &Path) -> Result<Resources, Error> {
    let found = rustix::fs::statvfs(path)
        .map_err(|errno| Error::host("measure", path)(io::Error::from(errno)))?;
    Ok(Resources {
        space_used: found.f_blocks.saturating_sub(found.f_bfree).saturating_mul(found.f_frsize),
        space_total: found.f_blocks.saturating_mul(found.f_frsize),
        space_available: found.f_bavail.saturating_mul(found.f_frsize),
        inodes_used: found.f_files.saturating_sub(found.f_ffree),
        inodes_total: found.f_files,
    })
}

fn while_busy(mut attempt: impl FnMut() -> Result<(), Error>) -> Result<(), Error> {
    for _ in 1..ATTEMPTS_MAX {
        match attempt() {
            Err(Error::Host { source, .. }) if source.kind() == ErrorKind::ResourceBusy => {
                thread::sleep(PAUSE);
            }
            done => return done,
        }
    }

    attempt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_mount_is_tried_again() {
        for (errno, succeeds) in [(Errno::EBUSY, true), (Errno::EPERM, false)] {
            let mut first = Some(Error::host("unmount", Path::new("volume"))(errno.into()));
            assert_eq!(while_busy(|| first.take().map_or(Ok(()), Err)).is_ok(), succeeds);
        }
    }
}
