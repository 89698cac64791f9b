//! Devices on the PCI bus.

use super::ids::Ids;
use super::{driver, names, number, target, text};
use shared_api::resources::{DeviceList, PciDevice};
use std::path::Path;

pub(super) const DEVICES: &str = "sys/bus/pci/devices";

pub(super) fn read(root: &Path, ids: &Ids) -> DeviceList<PciDevice> {
    let devices = root.join(DEVICES);
    names(&devices).iter().map(|address| describe(&devices.join(address), ids)).collect()
}

/// Returns the device with this folder, whose name is its address.
pub(super) fn describe(device: &Path, ids: &Ids) -> PciDevice {
    let id = |file| text(&device.join(file)).trim_start_matches("0x").to_owned();
    let vendor_id = id("vendor");
    let product_id = id("device");
    let (driver, driver_version) = driver(device);
    PciDevice {
        driver,
        driver_version,
        numa_node: number(&device.join("numa_node")),
        pci_address: device.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        vendor: ids.name(&vendor_id),
        product: ids.name_within(&vendor_id, &product_id),
        vendor_id,
        product_id,
        iommu_group: target(&device.join("iommu_group")).parse().unwrap_or(0),
    }
}
