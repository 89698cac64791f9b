//! The description of a machine, and the files in its sandbox.

mod devices;
mod hardware;
mod layout;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use devices::{
    BridgeSlot, Bus, Cache, Device, Devices, Disk, Medium, Model, Nic, Pci, Share, Throttle, Usb,
};
pub use hardware::{Growth, Hardware, Processor, Settings, Size, Uefi, Version, Windows};
pub use layout::{Address, Layout};

pub(crate) use hardware::DIMMS_MAX;
pub(crate) use layout::in_order;

/// The directory that the guest can mount as `config`.
pub const CONFIG: &str = "/config";
/// The program of the supervisor and the agent.
pub const PROGRAM: &str = "/config/lxd-agent";
/// The name of the file in [`CONFIG`] with the [`Setup`].
pub const SETUP: &str = "setup.json";
/// The file that the supervisor creates when an agent has applied the [`Setup`]. It outlives the machine.
pub const DELIVERED: &str = "/delivered";
/// The variables of the UEFI firmware.
pub const NVRAM: &str = "/nvram";
/// The directory with the state of the TPM.
pub const TPM: &str = "/tpm";

/// The id of the serial port for `qemu-guest-agent`, and QEMU's end of it.
pub(crate) const GUEST_AGENT: &str = "lxd-guest-agent";
pub(crate) const GUEST_AGENT_SOCKET: &str = "/tmp/guest-agent";
/// The device with which the kernel carries the packets of a guest. The sandbox may lack it.
pub const VHOST_NET: &str = "/dev/vhost-net";

pub const QEMU: &str = "/usr/bin/qemu-system-x86_64";
pub const SWTPM: &str = "/usr/bin/swtpm";

/// The id of the user and the group of QEMU and swtpm in the sandbox. They have no privileges even there.
pub const QEMU_USER: u32 = 1;

/// The wanted state of a machine. A running one applies the parts that it can, and reports the others as pending.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Configuration {
    pub size: Size,
    pub settings: Settings,
    pub devices: Devices,
    pub layout: Layout,
}

/// A running machine, as another host has to build it to receive its memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Blueprint {
    pub hardware: Hardware,
    /// The number of PCIe ports.
    pub ports: usize,
    /// The places of the devices, by name.
    pub slots: BTreeMap<String, Slot>,
    #[serde(default)]
    pub growth: Growth,
}

/// The place of a device in a running machine. Its form must not change, because supervisors outlive upgrades.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Slot {
    /// The number in its id, which is never reused.
    pub number: usize,
    port: Option<usize>,
    scsi_id: Option<usize>,
    #[serde(default)]
    sata_port: Option<usize>,
    #[serde(default)]
    bridge: Option<BridgeSlot>,
    /// Whether the device is a network card that has booted with a ROM.
    #[serde(default)]
    pub(crate) has_rom: bool,
}

/// The work of the agent at each boot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Setup {
    pub files: Vec<TemplateFile>,
    /// Whether the guest gets `/dev/lxd/sock`.
    pub has_guest_api: bool,
}

/// The result of a template of the image.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TemplateFile {
    pub path: String,
    pub text: String,
    /// Whether an existing file stays as it is.
    pub create_only: bool,
}

/// Returns QEMU's name of the processor that a host offers.
pub fn host_model(is_emulated: bool) -> &'static str {
    // Nehalem is the simplest model with x86-64-v2, which some distributions require.
    if is_emulated { "Nehalem" } else { "host" }
}

impl Slot {
    /// Returns the slot of a device, or `None` if it has an address with which no guest moves.
    pub(crate) fn new(number: usize, address: Address, has_rom: bool) -> Option<Self> {
        let empty = Self { number, has_rom, ..Self::default() };
        match address {
            Address::Port(port) => Some(Self { port: Some(port), ..empty }),
            Address::Scsi(target) => Some(Self { scsi_id: Some(target), ..empty }),
            Address::Sata(port) => Some(Self { sata_port: Some(port), ..empty }),
            Address::Bridge(place) => Some(Self { bridge: Some(place), ..empty }),
            Address::Usb(_) => None,
        }
    }

    pub(crate) fn address(self) -> Option<Address> {
        let port = self.port.map(Address::Port).or(self.bridge.map(Address::Bridge));
        port.or(self.scsi_id.map(Address::Scsi)).or(self.sata_port.map(Address::Sata))
    }
}
