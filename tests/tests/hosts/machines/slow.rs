//! The tests of machines that boot too many guests for the gate.

use anyhow::Result;
use tests::{
    image::{self, Image},
    ovn::{self, Parent},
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
fn foreign_disks_and_installers_become_machines() -> Result<()> {
    check("imports", &image::machine()?)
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
