//! The types of instances and of their images.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The type of an instance or an image. The numbers are LXD's, and are stored in the database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InstanceKind {
    #[default]
    Container = 0,
    VirtualMachine = 1,
}

/// The error for a text that names no [`InstanceKind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Invalid instance type")]
pub struct InvalidKind;

impl InstanceKind {
    /// Returns the type with a stored number.
    pub const fn from_number(number: i64) -> Self {
        if number == Self::VirtualMachine as i64 { Self::VirtualMachine } else { Self::Container }
    }

    /// Returns the name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Container => "container",
            Self::VirtualMachine => "virtual-machine",
        }
    }

    /// Returns whether the guest gets block devices: its root disk is one file, and it can use block and ISO volumes.
    pub const fn has_block_disks(self) -> bool {
        matches!(self, Self::VirtualMachine)
    }

    /// Returns whether only members with a hypervisor can run such instances.
    pub const fn needs_hypervisor(self) -> bool {
        matches!(self, Self::VirtualMachine)
    }
}

impl FromStr for InstanceKind {
    type Err = InvalidKind;

    /// Parses the field `type`, in which an empty text stands for a container.
    fn from_str(text: &str) -> Result<Self, InvalidKind> {
        match text {
            "" | "container" => Ok(Self::Container),
            "virtual-machine" => Ok(Self::VirtualMachine),
            _ => Err(InvalidKind),
        }
    }
}

impl fmt::Display for InstanceKind {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str(self.name())
    }
}
