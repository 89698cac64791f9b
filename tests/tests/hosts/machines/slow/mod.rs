//! The tests of machines that boot too many guests for the gate.

mod mirrors;

use anyhow::{Result, ensure};
use tests::{
    daemon::Daemon,
    failover::protection::LIMIT,
    image::{self, Image},
    ovn::{self, Parent},
    wait::wait_until,
};

use super::{form, run};

#[test]
fn devices_are_added_and_removed_with_secure_boot() -> Result<()> {
    check("devices", &image::machine()?)
}

#[test]
fn disks_survive_copies_moves_exports_and_backups() -> Result<()> {
    check("data", &image::machine()?)
}

#[test]
fn a_running_machine_moves_with_its_devices() -> Result<()> {
    check("moves", &image::machine()?)
}

#[test]
fn foreign_disks_and_installers_become_machines() -> Result<()> {
    check("imports", &image::machine()?)
}

#[test]
fn interrupted_imports_of_disks_leave_nothing() -> Result<()> {
    let (rack, mut cluster) = form("machines-interrupted", &image::machine()?)?;
    let host = &rack.hosts[0];
    let import = "lxc import /run/disk.qcow2 new --target node1";
    let list = "cd /run/lxd; lxc list --format csv; find backups storage-pools/local/.new -name upload -o -name root.img || :
        ls storage-pools/local/containers";
    host.sh("qemu-img create -f qcow2 /run/disk.qcow2 1M")?;

    cluster.daemons.remove(0).stop()?;
    let mut daemon = Daemon::start_failing(host, "instance: volume created")?;
    ensure!(host.sh(import).is_err());
    daemon.wait_end()?;

    let _daemon = Daemon::start_ready(host)?;
    wait_until("the import is rolled back", LIMIT, || host.sh(list).ok().filter(String::is_empty))?;
    wait_until("the name is free", LIMIT, || host.sh(import).ok())?;
    rack.finish()
}

#[test]
fn faults_are_reported_and_lose_no_write() -> Result<()> {
    check("faults", &image::machine()?)
}

#[test]
fn the_clients_of_debian_use_machines() -> Result<()> {
    check("clients", &image::machine()?)
}

#[test]
fn debian_is_configured_by_cloud_init() -> Result<()> {
    check("debian", &image::debian_machine()?)
}

#[test]
fn machines_use_all_kinds_of_networks() -> Result<()> {
    let (rack, _cluster) = form("machines-networks", &image::machine()?)?;
    ovn::start(&rack)?;
    ovn::create_uplink(&rack.hosts, Parent::Interface)?;
    rack.hosts[0].sh(&format!("lxc network create ovn0 --type=ovn network={}", ovn::UPLINK))?;

    run(&rack.hosts[0], "networks")?;
    rack.finish()
}

fn check(script: &str, image: &Image) -> Result<()> {
    let (rack, _cluster) = form(&format!("machines-{script}"), image)?;
    run(&rack.hosts[0], script)?;
    rack.finish()
}
