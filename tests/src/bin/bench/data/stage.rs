//! A cluster of either daemon with a btrfs pool on a loop device, and the timing of commands in it.

use std::{path::PathBuf, process::Command, time::Instant};

use anyhow::{Context, Result};
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::Daemon,
    failover::Driver,
    flavour::Flavour,
    host::Host,
    image, program,
    rack::Rack,
};

use crate::round::time_command;

/// The number of members, unless a measurement says otherwise.
pub(super) const MEMBERS: u8 = 3;
/// The arguments of `timeout` before a shell command. LXD does not complete every command.
const SHELL: [&str; 6] = ["--signal=KILL", "180", "bash", "-o", "pipefail", "-ec"];

/// A function that runs a shell command on a host and measures it.
pub(super) type Meter<T> = fn(&Stage, &Host, &str) -> Result<T>;

pub(super) struct Stage {
    pub(super) flavour: Flavour,
    pub(super) daemons: Vec<Daemon>,
    pub(super) rack: Rack,
}

impl Stage {
    /// Runs `work` in a new cluster with the image `busybox`. The pools are large, so a failure keeps no files.
    pub(super) fn run<T>(
        flavour: Flavour,
        members: u8,
        work: impl FnOnce(&Self) -> Result<T>,
    ) -> Result<T> {
        let mut rack = Rack::new(&format!("bench-data-{}", flavour.name()), flavour, members)?;
        rack.expect_error("");
        // The cgroups of LXD's running containers then disappear with their hosts.
        rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
        let stage = Self { flavour, daemons: Cluster::form(&rack)?.daemons, rack };
        let result = stage.prepare().and_then(|()| work(&stage));
        stage.rack.finish().and(result)
    }

    fn prepare(&self) -> Result<()> {
        let hosts = &self.rack.hosts;
        let name = Driver::Btrfs.pool();
        let first = &hosts[0];
        cluster::wait_voters(first, hosts.len())?;
        for host in hosts {
            first
                .sh(&format!("lxc storage create {name} btrfs size=8GiB --target {}", host.name))?;
        }
        first.lxc(&["storage", "create", name, "btrfs"])?;
        for host in hosts {
            // The kernel delays this until the pool is unmounted. Otherwise LXD's loop device outlives its host.
            host.sh(&format!("losetup --detach $(findmnt --noheadings -o SOURCE {})", pool()))?;
        }
        first.lxc(&["profile", "device", "set", "default", "root", "pool", name])?;
        image::busybox()?.import(first)
    }

    /// Returns the host of an instance.
    pub(super) fn owner(&self, instance: &str) -> Result<&Host> {
        let found = Api::of(&self.rack.hosts[0]).get(&format!("/1.0/instances/{instance}"))?;
        let owner = self.rack.hosts.iter().find(|host| found["location"] == host.name);
        owner.with_context(|| format!("find the member of {instance}"))
    }

    /// Returns the host that follows another one in the rack, or the first one.
    pub(super) fn next(&self, host: &Host) -> &Host {
        let mut later = self.rack.hosts.iter().skip_while(|other| other.name != host.name);
        later.nth(1).unwrap_or(&self.rack.hosts[0])
    }

    /// Writes all earlier changes to the disk, and has btrfs remove deleted subvolumes.
    pub(super) fn settle(&self) -> Result<()> {
        for host in &self.rack.hosts {
            host.sh(&format!("btrfs filesystem sync {}", pool()))?;
        }
        self.rack.hosts[0].sh("sync").map(drop)
    }

    /// Measures a shell command on a host, after the earlier changes have reached the disk.
    pub(super) fn seconds(&self, host: &Host, line: &str) -> Result<f64> {
        self.settle()?;
        Ok(time_command(host, &mut shell(host, line)?, "")? / 1000.0)
    }

    /// Like [`Self::seconds`], outside the namespaces of the hosts.
    pub(super) fn seconds_outside(&self, line: &str) -> Result<f64> {
        self.settle()?;
        let begin = Instant::now();
        program::stdout(program::command("timeout").args(SHELL).arg(line), "")?;
        Ok(begin.elapsed().as_secs_f64())
    }
}

/// Returns a shell command for a host that fails with any of its programs, or after a timeout.
pub(super) fn shell(host: &Host, line: &str) -> Result<Command> {
    let mut command = host.command("/usr/bin/timeout")?;
    command.args(SHELL).arg(line);
    Ok(command)
}

/// Returns the directory of the pool on each host.
pub(super) fn pool() -> String {
    Driver::Btrfs.directory()
}

/// Returns the root volume of an instance on its host.
pub(super) fn volume(instance: &str) -> String {
    format!("{}/containers/{instance}", pool())
}

/// Returns the path under which this program sees a path of a host.
pub(super) fn outside(host: &Host, path: &str) -> PathBuf {
    format!("/proc/{}/root{path}", host.namespace().init()).into()
}
