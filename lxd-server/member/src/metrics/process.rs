//! Resource usage of the daemon's process.

use crate::error::{ErrorContext, Result};
use rustix::time::{ClockId, clock_gettime};
use std::fs;
use std::time::Duration;

/// Resource usage at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// Resident memory, in bytes.
    pub memory: u64,
    /// CPU time since the start, of all threads.
    pub cpu: Duration,
    /// Number of open files and sockets.
    pub files: usize,
}

/// Returns the current resource usage.
pub fn usage() -> Result<Usage> {
    let text = fs::read_to_string("/proc/self/status").context("read the memory usage")?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kibibytes = line.and_then(|line| line.trim().strip_suffix(" kB"));
    let kibibytes = kibibytes.and_then(|number| number.parse::<u64>().ok()).unwrap_or_default();
    let cpu = clock_gettime(ClockId::ProcessCPUTime);
    // The directory that is being read is open, too.
    let files = fs::read_dir("/proc/self/fd").context("count open files")?.count() - 1;
    let cpu = Duration::try_from(cpu).context("read the CPU time")?;
    Ok(Usage { memory: kibibytes * 1024, cpu, files })
}

#[cfg(test)]
mod tests {
    #[test]
    fn usage_follows_open_files_and_cpu_time() {
        let before = super::usage().unwrap();
        let _file = std::fs::File::open("/dev/null").unwrap();
        let after = super::usage().unwrap();
        assert!(before.memory > 1 << 20 && before.files >= 3, "{before:?}");
        assert!(after.cpu > before.cpu && after.files > before.files, "{before:?} {after:?}");
    }
}
