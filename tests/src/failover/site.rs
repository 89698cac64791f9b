//! A cluster whose hosts can lose power and boot again.

use std::net::{IpAddr, Ipv4Addr};

use anyhow::{Context, Result};

use crate::{
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::{DATA, Host},
    image,
    rack::Rack,
    wait::wait_until,
};

/// A free address in the network of the hosts.
pub const FLOATING: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 50);

/// The storage driver of the instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Driver {
    Btrfs,
    Dir,
}

/// A cluster with the image `busybox`, whose default profile uses the pool of one driver.
#[derive(Debug)]
pub struct Site {
    pub rack: Rack,
    /// One entry per host, `None` while its daemon is stopped.
    pub daemons: Vec<Option<Daemon>>,
}

impl Driver {
    pub const ALL: [Self; 2] = [Self::Btrfs, Self::Dir];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Btrfs => "btrfs",
            Self::Dir => "dir",
        }
    }

    /// Returns the name of the pool.
    #[must_use]
    pub fn pool(self) -> &'static str {
        match self {
            Self::Btrfs => "fast",
            Self::Dir => cluster::POOL,
        }
    }

    /// Returns the directory of the pool on each host.
    #[must_use]
    pub fn directory(self) -> String {
        format!("{DATA}/storage-pools/{}", self.pool())
    }
}

impl Site {
    /// Forms a cluster of `count` voters, or of two members that still need a witness.
    pub fn form(name: &str, count: u8, driver: Driver) -> Result<Self> {
        Self::form_with(name, Flavour::Ours, count, driver)
    }

    /// Like [`Site::form`], with any build of our programs.
    pub fn form_with(name: &str, flavour: Flavour, count: u8, driver: Driver) -> Result<Self> {
        let mut rack = Rack::new(name, flavour, count)?;
        rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
        let daemons = Cluster::form(&rack)?.daemons.into_iter().map(Some).collect();
        let first = &rack.hosts[0];
        if count > 2 {
            cluster::wait_voters(first, count.into())?;
        }
        if driver == Driver::Btrfs {
            let sizes = rack.hosts.iter().map(|host| format!(" --member {}:size=8GiB", host.name));
            let pool = driver.pool();
            let sizes = sizes.collect::<String>();
            first.sh(&format!("lxc storage create {pool} btrfs{sizes}"))?;
            first.lxc(&["profile", "device", "set", "default", "root", "pool", pool])?;
        }
        image::busybox()?.import(first)?;
        Ok(Self { rack, daemons })
    }

    /// Adds a host with a witness, and waits until it votes.
    pub fn add_witness(&mut self) -> Result<()> {
        let name = self.rack.add(Flavour::Ours)?.name.clone();
        let first = self.host(0);
        let witness = self.host(self.daemons.len());
        let token = first.lxc(&["cluster", "add", &name, "--witness", "--quiet"])?;
        witness.sh(&format!("echo {} >/run/token", token.trim()))?;
        let daemon = Daemon::start_with(witness, &["witness", "--token-file", "/run/token"], None)?;
        self.daemons.push(Some(daemon));
        cluster::wait_voters(self.host(0), self.daemons.len())
    }

    #[must_use]
    pub fn host(&self, index: usize) -> &Host {
        &self.rack.hosts[index]
    }

    /// Returns the index of a member.
    pub fn index(&self, member: &str) -> Result<usize> {
        let index = self.rack.hosts.iter().position(|host| host.name == member);
        index.with_context(|| format!("no host has the name {member:?}"))
    }

    /// Creates a stopped busybox container on a member. It runs the shell script `service` whenever it starts.
    pub fn create(&self, index: usize, instance: &str, service: &str) -> Result<()> {
        let host = self.host(index);
        host.lxc(&["init", "busybox", instance, "--target", &host.name])?;
        let push = ["file", "push", "-", &format!("{instance}/etc/rc.local")];
        host.stdout(&mut host.client(host.flavour, &push)?, service).map(drop)
    }

    /// Creates a forward from [`FLOATING`] to a running instance, and returns the address of the instance.
    pub fn forward_to(&self, instance: &str) -> Result<IpAddr> {
        let host = self.host(0);
        let target: IpAddr = wait_until("the instance has an address", LIMIT, || {
            let row = host.lxc(&["list", instance, "--format", "csv", "--columns", "4"]).ok()?;
            row.split(' ').next()?.parse().ok()
        })?;

        let keys = format!("floating=true target_address={target}");
        host.sh(&format!("lxc network forward create {} {FLOATING} {keys}", cluster::BRIDGE))?;
        Ok(target)
    }

    pub fn power_off(&mut self, index: usize) -> Result<()> {
        self.daemons[index] = None;
        self.rack.hosts[index].power_off()
    }

    /// Boots a host that is powered off, and starts its daemon.
    pub fn power_on(&mut self, index: usize) -> Result<()> {
        self.boot(index)?;
        self.start(index, None)
    }

    /// Boots a host that is powered off, without a daemon.
    pub fn boot(&mut self, index: usize) -> Result<()> {
        self.rack.reboot(index)?;
        self.rack.hosts[index].separate_cgroups()
    }

    /// Starts the daemon of a host. It may lack a quorum or reach the failpoint at once, so this does not wait for it.
    pub fn start(&mut self, index: usize, fail_at: Option<&str>) -> Result<()> {
        self.daemons[index] = Some(Daemon::start_with(self.host(index), &[], fail_at)?);
        Ok(())
    }
}
