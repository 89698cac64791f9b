//! Imports and copies of disks that contain the programs and libraries of this machine.

use anyhow::Result;
use tests::{
    cluster::Cluster, daemon::Daemon, failover::Driver, flavour::Flavour, host::Host, rack::Rack,
};

use super::{QEMU_IMG, TIMES, on_hosts, root_disk};
use crate::{report::Report, round::time_command, rows::Row};

/// The rows of copies, in the order of the hosts that receive them.
const COPIES: [Row; 2] = [Row::MachineCopyDir, Row::MachineCopyMember];
const DATA_MEBIBYTES: u32 = 300;

/// A file with the first bytes of the disks, which all hosts can read.
struct Content {
    path: String,
    mebibytes: u32,
}

/// Measures the import of a compressed disk into a standalone server.
pub(crate) fn import(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(&[Row::MachineImport]) {
        return Ok(());
    }

    on_hosts(flavour, 1, |rack| {
        let host = &rack.hosts[0];
        let _daemon = Daemon::start_ready(host)?;
        let pool = Driver::Btrfs.pool();
        host.lxc(&["storage", "create", pool, "btrfs", "size=8GiB"])?;

        let content = Content::create(rack, report)?;
        let disk = content.compress(host)?;
        let directory = Driver::Btrfs.directory();
        let plain = format!("{directory}/plain.img");
        let convert = format!("{QEMU_IMG} convert -f qcow2 -O raw {disk} {plain} && sync {plain}");
        let import = format!("lxc import {disk} guest --storage {pool}");

        for _ in 0..report.scaled(TIMES) {
            report.add_plain(Row::MachineImport, 0, seconds(host, &convert)?);
            content.check(host, &plain)?;
            host.sh(&format!("rm {plain}"))?;

            report.add(flavour, Row::MachineImport, seconds(host, &import)?);
            content.check(host, &root_disk(Driver::Btrfs, "guest"))?;
            host.sh(&format!("lxc delete guest && btrfs filesystem sync {directory}"))?;
        }
        Ok(())
    })
}

/// Measures copies of stopped machines whose disks only differ in their size.
pub(crate) fn copy(flavour: Flavour, report: &mut Report) -> Result<()> {
    let sizes = report.sizes(&COPIES);
    if sizes.is_empty() {
        return Ok(());
    }

    on_hosts(flavour, 2, |rack| {
        let _cluster = Cluster::form(rack)?;
        let owner = &rack.hosts[0];
        let content = Content::create(rack, report)?;
        for size in &sizes {
            let name = original(*size);
            let options = format!("--device root,size={size}GiB --target {}", owner.name);
            owner.sh(&format!("lxc init {name} --empty --vm {options}"))?;
            content.write(owner, &root_disk(Driver::Dir, &name))?;
        }

        for _ in 0..report.scaled(TIMES) {
            sizes.iter().try_for_each(|size| measure_copies(rack, &content, *size, report))?;
        }
        Ok(())
    })
}

impl Content {
    fn create(rack: &Rack, report: &Report) -> Result<Self> {
        let path = rack.folder.join("content").display().to_string();
        let mebibytes = report.scaled(DATA_MEBIBYTES);

        let files = "tar --create --sort=name --directory /usr bin lib share";
        rack.hosts[0].sh(&format!("{files} | head --bytes {mebibytes}M >{path}"))?;
        Ok(Self { path, mebibytes })
    }

    /// Returns the path of a new qcow2 disk with the default size of root disks.
    fn compress(&self, host: &Host) -> Result<String> {
        let disk = format!("{}.qcow2", self.path);
        host.sh(&format!("{QEMU_IMG} convert -c -f raw -O qcow2 {} {disk}", self.path))?;
        host.sh(&format!("{QEMU_IMG} resize -f qcow2 {disk} 10G"))?;
        Ok(disk)
    }

    fn write(&self, host: &Host, disk: &str) -> Result<()> {
        host.sh(&format!("dd if={} of={disk} bs=1M conv=nocreat,notrunc", self.path)).map(drop)
    }

    fn check(&self, host: &Host, disk: &str) -> Result<()> {
        host.sh(&format!("cmp --bytes {}M {} {disk}", self.mebibytes, self.path)).map(drop)
    }
}

fn measure_copies(rack: &Rack, content: &Content, size: u32, report: &mut Report) -> Result<()> {
    let owner = &rack.hosts[0];
    for (row, target) in COPIES.into_iter().zip(&rack.hosts) {
        if !report.includes(&[row]) {
            continue;
        }

        let copy = format!("lxc copy {} copy --target {}", original(size), target.name);
        report.add_at(owner.flavour, row, size, Some(seconds(owner, &copy)?));
        content.check(target, &root_disk(Driver::Dir, "copy"))?;
        owner.lxc(&["delete", "copy"])?;
    }
    Ok(())
}

/// Returns the name of the machine with a disk of this size.
fn original(gibibytes: u32) -> String {
    format!("original{gibibytes}")
}

/// Measures a shell command, after the earlier changes have reached the disk.
fn seconds(host: &Host, line: &str) -> Result<f64> {
    host.sh("sync")?;
    Ok(time_command(host, host.command("/bin/sh")?.args(["-c", line]), "")? / 1000.0)
}
