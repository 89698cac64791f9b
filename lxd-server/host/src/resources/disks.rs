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
    let disks: Vec<Disk> = disks.map(|(block, id)| disk(&block, id)).collect();
    Disks { total: disks.len() as u64, disks }
}

fn disk(block: &Path, id: String) -> Disk {
    let device = block.join("device");
    let is_usb =
        block.components().any(|part| part.as_os_str().as_encoded_bytes().starts_with(b"usb"));
    let nodes = block.ancestors().map(|parent| parent.join("numa_node"));
    let wwn = text(&block.join("wwid"));
    Disk {
        device: text(&block.join("dev")),
        model: text(&device.join("model")),
        kind: if is_usb { "usb".to_owned() } else { target(&device.join("subsystem")) },
        read_only: text(&block.join("ro")) == "1",
        size: number(&block.join("size")) * SECTOR_BYTES,
        removable: text(&block.join("removable")) == "1",
        wwn: if wwn.is_empty() { text(&device.join("wwid")) } else { wwn },
        numa_node: nodes.into_iter().find(|node| node.exists()).map_or(0, |node| number(&node)),
        partitions: partitions(block),
        id,
    }
}

fn partitions(block: &Path) -> Vec<Partition> {
    let parts = names(block).into_iter().map(|id| (block.join(&id), id));
    let parts = parts.filter(|(part, _)| part.join("partition").exists());
    let partition = |(part, id): (std::path::PathBuf, String)| Partition {
        device: text(&part.join("dev")),
        read_only: text(&part.join("ro")) == "1",
        size: number(&part.join("size")) * SECTOR_BYTES,
        partition: number(&part.join("partition")),
        id,
    };
    let mut partitions: Vec<Partition> = parts.map(partition).collect();
    partitions.sort_by_key(|partition| partition.partition);
    partitions
}
