//! The addresses and the usage of the guest.

use std::fs;

use containers::{FileSystem, local};

use crate::Report;

/// Returns the present values. Unreadable ones are empty.
pub(super) fn collect() -> Report {
    let memory = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let bytes = |name: &str| {
        let line = memory.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        line.trim_end_matches("kB").trim().parse::<u64>().unwrap_or(0) << 10
    };

    let report = Report {
        interfaces: local::interfaces().unwrap_or_default(),
        processes: rustix::system::sysinfo().procs.into(),
        memory: bytes("MemTotal:").saturating_sub(bytes("MemAvailable:")),
        root: FileSystem::root_of(1).unwrap_or_default(),
    };
    report.limited()
}
