//! Points: the states of a volume that travel to replicas, moves, copies and refreshes, as the changes since an earlier one.
//!
//! Sender and receiver each have a [`Store`] for the volume. That of a replica lasts, and only the database records which of
//! its points are complete. A [`Series`] and a [`Staging`] have temporary stores for one transfer.

mod bases;
pub(in crate::storage) mod cache;
mod capture;
mod journal;
pub mod label;
mod linked;
mod native;
mod receive;
mod series;
mod sites;
mod source;
mod staging;
mod tail;
#[cfg(test)]
mod tests;
mod unmirrored;
mod zfs;

pub use capture::Capture;
pub use linked::{keeping_cache, links_files};
pub use series::{DESCRIBED, Description, Series};
pub use sites::Present;
pub use source::Source;
pub use staging::Staging;
pub use tail::{Replay, SEGMENT_BYTES, Tails};
pub use unmirrored::Unmirrored;

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use base::id::{InstanceId, PointId, TemporaryId};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Volume, flush, unfinished};
use crate::storage::driver::{self, Kind};
use crate::storage::{Error, Pool, blocking, dir};
use host_system::path::Directory;

/// The directory of a pool with the stores of all instances. It is created with the first one, and deleted with the pool, so
/// its name must not be one that operators use in the pool's source.
pub(in crate::storage) const FOLDER: &str = ".replicas";
/// The store of an instance's root volume.
const ROOT: &str = "root";
/// The extension of the stores of transfers, among the unfinished volumes of a pool.
const TRANSFER: &str = "points";

/// The format in which a point is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Format {
    /// A stream of `btrfs send`.
    Btrfs,
    /// A stream of `zfs send`.
    Zfs,
    /// Changed files and blocks, for all pools.
    Files,
    /// All files as a tarball, if a transfer has nothing to compare them with, or too many of them.
    Tar,
    /// The name of an image in the same Ceph pool, which the receiver of a transfer clones.
    Clones,
}

/// The description of a section, which is one stream with changes of a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SectionHeader {
    pub point: PointId,
    /// The point to which the first section applies, or `None` for an empty volume.
    pub base: Option<PointId>,
    pub format: Format,
    /// The position among the sections of the point, from 0.
    pub number: u32,
    /// Whether the receiver no longer needs the base once the point is committed.
    pub replaces_base: bool,
}

/// The points of one volume in a pool.
///
/// Except for the [`label`] and the [segments](base::id::Segment) of tails with their spares, the name of every entry in
/// its folder starts with a point:
///
/// | Name | Contents |
/// | --- | --- |
/// | `POINT` | The received files, or the sender's snapshot in btrfs or ZFS. Both are volumes of the pool's driver. |
/// | `POINT.manifest` | The sender's description of the files that the receiver has. |
/// | `POINT.journal` | Received changes that are not yet applied to their base. |
/// | `POINT.incomplete` | The received files whose extended attributes the pool could not store, if there are any. |
/// | `POINT.altered` | The mark of files to which a part of their tail was applied. |
/// | `POINT.UUID` | Temporary data. |
#[derive(Clone, Debug)]
pub struct Store {
    pool: Pool,
    folder: PathBuf,
    /// Whether the points only serve one transfer, so that they need not outlast a crash.
    is_transfer: bool,
}

impl SectionHeader {
    /// Returns the header of the first section of a point whose receiver keeps the base.
    pub fn first(point: PointId, base: Option<PointId>, format: Format) -> Self {
        Self { point, base, format, number: 0, replaces_base: false }
    }

    /// Returns whether the section applies to the result of another one.
    fn follows(self, former: Self) -> bool {
        match self.number.checked_sub(1) {
            None => self.base == Some(former.point),
            Some(number) => (self.point, number) == (former.point, former.number),
        }
    }
}

impl Store {
    /// Returns the store of a volume. Received file systems of LVM and Ceph grow to the pool's volume size.
    pub fn new(pool: &Pool, instance: InstanceId, volume: &Volume) -> Self {
        let name = match volume {
            Volume::Instance(_) => ROOT.to_owned(),
            Volume::Custom { custom } => format!("custom_{custom}"),
        };
        Self::at(pool, instance_folder(pool, instance).entry(&name))
    }

    /// Returns a new store for a transfer. The next start of the pool deletes it.
    fn for_transfer(pool: &Pool) -> Self {
        let name = format!("{}.{TRANSFER}", TemporaryId::random());
        Self { is_transfer: true, ..Self::at(pool, unfinished(pool, &name)) }
    }

    /// Returns the store of a transfer, if an unfinished entry of a pool is one.
    pub(super) fn left_at(pool: &Pool, path: &Path) -> Option<Self> {
        (path.extension()? == TRANSFER).then(|| Self::at(pool, path.to_owned()))
    }

    fn at(pool: &Pool, folder: PathBuf) -> Self {
        Self { pool: pool.clone(), folder, is_transfer: false }
    }

    /// Returns whether the store has the files of a point, or its pending journal.
    pub fn has(&self, point: PointId) -> bool {
        exists(&self.tree(point)) || exists(&self.journal(point))
    }

    /// Returns whether the store has a point exactly as it was received, so that changes can be applied to it.
    pub fn can_receive_onto(&self, base: PointId) -> bool {
        self.has(base) && !exists(&self.alteration(base))
    }

