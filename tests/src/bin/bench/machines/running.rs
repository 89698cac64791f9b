//! Live moves and mirrored writes of a running guest, beside those of plain QEMU.

use std::{
    process::Stdio,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::json;
use tests::{
    cluster::{BRIDGE, Cluster},
    failover::protection::{self, LIMIT},
    flavour::Flavour,
    image,
    rack::Rack,
    wait::{wait_until, wait_until_with_interval},
};

use super::{
    GUEST, TIMES, create_guest,
    dialogue::{Dialogue, Monitor, OFFER_SHELL, PEER, Shell},
    on_hosts,
    plain::Plain,
};
use crate::{meter, report::Report, round::milliseconds, rows::Row};

/// The rows of flushed and of sequential writes.
const ALONE: [Row; 2] = [Row::MachineFlushedAlone, Row::MachineSequentialAlone];
const MIRRORED: [Row; 2] = [Row::MachineFlushedMirrored, Row::MachineSequentialMirrored];

/// The writes of these rows, behind the partitions. Without its write cache, the disk flushes each write.
const WRITES: [&str; 2] = [
    "cache=$(echo /sys/block/sda/device/scsi_disk/*/cache_type); echo 'write through' >$cache
    dd if=/tmp/data of=/dev/sda bs=4k count=2000 seek=65536 oflag=direct; echo 'write back' >$cache",
    "for seek in 256 288 320 352; do dd if=/tmp/data of=/dev/sda bs=1M seek=$seek oflag=direct conv=fsync; done",
];
const DISK: &str = "512M";

/// The time between two polls of a migration.
const POLL: Duration = Duration::from_millis(100);

/// Measures plain QEMU, and then our machine on the same hosts.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(&[&ALONE[..], &MIRRORED, &[Row::MachineMovePause]].concat()) {
        return Ok(());
    }

    on_hosts(flavour, 2, |rack| {
        let _cluster = Cluster::form(rack)?;
        let first = &rack.hosts[0];
        image::machine()?.import(first)?;
        image::busybox()?.import(first)?;

        let gateway = first.lxc(&["network", "get", BRIDGE, "ipv4.address"])?;
        let (subnet, _) = gateway.rsplit_once('.').context("read the subnet")?;
        let address = format!("--device eth0,ipv4.address={subnet}");
        first.sh(&format!("lxc launch busybox {PEER} --target {} {address}.10", first.name))?;
        create_guest(first, &format!("--device root,size={DISK}iB {address}.11"))?;

        // Only instances get leases.
        let script = format!(
            "until killall -STOP udhcpc; do sleep 1; done; sleep 1
            ip address add {subnet}.12/24 dev eth0; echo {subnet}.10 {PEER} >>/etc/hosts
            {OFFER_SHELL}"
        );
        measure_plain(rack, &Plain::prepare(rack, &script)?, report).context("plain QEMU")?;
        measure_ours(rack, report)
    })
}

fn measure_plain(rack: &Rack, plain: &Plain, report: &mut Report) -> Result<()> {
    let first = &rack.hosts[0];
    plain.copy_disk(first)?;
    let (mut shell, mut qemu) =
        Shell::accept(first, || Monitor::start(first, plain.command(first)?))?;

    let moves = count(report, &[Row::MachineMovePause]);
    for target in rack.hosts.iter().cycle().skip(1).take(moves) {
        let address = format!("tcp:{}:4444", target.address);
        let mut command = plain.command(target)?;
        command.args(["-incoming", &address]);
        let receiver = Monitor::start(target, command)?;

        let pause = longest_pause(rack, &mut shell, || migrate(&mut qemu, &address))?;
        report.add_plain(Row::MachineMovePause, 0, pause);
        qemu = receiver;
    }

    for (row, seconds) in write(&mut shell, ALONE, report)? {
        report.add_plain(row, 0, seconds);
    }

    let _target = mirror(rack, (moves + 1) % 2, &mut qemu)?;
    for (row, seconds) in write(&mut shell, MIRRORED, report)? {
        report.add_plain(row, 0, seconds);
    }
    Ok(())
}

