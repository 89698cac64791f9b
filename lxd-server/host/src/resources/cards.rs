//! Graphics and network cards.

use super::{names, number, numbers, target, text};
use shared_api::resources::{Card, Cards, Drm, Port, Sriov};
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the cards whose PCI class begins with `class`.
pub(super) fn read(root: &Path, class: &str) -> Cards {
    let devices = root.join("sys/bus/pci/devices");
    let host = Host { root, names: text(&root.join("usr/share/misc/pci.ids")) };
    let devices = names(&devices).into_iter().map(|address| devices.join(address));
    // Virtual functions are part of their card.
    let devices = devices.filter(|device| {
        text(&device.join("class")).starts_with(class) && !device.join("physfn").exists()
    });
    let cards: Vec<Card> = devices.map(|device| host.card(&device)).collect();
    Cards { total: cards.len() as u64, cards }
}

struct Host<'a> {
    root: &'a Path,
    /// The names of vendors and products, if the host has them.
    names: String,
}

impl Host<'_> {
    fn card(&self, device: &Path) -> Card {
        let id = |file| text(&device.join(file)).trim_start_matches("0x").to_owned();
        let (vendor_id, product_id) = (id("vendor"), id("device"));
        let (vendor, product) = self.names(&vendor_id, &product_id);
        let driver = target(&device.join("driver"));
        let pci_address = device.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Card {
            driver_version: if driver.is_empty() { String::new() } else { version(device) },
            driver,
            drm: self.drm(&pci_address),
            ports: self.ports(&pci_address),
            sriov: self.sriov(device),
            numa_node: number(&device.join("numa_node")),
            pci_address,
            vendor,
            vendor_id,
            product,
            product_id,
        }
    }

    fn sriov(&self, device: &Path) -> Option<Sriov> {
        let maximum_vfs = number(&device.join("sriov_totalvfs"));
        let functions = numbers(device, "virtfn").into_iter();
        let functions = functions
            .filter_map(|function| fs::canonicalize(device.join(format!("virtfn{function}"))).ok());
        (maximum_vfs > 0).then(|| Sriov {
            current_vfs: number(&device.join("sriov_numvfs")),
            maximum_vfs,
            vfs: functions.map(|function| self.card(&function)).collect(),
        })
    }

    fn drm(&self, pci_address: &str) -> Option<Drm> {
        let (mut drm, mut has_card) = (Drm::default(), false);
        for (name, device) in self.of_class("drm", pci_address) {
            let numbers = text(&device.join("dev"));
            if let Some(id) = name.strip_prefix("card").and_then(|id| id.parse().ok()) {
                (drm.id, drm.card_name, drm.card_device, has_card) = (id, name, numbers, true);
            } else if name.starts_with("controlD") {
                (drm.control_name, drm.control_device) = (name, numbers);
            } else if name.starts_with("renderD") {
                (drm.render_name, drm.render_device) = (name, numbers);
            }
        }
        has_card.then_some(drm)
    }

    fn ports(&self, pci_address: &str) -> Vec<Port> {
        let interfaces = self.of_class("net", pci_address).into_iter();
        let port = |(id, interface): (String, PathBuf)| Port {
            id,
            address: text(&interface.join("address")),
            port: number(&interface.join("dev_port")),
            protocol: match number(&interface.join("type")) {
                1 => "ethernet",
                32 => "infiniband",
                _ => "unknown",
            }
            .to_owned(),
            link_detected: text(&interface.join("carrier")) == "1",
            link_speed: number(&interface.join("speed")),
            link_duplex: text(&interface.join("duplex")),
        };
        interfaces.map(port).collect()
    }

    /// Returns the devices of a class that belong to a card, with their names.
    fn of_class(&self, class: &str, pci_address: &str) -> Vec<(String, PathBuf)> {
        let class = self.root.join("sys/class").join(class);
        let device = |name: String| {
            let device = fs::canonicalize(class.join(&name)).ok()?;
            let is_of_card = device.components().any(|part| part.as_os_str() == pci_address);
            is_of_card.then_some((name, device))
        };
        names(&class).into_iter().filter_map(device).collect()
    }

    /// Returns the names of a vendor and its product, which may be empty.
    fn names(&self, vendor_id: &str, product_id: &str) -> (String, String) {
        let mut lines = self.names.lines().skip_while(|line| !line.starts_with(vendor_id));
        let vendor = lines.next().and_then(|line| line.strip_prefix(vendor_id)).unwrap_or_default();
        let products = lines.take_while(|line| line.starts_with(['\t', '#']));
        let mut products = products.filter_map(|line| line.strip_prefix('\t'));
        let product = products.find_map(|line| line.strip_prefix(product_id)).unwrap_or_default();
        (vendor.trim().to_owned(), product.trim().to_owned())
    }
}

/// Returns the version of a device's driver, which is that of the kernel if the module has no other.
fn version(device: &Path) -> String {
    let version = text(&device.join("driver/module/version"));
    if version.is_empty() {
        return rustix::system::uname().release().to_string_lossy().into_owned();
    }
    version
}
