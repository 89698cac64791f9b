//! The data of which a point is captured.

use std::path::PathBuf;

use crate::storage::Pool;
use crate::storage::volumes::{Origin, Volume, snapshot_path};

/// The data of a point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A volume that may be in use. The point has its files at one moment.
    Volume(Volume),
    /// A volume in use whose point only shortens a later one, so its files need not be from one moment.
    Ahead(Volume),
    /// A volume that nothing changes.
    Stopped(Volume),
    /// A snapshot of a volume. In a replica, its point never becomes a base.
    Snapshot(Volume, String),
}

impl Source {
    pub fn volume(&self) -> &Volume {
        let (Self::Volume(volume)
        | Self::Ahead(volume)
        | Self::Stopped(volume)
        | Self::Snapshot(volume, _)) = self;
        volume
    }

    /// Returns whether instances may change the files.
    pub fn is_in_use(&self) -> bool {
        matches!(self, Self::Volume(_) | Self::Ahead(_))
    }

    pub(super) fn is_snapshot(&self) -> bool {
        matches!(self, Self::Snapshot(..))
    }

    pub(super) fn origin(&self) -> Origin<'_> {
        match self {
            Self::Snapshot(volume, name) => Origin::Snapshot(volume, name),
            _ => Origin::Volume(self.volume()),
        }
    }

    pub(super) fn path(&self, pool: &Pool) -> PathBuf {
        match self {
            Self::Snapshot(volume, name) => snapshot_path(pool, volume, name),
            _ => self.volume().path(&pool.path()),
        }
    }
}
