//! The life of a guest from VMware, which has no agent and drivers only for AHCI and e1000e.

use anyhow::{Result, ensure};
use tests::{
    failover::protection::{self, LIMIT, Protection},
    flavour,
    host::Host,
    image, offsite,
    wait::wait_until,
};

use super::form;

const MAC: &str = "00:50:56:00:00:80";
/// Sets the variable `data` to the second disk. Linux names the disks in the order in which they answer.
const FIND_DATA: &str = "data=/dev/$(ls /sys/bus/scsi/devices/1:0:0:0/block)";

#[test]
fn a_guest_without_virtio_is_imported_moves_fails_over_and_is_restored() -> Result<()> {
    let image = image::machine()?;
    let (mut rack, _cluster) = form("machines-foreign", &image)?;
    let functions = flavour::workspace().join("tests/tests/hosts/machines/ova.sh");
    rack.hosts[0].sh(&format!(
        "cd; qemu-img convert {}/plain.qcow2 root; truncate --size 16M data
        bash -ec '. {}; pack_ova old lsilogic {MAC} root data'
        lxc launch --quiet demo:busybox web --target node3
        lxc cluster group create observers
        lxc cluster group assign node3 observers
        lxc cluster set node3 scheduler.instance=manual
        lxc cluster set node3 scheduler.instance=group
        lxc import --quiet old.ova --target node1
        lxc storage volume import --quiet local {0}/install.iso installer --type iso --target node3
        lxc config device add old installer disk pool=local source=installer io.bus=sata
        lxc start old",
        image.folder.display(),
        functions.display()
    ))?;

    let observer = &rack.hosts[2];
    let hardware =
        "cat /sys/class/net/eth0/address /sys/class/dmi/id/product_uuid; ls /sys/bus/*i/devices";
    let seen = ask(observer, hardware)?;
    ensure!(seen.contains(MAC), "{seen}");
    ask(observer, "test $(grep -c virtio /proc/modules) = 0; grep -q e1000e /proc/modules")?;

    let boot = ask(observer, "cat /proc/sys/kernel/random/boot_id")?;
    observer.lxc(&["move", "old", "--target", "node2"])?;
    ensure!(ask(observer, "cat /proc/sys/kernel/random/boot_id")? == boot);

    observer.lxc(&["config", "set", "old", "replicas.count=1", "replicas.mode=synchronous"])?;
    protection::wait_guarded(observer, "old")?;
    let is_current = |found: &Protection| found.replicas.iter().any(|replica| replica.current);
    let holder = protection::wait(observer, "old", "a current replica", is_current)?
        .replicas
        .remove(0)
        .member;
    ask(
        observer,
        &format!("{FIND_DATA}; echo one >/file; echo two | dd of=$data conv=sync; sync"),
    )?;

    rack.hosts[1].power_off()?;
    let observer = &rack.hosts[2];
    protection::wait(observer, "old", "a takeover", |found| found.location == holder)?;
    let read =
        format!("{FIND_DATA}; head -c 3 /file; head -c 3 $data; findfs LABEL=INSTALL >/dev/null");
    ensure!(ask(observer, &read)? == "onetwo");
    ensure!(ask(observer, hardware)? == seen);

    offsite::add_target(
        observer,
        "offsite",
        &rack.folder.join("target").display().to_string(),
        "",
    )?;
    observer.sh("lxc config unset old replicas.count
        lxc backup create offsite old
        lxc delete --force old
        lxc storage volume delete local old-disk1
        lxc backup restore offsite old --start")?;
    ensure!(ask(observer, &read)? == "onetwo");
    ensure!(ask(observer, hardware)? == seen);
    rack.finish()
}

/// Waits until a line succeeds in the guest, which the container finds by its name. Returns the output.
fn ask(host: &Host, line: &str) -> Result<String> {
    let script = format!("(set -e; {line}) 2>/dev/null && echo passed; exit");
    let client = r#"{ echo "$0"; sleep 3; } | timeout 20 nc old 23"#;
    let attempt = || host.lxc(&["exec", "web", "--", "sh", "-c", client, &script]).ok();
    wait_until(line, LIMIT, || {
        Some(attempt()?.trim_end().strip_suffix("passed")?.trim().to_owned())
    })
}
