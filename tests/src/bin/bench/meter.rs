//! Resources used by a running daemon.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use nix::{time::clock_getcpuclockid, unistd::Pid};
use tests::{cluster, daemon::Daemon, host::Host, rack::Rack, wait::wait_until};

use crate::report::Report;

/// Seconds after the last join in which members still change their roles; LXD does so with its next heartbeat.
const SETTLING: u32 = 10;
/// Seconds for which an idle daemon is observed, which cover the frequent tasks of both daemons.
const WINDOW: u32 = 30;

/// Returns the proportional memory (PSS) of a process in MiB.
pub(crate) fn memory(id: u32) -> Result<f64> {
    memory_field(id, "smaps_rollup", "Pss:")
}

/// Returns the resident memory of a process that belongs to no file, in MiB.
pub(crate) fn anonymous(id: u32) -> Result<f64> {
    memory_field(id, "smaps_rollup", "Anonymous:")
}

/// Returns the largest resident memory (RSS) of a process since [`reset_peak`], in MiB.
pub(crate) fn peak(id: u32) -> Result<f64> {
    memory_field(id, "status", "VmHWM:")
}

/// Lowers the [`peak`] of a process to its present memory, and returns it.
pub(crate) fn reset_peak(id: u32) -> Result<f64> {
    fs::write(format!("/proc/{id}/clear_refs"), "5").context("reset the peak of memory")?;
    peak(id)
}

/// Returns the bytes that a process has read from files and pipes, including those in the page cache.
pub(crate) fn bytes_read(id: u32) -> Result<u64> {
    let text = fs::read_to_string(format!("/proc/{id}/io")).context("read the counters")?;
    let bytes = text.lines().find_map(|line| line.strip_prefix("rchar: "));
    bytes.context("find the bytes")?.parse().context("parse the bytes")
}

fn memory_field(id: u32, file: &str, label: &str) -> Result<f64> {
    let text = fs::read_to_string(format!("/proc/{id}/{file}")).context("read memory")?;
    let line = text.lines().find_map(|line| line.strip_prefix(label)).context("find memory")?;
    let kibibytes: u64 = line.trim().trim_end_matches(" kB").parse().context("parse memory")?;
    Ok(mebibytes(kibibytes * 1024))
}

/// Returns the disk space allocated to the files of a folder, in MiB.
pub(crate) fn disk(folder: &Path) -> Result<f64> {
    fn blocks(folder: &Path) -> Result<u64> {
        use std::os::unix::fs::MetadataExt;
        let entries = fs::read_dir(folder).with_context(|| format!("read {}", folder.display()))?;
        let mut sum = 0;
        for entry in entries {
            let entry = entry?;
            // Files may be removed in the meantime.
            let Ok(metadata) = entry.metadata() else { continue };
            sum += if metadata.is_dir() { blocks(&entry.path())? } else { metadata.blocks() };
        }
        Ok(sum)
    }
    Ok(mebibytes(blocks(folder)? * 512))
}

/// The resources used by a daemon without requests.
pub(crate) struct Idle {
    /// CPU time in percent of one core.
    pub(crate) cpu: f64,
    /// Network traffic in both directions, in kB/s.
    pub(crate) network: f64,
}

/// Measures the resources that the leader uses during [`WINDOW`], after the cluster has settled.
pub(crate) fn idle_leader(rack: &Rack, daemons: &[Daemon], report: &Report) -> Result<Idle> {
    pause(report.scaled(SETTLING))?;
    let leader = cluster::leader(rack, &rack.hosts[0])?;
    let host = &rack.hosts[leader];
    let daemon = &daemons[leader];
    let begin = Instant::now();
    let cpu = cpu(daemon.id())?;
    let bytes = network(host)?;
    pause(report.scaled(WINDOW))?;
    let cpu = self::cpu(daemon.id())? - cpu;
    let bytes = network(host)? - bytes;
    let seconds = begin.elapsed().as_secs_f64();
    Ok(Idle { cpu: 100.0 * cpu / seconds, network: bytes / 1000.0 / seconds })
}

/// Waits for the end of a window of measurement.
pub(crate) fn pause(seconds: u32) -> Result<()> {
    let begin = Instant::now();
    let window = Duration::from_secs(seconds.into());
    wait_until("the window ends", 2 * window, || (begin.elapsed() >= window).then_some(()))
}

/// Returns the CPU time of a process in seconds, including threads that have ended.
fn cpu(id: u32) -> Result<f64> {
    let process = Pid::from_raw(i32::try_from(id).context("read the process's id")?);
    let clock = clock_getcpuclockid(process).context("find the daemon's clock")?;
    Ok(Duration::from(clock.now().context("read the daemon's clock")?).as_secs_f64())
}

/// Returns the CPU time of all processes of a host in seconds, including their children that have ended.
pub(crate) fn cpu_of_host(host: &Host) -> Result<f64> {
    // The times are in hundredths of a second.
    let sum = "sed 's/.*) //' /proc/[0-9]*/stat | awk '{ sum += $12 + $13 + $14 + $15 } END { print sum }'";
    Ok(host.sh(sum)?.trim().parse::<f64>().context("read the CPU time")? / 100.0)
}

/// Returns the number of bytes that the host has sent and received.
pub(crate) fn network(host: &Host) -> Result<f64> {
    let folder = "/sys/class/net/eth0/statistics";
    let text = host.sh(&format!("cat {folder}/rx_bytes {folder}/tx_bytes"))?;
    text.lines().map(|line| line.parse::<f64>().context("count bytes")).sum()
}

#[allow(clippy::cast_precision_loss, reason = "memory and files are far below 2^52 bytes")]
pub(crate) fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
