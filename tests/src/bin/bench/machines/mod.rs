//! Emulated virtual machines, beside plain QEMU and its tools.

pub(crate) mod boot;
pub(crate) mod disks;

use std::path::Path;

use anyhow::Result;
use tests::{failover::Driver, flavour::Flavour, rack::Rack};

const QEMU: &str = "/usr/bin/qemu-system-x86_64";
const QEMU_IMG: &str = "/usr/bin/qemu-img";
/// Number of samples of each row.
const TIMES: u32 = 3;

/// Runs `work` on new hosts without daemons, unless they cannot run machines. The disks are large, so a failure keeps
/// no files.
fn on_hosts(flavour: Flavour, count: u8, work: impl FnOnce(&Rack) -> Result<()>) -> Result<()> {
    let has_qemu = [QEMU, QEMU_IMG].iter().all(|program| Path::new(program).exists());
    let predates_machines = flavour != Flavour::Ours && flavour.program("lxd-agent").is_err();
    if !cfg!(target_arch = "x86_64") || !has_qemu || predates_machines {
        return Ok(());
    }

    let mut rack = Rack::new(&format!("bench-machines-{}", flavour.name()), flavour, count)?;
    rack.expect_error("");
    for host in &mut rack.hosts {
        host.emulate_machines();
    }

    let result = work(&rack);
    rack.finish().and(result)
}

/// Returns the root disk of a machine on its host.
fn root_disk(driver: Driver, machine: &str) -> String {
    format!("{}/containers/{machine}/root.img", driver.directory())
}
