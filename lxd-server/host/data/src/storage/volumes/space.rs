//! The space that the data in a pool uses. Other actions may run meanwhile, so nothing is mounted for a measurement.

use std::path::{Path, PathBuf};

use base::id::InstanceId;

use super::{Volume, dir, image_path, points, snapshot_path};
use crate::storage::driver::{self, Kind};
use crate::storage::{Error, Pool, blocking, managed, mount};

/// A place in a pool.
#[derive(Clone, Debug)]
pub enum Data {
    Volume(Volume),
    Snapshot(Volume, String),
    /// An unpacked image, by fingerprint.
    Image(String),
    /// The received points of an instance.
    Replica(InstanceId),
}

impl Data {
    pub fn exists(&self, pool: &Pool) -> bool {
        self.path(pool).symlink_metadata().is_ok()
    }

    /// Returns the size in bytes, unless a volume manager has not mounted the data. Files may have to be counted.
    pub async fn measure(&self, pool: &Pool) -> Result<Option<u64>, Error> {
        let path = self.path(pool);
        let driver = driver::of(pool)?;
        let is_volume = !matches!(self, Self::Replica(_));

        if matches!(driver, Kind::Managed(_)) {
            return if is_volume { blocking(move || mounted_bytes(&path)).await } else { Ok(None) };
        }
        if is_volume && let Some(bytes) = driver.volume_usage(&path).await? {
            return Ok(Some(bytes));
        }
        dir::count_bytes(&path).await.map(Some)
    }

    fn path(&self, pool: &Pool) -> PathBuf {
        match self {
            Self::Volume(volume) => volume.path(&pool.path()),
            Self::Snapshot(volume, name) => snapshot_path(pool, volume, name),
            Self::Image(fingerprint) => image_path(pool, fingerprint),
            Self::Replica(instance) => points::instance_folder(pool, *instance),
        }
    }
}

fn mounted_bytes(path: &Path) -> Result<Option<u64>, Error> {
    let (_, at) = managed::volume(path)?;
    mount::is_mount_point(&at).then(|| Ok(mount::resources(&at)?.space_used)).transpose()
}
