//! Reads hardware from a copy of the kernel's files.

use super::read;
use serde_json::json;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use tempfile::TempDir;

const CPUINFO: &str = "processor\t: 0\nvendor_id\t: V\nmodel name\t: One\n\nprocessor\t: 1\n\nprocessor\t: 2\nmodel name\t: Two";
const MEMINFO: &str = "MemTotal: 8 kB\nMemAvailable: 5 kB\nHugePages_Total: 3\nHugePages_Free: 1\nHugepagesize: 2048 kB";
const CPU: &str = "sys/devices/system/cpu";
const NIC: &str = "sys/devices/pci0/0000:00:03.0";
const GPU: &str = "sys/devices/pci0/0000:00:04.0";
const DISK: &str = "sys/devices/pci0/0000:00:05.0/nvme0/nvme0n1";

/// Creates files with this content below a folder, and links that end with `->`.
fn host(files: &[(&str, &str, &str)]) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    for (folder, file, content) in files {
        let path = root.path().join(folder).join(file.trim_end_matches("->"));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        if file.ends_with("->") {
            symlink(root.path().join(content), path).unwrap();
        } else {
            fs::write(path, format!("{content}\n")).unwrap();
        }
    }
    root
}

#[test]
fn processors_are_grouped_by_socket_and_core() {
    let host = host(&[
        ("proc", "cpuinfo", CPUINFO),
        (CPU, "isolated", "2-3"),
        (CPU, "cpu0/topology/core_id", "0"),
        (CPU, "cpu0/cache/index0/level", "1"),
        (CPU, "cpu0/cache/index0/type", "Data"),
        (CPU, "cpu0/cache/index0/size", "32K"),
        (CPU, "cpu0/cpufreq/scaling_cur_freq", "2900000"),
        (CPU, "cpu0/cpufreq/cpuinfo_max_freq", "3500000"),
        (CPU, "cpu1/topology/core_id", "0"),
        (CPU, "cpu1/online", "0"),
        (CPU, "cpu2/topology/physical_package_id", "1"),
        (CPU, "cpu2/node1/cpulist", "2"),
        (CPU, "cpufreq/boost", "1"),
    ]);
    let cpu = read(host.path()).cpu;
    assert_eq!(cpu.total, 3);
    let thread = |id: u64, numa_node: u64, thread: u64, online: bool, isolated: bool| json!({"id": id, "numa_node": numa_node, "thread": thread, "online": online, "isolated": isolated});
    let expected = json!([
        {
            "name": "One", "vendor": "V", "socket": 0,
            "cache": [{"level": 1, "type": "Data", "size": 32768}],
            "cores": [{
                "core": 0, "die": 0, "frequency": 2900,
                "threads": [thread(0, 0, 0, true, false), thread(1, 0, 1, false, false)],
            }],
            "frequency": 2900, "frequency_turbo": 3500,
        },
        {
            "name": "Two", "socket": 1,
            "cores": [{"core": 0, "die": 0, "threads": [thread(2, 1, 0, true, true)]}],
        },
    ]);
    assert_eq!(serde_json::to_value(cpu.sockets).unwrap(), expected);
}

#[test]
fn memory_is_counted_for_the_host_and_each_node() {
    let node = "Node 0 MemTotal: 8 kB\nNode 0 MemUsed: 4 kB\nNode 0 HugePages_Total: 3\nNode 0 HugePages_Free: 3";
    let host =
        host(&[("proc", "meminfo", MEMINFO), ("sys/devices/system/node", "node0/meminfo", node)]);
    let one = 2048 * 1024;
    let total = 8 * 1024;
    let expected = json!({
        "nodes": [{
            "numa_node": 0, "hugepages_used": 0, "hugepages_total": 3 * one, "used": 4096, "total": total,
        }],
        "hugepages_total": 3 * one, "hugepages_used": 2 * one, "hugepages_size": one,
        "used": 3 * 1024, "total": total,
    });
    assert_eq!(serde_json::to_value(read(host.path()).memory).unwrap(), expected);
}

