//! A guest that writes numbered records to two disks, and reports each acknowledged one to a container on `node3`.

use std::{collections::HashSet, time::Duration};

use anyhow::{Context, Result, ensure};
use tests::{
    cluster::Cluster,
    daemon::Daemon,
    failover::protection::{self, LIMIT, Protection},
    flavour::Flavour,
    host::{DATA, Host},
    image,
    rack::Rack,
    wait::wait_until_with_interval,
};

use crate::machines::in_guest;

/// The index of the member that never gets the machine.
pub(super) const OBSERVER: usize = 2;

/// The sector of the first record on both disks, behind the partitions of the image.
const FIRST_SECTOR: u32 = 400_000;
const POLL: Duration = Duration::from_millis(300);

pub(super) struct Scene {
    pub rack: Rack,
    daemons: Vec<Option<Daemon>>,
    /// The index of the machine's member.
    pub owner: usize,
    boot: String,
}

impl Scene {
    /// Starts the guest on `node1`, in a pool on disks that lose their cache in a power failure.
    pub(super) fn new(name: &str, driver: &str) -> Result<Self> {
        let mut rack = Rack::new(name, Flavour::Ours, 3)?;
        rack.hosts[..OBSERVER].iter_mut().for_each(Host::emulate_machines);
        rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;

        // The file of a btrfs pool is in the data directory.
        let disk = if driver == "dir" { "pool" } else { Host::DATA_DISK };
        rack.hosts.iter().try_for_each(|host| host.add_disk(disk))?;
        let daemons = Cluster::form(&rack)?.daemons.into_iter().map(Some).collect();

        let first = &rack.hosts[0];
        image::machine()?.import(first)?;
        image::busybox()?.import(first)?;

        let key = if driver == "dir" { "source=/run/pool" } else { "size=1GiB" };
        first.sh(&format!(
            "
            lxc storage create tested {driver} {key} --all-members
            lxc cluster group create observers
            lxc cluster group assign node3 observers
            lxc cluster set node3 scheduler.instance=manual
            lxc launch --quiet busybox web --target node3
            lxc storage volume create tested data --type block size=256MiB --target node1
            lxc init --quiet vm v --vm --storage tested --target node1 -d root,size=256MiB \
                -c boot.mode=bios -c limits.memory=256MiB
            lxc storage volume attach tested data v
            lxc start v"
        ))?;

        let mut scene = Self { rack, daemons, owner: 0, boot: String::new() };
        scene.start_writer()?;
        Ok(scene)
    }

    pub(super) fn observer(&self) -> &Host {
        &self.rack.hosts[OBSERVER]
    }

    /// Returns the index of the other member that can run the machine.
    pub(super) fn other(&self) -> usize {
        1 - self.owner
    }

    pub(super) fn daemon(&mut self, host: usize) -> Result<&mut Daemon> {
        self.daemons[host].as_mut().context("the daemon was ended")
    }

    /// Ends a daemon if it still runs, and starts one that may have a failpoint.
    pub(super) fn restart(&mut self, host: usize, failpoint: Option<&str>) -> Result<()> {
        self.kill(host)?;

        let member = &self.rack.hosts[host];
        let mut daemon = Daemon::start_with(member, &[], failpoint)?;
        daemon.wait_ready(member)?;
        self.daemons[host] = Some(daemon);
        tests::cluster::wait_online(member, 3)
    }

    pub(super) fn kill(&mut self, host: usize) -> Result<()> {
        self.daemons[host].take().map_or(Ok(()), Daemon::kill)
    }

    pub(super) fn power_on(&mut self, host: usize) -> Result<()> {
        self.rack.reboot(host)?;
        self.rack.hosts[host].separate_cgroups()?;

        self.daemons[host] = Some(Daemon::start_ready(&self.rack.hosts[host])?);
        Ok(())
    }

    /// Waits for the boot of the guest, and lets it continue after the last acknowledged record. One TCP connection
    /// carries all reports, and the writer ends with it.
    pub(super) fn start_writer(&mut self) -> Result<()> {
        let host = &self.rack.hosts[OBSERVER];
        let read =
            || in_guest(host, "ping -c 1 -W 2 web >/dev/null; cat /proc/sys/kernel/random/boot_id");
        self.boot = wait("the guest has booted", || read().ok())?;

        let first = self.acknowledged()? + 1;
        let port = 10_000 + first % 10_000;
        let listen =
            format!("setsid sh -c 'sleep 9999 | nc -l -p {port} >>/records' >/dev/null 2>&1 &");
        host.lxc(&["exec", "web", "--", "sh", "-c", &listen])?;

        let writer = format!(
            r#"put() {{ printf '%0511d\n' $1 | dd of=$2 seek=$(({FIRST_SECTOR} + $1)) conv=fsync 2>/dev/null; }}
            n={first}
            while put $n /dev/sda && put $n /dev/sdb && echo $n; do n=$((n + 1)); done | nc web {port}"#
        );
        let mut push = host.client(Flavour::Ours, &["file", "push", "-", "v/tmp/writer"])?;
        host.stdout(&mut push, &writer)?;
        in_guest(host, "setsid sh /tmp/writer </dev/null >/dev/null 2>&1 &")?;
        self.wait_for_writes()
    }

    /// Returns the number of the last reported record.
    pub(super) fn acknowledged(&self) -> Result<u32> {
        let last = self.observer().lxc(&[
            "exec",
            "web",
            "--",
            "sh",
            "-c",
            "touch /records; tail -n 1 /records",
        ])?;
        Ok(last.trim().parse().unwrap_or(0))
    }

