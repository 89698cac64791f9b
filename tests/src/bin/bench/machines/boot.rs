//! The boot of the small guest, and the memory that our processes add to that of QEMU.

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use tests::{
    cluster::{BRIDGE, Cluster},
    failover::Driver,
    flavour::Flavour,
    host::{DATA, Host},
    image,
    wait::wait_until_with_interval,
};

use super::{QEMU, TIMES, on_hosts, root_disk};
use crate::{report::Report, rows::Row};

const MEMORY_MEBIBYTES: u32 = 256;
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
        prepare_plain(host)?;

        (0..report.scaled(TIMES)).try_for_each(|_| measure(host, report))
    })
}

fn measure(host: &Host, report: &mut Report) -> Result<()> {
    let keys = format!("-c boot.mode=bios -c limits.memory={MEMORY_MEBIBYTES}MiB");
    host.sh(&format!("lxc init vm guest --vm {keys}"))?;
    if report.includes(&[Row::MachineBoot]) {
        report.add_plain(Row::MachineBoot, 0, boot_plain(host)?);
    }
    report.add(host.flavour, Row::MachineBoot, boot(host)?);

    let kibibytes: f64 = host.sh(OVERHEAD)?.trim().parse().context("read the memory")?;
    report.add(host.flavour, Row::MachineMemory, kibibytes / 1024.0);
    host.lxc(&["delete", "--force", "guest"]).map(drop)
}

/// Returns the seconds from the start of the machine to the end of its first command.
fn boot(host: &Host) -> Result<f64> {
    let exec = || host.lxc(&["exec", "guest", "--", "true"]);
    host.sh("sync")?;

    let begin = Instant::now();
    host.lxc(&["start", "guest"])?;
    wait_until_with_interval("the agent answers", TIMEOUT, PAUSE, || exec().ok())
        .or_else(|_| exec())?;
    Ok(begin.elapsed().as_secs_f64())
}

/// Creates the agent of the plain guest, and its port in the bridge.
fn prepare_plain(host: &Host) -> Result<()> {
    let script = format!(
        r"set -e
        printf '#!/bin/sh\necho {READY} >/dev/ttyS0\nexec sleep 1000\n' |
            install -D /dev/stdin {DATA}/plain/config/lxd-agent
        ip tuntap add plain mode tap
        ip link set plain master {BRIDGE} up"
    );
    host.sh(&script).map(drop)
}

/// Returns the seconds until a copy of the machine runs its agent, with only the devices that it needs.
fn boot_plain(host: &Host) -> Result<f64> {
    let disk = root_disk(Driver::Dir, "guest");
    host.sh(&format!("cd {DATA}/plain && rm -f console root.img && cp {disk} . && sync"))?;

    let arguments = format!(
        "-nodefaults -no-user-config -display none -serial file:{DATA}/plain/console
        -machine q35,sata=off -accel tcg -cpu Nehalem -smp 1 -m {MEMORY_MEBIBYTES}
        -blockdev driver=file,node-name=root,filename={DATA}/plain/root.img
        -device virtio-scsi-pci -device scsi-hd,drive=root,bootindex=0
        -netdev tap,id=eth0,ifname=plain,script=no,downscript=no -device virtio-net-pci,netdev=eth0,romfile=
        -virtfs local,path={DATA}/plain/config,mount_tag=config,security_model=none,readonly=on"
    );
    let console = host.data().join("plain/console");

    let begin = Instant::now();
    let mut qemu = host.spawn(host.command(QEMU)?.args(arguments.split_whitespace()))?;
    let booted = wait_until_with_interval("plain QEMU boots", TIMEOUT, PAUSE, || {
        let output = fs::read(&console).ok()?;
        String::from_utf8_lossy(&output).contains(READY).then(|| begin.elapsed().as_secs_f64())
    });

    qemu.kill().and_then(|()| qemu.wait()).context("end QEMU")?;
    booted
}
