//! The names and paths of volumes, which the database and the storage drivers share.

use std::path::{Path, PathBuf};

use base::id::VolumeId;
use serde::{Deserialize, Serialize};

use crate::path::Directory;

/// The prefix of the copies of ISO volumes.
const ISO_COPY: &str = "iso-";

/// A volume in a pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Volume {
    /// The volume of an instance.
    Instance(String),
    Custom {
        custom: String,
    },
}

impl Volume {
    /// Returns a custom volume.
    pub fn custom(project: &str, name: &str) -> Self {
        Self::Custom { custom: format!("{project}_{name}") }
    }

    /// Returns the copy of another member's ISO volume. Its name has no underscore, unlike those of all custom volumes.
    pub fn iso_copy(original: VolumeId) -> Self {
        Self::Custom { custom: format!("{ISO_COPY}{original}") }
    }

    /// Returns the id of the original, if the volume is an [`Self::iso_copy`].
    pub fn copied_iso(&self) -> Option<VolumeId> {
        let Self::Custom { custom } = self else { return None };
        custom.strip_prefix(ISO_COPY)?.parse().ok()
    }

    /// Returns the directory of the volume.
    pub fn path(&self, pool: &Path) -> PathBuf {
        match self {
            Self::Instance(name) => pool.join("containers").entry(name),
            Self::Custom { custom } => pool.join("custom").entry(custom),
        }
    }

    /// Returns the directory that contains the snapshots of the volume.
    pub fn snapshots_path(&self, pool: &Path) -> PathBuf {
        match self {
            Self::Instance(name) => pool.join("containers-snapshots").entry(name),
            Self::Custom { custom } => pool.join("custom-snapshots").entry(custom),
        }
    }
}
