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
    failover::protection::{self, LIMIT, Protection},
    flavour::Flavour,
    host::Host,
    image,
    rack::Rack,
    wait::{wait_until, wait_until_with_interval},
};

use super::{
    GUEST, create_guest,
    dialogue::{Dialogue, Monitor, OFFER_SHELL, PEER, Shell},
    on_hosts,
    plain::Plain,
};
use crate::{meter, report::Report, round::milliseconds, rows::Row};

/// The rows of flushed and of sequential writes.
const ALONE: [Row; 2] = [Row::MachineFlushedAlone, Row::MachineSequentialAlone];
const MIRRORED: [Row; 2] = [Row::MachineFlushedMirrored, Row::MachineSequentialMirrored];

/// Flushed writes behind the partitions. Without its write cache, the disk flushes each write.
const FLUSHED: &str = "cache=$(echo /sys/block/sda/device/scsi_disk/*/cache_type); echo 'write through' >$cache
    dd if=/tmp/data of=/dev/sda bs=4k count=2000 seek=65536 oflag=direct; echo 'write back' >$cache";
/// One pass of sequential writes over 128 MiB.
const SEQUENTIAL: &str = "for seek in 256 288 320 352; do dd if=/tmp/data of=/dev/sda bs=1M seek=$seek oflag=direct conv=fsync; done\n";
/// The passes of one sample. Together they write enough to start a round, so that the samples include its cost.
const PASSES: u32 = 8;
const DISK: &str = "512M";

const SENT_MEBIBYTES: u32 = 256;

/// The time between two polls of a migration.
const POLL: Duration = Duration::from_millis(100);

/// The number of samples of each row. Other load on the machine can double the time of single ones.
const TIMES: u32 = 7;

/// Our machine and plain QEMU. Where possible their samples alternate, so that a change in the hosts' speed affects both.
struct Guests<'a> {
    rack: &'a Rack,
    our_shell: Shell,
    plain: Plain,
    plain_shell: Shell,
    qemu: Monitor,
}

/// Measures both guests on the same two hosts.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report
        .includes(&[&ALONE[..], &MIRRORED, &[Row::MachineMovePause, Row::MachineNetwork]].concat())
    {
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
        let mut guests = Guests::start(rack, Plain::prepare(rack, &script)?)?;

        let moves = count(report, Row::MachineMovePause);
        for target in rack.hosts.iter().cycle().skip(1).take(moves) {
            guests.relocate(target, report)?;
        }
        guests.send(report)?;
        guests.write(ALONE, report)?;
        guests.write_mirrored(&rack.hosts[(moves + 1) % 2], report)
    })
}

impl<'a> Guests<'a> {
    fn start(rack: &'a Rack, plain: Plain) -> Result<Self> {
        let first = &rack.hosts[0];
        let exec = |line: &str| first.lxc(&["exec", GUEST, "--", "sh", "-c", line]);
        plain.copy_disk(first)?;
        first.lxc(&["start", GUEST])?;
        wait_until_with_interval("the agent answers", LIMIT, 10 * POLL, || exec("true").ok())?;

        let offer = format!("setsid sh -c '{OFFER_SHELL}' </dev/null >/dev/null 2>&1 &");
        let (our_shell, _) = Shell::accept(first, || exec(&offer))?;

        let plain = plain.with_hardware_of_guest(first)?;
        let (plain_shell, qemu) =
            Shell::accept(first, || Monitor::start(first, plain.command(first)?))?;
        Ok(Self { rack, our_shell, plain, plain_shell, qemu })
    }

    /// Measures a live move of each guest.
    fn relocate(&mut self, target: &Host, report: &mut Report) -> Result<()> {
        let first = &self.rack.hosts[0];
        let address = format!("tcp:{}:4444", target.address);
        let mut command = self.plain.command(target)?;
        command.args(["-incoming", &address]);
        let receiver = Monitor::start(target, command)?;

        let migrated = || migrate(&mut self.qemu, &address).context("plain QEMU");
        let pause = longest_pause(first, &mut self.plain_shell, migrated)?;
        report.add_plain(Row::MachineMovePause, 0, pause);
        self.qemu = receiver;

        let moved = || first.lxc(&["move", GUEST, "--target", &target.name]).map(drop);
        let pause = longest_pause(first, &mut self.our_shell, moved)?;
        report.add(first.flavour, Row::MachineMovePause, pause);
        Ok(())
    }

