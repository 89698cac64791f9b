//! The file `backup.json` of a backup, and the places of the other parts. Repositories keep this format for years.

use base::id::VolumeId;
use lxd_member::db::inventory::Object;
use lxd_member::db::tables::backup_records::volume_tree;
use serde::{Deserialize, Serialize};
use shared_api::exports::Index;
use shared_api::volumes::Volume;
use std::collections::BTreeMap;
use std::path::PathBuf;

pub(super) const MANIFEST: &str = "backup.json";
/// The file with the backup of the cluster database.
pub(super) const DATABASE: &str = "database";
/// The directory with the volume of an instance.
pub(super) const INSTANCE: &str = "instance";

/// The description of a backup's contents.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Manifest {
    pub instance: Option<Index>,
    pub was_running: bool,
    /// The volumes that are attached to the instance, or the volume that the backup is about.
    pub volumes: Vec<SavedVolume>,
    /// The objects that an empty cluster needs for the restore. A backup of the database has all objects.
    pub objects: Vec<Object>,
    /// The present ids of moved volumes by their former ones, in a backup of the database.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub moves: BTreeMap<VolumeId, VolumeId>,
    /// The warnings about other backups by their ids, in a backup of the database.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub flaws: BTreeMap<String, String>,
}

/// A custom volume with the id and the place that it had at the time of the backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SavedVolume {
    pub id: VolumeId,
    pub project: String,
    pub pool: String,
    pub member: String,
    pub volume: Volume,
}

impl SavedVolume {
    /// Returns `POOL/NAME`.
    pub(super) fn key(&self) -> String {
        format!("{}/{}", self.pool, self.volume.name)
    }

    /// Returns the directory with its files.
    pub(super) fn tree(&self) -> PathBuf {
        volume_tree(&self.key())
    }
}
