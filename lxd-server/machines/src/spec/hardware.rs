//! The board, the processors and the memory of a machine.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{GUEST_AGENT, GUEST_AGENT_SOCKET};

/// The sockets for memory that is added to a running guest.
pub(crate) const DIMMS_MAX: usize = 8;
/// The size of the blocks in which Linux accepts more memory.
const DIMM_UNIT: u64 = 128 << 20;
/// The memory from which Linux uses larger blocks, whose alignment QEMU does not guarantee.
const LARGE_MEMORY: u64 = 60 << 30;

/// The parts of a machine with which it has booted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Hardware {
    pub version: Version,
    pub uuid: Option<String>,
    /// The UUID that changes when the disks return to an earlier state.
    pub generation: Option<String>,
    /// Whether QEMU emulates the processors instead of using KVM.
    pub is_emulated: bool,
    pub cpus: u32,
    /// QEMU's names of the features beyond its simplest processor. `None` selects the processor of the host.
    pub features: Option<BTreeSet<String>>,
    /// Bytes.
    pub memory: u64,
    /// Whether only QEMU maps the memory, which rules out shared directories.
    pub has_private_memory: bool,
    /// `None` selects the BIOS.
    pub uefi: Option<Uefi>,
    pub has_tpm: bool,
    /// Whether the guest has PCI devices of the host.
    pub has_host_devices: bool,
    /// The number of conventional PCI buses. They precede those of the PCIe ports.
    pub bridges: usize,
    /// Whether QEMU has the module for graphical consoles.
    pub has_spice: bool,
    pub windows: Option<Windows>,
    /// Further arguments for QEMU.
    pub raw: Vec<String>,
    /// The versioned type, such as `pc-q35-7.2`. `None` selects the newest.
    pub machine_type: Option<String>,
    /// The processor of the host on which the guest has booted, unless it is emulated.
    pub processor: Option<Processor>,
    pub settings: Settings,
}

/// The set of built-in devices. A machine keeps the version with which it was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Version {
    /// The hardware of release 0.4.
    #[default]
    First,
    /// Adds a balloon, USB ports, queues for each processor, and sockets for more processors and memory.
    Second,
}

/// The values that only a start applies, by their names for users. The supervisor only compares them.
pub type Settings = BTreeMap<String, String>;

/// The processors and the memory of a guest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    pub cpus: u32,
    /// Bytes, in whole mebibytes.
    pub memory: u64,
}

/// The processors and the memory that a guest has received since its boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    pub cpus: u32,
    /// The bytes of each module, in the order of their addresses.
    pub dimms: Vec<u64>,
}

/// The settings of a guest that runs Windows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Windows {
    /// The IANA name of the zone whose time the clock shows.
    pub time_zone: String,
}

/// A processor as Linux describes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Processor {
    /// The vendor, the family and the model.
    pub model: String,
    pub flags: BTreeSet<String>,
}

/// A UEFI firmware.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Uefi {
    pub code: PathBuf,
    /// Whether only the processor's system management mode may write the variables.
    pub needs_smm: bool,
}

impl Hardware {
    /// Adds the serial port for `qemu-guest-agent`, unless the further arguments have one.
    pub fn add_guest_agent(&mut self) {
        const NAME: &str = "org.qemu.guest_agent.0";
        if self.raw.iter().any(|argument| argument.contains(NAME)) {
            return;
        }

        let id = GUEST_AGENT;
        self.raw.extend([
            "-chardev".to_owned(),
            format!("socket,id={id},path={GUEST_AGENT_SOCKET},server=on,wait=off"),
            "-device".to_owned(),
            format!("virtserialport,bus=virtio-serial-bus.0,id={id},chardev={id},name={NAME}"),
        ]);
    }

    /// Returns the size of the guest after a growth.
    pub fn size(&self, growth: &Growth) -> Size {
        let memory = self.memory + growth.dimms.iter().sum::<u64>();
        Size { cpus: self.cpus + growth.cpus, memory: memory >> 20 << 20 }
    }

    /// Returns the growth that comes after the `present` one. Parts that cannot reach the wanted size stay as they are.
    pub(crate) fn grow(&self, present: &Growth, wanted: Size) -> Growth {
        let size = self.size(present);
        let mut next = present.clone();
        if (size.cpus..=self.cpus_max()).contains(&wanted.cpus) {
            next.cpus = wanted.cpus - self.cpus;
        }

        let bytes = wanted.memory.saturating_sub(size.memory);
        let fits = present.dimms.len() < DIMMS_MAX && wanted.memory <= self.memory_max();
        if bytes > 0 && bytes.is_multiple_of(DIMM_UNIT) && fits {
            next.dimms.push(bytes);
        }
        next
    }

    /// Returns the processors that the guest can have without a restart. Like all hardware, it must not depend on the host.
    pub(crate) fn cpus_max(&self) -> u32 {
        match self.version {
            Version::First => self.cpus,
            Version::Second => self.cpus.saturating_mul(2).clamp(32, 255),
        }
    }

    /// Like [`Self::cpus_max`], for the bytes of memory. The address space of small processors limits it.
    pub(crate) fn memory_max(&self) -> u64 {
        match self.version {
            Version::Second if self.memory < LARGE_MEMORY => (self.memory * 4).max(16 << 30),
            _ => self.memory,
        }
    }

    /// Returns the pairs of queues of a virtio NIC.
    pub(crate) fn queues(&self) -> usize {
        match self.version {
            Version::First => 1,
            Version::Second => self.cpus.min(8) as usize,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn a_guest_only_grows_and_only_within_its_sockets() {
        let hardware =
            Hardware { version: Version::Second, cpus: 2, memory: GIB, ..Hardware::default() };
        let present = Growth { cpus: 1, dimms: vec![GIB] };
        let reached = |cpus, memory| {
            let Size { cpus, memory } =
                hardware.size(&hardware.grow(&present, Size { cpus, memory }));
            (cpus, memory)
        };

        assert_eq!(reached(32, 16 * GIB), (32, 16 * GIB));
        assert_eq!(reached(33, 17 * GIB), (3, 2 * GIB));
        assert_eq!(reached(2, GIB), (3, 2 * GIB));
        assert_eq!(reached(4, 2 * GIB + (100 << 20)), (4, 2 * GIB));
    }

    #[test]
    fn hardware_of_release_0_4_has_no_sockets() {
        let text = r#"{"uuid":null,"is_emulated":true,"cpus":1,"memory":1073741824,"uefi":null,
            "has_tpm":false,"has_spice":false,"raw":[]}"#;
        let hardware: Hardware = serde_json::from_str(text).unwrap();

        let growth = hardware.grow(&Growth::default(), Size { cpus: 2, memory: 2 * GIB });
        assert_eq!(growth, Growth::default());
    }
}