    /// Measures a transfer from each guest to the peer.
    fn send(&mut self, report: &mut Report) -> Result<()> {
        let first = &self.rack.hosts[0];
        let mebibytes = report.scaled(SENT_MEBIBYTES);
        let seconds = |shell: &mut Shell| -> Result<f64> {
            let sink =
                format!("nc -l -p 7001 -e dd of=/dev/null bs=1M count={mebibytes} iflag=fullblock");
            let _sink = Dialogue::in_peer(first, &sink)?;
            first.lxc(&[
                "exec",
                PEER,
                "--",
                "sh",
                "-c",
                "until netstat -ltn | grep -q :7001; do sleep 0.1; done",
            ])?;

            let begin = Instant::now();
            shell.run(&format!("nc {PEER} 7001 -e dd if=/dev/zero bs=1M count={mebibytes}"))?;
            Ok(begin.elapsed().as_secs_f64())
        };

        for _ in 0..count(report, Row::MachineNetwork) {
            report.add_plain(Row::MachineNetwork, 0, seconds(&mut self.plain_shell)?);
            report.add(first.flavour, Row::MachineNetwork, seconds(&mut self.our_shell)?);
        }
        Ok(())
    }

    /// Measures flushed and sequential writes, if their rows are selected.
    fn write(&mut self, [flushed, sequential]: [Row; 2], report: &mut Report) -> Result<()> {
        let first = &self.rack.hosts[0];
        let seconds = |shell: &mut Shell, commands: &str| -> Result<f64> {
            shell.run("[ -e /tmp/data ] || head -c 33554432 /dev/urandom >/tmp/data")?;
            first.sh("sync")?;

            let begin = Instant::now();
            shell.run(commands)?;
            Ok(begin.elapsed().as_secs_f64())
        };

        for _ in 0..count(report, flushed) {
            report.add_plain(flushed, 0, seconds(&mut self.plain_shell, FLUSHED)?);
            report.add(first.flavour, flushed, seconds(&mut self.our_shell, FLUSHED)?);
        }

        // Plain QEMU takes all its samples first, because our rounds would delay them.
        let passes = SEQUENTIAL.repeat(report.scaled(PASSES) as usize);
        for _ in 0..count(report, sequential) {
            report.add_plain(sequential, 0, seconds(&mut self.plain_shell, &passes)?);
        }
        for _ in 0..count(report, sequential) {
            report.add(first.flavour, sequential, seconds(&mut self.our_shell, &passes)?);
        }
        Ok(())
    }

    /// Measures the writes with a copy on the host that does not run the guests.
    fn write_mirrored(&mut self, holder: &Host, report: &mut Report) -> Result<()> {
        let first = &self.rack.hosts[0];
        let is_current = |found: &Protection| found.replicas.iter().any(|replica| replica.current);
        let _server = mirror(self.rack, holder, &mut self.qemu).context("plain QEMU")?;
        first.lxc(&["config", "set", GUEST, "replicas.count=1", "replicas.mode=synchronous"])?;
        protection::wait(first, GUEST, "a current replica", is_current)?;

        self.write(MIRRORED, report)?;

        // A stale replica would not have delayed the writes.
        let logs = Vec::from_iter(self.rack.hosts.iter().map(tests::daemon::log));
        ensure!(!logs.concat().contains("A replica is stale: The holder"), "the replica was stale");
        ensure!(is_current(&Protection::of(first, GUEST)?), "the replica is stale");
        Ok(())
    }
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
fn mirror(rack: &Rack, host: &Host, qemu: &mut Monitor) -> Result<Dialogue> {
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
    first: &Host,
    shell: &mut Shell,
    relocate: impl FnOnce() -> Result<()>,
) -> Result<f64> {
    let address = shell.run(r"ip -4 address show eth0 | sed -n 's|.*inet \(.*\)/.*|\1|p'")?;
    let mut pings = Dialogue::in_peer(first, &format!("ping -i 0.01 {}", address.trim()))?;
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

fn count(report: &Report, row: Row) -> usize {
    if report.includes(&[row]) { report.scaled(TIMES) as usize } else { 0 }
}