#[test]
fn cards_have_their_interfaces_and_virtual_functions() {
    let host = host(&[
        ("usr/share/misc", "pci.ids", "8086  Intel\n\t1533  I210\n\t\t1 2  x\n10de  NVIDIA"),
        ("sys/bus/pci/devices", "0000:00:03.0->", NIC),
        ("sys/bus/pci/devices", "0000:00:03.1->", "sys/devices/pci0/0000:00:03.1"),
        ("sys/bus/pci/devices", "0000:00:04.0->", GPU),
        ("sys/class/net", "eth0->", "sys/devices/pci0/0000:00:03.0/net/eth0"),
        ("sys/class/drm", "card0->", "sys/devices/pci0/0000:00:04.0/drm/card0"),
        ("sys/class/drm", "renderD128->", "sys/devices/pci0/0000:00:04.0/drm/renderD128"),
        (NIC, "class", "0x020000"),
        (NIC, "vendor", "0x8086"),
        (NIC, "device", "0x1533"),
        (NIC, "numa_node", "-1"),
        (NIC, "driver->", "sys/bus/pci/drivers/igb"),
        (NIC, "net/eth0/address", "00:16:3e:00:00:01"),
        (NIC, "net/eth0/type", "1"),
        (NIC, "net/eth0/carrier", "1"),
        (NIC, "net/eth0/speed", "1000"),
        (NIC, "net/eth0/duplex", "full"),
        (NIC, "sriov_totalvfs", "7"),
        (NIC, "sriov_numvfs", "1"),
        (NIC, "virtfn0->", "sys/devices/pci0/0000:00:03.1"),
        ("sys/devices/pci0/0000:00:03.1", "class", "0x020000"),
        ("sys/devices/pci0/0000:00:03.1", "vendor", "0x8086"),
        ("sys/devices/pci0/0000:00:03.1", "device", "0x1520"),
        ("sys/devices/pci0/0000:00:03.1", "physfn->", NIC),
        ("sys/bus/pci/drivers/igb", "module/version", "5"),
        (GPU, "class", "0x030000"),
        (GPU, "vendor", "0x10de"),
        (GPU, "device", "0x1eb8"),
        (GPU, "drm/card0/dev", "226:0"),
        (GPU, "drm/renderD128/dev", "226:128"),
    ]);
    let resources = read(host.path());
    let network = json!({"cards": [{
        "driver": "igb", "driver_version": "5",
        "ports": [{
            "id": "eth0", "address": "00:16:3e:00:00:01", "port": 0, "protocol": "ethernet",
            "link_detected": true, "link_speed": 1000, "link_duplex": "full",
        }],
        "sriov": {
            "current_vfs": 1, "maximum_vfs": 7, "vfs": [{"numa_node": 0, "pci_address": "0000:00:03.1",
                "vendor": "Intel", "vendor_id": "8086", "product_id": "1520",
            }],
        },
        "numa_node": 0, "pci_address": "0000:00:03.0",
        "vendor": "Intel", "vendor_id": "8086", "product": "I210", "product_id": "1533",
    }], "total": 1});
    assert_eq!(serde_json::to_value(resources.network).unwrap(), network);
    let gpu = json!({"cards": [{
        "drm": {
            "id": 0, "card_name": "card0", "card_device": "226:0",
            "render_name": "renderD128", "render_device": "226:128",
        },
        "numa_node": 0, "pci_address": "0000:00:04.0",
        "vendor": "NVIDIA", "vendor_id": "10de", "product_id": "1eb8",
    }], "total": 1});
    assert_eq!(serde_json::to_value(resources.gpu).unwrap(), gpu);
}

#[test]
fn only_disks_with_hardware_are_listed() {
    let host = host(&[
        ("sys/class/block", "nvme0n1->", DISK),
        ("sys/class/block", "nvme0n1p1->", "sys/devices/pci0/0000:00:05.0/nvme0/nvme0n1/nvme0n1p1"),
        ("sys/class/block", "loop0->", "sys/devices/virtual/block/loop0"),
        ("sys/devices/virtual/block/loop0", "size", "8"),
        ("sys/devices/pci0/0000:00:05.0", "numa_node", "1"),
        ("sys/devices/pci0/0000:00:05.0/nvme0", "model", "Fast  "),
        ("sys/devices/pci0/0000:00:05.0/nvme0", "subsystem->", "sys/class/nvme"),
        (DISK, "device->", "sys/devices/pci0/0000:00:05.0/nvme0"),
        (DISK, "dev", "259:0"),
        (DISK, "size", "8"),
        (DISK, "ro", "0"),
        (DISK, "removable", "0"),
        (DISK, "wwid", "eui.1"),
        (DISK, "queue/logical_block_size", "512"),
        ("sys/devices/pci0/0000:00:05.0", "subsystem->", "sys/bus/pci"),
        ("sys/devices/pci0/0000:00:05.0/nvme0", "serial", "S1  "),
        ("sys/devices/pci0/0000:00:05.0/nvme0", "firmware_rev", "2B"),
        ("dev/disk/by-id", "nvme-Fast_S1->", "dev/nvme0n1"),
        ("dev/disk/by-id", "nvme-Fast_S1-part1->", "dev/nvme0n1p1"),
        ("proc/self", "mounts", "/dev/nvme0n1p1 / ext4 rw 0 0"),
        (DISK, "nvme0n1p1/partition", "1"),
        (DISK, "nvme0n1p1/dev", "259:1"),
        (DISK, "nvme0n1p1/size", "4"),
        (DISK, "nvme0n1p1/ro", "1"),
    ]);
    let expected = json!({"disks": [{
        "id": "nvme0n1", "device": "259:0", "model": "Fast", "type": "nvme", "read_only": false,
        "size": 4096, "removable": false, "wwn": "eui.1", "numa_node": 1,
        "block_size": 512, "firmware_version": "2B", "rpm": 0, "serial": "S1",
        "device_id": "nvme-Fast_S1", "pci_address": "0000:00:05.0", "mounted": false,
        "partitions": [
            {"id": "nvme0n1p1", "device": "259:1", "read_only": true, "size": 2048, "partition": 1, "mounted": true},
        ],
    }], "total": 1});
    assert_eq!(serde_json::to_value(read(host.path()).storage).unwrap(), expected);
}

