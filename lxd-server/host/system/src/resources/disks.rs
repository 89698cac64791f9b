//! Physical disks.

use super::{names, number, target, text};
use shared_api::resources::{Disk, Disks, Partition};
use std::fs;
use std::path::Path;

/// The size of the sectors in which the kernel counts.
const SECTOR_BYTES: u64 = 512;

pub(super) fn read(root: &Path) -> Disks {
    let blocks = root.join("sys/class/block");
    let disks = names(&blocks).into_iter().map(|id| (fs::canonicalize(blocks.join(&id)), id));
    // Loop devices, partitions and the like have no hardware.
    let disks = disks.filter_map(|(block, id)| Some((block.ok()?, id)));
    let disks = disks.filter(|(block, _)| block.join("device").exists());
    let disks: Vec<Disk> = disks.map(|(block, id)| disk(root, &block, id)).collect();
    Disks { total: disks.len() as u64, disks }
}

fn disk(root: &Path, block: &Path, id: String) -> Disk {
    let device = block.join("device");
    let is_usb =
        block.components().any(|part| part.as_os_str().as_encoded_bytes().starts_with(b"usb"));
    let nodes = block.ancestors().map(|parent| parent.join("numa_node"));
    // The attributes of NVMe, SCSI and virtio have different places and names.
    let first = |files: &[&str]| {
        let mut texts = files.iter().map(|file| text(&block.join(file)));
        texts.find(|text| !text.is_empty()).unwrap_or_default()
    };
    let mounts = text(&root.join("proc/self/mounts"));
    let pci = block.ancestors().find(|parent| target(&parent.join("subsystem")) == "pci");
    Disk {
        device: text(&block.join("dev")),
        model: text(&device.join("model")),
        kind: if is_usb { "usb".to_owned() } else { target(&device.join("subsystem")) },
        read_only: text(&block.join("ro")) == "1",
        size: number(&block.join("size")) * SECTOR_BYTES,
        removable: text(&block.join("removable")) == "1",
        wwn: first(&["wwid", "device/wwid"]),
        numa_node: nodes.into_iter().find(|node| node.exists()).map_or(0, |node| number(&node)),
        device_path: link_to(&root.join("dev/disk/by-path"), &id),
        block_size: number(&block.join("queue/logical_block_size")),
        firmware_version: first(&["device/firmware_rev", "device/rev"]),
        rpm: number(&block.join("queue/rotational")),
        serial: first(&["serial", "device/serial"]),
        device_id: link_to(&root.join("dev/disk/by-id"), &id),
        partitions: partitions(block, &mounts),
        pci_address: pci
            .and_then(Path::file_name)
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned(),
        mounted: is_mounted(&mounts, &id),
        id,
    }
}

/// Returns the name of the first link to a disk in one of udev's folders, or an empty string.
fn link_to(folder: &Path, id: &str) -> String {
    names(folder).into_iter().find(|name| target(&folder.join(name)) == id).unwrap_or_default()
}

fn is_mounted(mounts: &str, id: &str) -> bool {
    let source = format!("/dev/{id} ");
    mounts.lines().any(|mount| mount.starts_with(&source))
}

fn partitions(block: &Path, mounts: &str) -> Vec<Partition> {
    let parts = names(block).into_iter().map(|id| (block.join(&id), id));
    let parts = parts.filter(|(part, _)| part.join("partition").exists());
    let partition = |(part, id): (std::path::PathBuf, String)| Partition {
        device: text(&part.join("dev")),
        read_only: text(&part.join("ro")) == "1",
        size: number(&part.join("size")) * SECTOR_BYTES,
        partition: number(&part.join("partition")),
        mounted: is_mounted(mounts, &id),
        id,
    };
    let mut partitions: Vec<Partition> = parts.map(partition).collect();
    partitions.sort_by_key(|partition| partition.partition);
    partitions
}
