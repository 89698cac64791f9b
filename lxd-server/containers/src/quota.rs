//! Project quotas of ext4 and XFS, which limit the size of a directory. See quotactl(2) and ioctl_xfs_fsgetxattr(2).
//!
//! All files below a limited directory have the id of its project. New files inherit it, and unprivileged containers cannot
//! change it.

#![allow(unsafe_code, reason = "rustix has no quotas")]

use std::fs::File;
use std::io::{Error, Result};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{Dir, Mode, OFlags, openat};
use rustix::io::Errno;

/// The bit of the ids that this module assigns. Administrators and Docker count from low numbers.
const OWN_IDS: u32 = 1 << 31;
/// The constants of `linux/quota.h`, `linux/dqblk_xfs.h` and `linux/fs.h`.
const PRJQUOTA: u32 = 2;
const Q_XGETQSTAT: u32 = 0x5805;
const Q_GETQUOTA: u32 = 0x0080_0007;
const Q_SETQUOTA: u32 = 0x0080_0008;
const FS_QUOTA_PDQ_ENFD: u16 = 1 << 5;
const FS_XFLAG_IMMUTABLE: u32 = 0x8;
const FS_XFLAG_PROJINHERIT: u32 = 0x200;
/// The unit of limits in bytes.
const BLOCK: u64 = 1024;

/// A directory on a file system that enforces project quotas.
#[derive(Debug)]
pub struct ProjectQuota(File);

/// The kernel's `struct fsxattr`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct Attributes {
    flags: u32,
    extents: [u32; 2],
    project: u32,
    rest: [u32; 3],
}

/// The kernel's `struct if_dqblk`.
#[repr(C)]
#[derive(Default)]
struct Account {
    hard_blocks: u64,
    soft_blocks: u64,
    bytes: u64,
    inode_limits: [u64; 2],
    inodes: u64,
    times: [u64; 2],
    valid: u32,
}

impl ProjectQuota {
    /// Opens a directory. Returns `None` if it is missing, if its file system does not enforce project quotas, or if it
    /// belongs to a project of the administrator.
    pub fn open(path: &Path) -> Option<Self> {
        let directory = Self(File::open(path).ok()?);
        // The flags are the second field of `struct fs_quota_stat`, which has 80 bytes.
        let mut status = [0_u16; 64];
        // SAFETY: the buffer is larger than the structure of this command.
        unsafe { directory.control(Q_XGETQSTAT, 0, &mut status) }.ok()?;
        let project = attributes(directory.0.as_fd()).ok()?.project;
        let is_foreign = project != 0 && project & OWN_IDS == 0;
        (status[1] & FS_QUOTA_PDQ_ENFD != 0 && !is_foreign).then_some(directory)
    }

    /// Returns the bytes that the directory uses, or `None` if it has never been [assigned](Self::assign) a project.
    pub fn usage(&self) -> Result<Option<u64>> {
        self.project()?.map(|project| Ok(self.account(project)?.bytes)).transpose()
    }

    /// Gives the directory and its files an unused project, unless it has one. Can be repeated after a crash.
    pub fn assign(&self) -> Result<()> {
        if self.project()?.is_some() {
            return Ok(());
        }
        // Directories that are assigned at the same time begin their search at different ids.
        let inode = self.0.metadata()?.ino() % u64::from(OWN_IDS - 1);
        let mut project = OWN_IDS | u32::try_from(inode).map_err(Error::other)?;
        while self.account(project)?.inodes > 0 {
            project = OWN_IDS | ((project + 1) % (OWN_IDS - 1));
        }
        // A deleted directory may have left a limit.
        self.set_limit(project, 0)?;
        assign_below(&self.0, project)?;
        // The project of the directory itself shows that all files have it.
        set_project(&self.0, project)
    }

    /// Sets the limit of a directory that has a project, in bytes, or removes it.
    pub fn limit(&self, bytes: Option<u64>) -> Result<()> {
        let blocks = bytes.map_or(0, |bytes| bytes.div_ceil(BLOCK));
        self.project()?.map_or(Ok(()), |project| self.set_limit(project, blocks))
    }

