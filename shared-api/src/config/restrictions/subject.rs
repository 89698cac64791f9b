//! The objects to which restrictions apply.

use std::fmt;

use super::{LOW_LEVEL, VM_LOW_LEVEL};
use crate::config::device::get;
use crate::config::{Map, machine};
use crate::instances::InstanceKind;

/// The owner of the checked configuration and devices.
#[derive(Clone, Copy, Debug)]
pub enum CheckedObject<'a> {
    /// A profile with this name.
    Profile(&'a str),
    /// A container with this name, whose configuration and devices include those of its profiles.
    Container(&'a str),
    /// Like [`Self::Container`], for a virtual machine.
    Machine(&'a str),
    /// A custom volume with this name.
    Volume(&'a str),
}

impl<'a> CheckedObject<'a> {
    /// Returns an instance of a type.
    pub const fn instance(kind: InstanceKind, name: &'a str) -> Self {
        match kind {
            InstanceKind::Container => Self::Container(name),
            InstanceKind::VirtualMachine => Self::Machine(name),
        }
    }

    /// Returns whether a key has to be checked. Machines ignore the keys that their profiles have for containers.
    pub(super) fn uses(self, key: &str) -> bool {
        !matches!(self, Self::Machine(_)) || machine::applies(InstanceKind::VirtualMachine, key)
    }

    /// Returns whether a device is the disk for cloud-init or the agent. A container would take its source for a path of the host.
    pub(super) fn generates(self, device: &Map) -> bool {
        !matches!(self, Self::Container(_))
            && get(device, "type") == Some("disk")
            && get(device, "pool").is_none()
            && get(device, "source").is_some_and(machine::is_generated)
    }

    /// Returns the key of the project that allows low-level keys.
    pub(super) const fn low_level(self) -> &'static str {
        if matches!(self, Self::Machine(_)) { VM_LOW_LEVEL } else { LOW_LEVEL }
    }
}

impl fmt::Display for CheckedObject<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Self::Profile(name) => write!(formatter, "profile \"{name}\""),
            Self::Container(name) => write!(formatter, "container \"{name}\""),
            Self::Machine(name) => write!(formatter, "virtual-machine \"{name}\""),
            Self::Volume(name) => write!(formatter, "volume \"{name}\""),
        }
    }
}
