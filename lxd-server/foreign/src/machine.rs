//! The hardware of a virtual machine of another hypervisor, as keys and devices.
//!
//! A guest that had no virtio may lack its drivers, so it gets the emulated devices that all systems support.

use std::collections::BTreeMap;

use super::interface::{Former, Interface};
use super::{Destination, Translation, map};
use shared_api::config::device::get;
use shared_api::config::machine::{BOOT_MODE, BootMode, OS};
use shared_api::config::{Devices, Map};
use shared_api::instances::InstanceKind;

/// The disks, and the NICs, that one import creates.
const DEVICES_MAX: usize = 64;
/// The SATA disks of one machine.
const SATA_DISKS_MAX: usize = 17;
const NAME_CHARS_MAX: usize = 63;

/// The instance that corresponds to a machine of another hypervisor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    /// The devices of further disks have no `pool` and `source` yet, and the root disk has no `size`.
    pub instance: Translation,
    /// The disks, of which the first is the root disk.
    pub disks: Vec<Disk>,
    /// The former names of the devices.
    labels: BTreeMap<String, String>,
}

/// The data of a new disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    pub device: String,
    /// The name of the data in the archive, or `None` for an empty disk.
    pub file: Option<String>,
    /// The described size. The file can contain a larger disk.
    pub bytes: u64,
}

/// The reason why a description cannot be imported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Cannot import the virtual machine: {0}")]
pub struct InvalidMachine(pub(crate) String);

/// The settings that concern the whole former machine.
pub(crate) struct System<'a> {
    pub name: &'a str,
    pub architecture: &'a str,
    pub description: String,
    pub firmware: BootMode,
    pub is_windows: bool,
    pub has_tpm: bool,
}

pub(crate) struct FormerDisk<'a> {
    pub label: &'a str,
    pub bus: Bus,
    pub file: Option<&'a str>,
    pub bytes: u64,
}

pub(crate) struct FormerNic<'a> {
    pub label: &'a str,
    /// The name of its bridge or network.
    pub bridge: &'a str,
    pub model: &'a str,
    pub hwaddr: Option<&'a str>,
    pub is_down: bool,
}

/// The bus of a new disk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bus {
    Sata,
    VirtioBlock,
    VirtioScsi,
}

/// The place of a device among those of its type, from 0.
#[derive(Clone, Copy)]
pub(crate) struct Position {
    pub index: usize,
    pub count: usize,
}

impl Machine {
    /// Returns a line for each translated key and device, with the values that the instance has received.
    pub fn summary(&self, config: &Map, devices: &Devices) -> Vec<String> {
        let keys = self.instance.config.keys();
        let keys = keys.filter_map(|key| Some(format!("{key}={}", get(config, key)?)));

        let devices = self.labels.iter().filter_map(|(name, label)| {
            let options = devices.get(name)?.iter().map(|(key, value)| format!("{key}={value}"));
            Some(format!("{name} ({label}): {}", Vec::from_iter(options).join(" ")))
        });
        keys.chain(devices).collect()
    }

    pub(crate) fn new(system: System<'_>) -> Self {
        let mode = match system.firmware {
            BootMode::SecureBoot => "uefi-secureboot",
            BootMode::Uefi => "uefi-nosecureboot",
            BootMode::Bios => "bios",
        };
        let mut new = Translation {
            name: instance_name(system.name),
            architecture: system.architecture.to_owned(),
            description: system.description,
            config: map([(BOOT_MODE, mode)]),
            ..Translation::default()
        };
        if system.is_windows {
            new.config.extend(map([(OS, "windows")]));
        }

        if system.firmware != BootMode::Bios {
            new.notes.push(
                "Dropped the variables of the firmware, with its boot entries and custom keys; \
                 unless the guest has a loader in \\EFI\\BOOT, choose its loader in the menu of the firmware"
                    .to_owned(),
            );
        }
        if system.has_tpm {
            new.devices.insert("tpm".to_owned(), map([("type", "tpm")]));
            new.notes.push(
                "Dropped the state of the TPM; the new one is empty, so BitLocker asks for its recovery key"
                    .to_owned(),
            );
        }
        Self { instance: new, ..Self::default() }
    }

