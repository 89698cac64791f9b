//! The boot of the small guest, and the memory that our processes add to that of QEMU.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tests::{
    cluster::Cluster, flavour::Flavour, host::Host, image, wait::wait_until_with_interval,
};

use super::{GUEST, TIMES, create_guest, on_hosts, plain::Plain};
use crate::{report::Report, rows::Row};

const TIMEOUT: Duration = Duration::from_secs(120);
/// The time between two polls, which would otherwise slow the emulator. Both guests have the same delay.
const PAUSE: Duration = Duration::from_millis(200);
/// The text that the agent of the plain guest writes to the serial console.
const READY: &str = "agent-is-ready";

/// Prints the memory of the two processes above the host's only QEMU in KiB.
const OVERHEAD: &str = r#"set -e
parent() { awk '/^PPid:/ { print $2 }' "/proc/$1/status"; }
qemu=$(pgrep '^qemu-system')
supervisor=$(parent "$qemu")
monitor=$(parent "$supervisor")
awk '/^Pss:/ { sum += $2 } END { print sum }' "/proc/$supervisor/smaps_rollup" "/proc/$monitor/smaps_rollup""#;

/// Boots new disks alternately with plain QEMU and with our daemon.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(&[Row::MachineBoot, Row::MachineMemory]) {
        return Ok(());
    }

    on_hosts(flavour, 1, |rack| {
        let _cluster = Cluster::form(rack)?;
        let host = &rack.hosts[0];
        image::machine()?.import(host)?;
        let plain = Plain::prepare(rack, &format!("echo {READY} >/dev/ttyS0"))?;

        (0..report.scaled(TIMES)).try_for_each(|_| measure(host, &plain, report))
    })
}

fn measure(host: &Host, plain: &Plain, report: &mut Report) -> Result<()> {
    create_guest(host, "")?;
    if report.includes(&[Row::MachineBoot]) {
        report.add_plain(Row::MachineBoot, 0, boot_plain(host, plain)?);
    }
    report.add(host.flavour, Row::MachineBoot, boot(host)?);

    let kibibytes: f64 = host.sh(OVERHEAD)?.trim().parse().context("read the memory")?;
    report.add(host.flavour, Row::MachineMemory, kibibytes / 1024.0);
    host.lxc(&["delete", "--force", GUEST]).map(drop)
}

/// Returns the seconds from the start of the machine to the end of its first command.
fn boot(host: &Host) -> Result<f64> {
    let exec = || host.lxc(&["exec", GUEST, "--", "true"]);
    host.sh("sync")?;

    let begin = Instant::now();
    host.lxc(&["start", GUEST])?;
    wait_until_with_interval("the agent answers", TIMEOUT, PAUSE, || exec().ok())
        .or_else(|_| exec())?;
    Ok(begin.elapsed().as_secs_f64())
}

/// Returns the seconds until a copy of the machine runs its agent.
fn boot_plain(host: &Host, plain: &Plain) -> Result<f64> {
    plain.copy_disk(host)?;

    let begin = Instant::now();
    let mut qemu = host.spawn(&mut plain.command(host)?)?;
    let booted = wait_until_with_interval("plain QEMU boots", TIMEOUT, PAUSE, || {
        plain.console().ok()?.contains(READY).then(|| begin.elapsed().as_secs_f64())
    });

    qemu.kill().and_then(|()| qemu.wait()).context("end QEMU")?;
    booted
}