fn measure_ours(rack: &Rack, report: &mut Report) -> Result<()> {
    let first = &rack.hosts[0];
    let exec = |line: &str| first.lxc(&["exec", GUEST, "--", "sh", "-c", line]);
    first.lxc(&["start", GUEST])?;
    wait_until_with_interval("the agent answers", LIMIT, 10 * POLL, || exec("true").ok())?;

    let offer = format!("setsid sh -c '{OFFER_SHELL}' </dev/null >/dev/null 2>&1 &");
    let (mut shell, _) = Shell::accept(first, || exec(&offer))?;

    let moves = count(report, &[Row::MachineMovePause]);
    for target in rack.hosts.iter().cycle().skip(1).take(moves) {
        let relocate = || first.lxc(&["move", GUEST, "--target", &target.name]).map(drop);
        report.add(
            first.flavour,
            Row::MachineMovePause,
            longest_pause(rack, &mut shell, relocate)?,
        );
    }

    for (row, seconds) in write(&mut shell, ALONE, report)? {
        report.add(first.flavour, row, seconds);
    }

    let is_current = |found: &protection::Protection| found.replicas.iter().any(|one| one.current);
    first.lxc(&["config", "set", GUEST, "replicas.count=1", "replicas.mode=synchronous"])?;
    protection::wait(first, GUEST, "a current replica", is_current)?;
    for (row, seconds) in write(&mut shell, MIRRORED, report)? {
        report.add(first.flavour, row, seconds);
    }

    // A stale replica would not have delayed the writes.
    let logs = Vec::from_iter(rack.hosts.iter().map(tests::daemon::log));
    ensure!(!logs.concat().contains("A replica is stale: The holder"), "the replica was stale");
    ensure!(is_current(&protection::Protection::of(first, GUEST)?), "the replica is stale");
    Ok(())
}

/// Migrates a guest whose disk both hosts share, with the parameters of our supervisor.
fn migrate(qemu: &mut Monitor, address: &str) -> Result<()> {
    let capabilities = json!([{"capability": "auto-converge", "state": true}]);
    qemu.call("migrate-set-capabilities", json!({"capabilities": capabilities}))?;
    let parameters = json!({"max-bandwidth": 1_u64 << 40, "downtime-limit": 50});
    qemu.call("migrate-set-parameters", parameters)?;
    qemu.call("migrate", json!({"uri": address}))?;

    wait_until_with_interval("the migration is complete", LIMIT, POLL, || {
        qemu.call("query-migrate", json!({})).ok().filter(|found| found["status"] == "completed")
    })
    .map(drop)
}

/// Makes each write wait for a server of NBD on a host that syncs it. Returns that server.
fn mirror(rack: &Rack, host: usize, qemu: &mut Monitor) -> Result<Dialogue> {
    let host = &rack.hosts[host];
    let file = rack.folder.join("mirror.img");
    host.sh(&format!("truncate --size {DISK} {}", file.display()))?;

    let mut command = host.command("/usr/bin/qemu-nbd")?;
    command.args(["--format=raw", "--cache=writethrough"]).arg(file).stderr(Stdio::null());
    let server = Dialogue::start(host, &mut command)?;

    let address = json!({"type": "inet", "host": host.address.to_string(), "port": "10809"});
    let node = json!({"driver": "nbd", "node-name": "target", "server": address});
    wait_until("qemu-nbd listens", LIMIT, || qemu.call("blockdev-add", node.clone()).ok())?;

    let job = json!({"job-id": "mirror", "device": "root", "target": "target", "sync": "none", "copy-mode": "write-blocking"});
    qemu.call("blockdev-mirror", job)?;
    wait_until("the mirror is ready", LIMIT, || {
        qemu.call("query-block-jobs", json!({})).ok().filter(|jobs| jobs[0]["ready"] == true)
    })?;
    Ok(server)
}

/// Returns the longest time in ms in which the guest answers no ping during a move. Fails if its shell loses the connection.
fn longest_pause(
    rack: &Rack,
    shell: &mut Shell,
    relocate: impl FnOnce() -> Result<()>,
) -> Result<f64> {
    let address = shell.run(r"ip -4 address show eth0 | sed -n 's|.*inet \(.*\)/.*|\1|p'")?;
    let mut pings = Dialogue::in_peer(&rack.hosts[0], &format!("ping -i 0.01 {}", address.trim()))?;
    while !pings.read()?.contains("seq=") {}

    let has_ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let longest = scope.spawn(|| {
            let mut longest = 0.0;
            while !has_ended.load(Ordering::Relaxed) {
                let begin = Instant::now();
                pings.read()?;
                longest = milliseconds(begin).max(longest);
            }
            Ok(longest)
        });

        let moved = relocate().and_then(|()| shell.run("true")).and_then(|_| meter::pause(1));
        has_ended.store(true, Ordering::Relaxed);
        moved.and(longest.join().map_err(|_| anyhow!("the pings have panicked"))?)
    })
}

/// Returns the seconds of the selected kinds of [`WRITES`].
fn write(shell: &mut Shell, rows: [Row; 2], report: &Report) -> Result<Vec<(Row, f64)>> {
    shell.run("[ -e /tmp/data ] || head -c 33554432 /dev/urandom >/tmp/data")?;

    let mut samples = Vec::new();
    for (row, commands) in rows.into_iter().zip(WRITES) {
        for _ in 0..count(report, &[row]) {
            let begin = Instant::now();
            shell.run(commands)?;
            samples.push((row, begin.elapsed().as_secs_f64()));
        }
    }
    Ok(samples)
}

fn count(report: &Report, rows: &[Row]) -> usize {
    if report.includes(rows) { report.scaled(TIMES) as usize } else { 0 }
}
