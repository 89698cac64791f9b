//! Backups of instances: `/1.0/instances/{name}/backups…`, and the index in their files.

mod overrides;
mod version_2;

pub use overrides::{InvalidOverrides, Overrides};

use std::collections::BTreeMap;
use std::str::FromStr;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::config::Map;
use crate::instances::{Instance, InstanceSnapshot};
use crate::null;
use crate::profiles::Profile;
use crate::storage::Pool;
use crate::volumes::{Volume, VolumeSnapshot};

/// The query parameter of a streamed export with its [`Compression`].
pub const COMPRESSION: &str = "compression";
/// The query parameter with which a streamed export leaves out the snapshots.
pub const WITHOUT_SNAPSHOTS: &str = "without-snapshots";

/// A backup that the owner of an instance keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct InstanceBackup {
    pub name: String,
    pub created_at: Timestamp,
    /// The zero time (`0001-01-01T00:00:00Z`) means never.
    pub expires_at: Timestamp,
    /// Whether the snapshots are missing.
    pub instance_only: bool,
    pub container_only: bool,
    /// Whether the backup can only be restored to a pool of the same driver.
    pub optimized_storage: bool,
}

/// A request to create a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InstanceBackupsPost {
    /// An empty name stands for `backup0` and so on.
    pub name: String,
    pub expires_at: Option<Timestamp>,
    pub instance_only: bool,
    pub container_only: bool,
    pub optimized_storage: bool,
    /// A [`Compression`]. An empty one stands for `backups.compression_algorithm`.
    pub compression_algorithm: String,
    /// `root` leaves out the attached volumes that no other instance uses. The default is `all-exclusive`. LXD does not
    /// have this field.
    #[serde(skip_serializing_if = "String::is_empty", deserialize_with = "null::as_default")]
    pub disk_volumes_mode: String,
}

/// A request to rename a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InstanceBackupPost {
    pub name: String,
}

/// A backup of a custom volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeBackup {
    pub name: String,
    pub created_at: Timestamp,
    /// The zero time (`0001-01-01T00:00:00Z`) means never.
    pub expires_at: Timestamp,
    /// Whether the snapshots are missing.
    pub volume_only: bool,
    pub optimized_storage: bool,
}

/// A request to create a backup of a custom volume, with the fields of [`InstanceBackupsPost`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumeBackupsPost {
    pub name: String,
    pub expires_at: Option<Timestamp>,
    pub volume_only: bool,
    pub optimized_storage: bool,
    pub compression_algorithm: String,
}

/// The file `backup/index.yaml` of a backup.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Index {
    /// The name of the instance or custom volume.
    pub name: String,
    /// The storage driver.
    pub backend: String,
    pub pool: String,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null::as_default")]
    pub snapshots: Vec<String>,
    /// Whether the volumes are in the driver's format.
    pub optimized: bool,
    pub optimized_header: bool,
    /// `container`, `virtual-machine` or `custom`.
    #[serde(rename = "type")]
    pub kind: String,
    pub config: Option<Config>,
    /// The keys with the IP addresses of an instance. LXD would reject them in the configuration, and ignores this field.
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub addresses: Map,
    /// The ids of the custom volumes of an instance by the names of its disks, or that of a custom volume by its name. LXD
    /// ignores this field.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub volume_ids: BTreeMap<String, i64>,
    /// The disks whose volumes did not only belong to the instance, so that an import may share them again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shared_disks: Vec<String>,
    /// The custom volumes that follow the instance in the archive. LXD and earlier releases ignore them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub attached: Vec<Self>,
    /// The length of a virtual machine's root disk. LXD neither writes nor reads this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_bytes: Option<u64>,
}

/// The configuration in a backup, which is also the file `backup.yaml` of each volume.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Config {
    #[serde(skip_serializing_if = "Option::is_none", alias = "instance")]
    pub container: Option<Instance>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null::as_default")]
    pub snapshots: Vec<InstanceSnapshot>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<Pool>,
    #[serde(deserialize_with = "null::as_default")]
    pub profiles: Vec<Profile>,
    pub volume: Option<Volume>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null::as_default")]
    pub volume_snapshots: Vec<VolumeSnapshot>,
}

/// A program that compresses backups and images, such as `gzip -9`, or `none`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compression(Option<String>);

/// The error for a text that is not a valid [`Compression`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Invalid compression algorithm {0:?}")]
pub struct InvalidCompression(String);

impl Compression {
    /// The setting `none`.
    pub const NONE: Self = Self(None);

    /// Returns the command line, or `None` if nothing is compressed.
    pub fn program(&self) -> Option<&str> {
        self.0.as_deref()
    }
}

impl FromStr for Compression {
    type Err = InvalidCompression;

    /// Only accepts options that tune the compression, because others could name files of the server.
    fn from_str(text: &str) -> Result<Self, InvalidCompression> {
        let invalid = || InvalidCompression(text.to_owned());
        // The shell that starts the program would end its command at a line break.
        let line = Vec::from_iter(text.split_ascii_whitespace()).join(" ").replace("-T ", "-T");
        let mut words = line.split(' ');
        let program = words.next().ok_or_else(invalid)?;
        if !words.all(is_tuning) {
            return Err(invalid());
        }
        match program {
            "none" => Ok(Self(None)),
            "bzip2" | "gzip" | "lz4" | "lzma" | "xz" | "zstd" => Ok(Self(Some(line.clone()))),
            _ => Err(invalid()),
        }
    }
}

/// Returns whether an option of a compressor only affects its speed or the size of its output.
fn is_tuning(option: &str) -> bool {
    const SWITCHES: [&str; 12] = [
        "--adapt",
        "--best",
        "--extreme",
        "--fast",
        "--long",
        "--no-name",
        "--quiet",
        "--rsyncable",
        "--ultra",
        "-e",
        "-n",
        "-q",
    ];
    let is_number = |text: &str| text.len() <= 2 && text.parse::<u8>().is_ok();
    let numbered = ["-", "-T", "--threads=", "--fast="];
    let level = option.strip_suffix('e').filter(|level| level.len() == 2).unwrap_or(option);
    SWITCHES.contains(&option)
        || numbered.iter().any(|start| level.strip_prefix(start).is_some_and(is_number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compression_cannot_access_files() {
        let program = |text: &str| text.parse::<Compression>().map(|found| found.0);
        assert_eq!(program("gzip -9"), Ok(Some("gzip -9".to_owned())));
        assert_eq!(program("none"), Ok(None));
        assert_eq!(program("xz\n-9e  -T 0"), Ok(Some("xz -9e -T0".to_owned())));
        assert_eq!(program("gzip --rsyncable"), Ok(Some("gzip --rsyncable".to_owned())));
        for text in
            ["", "bogus", "xz --files=/etc/shadow", "zstd -o /x", "gzip -", "gzip 9", "sh -1"]
        {
            assert_eq!(program(text), Err(InvalidCompression(text.to_owned())));
        }
    }
}