#[test]
fn all_pci_devices_are_listed() {
    let host = host(&[
        ("usr/share/hwdata", "pci.ids", "# 8086\n8086  Intel\n# note\n\t1533  I210"),
        ("sys/bus/pci/devices", "0000:00:03.0->", NIC),
        (NIC, "vendor", "0x8086"),
        (NIC, "device", "0x1533"),
        (NIC, "iommu_group->", "sys/kernel/iommu_groups/14"),
    ]);
    let expected = json!({"devices": [{
        "driver": "", "driver_version": "", "numa_node": 0, "pci_address": "0000:00:03.0",
        "vendor": "Intel", "vendor_id": "8086", "product": "I210", "product_id": "1533",
        "iommu_group": 14,
    }], "total": 1});
    assert_eq!(serde_json::to_value(read(host.path()).pci).unwrap(), expected);
}

#[test]
fn usb_devices_are_listed_without_hubs() {
    let bus = "sys/bus/usb/devices";
    let mouse = "sys/devices/usb1/1-2";
    let ids = "046d  Logitech, Inc.\nC 03  Human Interface Device\n\t01  Boot Interface Subclass";
    let host = host(&[
        ("usr/share/misc", "usb.ids", ids),
        (bus, "usb1->", "sys/devices/usb1"),
        (bus, "1-2->", mouse),
        (bus, "1-2:1.0->", "sys/devices/usb1/1-2/1-2:1.0"),
        ("sys/devices/usb1", "devnum", "1"),
        ("sys/devices/usb1", "bDeviceClass", "09"),
        (mouse, "busnum", "1"),
        (mouse, "devnum", "12"),
        (mouse, "idVendor", "046d"),
        (mouse, "idProduct", "c077"),
        (mouse, "product", "Mouse"),
        (mouse, "speed", "1.5"),
        (mouse, "1-2:1.0/bInterfaceNumber", "0a"),
        (mouse, "1-2:1.0/bInterfaceClass", "03"),
        (mouse, "1-2:1.0/bInterfaceSubClass", "01"),
    ]);
    let expected = json!({"devices": [{
        "bus_address": 1, "device_address": 12,
        "interfaces": [{
            "class": "Human Interface Device", "class_id": 3, "driver": "", "driver_version": "",
            "number": 10, "subclass": "Boot Interface Subclass", "subclass_id": 1,
        }],
        "vendor": "Logitech, Inc.", "vendor_id": "046d", "product": "Mouse", "product_id": "c077",
        "speed": 1.5, "serial": "",
    }], "total": 1});
    assert_eq!(serde_json::to_value(read(host.path()).usb).unwrap(), expected);
}

#[test]
fn the_system_is_described_by_its_firmware() {
    let dmi = "sys/class/dmi/id";
    let server = host(&[
        (dmi, "sys_vendor", "Dell Inc."),
        (dmi, "product_serial", "7X"),
        (dmi, "chassis_type", "23"),
        (dmi, "chassis_serial", "7X"),
        (dmi, "board_serial", "7X"),
    ]);
    let resources = read(server.path());
    let system = &resources.system;
    assert_eq!([&system.vendor, &system.serial, &system.kind], ["Dell Inc.", "7X", "physical"]);
    assert_eq!(system.chassis.as_ref().unwrap().kind, "Rack Mount Chassis");
    assert!(!json!(resources.without_serial_numbers()).to_string().contains("7X"));

    let guest = read(host(&[("proc", "cpuinfo", "flags\t: fpu hypervisor")]).path()).system;
    assert_eq!((guest.kind.as_str(), guest.firmware), ("virtual-machine", None));
}

#[test]
fn this_host_has_processors_and_memory() {
    let resources = read(Path::new("/"));
    assert!(resources.cpu.total > 0 && !resources.cpu.sockets.is_empty());
    assert!(resources.memory.used > 0 && resources.memory.total > resources.memory.used);
}
