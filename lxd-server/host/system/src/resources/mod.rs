//! The hardware of the host, as the kernel describes it in `/sys` and `/proc`.

mod cards;
mod cpu;
mod disks;
mod ids;
mod memory;
mod pci;
mod reading;
mod system;
mod usb;

use ids::Ids;
pub use reading::Reading;
use shared_api::resources::{Card, Memory, Resources, UsbDevice};
use std::fs;
use std::path::Path;

/// The PCI class of graphics cards, as the beginning of a device's `class`.
const GRAPHICS: &str = "0x03";
const NETWORK: &str = "0x02";

/// Reads the hardware below `root`, which is `/` except in tests. Details that the kernel does not know are left out.
pub fn read(root: &Path) -> Resources {
    let pci_ids = Ids::read(root, "pci.ids");
    Resources {
        cpu: cpu::read(root),
        memory: memory::read(root),
        gpu: cards::read(root, GRAPHICS, &pci_ids),
        network: cards::read(root, NETWORK, &pci_ids),
        storage: disks::read(root),
        usb: usb::read(root, &Ids::read(root, "usb.ids")),
        pci: pci::read(root, &pci_ids),
        system: system::read(root),
    }
}

/// Returns the graphics cards, without the names of their vendors and products.
pub fn graphics_cards(root: &Path) -> Vec<Card> {
    cards::read(root, GRAPHICS, &Ids::default()).cards
}

/// Returns the USB devices other than hubs, with the names that they report themselves.
pub fn usb_devices(root: &Path) -> Vec<UsbDevice> {
    usb::read(root, &Ids::default()).devices
}

/// Returns the memory of the host.
pub fn memory(root: &Path) -> Memory {
    memory::read(root)
}

/// Returns the name and the version of a device's driver. The version is that of the kernel if the module has no other.
fn driver(device: &Path) -> (String, String) {
    let name = target(&device.join("driver"));
    let mut version = text(&device.join("driver/module/version"));
    if version.is_empty() && !name.is_empty() {
        version = rustix::system::uname().release().to_string_lossy().into_owned();
    }
    (name, version)
}

/// Returns the content of a file, or an empty string. Devices and `usb.ids` also use other encodings than UTF-8.
fn text(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).trim().to_owned()
}

/// Returns the number in a file, or 0. Unknown values are negative.
fn number(path: &Path) -> u64 {
    text(path).parse().unwrap_or(0)
}

/// Returns the sorted names in a directory, or none.
fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort_unstable();
    names
}

/// Returns the sorted numbers of those names in a directory that consist of `prefix` and a number.
fn numbers(directory: &Path, prefix: &str) -> Vec<u64> {
    let names = names(directory);
    let number = |name: &String| name.strip_prefix(prefix)?.parse().ok();
    let mut numbers: Vec<u64> = names.iter().filter_map(number).collect();
    numbers.sort_unstable();
    numbers
}

/// Returns the last part of a link's target, or an empty string.
fn target(link: &Path) -> String {
    let target = fs::read_link(link).unwrap_or_default();
    target.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests;
