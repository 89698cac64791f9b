//! The machine itself, as its firmware describes it (SMBIOS).

use super::text;
use shared_api::resources::{Chassis, Firmware, Motherboard, System};
use std::path::Path;

/// The types of chassis in the SMBIOS specification, starting with number 1.
const CHASSIS: &str = "Other,Unknown,Desktop,Low Profile Desktop,Pizza Box,Mini Tower,Tower,Portable,Laptop,Notebook,\
    Hand Held,Docking Station,All in One,Sub Notebook,Space-saving,Lunch Box,Main Server Chassis,Expansion Chassis,\
    SubChassis,Bus Expansion Chassis,Peripheral Chassis,RAID Chassis,Rack Mount Chassis,Sealed-case PC,\
    Multi-system chassis,Compact PCI,Advanced TCA,Blade,Blade Enclosure,Tablet,Convertible,Detachable,IoT Gateway,\
    Embedded PC,Mini PC,Stick PC";

/// Files that container managers and systemd create in containers.
const CONTAINER_MARKS: [&str; 3] = ["run/systemd/container", "run/.containerenv", ".dockerenv"];

pub(super) fn read(root: &Path) -> System {
    let folder = root.join("sys/class/dmi/id");
    let file = |name| text(&folder.join(name));
    let is_described = folder.exists();
    System {
        uuid: file("product_uuid"),
        vendor: file("sys_vendor"),
        product: file("product_name"),
        family: file("product_family"),
        version: file("product_version"),
        sku: file("product_sku"),
        serial: file("product_serial"),
        kind: kind(root, &file("sys_vendor")).to_owned(),
        firmware: is_described.then(|| Firmware {
            vendor: file("bios_vendor"),
            date: file("bios_date"),
            version: file("bios_version"),
        }),
        chassis: is_described.then(|| Chassis {
            vendor: file("chassis_vendor"),
            kind: chassis(&file("chassis_type")).unwrap_or("Unknown").to_owned(),
            serial: file("chassis_serial"),
            version: file("chassis_version"),
        }),
        motherboard: is_described.then(|| Motherboard {
            vendor: file("board_vendor"),
            product: file("board_name"),
            serial: file("board_serial"),
            version: file("board_version"),
        }),
    }
}

fn kind(root: &Path, vendor: &str) -> &'static str {
    if CONTAINER_MARKS.iter().any(|mark| root.join(mark).exists()) {
        return "container";
    }
    // Only x86 processors have this flag.
    let flags = text(&root.join("proc/cpuinfo"));
    let is_virtual = vendor == "QEMU" || flags.split_whitespace().any(|flag| flag == "hypervisor");
    if is_virtual { "virtual-machine" } else { "physical" }
}

fn chassis(number: &str) -> Option<&'static str> {
    CHASSIS.split(',').nth(number.parse::<usize>().ok()?.checked_sub(1)?)
}
