//! Containers on a single member with a btrfs pool.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use tests::{
    api::Api,
    cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    image,
    rack::Rack,
    wait::wait_until_with_interval,
};

use crate::{
    meter::memory,
    report::Report,
    round::{PAUSE, milliseconds, time_command},
    rows::Row,
};

const ROWS: &[Row] = &[
    Row::InstanceImport,
    Row::InstanceLaunch,
    Row::InstanceAddress,
    Row::InstanceInit,
    Row::InstanceCopy,
    Row::InstanceStart,
    Row::InstanceExec,
    Row::InstanceExec50,
    Row::InstanceStop,
    Row::InstanceForce,
    Row::InstanceSnapshot,
    Row::InstanceDelete,
    Row::InstanceLaunch50,
    Row::InstanceList,
    Row::InstanceFast,
    Row::InstanceMonitor,
    Row::InstanceDaemon,
];
/// Number of runs of each command in a round.
const TIMES: u32 = 5;
/// Number of commands that run at once.
const MANY: u32 = 50;
/// Timeouts of [`MANY`] commands in seconds, about five times as long as LXD needs if it succeeds.
const EXEC_SECONDS_MAX: u32 = 15;
const LAUNCH_SECONDS_MAX: u32 = 120;
/// Prints the mean memory of the containers' monitors in KiB.
const MONITORS: &str =
    "for id in $(pgrep -f '[l]xc monitor'); do cat /proc/$id/smaps_rollup; done |
    awk '/^Pss:/ {sum += $2; count++} END {print sum / count}'";

/// Measures commands for single containers, and for 50 containers at once.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(ROWS) {
        return Ok(());
    }
    let mut rack = Rack::new(&format!("bench-instances-{}", flavour.name()), flavour, 1)?;
    rack.expect_error("");
    let host = &rack.hosts[0];
    let daemon = Daemon::start_ready(host)?;
    cluster::bootstrap(host)?;
    host.lxc(&["storage", "create", "fast", "btrfs", "size=4GiB"])?;
    host.lxc(&["profile", "device", "set", "default", "root", "pool", "fast"])?;
    let image = image::busybox()?;
    let [metadata, rootfs] =
        [image.metadata(), image.rootfs()].map(|path| path.display().to_string());
    let import = ["image", "import", &metadata, &rootfs, "--alias", "busybox"];
    time(host, report, Row::InstanceImport, &import)?;
    // The first instance unpacks the image.
    host.lxc(&["launch", "busybox", "web"])?;
    measure_single(host, report)?;
    measure_many(host, report)?;
    report.add(flavour, Row::InstanceDaemon, memory(daemon.id())?);
    let monitor = host.sh(MONITORS)?.trim().parse::<f64>().context("read the monitors' memory")?;
    report.add(flavour, Row::InstanceMonitor, monitor / 1024.0);
    // LXD stops containers much faster at once. The deletions stop those that remain.
    let _ = host.sh("timeout 60 lxc stop --force --all");
    for name in host.lxc(&["list", "--format", "csv", "--columns", "n"])?.lines() {
        host.lxc(&["delete", "--force", name])?;
    }
    // Otherwise the loop device of Debian's pool remains.
    host.lxc(&["profile", "device", "remove", "default", "root"])?;
    for image in Api::of(host).get("/1.0/images?recursion=1")?.as_array().into_iter().flatten() {
        host.lxc(&["image", "delete", image["fingerprint"].as_str().unwrap_or_default()])?;
    }
    host.lxc(&["storage", "delete", "fast"])?;
    rack.finish()
}

/// Waits until a container has an IPv4 address.
pub(crate) fn wait_address(host: &Host, name: &str) -> Result<()> {
    let path = format!("/1.0/instances/{name}/state");
    let address = || {
        let state = Api::of(host).get(&path).ok()?;
        let addresses = state["network"]["eth0"]["addresses"].as_array()?.clone();
        addresses.iter().any(|address| address["family"] == "inet").then_some(())
    };
    wait_until_with_interval("the container has an address", LIMIT, PAUSE, address)
}

/// Measures single commands.
fn measure_single(host: &Host, report: &mut Report) -> Result<()> {
    for number in 0..report.scaled(TIMES) {
        let [launched, created, copied] = ["l", "i", "c"].map(|kind| format!("{kind}{number}"));
        let begin = Instant::now();
        time(host, report, Row::InstanceLaunch, &["launch", "busybox", &launched])?;
        wait_address(host, &launched)?;
        report.add(host.flavour, Row::InstanceAddress, milliseconds(begin));
        time(host, report, Row::InstanceInit, &["init", "busybox", &created])?;
        time(host, report, Row::InstanceCopy, &["copy", &created, &copied])?;
        time(host, report, Row::InstanceExec, &["exec", &launched, "true"])?;
        time(host, report, Row::InstanceSnapshot, &["snapshot", &launched, "before"])?;
        time(host, report, Row::InstanceStop, &["stop", &launched])?;
        time(host, report, Row::InstanceStart, &["start", &launched])?;
        time(host, report, Row::InstanceForce, &["stop", "--force", &launched])?;
        for name in [&launched, &created, &copied] {
            time(host, report, Row::InstanceDelete, &["delete", name])?;
        }
    }
    if !report.includes(&[Row::InstanceExec50]) {
        return Ok(());
    }
    let exec = format!("seq {} | xargs -P8 -I{{}} lxc exec web true", report.scaled(MANY));
    shell(host, report, Row::InstanceExec50, &exec, EXEC_SECONDS_MAX)
}

/// Measures 50 launches at once, and commands with that many running containers.
fn measure_many(host: &Host, report: &mut Report) -> Result<()> {
    let rows = [Row::InstanceLaunch50, Row::InstanceList, Row::InstanceFast, Row::InstanceMonitor];
    if !report.includes(&rows) && !report.includes(&[Row::InstanceDaemon]) {
        return Ok(());
    }
    let launch =
        format!("seq {} | xargs -P0 -I{{}} lxc launch busybox many{{}}", report.scaled(MANY));
    shell(host, report, Row::InstanceLaunch50, &launch, LAUNCH_SECONDS_MAX)?;
    let running = host.lxc(&["list", "--format=csv", "--columns=s"])?.matches("RUNNING").count();
    ensure!(running > report.scaled(MANY) as usize, "only {running} containers are running");
    for _ in 0..report.scaled(TIMES) {
        time(host, report, Row::InstanceList, &["list"])?;
        time(host, report, Row::InstanceFast, &["list", "--fast"])?;
    }
    Ok(())
}

fn time(host: &Host, report: &mut Report, row: Row, words: &[&str]) -> Result<()> {
    report.add(host.flavour, row, time_command(host, &mut host.client(host.flavour, words)?, "")?);
    Ok(())
}

/// Measures a shell command. LXD does not always complete many commands at once, which counts as a failure.
fn shell(host: &Host, report: &mut Report, row: Row, line: &str, seconds_max: u32) -> Result<()> {
    let mut command = host.command("/usr/bin/timeout")?;
    let time = time_command(
        host,
        command.args(["--signal=KILL", &seconds_max.to_string(), "sh", "-c", line]),
        "",
    );
    report.add_at(host.flavour, row, 0, time.ok());
    Ok(())
}
