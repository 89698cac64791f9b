//! Virtual machines whose whole system is a boot sector, so they start in a moment. Their hosts write their markers.

use std::fs;

use anyhow::{Context, Result};
use tests::{cluster::Cluster, failover::Site, flavour::Flavour, host::Host, rack::Rack};

use super::model::{Guest, Place};
use super::pools;
use super::scene::POOLS;

/// Waits for the power button, and then powers off. Otherwise, each move would wait for the timeout of the shutdown.
const PROGRAM: &[&[u8]] = &[
    b"\xba\x02\x06", // mov dx, 0x602 (the enabled events of ACPI)
    b"\xb8\x00\x01", // mov ax, 0x100 (the power button)
    b"\xef",         // out dx, ax
    b"\xb2\x00",     // mov dl, 0 (the pending events)
    b"\xfb",         // sti
    b"\xf4",         // idle: hlt
    b"\xed",         // in ax, dx
    b"\xf6\xc4\x01", // test ah, 1
    b"\x74\xf9",     // jz idle
    b"\xb2\x04",     // mov dl, 4 (the sleep state)
    b"\xb8\x00\x20", // mov ax, 0x2000 (off)
    b"\xef",         // out dx, ax
    b"\xeb\xfe",     // jmp $
];
/// The last bytes of a boot sector.
const SIGNATURE: [u8; 2] = [0x55, 0xaa];
/// The size of the image and of all volumes.
const DISK_BYTES: usize = 1 << 20;

/// Forms a cluster that emulates machines, with their image and both pools.
pub(super) fn form_site(name: &str, count: u8) -> Result<Site> {
    let mut rack = Rack::new(name, Flavour::Ours, count)?;
    for host in &mut rack.hosts {
        host.separate_cgroups()?;
        host.emulate_machines();
    }
    let daemons = Cluster::form(&rack)?.daemons.into_iter().map(Some).collect();

    let first = &rack.hosts[0];
    let sizes = rack.hosts.iter().map(|host| format!(" --member {}:size=8GiB", host.name));
    first.sh(&format!("lxc storage create fast btrfs{}", String::from_iter(sizes)))?;
    first.sh("lxc profile device set default root pool fast")?;
    for pool in POOLS {
        first.sh(&format!("lxc storage set {pool} volume.size={DISK_BYTES}"))?;
    }

    import_image(first)?;
    Ok(Site { rack, daemons })
}

/// Checks that QEMU uses the present disk of a volume, and not a file that was replaced.
pub(super) fn check_open(host: &Host, at: &Place) -> Result<()> {
    let disk = pools::disk(at);
    let script = format!(
        "for id in $(pgrep '^qemu-system'); do find -L /proc/$id/fd -maxdepth 1 -samefile {disk} || :; done | grep ."
    );
    host.sh(&script).map(drop).with_context(|| format!("QEMU does not use {disk}"))
}

fn import_image(host: &Host) -> Result<()> {
    let mut disk = PROGRAM.concat();
    disk.resize(pools::SECTOR_BYTES - SIGNATURE.len(), 0);
    disk.extend(SIGNATURE);
    disk.resize(DISK_BYTES, 0);

    let path = host.folder.join("idle.raw");
    fs::write(&path, disk)?;
    let alias = Guest::Machine.image();
    host.sh(&format!("lxc image import {} --alias {alias}", path.display())).map(drop)
}
