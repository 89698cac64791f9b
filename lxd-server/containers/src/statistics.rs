//! Detailed resource usage of containers, for monitoring systems.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::io::Result;
use std::path::Path;
use std::time::Duration;

use rustix::fs::statvfs;
use rustix::process::Pid;
use rustix::thread::sched_getaffinity;
use serde::{Deserialize, Serialize};

use crate::cgroup::{Cgroups, Version};
use crate::records::Running;

/// The resource usage of a container since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// CPU time that its processes used themselves.
    pub cpu_user: Duration,
    /// CPU time that the kernel used for them.
    pub cpu_system: Duration,
    /// Number of CPUs on which it may run.
    pub cpus: u32,
    /// Bytes by the kernel's name for the kind of memory, such as `active_file`. The names depend on the version of
    /// cgroups.
    pub memory: HashMap<String, u64>,
    /// The limit for memory in bytes, if there is one.
    pub memory_limit: Option<u64>,
    /// Processes that were killed because of this limit.
    pub memory_kills: u64,
    /// By the name of the block device, such as `sda`.
    pub disks: BTreeMap<String, DiskStatistics>,
    pub root: FileSystem,
}

/// Data that was read from and written to a block device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskStatistics {
    pub bytes_read: u64,
    pub bytes_written: u64,
    pub reads: u64,
    pub writes: u64,
}

/// A mounted file system, with sizes in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSystem {
    pub device: String,
    pub kind: String,
    pub size: u64,
    pub free: u64,
    /// Free space that users other than root can use.
    pub available: u64,
}

impl Cgroups {
    /// Returns the statistics that the kernel keeps. Those of missing controllers are 0.
    pub(crate) fn statistics(&self) -> Statistics {
        let read = |key| self.read(key).unwrap_or_default();
        let number = |key| self.number(key).ok();
        if self.version() == Version::V2 {
            let cpu = fields(&read("cpu.stat"));
            let events = fields(&read("memory.events"));
            let time = |key| Duration::from_micros(cpu.get(key).copied().unwrap_or(0));
            return Statistics {
                cpu_user: time("user_usec"),
                cpu_system: time("system_usec"),
                memory: fields(&read("memory.stat")),
                memory_limit: number("memory.max"),
                memory_kills: events.get("oom_kill").copied().unwrap_or(0),
                disks: disks(&read("io.stat")),
                ..Statistics::default()
            };
        }
        let time = |key| Duration::from_nanos(number(key).unwrap_or(0));
        let bytes = read("blkio.throttle.io_service_bytes_recursive");
        let bytes = bytes.replace(" Read ", " rbytes=").replace(" Write ", " wbytes=");
        let operations = read("blkio.throttle.io_serviced_recursive");
        let operations = operations.replace(" Read ", " rios=").replace(" Write ", " wios=");
        Statistics {
            cpu_user: time("cpuacct.usage_user"),
            cpu_system: time("cpuacct.usage_sys"),
            // The fields with this prefix include the cgroups below.
            memory: fields(&read("memory.stat").replace("total_", "")),
            memory_limit: number("memory.limit_in_bytes"),
            memory_kills: fields(&read("memory.oom_control")).remove("oom_kill").unwrap_or(0),
            disks: disks(&(bytes + &operations)),
            ..Statistics::default()
        }
    }
}

impl Running {
    /// Returns the number of CPUs on which the first process may run, or 0 if it is unknown.
    pub(crate) fn cpus(&self) -> u32 {
        let init = Pid::from_raw(self.init);
        init.and_then(|init| sched_getaffinity(Some(init)).ok()).map_or(0, |cpus| cpus.count())
    }
}

impl FileSystem {
    /// Returns the root file system of a process.
    pub fn root_of(pid: i32) -> Result<Self> {
        let mounts = fs::read_to_string(format!("/proc/{pid}/mountinfo"))?;
        // Later mounts cover earlier ones. The fields after " - " are the type and the device.
        let root = mounts.lines().rfind(|line| line.split(' ').nth(4) == Some("/"));
        let mut fields =
            root.and_then(|line| line.split_once(" - ")).map_or("", |(_, rest)| rest).split(' ');
        let mut next = || fields.next().unwrap_or_default().to_owned();
        let kind = next();
        let device = next();
        let found = statvfs(format!("/proc/{pid}/root"))?;
        Ok(Self {
            device,
            kind,
            size: found.f_blocks.saturating_mul(found.f_frsize),
            free: found.f_bfree.saturating_mul(found.f_frsize),
            available: found.f_bavail.saturating_mul(found.f_frsize),
        })
    }
}

/// Parses lines with a name and a number. The last one counts.
fn fields(text: &str) -> HashMap<String, u64> {
    let field = |line: &str| {
        let (name, value) = line.split_once(' ')?;
        Some((name.to_owned(), value.parse().ok()?))
    };
    text.lines().filter_map(field).collect()
}

/// Parses lines such as `8:0 rbytes=4096 wbytes=0 rios=1 wios=0`.
fn disks(text: &str) -> BTreeMap<String, DiskStatistics> {
    let mut disks = BTreeMap::<String, DiskStatistics>::new();
    for line in text.lines() {
        let Some((number, counters)) =
            line.split_once(' ').filter(|(number, _)| number.contains(':'))
        else {
            continue;
        };
        let disk = disks.entry(device_name(number)).or_default();
        for (name, value) in counters.split(' ').filter_map(|counter| counter.split_once('=')) {
            let value = value.parse().unwrap_or(0);
            match name {
                "rbytes" => disk.bytes_read = value,
                "wbytes" => disk.bytes_written = value,
                "rios" => disk.reads = value,
                "wios" => disk.writes = value,
                _ => {}
            }
        }
    }
    disks
}

/// Returns the name of a block device by its numbers, such as `8:0`.
fn device_name(number: &str) -> String {
    let link = fs::read_link(Path::new("/sys/dev/block").join(number)).unwrap_or_default();
    link.file_name().map_or_else(|| number.to_owned(), |name| name.to_string_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_of_disk_statistics_are_read() {
        let disk = DiskStatistics { bytes_read: 1, bytes_written: 2, reads: 3, writes: 4 };
        let expected = BTreeMap::from([("999:0".to_owned(), disk)]);
        assert_eq!(disks("999:0 rbytes=1 wbytes=2 rios=3 wios=4 dbytes=5 dios=6\n"), expected);
        let lines =
            "999:0 rbytes=1\n999:0 wbytes=2\n999:0 Total 3\nTotal 3\n999:0 rios=3\n999:0 wios=4\n";
        assert_eq!(disks(lines), expected);
    }

    #[test]
    fn totals_replace_the_values_of_a_single_cgroup() {
        let found = fields("cache 1\nrss 2\ncache 3\nlimit max\n");
        assert_eq!(found, HashMap::from([("cache".to_owned(), 3), ("rss".to_owned(), 2)]));
    }
}
