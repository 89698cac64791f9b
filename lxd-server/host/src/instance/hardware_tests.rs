//! The selection of hardware, with sysfs as the kernel lays it out.

use std::os::unix::fs::symlink;

use super::*;

/// The PCI devices of a workstation: address, vendor, product, driver and DRM devices.
const CARDS: [[&str; 5]; 3] = [
    ["0000:00:02.0", "8086", "3e92", "i915", "card0 card0-HDMI-A-1 renderD128"],
    ["0000:0a:00.0", "1002", "73bf", "amdgpu", "card1 renderD129"],
    // A card for computations, without the module nvidia-drm.
    ["0000:3b:00.0", "10de", "27b8", "nvidia", ""],
];
/// Its USB devices: name, vendor, product, bus, number and serial number.
const USB: [[&str; 6]; 2] =
    [["1-1", "1050", "0407", "1", "4", ""], ["2-1.3", "0403", "6001", "2", "17", "A50285BI"]];
const FILES: &str = "dri/card0 dri/card1 dri/renderD128 dri/renderD129 kfd nvidia0 nvidia3 nvidiactl nvidia-uvm \
    bus/usb/001/004 bus/usb/002/017";

fn workstation() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let place = |path: &str| {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    };
    let write = |path: String, text: &str| fs::write(place(&path), format!("{text}\n")).unwrap();
    let link =
        |path: String, target: &str| symlink(root.path().join(target), place(&path)).unwrap();
    for [address, vendor, product, driver, drm] in CARDS {
        let folder = format!("sys/devices/pci0000:00/{address}");
        for (file, text) in [("class", "030000"), ("vendor", vendor), ("device", product)] {
            write(format!("{folder}/{file}"), &format!("0x{text}"));
        }
        link(format!("{folder}/driver"), &format!("sys/bus/pci/drivers/{driver}"));
        link(format!("sys/bus/pci/devices/{address}"), &folder);
        for name in drm.split_whitespace() {
            write(format!("{folder}/drm/{name}/dev"), "226:0");
            link(format!("sys/class/drm/{name}"), &format!("{folder}/drm/{name}"));
        }
    }
    let information = "Model: \t\t NVIDIA L4\nBus Location: \t 0000:3b:00.0\nDevice Minor: \t 3";
    write("proc/driver/nvidia/gpus/0000:3b:00.0/information".to_owned(), information);
    for [name, values @ ..] in USB {
        let files = ["idVendor", "idProduct", "busnum", "devnum", "serial"].into_iter().zip(values);
        for (file, text) in files.filter(|(_, text)| !text.is_empty()) {
            write(format!("sys/bus/usb/devices/{name}/{file}"), text);
        }
    }
    for name in FILES.split_whitespace() {
        symlink("/dev/null", place(&format!("dev/{name}"))).unwrap();
    }
    root
}

fn devices(all: &[&str]) -> Devices {
    let device = |words: &str| {
        let pairs = words.split(' ').filter_map(|word| word.split_once('='));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    };
    all.iter().enumerate().map(|(index, words)| (format!("d{index}"), device(words))).collect()
}

fn attached(root: &Path, configured: &[&str]) -> Vec<Node> {
    let mut all = containers::Devices::new();
    add(root, &devices(configured), &mut all);
    let node = |device: Device| if let Device::Node(node) = device { Some(node) } else { None };
    all.into_values().filter_map(node).collect()
}

#[test]
fn options_select_the_files_of_matching_hardware() {
    let root = workstation();
    let nvidia = "nvidia-uvm nvidia3 nvidiactl";
    for (words, expected) in [
        ("type=gpu", &*format!("dri/card0 dri/card1 dri/renderD128 dri/renderD129 kfd {nvidia}")),
        ("type=gpu id=0", "dri/card0 dri/renderD128"),
        ("type=gpu pci=0A:00.0", "dri/card1 dri/renderD129 kfd"),
        ("type=gpu pci=0000:3b:00.0", nvidia),
        ("type=gpu vendorid=10de productid=27b8", nvidia),
        ("type=gpu vendorid=10de productid=3e92", ""),
        ("type=usb", "bus/usb/001/004 bus/usb/002/017"),
        ("type=usb vendorid=1050", "bus/usb/001/004"),
        ("type=usb productid=6001 serial=A50285BI", "bus/usb/002/017"),
        ("type=usb busnum=002 devnum=17", "bus/usb/002/017"),
        ("type=usb vendorid=1050 serial=A50285BI", ""),
    ] {
        let paths = attached(root.path(), &[words]).into_iter().map(|node| node.path);
        let paths =
            Vec::from_iter(paths.map(|path| path.display().to_string().replace("/dev/", "")));
        assert_eq!(paths.join(" "), expected, "{words}");
    }
}

#[test]
fn a_file_that_two_devices_select_has_the_owner_of_the_first() {
    let root = workstation();
    let all = attached(root.path(), &["type=gpu id=0 gid=44 mode=0666", "type=gpu vendorid=8086"]);
    let owners = Vec::from_iter(all.iter().map(|node| (node.uid, node.gid, node.mode)));
    assert_eq!(owners, [(0, 44, 0o666); 2]);
}

#[test]
fn required_hardware_must_exist_until_it_is_attached() {
    let root = workstation();
    let problem = |words: &str, attached: &containers::Devices| {
        let required = require(root.path(), &devices(&[words]), attached);
        required.err().map(|error| error.to_string()).unwrap_or_default()
    };
    let mut attached = containers::Devices::new();
    let missing = "type=usb vendorid=dead required=true";
    assert!(problem("type=gpu id=7", &attached).ends_with("Failed to detect requested GPU device"));
    assert!(problem(missing, &attached).ends_with("Required USB device not found"));
    assert_eq!(problem("type=usb vendorid=dead", &attached), "");
    add(root.path(), &devices(&[missing]), &mut attached);
    assert_eq!(problem(missing, &attached), "");
}
