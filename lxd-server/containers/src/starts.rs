//! Finds and aborts unfinished starts.
//!
//! A monitor outlives its helper and the daemon, and has no record until init is about to run. Its container would
//! appear later, when the instance counts as stopped and may run on another host.

use std::fs;
use std::io::{Error, ErrorKind, Result};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::container::Container;
use crate::process::wait_until;
use crate::records::{ENDED, RUNNING};
use crate::{apparmor, cgroup, helper, root};

impl Container {
    /// Returns whether a helper or a monitor works on a start, although the container does not count as running yet.
    pub fn is_starting(&self) -> bool {
        let has_result = [RUNNING, ENDED].iter().any(|name| self.directory().join(name).exists());
        !has_result && self.config().exists() && starters(self).is_ok_and(|found| !found.is_empty())
    }

    /// Kills the processes of a start, however far it has come, and releases the root file system.
    pub fn abort_start(&self) -> Result<()> {
        if !wait_until(|| kill_starters(self).is_ok_and(|count| count == 0)) {
            return Err(Error::new(ErrorKind::TimedOut, "the container's monitor does not end"));
        }

        // A process loses its command line shortly before it ends.
        wait_until(|| self.running().is_none());
        self.end_orphan()?;

        root::uncover(self.directory())?;
        cgroup::remove_leftovers(self.id())?;
        apparmor::unload(self.directory())
    }
}

/// Kills the helper and the monitor of a container, and returns the number of processes that it has found.
fn kill_starters(container: &Container) -> Result<usize> {
    let found = starters(container)?;
    for &pid in &found {
        // Only a monitor leads a group, which contains its hooks. Each process may have ended in the meantime.
        let _ = kill_process_group(pid, Signal::KILL).or_else(|_| kill_process(pid, Signal::KILL));
    }
    Ok(found.len())
}

/// Finds the helper of a container by its arguments, and the monitor by the title with which liblxc replaces them.
fn starters(container: &Container) -> Result<Vec<Pid>> {
    let id = container.id();
    let directory = container.directory().display();
    let arguments = format!("\0{}\0{id}\0{directory}\0", helper::START);
    let title = format!("[lxc monitor] {directory} {id}\0");
    let is_starter = |line: String| line.ends_with(&arguments) || line.starts_with(&title);

    // Other users and the daemons inside containers can have the same command lines.
    let own_namespace = fs::read_link("/proc/self/ns/pid")?;
    let is_root_of_host = |process: &Path| {
        fs::read_link(process.join("ns/pid")).is_ok_and(|found| found == own_namespace)
            && fs::metadata(process).is_ok_and(|found| found.uid() == 0)
    };

    let found = fs::read_dir("/proc")?.flatten().filter_map(|entry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let process = Some(entry.path()).filter(|path| is_root_of_host(path))?;
        fs::read_to_string(process.join("cmdline")).is_ok_and(is_starter).then_some(pid)
    });
    Ok(found.collect())
}
