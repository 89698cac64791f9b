//! USB devices.

use super::ids::Ids;
use super::{driver, names, number, text};
use shared_api::resources::{DeviceList, UsbDevice, UsbInterface};
use std::path::Path;

/// The class of hubs, which only connect other devices.
const HUB: u64 = 9;

pub(super) fn read(root: &Path, ids: &Ids) -> DeviceList<UsbDevice> {
    let bus = root.join("sys/bus/usb/devices");
    let devices = names(&bus).into_iter().map(|name| bus.join(name));
    // The folder also lists the interfaces of the devices.
    let devices = devices.filter(|device| {
        device.join("devnum").exists() && hexadecimal(&device.join("bDeviceClass")) != HUB
    });
    devices.map(|device| describe(&device, ids)).collect()
}

fn describe(device: &Path, ids: &Ids) -> UsbDevice {
    let file = |name| text(&device.join(name));
    let or_own = |known: String, name| if known.is_empty() { file(name) } else { known };
    let vendor_id = file("idVendor");
    let product_id = file("idProduct");
    let parts = names(device).into_iter().map(|name| device.join(name));
    let interfaces = parts.filter(|part| part.join("bInterfaceNumber").exists());
    UsbDevice {
        bus_address: number(&device.join("busnum")),
        device_address: number(&device.join("devnum")),
        interfaces: interfaces.map(|folder| interface(&folder, ids)).collect(),
        vendor: or_own(ids.name(&vendor_id), "manufacturer"),
        product: or_own(ids.name_within(&vendor_id, &product_id), "product"),
        vendor_id,
        product_id,
        speed: file("speed").parse().unwrap_or(0.0),
        serial: file("serial"),
    }
}

fn interface(folder: &Path, ids: &Ids) -> UsbInterface {
    let id = |name| hexadecimal(&folder.join(name));
    let class_id = id("bInterfaceClass");
    let subclass_id = id("bInterfaceSubClass");
    let class = format!("C {class_id:02x}");
    let (driver, driver_version) = driver(folder);
    UsbInterface {
        class: ids.name(&class),
        class_id,
        driver,
        driver_version,
        number: id("bInterfaceNumber"),
        subclass: ids.name_within(&class, &format!("{subclass_id:02x}")),
        subclass_id,
    }
}

fn hexadecimal(path: &Path) -> u64 {
    u64::from_str_radix(&text(path), 16).unwrap_or(0)
}
