//! Graphics and network cards.

use super::ids::Ids;
use super::{names, number, numbers, pci, text};
use shared_api::resources::{Card, Cards, Drm, Port, Sriov};
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the cards whose PCI class begins with `class`.
pub(super) fn read(root: &Path, class: &str, ids: &Ids) -> Cards {
    let devices = root.join(pci::DEVICES);
    let host = Host { root, ids };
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
    ids: &'a Ids,
}

impl Host<'_> {
    fn card(&self, device: &Path) -> Card {
        let found = pci::describe(device, self.ids);
        Card {
            driver: found.driver,
            driver_version: found.driver_version,
            drm: self.drm(&found.pci_address),
            ports: self.ports(&found.pci_address),
            sriov: self.sriov(device),
            numa_node: found.numa_node,
            pci_address: found.pci_address,
            vendor: found.vendor,
            vendor_id: found.vendor_id,
            product: found.product,
            product_id: found.product_id,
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
        let mut drm = Drm::default();
        let mut has_card = false;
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
}