    /// Adds all disks. The guest boots from the first.
    pub(crate) fn add_disks(
        &mut self,
        all: &[FormerDisk<'_>],
        to: &Destination,
    ) -> Result<(), InvalidMachine> {
        check_count(all.len(), "disks")?;
        if all.first().is_none_or(|first| first.file.is_none()) {
            return Err(InvalidMachine("the archive lacks the data of its boot disk".to_owned()));
        }

        let mut free_ports = SATA_DISKS_MAX;
        for (index, FormerDisk { label, bus, file, bytes }) in all.iter().enumerate() {
            let bus = match bus {
                Bus::VirtioBlock => "virtio-blk",
                Bus::VirtioScsi => "virtio-scsi",
                Bus::Sata if free_ports > 0 => {
                    free_ports -= 1;
                    "sata"
                }
                Bus::Sata => {
                    self.instance.notes.push(format!(
                        "Disk {label:?} needs a driver for virtio-scsi, because a VM has at most {SATA_DISKS_MAX} SATA disks"
                    ));
                    "virtio-scsi"
                }
            };

            let options = map([("type", "disk"), ("io.bus", bus)]);
            let device = if index == 0 {
                self.instance.add_root(options, to)
            } else {
                let name = Position { index, count: all.len() }.name("disk");
                self.instance.devices.insert(name.clone(), options);
                name
            };

            self.labels.insert(device.clone(), (*label).to_owned());
            self.disks.push(Disk { device, file: file.map(str::to_owned), bytes: *bytes });
        }
        Ok(())
    }

    /// Returns the device for a NIC, which the caller adds, or `None` if it has no network.
    pub(crate) fn connect<'a>(
        &mut self,
        nic: &FormerNic<'_>,
        position: Position,
        to: &'a Destination,
    ) -> Result<Option<Interface<'a>>, InvalidMachine> {
        check_count(position.count, "NICs")?;
        let FormerNic { label, bridge, model, hwaddr, is_down } = *nic;
        let new = &mut self.instance;
        let name = &position.name("eth");
        let model = match model.to_lowercase().as_str() {
            "vmxnet3" => "vmxnet3",
            other if other.starts_with("virtio") => "virtio",
            _ => "e1000e",
        };

        let kind = InstanceKind::VirtualMachine;
        let former = Former { kind, name, bridge, is_down, replaces_any: position.index == 0 };
        let Some(mut interface) = Interface::connect(&former, to, new) else {
            let hwaddr = hwaddr.map(|hwaddr| format!(" hwaddr={hwaddr}")).unwrap_or_default();
            new.notes.push(format!(
                "NIC {label:?} of {bridge:?} is not connected; to add it, run: \
                 lxc config device add INSTANCE {name} nic network=NETWORK io.bus={model}{hwaddr}"
            ));
            return Ok(None);
        };

        if interface.set("io.bus", model).is_none() {
            new.dropped.insert(format!("model of {label}"));
        }
        if hwaddr.is_some_and(|hwaddr| interface.keep_hwaddr(hwaddr, new).is_none()) {
            new.dropped.insert(format!("MAC address of {label}"));
        }
        self.labels.insert(name.clone(), label.to_owned());
        Ok(Some(interface))
    }
}

impl Position {
    /// Returns a name with leading zeros, because the guest sees its devices in the order of their names.
    fn name(self, prefix: &str) -> String {
        let digits = (self.count - 1).to_string().len();
        format!("{prefix}{:0digits$}", self.index)
    }
}

/// Rejects more disks or NICs than one import creates.
pub(crate) fn check_count(count: usize, noun: &str) -> Result<(), InvalidMachine> {
    if count > DEVICES_MAX {
        return Err(InvalidMachine(format!("it has more than {DEVICES_MAX} {noun}")));
    }
    Ok(())
}

/// Turns a title such as `Web Server (2)` into the name of an instance.
fn instance_name(title: &str) -> String {
    let words = title.split(|char: char| !char.is_ascii_alphanumeric());
    let mut name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");
    if name.starts_with(|first: char| first.is_ascii_digit()) {
        name.insert_str(0, "vm-");
    }

    name.truncate(NAME_CHARS_MAX);
    name.trim_end_matches('-').to_owned()
}
