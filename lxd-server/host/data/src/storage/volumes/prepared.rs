//! The directories of a volume and its snapshots, for the programs that export them and back them up.

use std::path::PathBuf;

use base::id::TemporaryId;

use super::moment::Moment;
use super::tree::version::{Activity, Horizon};
use super::{Volume, snapshot_path, unfinished};
use crate::storage::managed::contents;
use crate::storage::{Error, Pool};

/// Volumes and snapshots that are ready to be read.
pub struct Prepared(Vec<Moment>);

/// Prepares a volume and its snapshots for reading. `parts` contains the names of snapshots, and `None` for the volume.
///
/// Temporary copies are named after `id`. The caller deletes them with [`Prepared::delete`].
pub async fn prepare(
    pool: &Pool,
    volume: &Volume,
    parts: &[Option<String>],
    id: TemporaryId,
) -> Result<Prepared, Error> {
    let mut prepared = Prepared(Vec::new());

    for (number, part) in parts.iter().enumerate() {
        let path = match part {
            Some(snapshot) => snapshot_path(pool, volume, snapshot),
            None => volume.path(&pool.path()),
        };
        let copy = unfinished(pool, &format_args!("{id}-{number}"));

        match Moment::capture(pool, &path, copy, Activity::Still(Horizon::NONE)).await {
            Ok(moment) => prepared.0.push(moment),
            Err(error) => return prepared.delete().await.and(Err(error)),
        }
    }

    Ok(prepared)
}

impl Prepared {
    /// Returns whether the original volume may change while these are read.
    pub fn is_copy(&self) -> bool {
        self.0.iter().all(|moment| moment.is_copy)
    }

    /// Returns the directories of the volumes, in the order in which they were named.
    pub fn directories(&self) -> Vec<PathBuf> {
        self.0.iter().map(|moment| contents(&moment.path)).collect()
    }

    /// Deletes temporary copies.
    pub async fn delete(&self) -> Result<(), Error> {
        for moment in &self.0 {
            moment.delete().await?;
        }
        Ok(())
    }
}