    fn project(&self) -> Result<Option<u32>> {
        Ok(Some(attributes(self.0.as_fd())?.project).filter(|project| project & OWN_IDS != 0))
    }

    fn account(&self, project: u32) -> Result<Account> {
        let mut account = Account::default();
        // SAFETY: this is the structure of the command.
        match unsafe { self.control(Q_GETQUOTA, project, &mut account) } {
            // XFS has no entry for an unused project.
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(account),
            read => read.map(|()| account),
        }
    }

    fn set_limit(&self, project: u32, hard_blocks: u64) -> Result<()> {
        let mut account = Account { hard_blocks, valid: libc::QIF_BLIMITS, ..Account::default() };
        // SAFETY: this is the structure of the command.
        unsafe { self.control(Q_SETQUOTA, project, &mut account) }
    }

    /// Sends a command for a project.
    ///
    /// # Safety
    /// `data` must be plain numbers, and at least as large as the structure of the command.
    unsafe fn control<T>(&self, command: u32, project: u32, data: &mut T) -> Result<()> {
        let command = (command << 8) | PRJQUOTA;
        let data = std::ptr::from_mut(data);
        // SAFETY: the kernel only uses the structure, and only during the call.
        let result = unsafe {
            libc::syscall(libc::SYS_quotactl_fd, self.0.as_raw_fd(), command, project, data)
        };
        if result == 0 { Ok(()) } else { Err(Error::last_os_error()) }
    }
}

/// Sets the project of the directories and regular files below a directory, which a running container may change.
fn assign_below(top: &File, project: u32) -> Result<()> {
    let mut open = vec![Dir::read_from(top)?];
    while let Some(directory) = open.last_mut() {
        let Some(entry) = directory.read().transpose()? else {
            open.pop();
            continue;
        };
        if [c".", c".."].contains(&entry.file_name()) {
            continue;
        }
        // Links are not followed, and device files are not opened.
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let place = match openat(directory.fd()?, entry.file_name(), flags, Mode::empty()) {
            Err(Errno::NOENT) => continue,
            place => File::from(place?),
        };
        let kind = place.metadata()?.file_type();
        if kind.is_dir() || kind.is_file() {
            let file = File::open(format!("/proc/self/fd/{}", place.as_raw_fd()))?;
            set_project(&file, project)?;
            if kind.is_dir() {
                open.push(Dir::new(file)?);
            }
        }
    }
    Ok(())
}

fn set_project(file: &File, project: u32) -> Result<()> {
    let mut attributes = Attributes { project, ..attributes(file.as_fd())? };
    if file.metadata()?.is_dir() {
        attributes.flags |= FS_XFLAG_PROJINHERIT;
    }

    // ext4 only changes the project of an immutable file in the call that lifts this flag.
    if attributes.flags & FS_XFLAG_IMMUTABLE != 0 {
        set_attributes(
            file,
            Attributes { flags: attributes.flags & !FS_XFLAG_IMMUTABLE, ..attributes },
        )?;
    }
    set_attributes(file, attributes)
}

fn set_attributes(file: &File, attributes: Attributes) -> Result<()> {
    let request = libc::_IOW::<Attributes>(b'X'.into(), 32);
    // SAFETY: this is FS_IOC_FSSETXATTR with its structure.
    let result = unsafe { libc::ioctl(file.as_raw_fd(), request, &raw const attributes) };
    if result == 0 { Ok(()) } else { Err(Error::last_os_error()) }
}

fn attributes(file: BorrowedFd<'_>) -> Result<Attributes> {
    let mut attributes = Attributes::default();
    let request = libc::_IOR::<Attributes>(b'X'.into(), 31);
    // SAFETY: this is FS_IOC_FSGETXATTR with its structure.
    let result = unsafe { libc::ioctl(file.as_raw_fd(), request, &raw mut attributes) };
    if result == 0 { Ok(attributes) } else { Err(Error::last_os_error()) }
}
