//! New processes in the cgroups of a container.
//!
//! A write to `cgroup.procs` waits until all processors have seen a lock, which takes about 10 ms. The kernel needs no
//! such lock to move the calling thread in v1, or to create a process in a cgroup of v2.

#![allow(unsafe_code, reason = "rustix has neither fork nor clone3")]

use std::fs::{self, File};
use std::io::{Error, Result};
use std::os::fd::AsRawFd;
use std::path::Path;

use rustix::io::Errno;
use rustix::process::Pid;

use super::{Cgroup, Cgroups};

/// The flag of clone3(2) for [`CloneArguments::cgroup`]. The constant of the crate libc is truncated to 32 bits.
const CLONE_INTO_CGROUP: u64 = 1 << 33;

/// The `struct clone_args` of clone3(2).
#[derive(Default)]
#[repr(C)]
struct CloneArguments {
    flags: u64,
    _pidfd_and_thread_ids: [u64; 3],
    exit_signal: u64,
    _stack_and_chosen_ids: [u64; 5],
    cgroup: u64,
}

impl Cgroups {
    /// Moves this process into the cgroups. It must be single-threaded.
    pub(crate) fn join(&self) -> Result<()> {
        self.groups.iter().try_for_each(Cgroup::join)
    }

    /// Forks this process, which must be single-threaded. Returns the child's id in the parent, and `None` in the child
    /// once it is in the cgroups.
    pub(crate) fn fork(&self) -> Result<Option<Pid>> {
        let unified = self.groups.iter().find(|group| group.is_unified());
        // Unlike a move, clone3 fails at the limit of processes. Filters of system calls may also reject it.
        let cloned = unified.and_then(|group| group.enter(fork_into).ok());
        let child = match cloned {
            Some(child) => child,
            // SAFETY: helpers are single-threaded.
            None => forked(unsafe { libc::fork() })?,
        };
        if child.is_none() {
            let is_left = |group: &&Cgroup| cloned.is_none() || !group.is_unified();
            self.groups.iter().filter(is_left).try_for_each(Cgroup::join)?;
        }
        Ok(child)
    }
}

impl Cgroup {
    fn is_unified(&self) -> bool {
        self.controllers.is_empty()
    }

    fn join(&self) -> Result<()> {
        let file = if self.is_unified() { "cgroup.procs" } else { "tasks" };
        self.enter(|directory| fs::write(directory.join(file), "0"))
    }

    /// Calls `enter` with the directory that accepts processes.
    fn enter<T>(&self, enter: impl Fn(&Path) -> Result<T>) -> Result<T> {
        match enter(&self.directory) {
            // In v2, a cgroup whose init has delegated controllers to its services accepts no processes.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::BUSY) => {
                let leaf = self.directory.join(".exec");
                fs::create_dir_all(&leaf)?;
                enter(&leaf)
            }
            entered => entered,
        }
    }
}

/// Forks this process into a cgroup of v2.
fn fork_into(directory: &Path) -> Result<Option<Pid>> {
    let cgroup = File::open(directory)?;
    let arguments = CloneArguments {
        flags: CLONE_INTO_CGROUP,
        exit_signal: libc::SIGCHLD.cast_unsigned().into(),
        cgroup: cgroup.as_raw_fd().cast_unsigned().into(),
        ..CloneArguments::default()
    };
    let size = size_of::<CloneArguments>();
    // SAFETY: the structure lives until the call returns. The child gets a copy of the memory, in which no other thread
    // holds a lock.
    let result = unsafe { libc::syscall(libc::SYS_clone3, &raw const arguments, size) };
    forked(result.try_into().expect("process ids have 32 bits"))
}

/// Converts the result of fork(2).
fn forked(result: i32) -> Result<Option<Pid>> {
    if result < 0 { Err(Error::last_os_error()) } else { Ok(Pid::from_raw(result)) }
}