    pub(super) fn wait_for_writes(&self) -> Result<()> {
        let wanted = self.acknowledged()? + 3;
        wait("the guest reports writes", || self.acknowledged().ok().filter(|last| *last >= wanted))
            .map(drop)
    }

    /// Lets the guest write much data behind its records, until the holder stores them in a former spare.
    pub(super) fn write_until_reuse(&self) -> Result<()> {
        // The time of its creation distinguishes a file from a later one with the same inode.
        let files = |pattern: &str| {
            let store = format!("{DATA}/storage-pools/tested/.replicas/*/*");
            let list = format!("stat --format '%i %w' {store}/{pattern}");
            self.rack.hosts[self.other()].sh(&list).unwrap_or_default()
        };

        // Linux probes the disks concurrently, so either can have this name.
        let write = "dd if=/dev/zero of=/dev/sda bs=1M seek=224 count=16 oflag=direct";
        let mut spares = HashSet::new();
        wait("the holder reuses a spare", || {
            spares.extend(files("spare-*").lines().map(str::to_owned));
            in_guest(self.observer(), write).ok()?;
            files("tail-*").lines().any(|file| spares.contains(file)).then_some(())
        })
    }

    pub(super) fn make_synchronous(&self) -> Result<()> {
        let keys = "replicas.count=1 replicas.mode=synchronous replicas.interval=10s";
        self.observer().sh(&format!("lxc config set v {keys}"))?;
        self.wait_until_current()
    }

    pub(super) fn wait_until_current(&self) -> Result<()> {
        let is_current = |found: &Protection| {
            found.guarded && found.replicas.iter().any(|replica| replica.current)
        };
        protection::wait(self.observer(), "v", "a current replica", is_current).map(drop)
    }

    pub(super) fn wait_until_no_replica(&self) -> Result<()> {
        let is_gone = |found: &Protection| found.replicas.is_empty();
        protection::wait(self.observer(), "v", "no replica is left", is_gone).map(drop)
    }

    /// Checks that QEMU has the supervisor's socket for each disk open. Otherwise, it would acknowledge the held writes
    /// in the moment between the kill of the supervisor and its own, which is too short for a test to hit reliably.
    pub(super) fn expect_kept_sockets(&self) -> Result<()> {
        let shared = self.rack.hosts[self.owner].sh(
            "sockets() { readlink /proc/$1/fd/* | grep ^socket | sort --unique; }
            qemu=$(pgrep '^qemu-system')
            { sockets $qemu; sockets $(ps -o ppid= $qemu); } | sort | uniq --repeated",
        )?;
        ensure!(shared.lines().count() == 2, "QEMU and its supervisor share {shared:?}");
        Ok(())
    }

    /// Waits until the guest writes without its holder, which must be recorded as stale by then.
    pub(super) fn expect_stale(&self) -> Result<()> {
        self.wait_for_writes()?;
        self.wait_for_writes()?;

        let found = Protection::of(self.observer(), "v")?;
        ensure!(found.replicas.iter().all(|replica| !replica.current), "{found:?}");
        Ok(())
    }

    /// Waits until the other member has taken over without a loss, and checks its disks.
    pub(super) fn expect_failover(&mut self) -> Result<()> {
        self.owner = self.other();
        let name = &self.rack.hosts[self.owner].name;
        let found =
            protection::wait(self.observer(), "v", "a takeover", |found| found.location == *name)?;

        ensure!(found.last_failover.is_some_and(|failover| failover.loss == 0));
        self.check_records()
    }

    /// Checks that the guest has run since its boot, only runs on its member, and still has its connection.
    pub(super) fn expect_uninterrupted(&mut self) -> Result<()> {
        self.wait_for_writes()?;
        ensure!(self.find_guest()? == self.boot, "the guest has booted again");
        self.check_records()
    }

    /// Like [`Self::expect_uninterrupted`], but the guest may have booted again.
    pub(super) fn expect_one_guest(&mut self) -> Result<()> {
        let boot = self.find_guest()?;
        self.check_records()?;
        if boot == self.boot { self.wait_for_writes() } else { self.start_writer() }
    }

    /// Waits until the guest only runs on its member, and returns the id of its boot.
    fn find_guest(&mut self) -> Result<String> {
        let boot = wait("the agent answers", || {
            in_guest(self.observer(), "cat /proc/sys/kernel/random/boot_id").ok()
        })?;
        let location = Protection::of(self.observer(), "v")?.location;
        self.owner = usize::from(location == self.rack.hosts[1].name);

        let other = &self.rack.hosts[self.other()];
        wait("the other QEMU has ended", || other.sh("pgrep qemu-system").err())?;
        Ok(boot)
    }

    /// Checks that both disks on the owner have all reported records.
    pub(super) fn check_records(&self) -> Result<()> {
        let count = self.acknowledged()?;
        for volume in ["containers/v", "custom/default_data"] {
            let disk = format!("{DATA}/storage-pools/tested/{volume}/root.img");
            let read = format!("dd if={disk} skip={} count={count} status=none", FIRST_SECTOR + 1);
            let records = self.rack.hosts[self.owner].sh(&read)?;

            let found =
                records.lines().zip(1..).take_while(|(line, number)| line.parse() == Ok(*number));
            let last = found.last().map_or(0, |(_, number)| number);
            ensure!(last == count, "{volume} only has {last} of {count} records");
        }
        Ok(())
    }
}

fn wait<T>(what: &str, check: impl FnMut() -> Option<T>) -> Result<T> {
    wait_until_with_interval(what, LIMIT, POLL, check)
}
