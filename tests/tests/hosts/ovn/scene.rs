//! A cluster with OVN, whose containers answer HTTP with their names.

use anyhow::{Context, Result, ensure};
use tests::{
    daemon::LIMIT,
    failover::{Driver, Site},
    host::Host,
    ovn::{self, Parent},
    program,
    wait::wait_until,
};

use crate::import::script;

/// The tables of the northbound database whose rows do not end with those of another table.
const TABLES: &str = "Logical_Switch Logical_Router HA_Chassis_Group DHCP_Options DNS Address_Set Port_Group \
    Load_Balancer";

pub(super) struct Scene {
    pub(super) site: Site,
}

impl Scene {
    /// Forms a cluster on hosts that run OVN.
    pub(super) fn new(name: &str, members: u8) -> Result<Self> {
        let site = Site::form(name, members, Driver::Dir)?;
        ovn::start(&site.rack)?;
        Ok(Self { site })
    }

    /// Forms a cluster with a physical uplink on an unconfigured interface.
    pub(super) fn with_uplink(name: &str, members: u8) -> Result<Self> {
        let scene = Self::new(name, members)?;
        ovn::create_uplink(&scene.site.rack.hosts, Parent::Interface)?;
        Ok(scene)
    }

    pub(super) fn host(&self, index: usize) -> &Host {
        self.site.host(index)
    }

    /// Runs commands on the first host, until one fails.
    pub(super) fn sh(&self, lines: &str) -> Result<String> {
        script(self.host(0), lines)
    }

    /// Repeats commands on the first host until they succeed.
    pub(super) fn wait(&self, lines: &str) -> Result<String> {
        retry(|| self.sh(lines))
    }

    /// Creates and starts a container. The options may select a project.
    pub(super) fn launch(&self, name: &str, options: &str) -> Result<()> {
        let project = options.split(' ').find(|option| option.starts_with("--project="));
        let lxc = format!("lxc {}", project.unwrap_or_default());
        self.sh(&format!(
            "lxc init busybox {name} {options}
            echo 'echo {name} >/tmp/index.html; httpd -h /tmp' | {lxc} file push - {name}/etc/rc.local
            {lxc} start {name}"
        ))
        .map(drop)
    }

    /// Waits until the server with the name `expected` answers a container at an address.
    pub(super) fn wait_page(&self, from: &str, address: &str, expected: &str) -> Result<()> {
        self.wait(&format!("lxc exec {from} -- {} | grep -x {expected}", fetch(address))).map(drop)
    }

    /// Waits until a running container gets no answer at an address.
    pub(super) fn wait_no_page(&self, from: &str, address: &str) -> Result<()> {
        self.wait(&format!("lxc exec {from} -- sh -c '! {}'", fetch(address))).map(drop)
    }

    /// Waits until the server with the name `expected` answers the gateway of the uplink at an address.
    pub(super) fn wait_page_from_outside(&self, address: &str, expected: &str) -> Result<()> {
        let line = format!("{} | grep -x {expected}", fetch(address));
        let get = || program::stdout(program::command("busybox").args(["sh", "-c", &line]), "");
        retry(|| self.site.rack.switch().enter_network(get)).map(drop)
    }

    /// Waits until the integration bridge of a host has this many ports of instances.
    pub(super) fn wait_ports(&self, index: usize, count: usize) -> Result<()> {
        retry(|| {
            let ports = self.host(index).sh("ovs-vsctl --columns=external_ids list Interface")?;
            ensure!(ports.matches("iface-id").count() == count, "{ports}");
            Ok(())
        })
    }

    /// Waits until OVN and the hosts have removed all networks, uplinks and ports.
    pub(super) fn wait_nothing_left(&self) -> Result<()> {
        let rows = self.sh(&format!("for table in {TABLES}; do ovn-nbctl list $table; done"))?;
        ensure!(rows.is_empty(), "{rows}");
        self.site.rack.hosts.iter().try_for_each(|host| {
            retry(|| {
                let names = "for table in Open_vSwitch Bridge Interface; do
                    ovs-vsctl --columns=external_ids list $table; done; ovs-vsctl show; ls /sys/class/net";
                let found = host.sh(names)?;
                let is_ours = |name: &&str| found.contains(name);
                let left = ["lxdovn", "lxd_", "lxd-net", "bridge-mappings"].into_iter().find(is_ours);
                ensure!(left.is_none(), "{} has {left:?}: {found}", host.name);
                Ok(())
            })
        })
    }

    /// Boots a host that is powered off, with OVN and its daemon.
    pub(super) fn power_on(&mut self, index: usize) -> Result<()> {
        self.site.boot(index)?;
        ovn::start_host(self.site.rack.switch(), self.host(index))?;
        self.site.start(index, None)
    }

    pub(super) fn finish(self) -> Result<()> {
        self.site.rack.finish()
    }
}

/// Repeats work until it succeeds. The error of a timeout has the last failure.
pub(super) fn retry<T>(mut work: impl FnMut() -> Result<T>) -> Result<T> {
    let mut last = String::new();
    let attempt = || work().map_err(|error| last = format!("{error:#}")).ok();
    wait_until("an attempt succeeds", LIMIT, attempt).context(last)
}

fn fetch(address: &str) -> String {
    format!("timeout 3 wget -q -O - http://{address}/")
}
