//! The thread whose system call was intercepted: its identity, its rights and its view of files.

use std::fs::File;
use std::io::{Error, Result};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;

use rustix::fs::{Gid, Mode, OFlags, Uid};
use rustix::process::{chroot, fchdir, umask};
use rustix::thread::{
    CapabilitySet, CapabilitySets, move_into_link_name_space, set_capabilities, set_thread_groups,
    set_thread_res_gid, set_thread_res_uid,
};

use super::request::Start;
use crate::{descriptors, process};

/// A thread that waits in a system call. Its ids are those of the host.
pub(super) struct Caller {
    user: Uid,
    group: Gid,
    groups: Vec<Gid>,
    umask: Mode,
    /// Its user namespace, in which it has the capabilities.
    users: File,
    capabilities: CapabilitySet,
    root: OwnedFd,
    /// The directory at which the path of the call starts.
    start: OwnedFd,
}

impl Caller {
    /// Describes a thread. Its id may have been reused, so the result is only valid if the call still waits.
    pub(super) fn open(thread: i32, start: Start) -> Result<Self> {
        let numbers = |field: &str| -> Result<Vec<u32>> {
            let text = process::status(thread, field)?;
            text.split_whitespace().map(|id| id.parse().map_err(Error::other)).collect()
        };
        // The ids for file systems are the last of four.
        let last = |field: &str| numbers(field)?.pop().ok_or_else(|| Error::other("no ids"));
        let mask = u32::from_str_radix(&process::status(thread, "Umask")?, 8);
        let directory = |name: &str| {
            let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
            rustix::fs::open(format!("/proc/{thread}/{name}"), flags, Mode::empty())
        };
        Ok(Self {
            user: Uid::from_raw(last("Uid")?),
            group: Gid::from_raw(last("Gid")?),
            groups: numbers("Groups")?.into_iter().map(Gid::from_raw).collect(),
            umask: Mode::from_raw_mode(mask.map_err(Error::other)?),
            users: File::open(format!("/proc/{thread}/ns/user"))?,
            capabilities: CapabilitySet::from_bits_retain(process::status_bits(thread, "CapEff")?),
            root: directory("root")?,
            start: match start {
                Start::Root => directory("root")?,
                Start::WorkingDirectory => directory("cwd")?,
                Start::Descriptor(number) => directory(&format!("fd/{number}"))?,
            },
        })
    }

    /// Returns whether it has a capability in the user namespace `users`. Capabilities in other namespaces do not count,
    /// because every user of the container can create one.
    pub(super) fn has(&self, capability: CapabilitySet, users: &File) -> Result<bool> {
        let own = self.users.metadata()?;
        let wanted = users.metadata()?;
        let is_member = (own.dev(), own.ino()) == (wanted.dev(), wanted.ino());
        Ok(is_member && self.capabilities.contains(capability))
    }

    /// Runs `open` in a process with the caller's directories, ids and capabilities, and returns its file.
    pub(super) fn open_with_own_rights(
        &self,
        open: impl FnOnce() -> Result<OwnedFd>,
    ) -> Result<OwnedFd> {
        let (near, far) = UnixStream::pair()?;
        process::in_child(move || {
            self.assume(CapabilitySet::SYS_ADMIN)?;
            // Some kernels reject this after a change of the root directory.
            move_into_link_name_space(self.users.as_fd(), None)?;
            fchdir(&self.root)?;
            chroot(".")?;
            fchdir(&self.start)?;
            keep_only(self.capabilities)?;
            descriptors::send(&far, &[open()?.as_fd()])
        })?;
        let [file] = descriptors::receive(&near)?;
        Ok(file)
    }

    /// Gives this process the caller's ids and umask, and only these capabilities of the host.
    pub(super) fn assume(&self, capabilities: CapabilitySet) -> Result<()> {
        umask(self.umask);
        set_thread_groups(&self.groups)?;
        set_thread_res_gid(None, self.group, None)?;
        // The real user stays root, so the permitted capabilities remain.
        set_thread_res_uid(None, self.user, None)?;
        keep_only(capabilities)
    }
}

fn keep_only(capabilities: CapabilitySet) -> Result<()> {
    let inheritable = CapabilitySet::empty();
    let sets = CapabilitySets { effective: capabilities, permitted: capabilities, inheritable };
    Ok(set_capabilities(None, sets)?)
}
