//! Claims: the tokens without which no volume or snapshot is created, and with which a rollback deletes them.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use base::id::{SnapshotId, TemporaryId};
use serde::{Deserialize, Serialize};

use super::{Volume, delete_snapshot, delete_snapshots, delete_volume, snapshot_path};
use crate::storage::{Error, Pool, dir};

/// The prefix of snapshots that only exist while a job runs.
const TEMPORARY: &str = ".new-";

/// Names in a pool that had no data when a job took them.
///
/// The job keeps other jobs away from these names until it has ended, so all data that appears there is its own.
/// A claim precedes the data, because the job has to record its undo action first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    volume: Volume,
    /// The claimed snapshots, or `None` if the volume and all its snapshots are claimed.
    snapshots: Option<Vec<String>>,
}

impl Claim {
    /// Claims a new volume with its snapshots.
    ///
    /// # Errors
    /// The pool has data of a volume with this name.
    pub fn volume(pool: &Pool, volume: &Volume) -> Result<Self, Error> {
        require_vacant(&volume.path(&pool.path()))?;
        match snapshot_names(pool, volume)?.first() {
            Some(snapshot) => Err(Error::Occupied(snapshot_path(pool, volume, snapshot))),
            None => Ok(Self { volume: volume.clone(), snapshots: None }),
        }
    }

    /// Claims new snapshots of an existing volume.
    ///
    /// # Errors
    /// The pool has data of one of them.
    pub fn snapshots(
        pool: &Pool,
        volume: &Volume,
        names: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Self, Error> {
        let names = Vec::from_iter(names.into_iter().map(Into::into));
        names.iter().try_for_each(|name| require_vacant(&snapshot_path(pool, volume, name)))?;
        Ok(Self { volume: volume.clone(), snapshots: Some(names) })
    }

    /// Returns the volume that is claimed, or whose snapshots are.
    pub fn volume_name(&self) -> &Volume {
        &self.volume
    }

    /// Returns whether only [`temporary`] snapshots are claimed.
    pub(super) fn is_temporary(&self) -> bool {
        self.snapshots.as_ref().is_some_and(|names| names.iter().all(|name| is_temporary(name)))
    }

    /// Deletes the data that was created with the claim. Can be repeated after a crash.
    pub async fn discard(&self, pool: &Pool, id: TemporaryId) -> Result<(), Error> {
        let Some(snapshots) = &self.snapshots else {
            delete_snapshots(pool, &self.volume, id).await?;
            return delete_volume(pool, &self.volume, id).await;
        };
        for snapshot in snapshots {
            delete_snapshot(pool, &self.volume, snapshot, id).await?;
        }
        Ok(())
    }

    /// Like [`Self::path`], and creates the directory above a snapshot.
    pub(super) fn prepare(&self, pool: &Pool, snapshot: Option<&str>) -> Result<PathBuf, Error> {
        let path = self.path(pool, snapshot)?;

        if snapshot.is_some() {
            dir::make(&self.volume.snapshots_path(&pool.path()), 0o700)?;
        }

        Ok(path)
    }

    /// Returns the directory of a claimed snapshot or, for `None`, of the claimed volume.
    pub(super) fn path(&self, pool: &Pool, snapshot: Option<&str>) -> Result<PathBuf, Error> {
        let path = match snapshot {
            Some(snapshot) => snapshot_path(pool, &self.volume, snapshot),
            None => self.volume.path(&pool.path()),
        };
        match &self.snapshots {
            Some(claimed) if !claimed.iter().any(|name| Some(name.as_str()) == snapshot) => {
                Err(Error::host("create", &path)(ErrorKind::PermissionDenied.into()))
            }
            _ => Ok(path),
        }
    }
}

/// Returns the names of the snapshots that a volume has in its pool, sorted.
pub fn snapshot_names(pool: &Pool, volume: &Volume) -> Result<Vec<String>, Error> {
    let folder = volume.snapshots_path(&pool.path());
    let entries = match fs::read_dir(&folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(Error::host("read", &folder))?,
    };
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names: Vec<_> =
        names.collect::<Result<_, _>>().map_err(Error::host("read", &folder))?;
    names.sort();
    Ok(names)
}

/// Returns the name of a snapshot that only exists while a job runs.
pub fn temporary(id: SnapshotId) -> String {
    format!("{TEMPORARY}{id}")
}

/// Returns whether a name is one of [`temporary`].
pub fn is_temporary(name: &str) -> bool {
    name.strip_prefix(TEMPORARY).is_some_and(|id| id.parse::<SnapshotId>().is_ok())
}

fn require_vacant(path: &Path) -> Result<(), Error> {
    match fs::symlink_metadata(path) {
        Ok(_) => Err(Error::Occupied(path.to_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Error::host("find", path)(error)),
    }
}