    /// Returns whether a point is certainly missing, and not only unreadable.
    pub fn has_lost(&self, point: PointId) -> bool {
        let mut found =
            [self.tree(point), self.journal(point)].into_iter().map(fs::symlink_metadata);
        found.all(|result| result.is_err_and(|error| error.kind() == ErrorKind::NotFound))
    }

    /// Returns all points that have an entry, sorted.
    pub fn points(&self) -> Result<Vec<PointId>, Error> {
        let mut points = Vec::from_iter(names(&self.folder)?.iter().filter_map(|n| point_of(n)));
        points.sort_unstable();
        points.dedup();
        Ok(points)
    }

    /// Deletes the points in `among`, except for those in `keep` and the bases that their pending journals need.
    pub async fn prune(&self, keep: &[PointId], among: &[PointId]) -> Result<(), Error> {
        let mut keep = keep.to_vec();
        for point in keep.clone() {
            keep.extend(journal::base(&self.journal(point))?);
        }

        for name in names(&self.folder)? {
            if point_of(&name).is_some_and(|at| among.contains(&at) && !keep.contains(&at)) {
                self.remove(&self.folder.entry(&name)).await?;
            }
        }
        Ok(())
    }

    /// Deletes a point, if the store has it.
    pub async fn discard(&self, point: PointId) -> Result<(), Error> {
        self.prune(&[], &[point]).await
    }

    /// Deletes the store, if it exists.
    pub async fn delete(&self) -> Result<(), Error> {
        let Some(names) = list(self.folder.clone()).await? else { return Ok(()) };
        for name in names {
            self.remove(&self.folder.entry(&name)).await?;
        }
        dir::gone(fs::remove_dir(&self.folder), &self.folder)
    }

    fn tree(&self, point: PointId) -> PathBuf {
        self.folder.entry(&point.to_string())
    }

    fn manifest(&self, point: PointId) -> PathBuf {
        self.tree(point).with_extension("manifest")
    }

    fn journal(&self, point: PointId) -> PathBuf {
        self.tree(point).with_extension("journal")
    }

    fn incomplete(&self, point: PointId) -> PathBuf {
        self.tree(point).with_extension("incomplete")
    }

    fn alteration(&self, point: PointId) -> PathBuf {
        self.tree(point).with_extension("altered")
    }

    /// Returns an unused path. Two captures of a snapshot have the same point.
    fn temporary(&self, point: PointId) -> PathBuf {
        self.tree(point).with_extension(Uuid::new_v4().simple().to_string())
    }

    fn is_dir(&self) -> bool {
        matches!(driver::of(&self.pool), Ok(Kind::Dir))
    }

    fn is_btrfs(&self) -> bool {
        self.pool.capabilities().has_subvolumes
    }

    fn is_zfs(&self) -> bool {
        self.pool.driver == "zfs"
    }

    fn create_folder(&self) -> Result<(), Error> {
        // The data must not end up in the mount point of a pool that is not mounted.
        let volumes = self.pool.path().join("custom");
        fs::metadata(&volumes).map_err(Error::host("find", &volumes))?;

        let folders = Vec::from_iter(self.folder.ancestors().take(3));
        let mut missing = folders.into_iter().rev().filter(|folder| !folder.exists());
        missing.try_for_each(|folder| {
            dir::make(folder, 0o700)?;
            folder.parent().filter(|_| !self.is_transfer).map_or(Ok(()), flush::entry)
        })
    }

    /// Deletes an entry, if it exists.
    async fn remove(&self, path: &Path) -> Result<(), Error> {
        if fs::symlink_metadata(path).is_ok_and(|found| found.is_file()) {
            return dir::gone(tokio::fs::remove_file(path).await, path);
        }
        driver::of(&self.pool)?.delete_volume(path).await
    }
}

/// Returns the instances that have stores in a pool.
pub async fn instances(pool: &Pool) -> Result<Vec<InstanceId>, Error> {
    let folders = list(pool.path().join(FOLDER)).await?.unwrap_or_default();
    Ok(folders.iter().filter_map(|name| name.parse().ok()).collect())
}

/// Deletes the stores of an instance, except for those of the volumes in `keep`.
pub async fn delete(pool: &Pool, instance: InstanceId, keep: &[Volume]) -> Result<(), Error> {
    let folder = instance_folder(pool, instance);
    let Some(stores) = list(folder.clone()).await? else { return Ok(()) };
    for name in stores {
        let store = Store::at(pool, folder.entry(&name));
        if keep.iter().all(|volume| Store::new(pool, instance, volume).folder != store.folder) {
            store.delete().await?;
        }
    }

    // This fails while a store is kept.
    let _ = fs::remove_dir(folder);
    Ok(())
}

/// Returns the names in a folder, if it exists. The daemon keeps serving while a remote pool does not respond.
async fn list(folder: PathBuf) -> Result<Option<Vec<String>>, Error> {
    blocking(move || folder.exists().then(|| names(&folder)).transpose()).await
}

pub(super) fn instance_folder(pool: &Pool, instance: InstanceId) -> PathBuf {
    pool.path().join(FOLDER).entry(&instance.to_string())
}

/// Returns the point to which an entry of a store belongs.
fn point_of(name: &str) -> Option<PointId> {
    name.split('.').next()?.parse().ok()
}

/// Returns the names in a folder, which may be missing.
fn names(folder: &Path) -> Result<Vec<String>, Error> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(Error::host("read", folder))?,
    };
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect::<Result<_, _>>().map_err(Error::host("read", folder))
}

/// Returns whether an entry exists. The link of a volume that is not mounted may lead nowhere.
fn exists(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok()
}
