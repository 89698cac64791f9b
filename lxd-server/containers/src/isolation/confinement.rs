//! The root directory, user and limits of a program that parses untrusted files.
//!
//! Except for [`path_in_root`], all functions run between fork and exec, so they neither allocate nor lock.

use std::ffi::{CStr, CString};
use std::io::Result;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::{CWD, FileType, Gid, Mode, Uid, mkdir, mknodat};
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount, mount_bind, mount_remount};
use rustix::process::{Resource, Rlimit, chroot, setrlimit, umask};
use rustix::thread::{self, CapabilitySet, CapabilitySets, UnshareFlags, unshare_unsafe};

/// The mount point of the new root. Every host has this directory, and no file of the program is in it.
const ROOT: &CStr = c"/sys";
/// The directories with programs and libraries, and their places in the new root.
const SYSTEM: [(&CStr, &CStr); 3] =
    [(c"/usr", c"/sys/usr"), (c"/lib", c"/sys/lib"), (c"/lib64", c"/sys/lib64")];
const DEVICES: &CStr = c"/sys/dev";
const NULL: &CStr = c"/sys/dev/null";

const READ_ONLY: MountFlags =
    MountFlags::BIND.union(MountFlags::RDONLY).union(MountFlags::NOSUID).union(MountFlags::NODEV);
const THREADS_MAX: u64 = 128;

/// The limits of a confined program.
#[derive(Clone, Copy, Debug)]
pub struct Confinement {
    /// The size of its address space.
    pub memory_bytes: u64,
    /// The length of the files that it writes.
    pub file_bytes: u64,
    /// Whether it can open the files in its root whatever their mode is. Read-only mounts stay read-only.
    pub ignores_modes: bool,
}

impl Confinement {
    /// The group of confined programs. The user id of each is this number plus its process id, so that it cannot trace or
    /// signal any other process.
    pub const GROUP: u32 = 0x7f00_0000;

    /// Enters the new root, and gives up the network and the privileges.
    pub(super) fn enter(&self) -> Result<()> {
        // SAFETY: the file descriptors stay shared.
        unsafe { unshare_unsafe(UnshareFlags::NEWNET | UnshareFlags::NEWIPC) }?;
        // Unlike `pivot_root`, this also prevents the creation of user namespaces.
        chroot(ROOT)?;

        for (resource, limit) in [
            (Resource::As, self.memory_bytes),
            (Resource::Fsize, self.file_bytes),
            (Resource::Nproc, THREADS_MAX),
            (Resource::Core, 0),
        ] {
            setrlimit(resource, Rlimit { current: Some(limit), maximum: Some(limit) })?;
        }

        let group = Gid::from_raw(Self::GROUP);
        let user = Uid::from_raw(Self::GROUP + std::process::id());
        thread::set_no_new_privs(true)?;
        thread::set_keep_capabilities(self.ignores_modes)?;
        thread::set_thread_groups(&[])?;
        thread::set_thread_res_gid(group, group, group)?;
        thread::set_thread_res_uid(user, user, user)?;

        if self.ignores_modes {
            let kept = CapabilitySet::DAC_OVERRIDE;
            let sets = CapabilitySets { effective: kept, permitted: kept, inheritable: kept };
            thread::set_capabilities(None, sets)?;
            thread::configure_capability_in_ambient_set(kept, true)?;
        }
        Ok(())
    }
}

/// Returns the place of an absolute path before the new root is entered.
pub(super) fn path_in_root(path: &Path) -> Result<CString> {
    Ok(CString::new([ROOT.to_bytes(), path.as_os_str().as_bytes()].concat())?)
}

/// Creates the read-only root with mount points for these files. The caller has a separate mount namespace.
pub(super) fn create_root<'a>(files: impl Iterator<Item = &'a CStr>) -> Result<()> {
    let open = Mode::from_raw_mode(0o755);
    umask(Mode::WGRP | Mode::WOTH);
    mount(c"tmpfs", ROOT, c"tmpfs", MountFlags::empty(), c"mode=755")?;

    for (source, target) in SYSTEM {
        mkdir(target, open)?;
        match mount_bind(source, target) {
            Err(Errno::NOENT) => {}
            bound => bound.and_then(|()| mount_remount(target, READ_ONLY, c""))?,
        }
    }

    mkdir(DEVICES, open)?;
    for file in files.chain([NULL]) {
        mknodat(CWD, file, FileType::RegularFile, Mode::empty(), 0)?;
    }
    mount_bind(c"/dev/null", NULL)?;

    Ok(mount_remount(ROOT, READ_ONLY, c"")?)
}
