//! The disks of a descriptor. An item names a `Disk`, which names a `File` of the archive.

use super::invalid;
use super::xml::{self, Item, Node};
use crate::InvalidMachine;
use crate::machine::{Bus, FormerDisk, check_count};

/// Returns whether an item is a disk drive, a storage extent or a logical disk.
pub(super) fn is_disk(item: &Item<'_>) -> bool {
    matches!(item.kind(), 17 | 19 | 31) && item.get("HostResource").is_some()
}

/// Returns the boot disk, and then the others by their controllers and addresses.
pub(super) fn read<'a>(
    envelope: Node<'a>,
    items: &[Item<'a>],
) -> Result<Vec<FormerDisk<'a>>, InvalidMachine> {
    let listed = Vec::from_iter(items.iter().filter(|item| is_disk(item)));
    check_count(listed.len(), "disks")?;

    let mut order = xml::all(envelope, "BootOrderSection");
    let boot = order.find(|entry| entry.attribute("type") == Some("disk"));
    let boot = boot.and_then(|entry| entry.attribute("instanceId"));

    let mut sorted = listed.clone();
    sorted.sort_by_key(|item| {
        let controller = listed.iter().position(|first| first.get("Parent") == item.get("Parent"));
        let address = item.get("AddressOnParent").and_then(|text| text.parse::<u32>().ok());
        (boot.is_some() && item.id() != boot, controller, address)
    });
    sorted.into_iter().map(|item| disk(envelope, item, bus(item, items))).collect()
}

fn bus(disk: &Item<'_>, items: &[Item<'_>]) -> Bus {
    let controller = items.iter().find(|item| item.id() == disk.get("Parent"));
    let is_virtio = controller.is_some_and(|item| item.model().to_lowercase().contains("virtio"));
    if is_virtio { Bus::VirtioScsi } else { Bus::Sata }
}

fn disk<'a>(
    envelope: Node<'a>,
    item: &Item<'a>,
    bus: Bus,
) -> Result<FormerDisk<'a>, InvalidMachine> {
    let label = item.label();
    let rejected = |problem: &str| invalid(format_args!("its disk {label:?} {problem}"));
    let find = |element, key: &str, id: &str| {
        let found = xml::all(envelope, element).find(|node| node.attribute(key) == Some(id));
        found.ok_or_else(|| rejected(&format!("refers to {id:?}, which the descriptor lacks")))
    };
    let file_name = |id: &str| {
        let file = find("File", "id", id)?;
        if file.attribute("chunkSize").is_some() {
            return Err(rejected("is split into chunks; export it as one file"));
        }
        file.attribute("href").ok_or_else(|| rejected("has a file without a name"))
    };

    // The forms are `ovf:/disk/ID` and `ovf:/file/ID`, with variants of the beginning.
    let resource = item.get("HostResource").unwrap_or_default();
    let (section, id) = resource.rsplit_once('/').unwrap_or(("", resource));
    if section.ends_with("file") {
        return Ok(FormerDisk { label, bus, file: Some(file_name(id)?), bytes: 0 });
    }

    let disk = find("Disk", "diskId", id)?;
    if disk.attribute("parentRef").is_some() {
        return Err(rejected("only has the changes of another disk; export a full clone"));
    }

    let file = disk.attribute("fileRef").filter(|id| !id.is_empty()).map(file_name).transpose()?;
    let bytes = capacity(envelope, disk).unwrap_or(0);
    if file.is_none() && bytes == 0 {
        return Err(rejected("has neither a file nor a size"));
    }
    Ok(FormerDisk { label, bus, file, bytes })
}

/// Returns the size of a `Disk` in bytes. The form `${NAME}` stands for the default of a property.
fn capacity(envelope: Node<'_>, disk: Node<'_>) -> Option<u64> {
    let mut number = disk.attribute("capacity")?;
    if let Some(name) = number.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) {
        let mut properties = xml::all(envelope, "Property");
        number = properties
            .find(|property| property.attribute("key") == Some(name))?
            .attribute("value")?;
    }
    xml::bytes(number, disk.attribute("capacityAllocationUnits").unwrap_or("byte"))
}
