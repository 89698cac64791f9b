//! The files of a volume or snapshot at one moment, as moves, refreshes, replicas, exports and backups read them.

use std::collections::HashSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::sync::{OwnedRwLockReadGuard, RwLock};
use tokio_util::sync::CancellationToken;

use super::changes::blocks::ChangedRanges;
use super::changes::manifest::Manifest;
use super::changes::pass;
use super::subvolume;
use super::tree::Tree;
use super::tree::version::Activity;
use crate::storage::driver::{self, Kind};
use crate::storage::managed::contents;
use crate::storage::{Error, Pool, blocking};
use host_system::programs;

/// A copy that the driver has taken, or else the original files. Its readers stop when it is dropped.
pub(crate) struct Moment {
    pub(crate) driver: Kind,
    pub(crate) path: PathBuf,
    pub(crate) is_copy: bool,
    /// Whether the files can change while they are read, and which of their versions are reliable.
    pub(crate) activity: Activity,
    /// The directory with the original files.
    origin: PathBuf,
    stop: CancellationToken,
    readers: Arc<RwLock<()>>,
}

/// The open files of a moment, for a blocking task.
pub(crate) struct Reading {
    tree: Tree,
    pub(crate) activity: Activity,
    /// The changes that the source has reported. Without a report, a changed file is read completely.
    pub(crate) ranges: ChangedRanges,
    origin: PathBuf,
    _reader: OwnedRwLockReadGuard<()>,
}

impl Moment {
    /// Returns the files at a path themselves.
    pub(crate) fn in_place(pool: &Pool, path: &Path, activity: Activity) -> Result<Self, Error> {
        Ok(Self {
            driver: driver::of(pool)?,
            path: path.to_owned(),
            is_copy: false,
            activity,
            origin: contents(path),
            stop: programs::cancellation().child_token(),
            readers: Arc::default(),
        })
    }

    /// Captures the files at a path in a new volume at `copy`. A directory cannot be copied at once, so it is read in place.
    pub(crate) async fn capture(
        pool: &Pool,
        path: &Path,
        copy: PathBuf,
        activity: Activity,
    ) -> Result<Self, Error> {
        let mut moment = Self::in_place(pool, path, activity)?;
        if !moment.driver.copies_consistently() {
            return Ok(moment);
        }

        let copied = match moment.driver {
            Kind::Btrfs => snapshot(path.to_owned(), copy.clone()).await,
            _ => moment.driver.copy_volume(path, &copy).await,
        };
        moment.path = copy;
        moment.is_copy = true;

        match copied {
            Ok(()) => Ok(moment),
            Err(error) => moment.delete().await.and(Err(error)),
        }
    }

    pub(crate) async fn open(&self) -> Result<Reading, Error> {
        let tree = Tree::open(&self.path, matches!(self.driver, Kind::Btrfs))?;

        Ok(Reading {
            tree: tree.until(self.stop.clone()),
            activity: self.activity,
            ranges: ChangedRanges::default(),
            origin: self.origin.clone(),
            _reader: Arc::clone(&self.readers).read_owned().await,
        })
    }

    /// Deletes the copy, if there is one.
    pub(crate) async fn delete(&self) -> Result<(), Error> {
        // The thread of a reader outlives a future that was dropped, and its open files would keep the copy mounted.
        self.stop.cancel();
        let _closed = self.readers.write().await;

        if self.is_copy { self.driver.delete_volume(&self.path).await } else { Ok(()) }
    }
}

impl Drop for Moment {
    fn drop(&mut self) {
        // Reading can take hours, and a stopping daemon waits for blocking tasks.
        self.stop.cancel();
    }
}

impl Reading {
    pub(crate) fn tree(&self) -> &Tree {
        &self.tree
    }

    /// Treats nested subvolumes as directories.
    pub(crate) fn ignore_subvolumes(&mut self) {
        self.tree.has_subvolumes = false;
    }

    /// Treats the contents of these directories as unchanged.
    pub(crate) fn skip(&mut self, directories: HashSet<PathBuf>) {
        self.tree.skipped = directories;
    }

    /// Writes the differences from a manifest as a section. Blocks.
    pub(crate) fn send(
        &self,
        manifest: &mut Manifest,
        to: &mut dyn Write,
    ) -> Result<pass::Outcome, Error> {
        manifest.set_origin(&self.origin, &self.tree);
        pass::send(&self.tree, self.activity, &self.ranges, manifest, to)
    }
}

/// Copies a subvolume. Unless it contains others, the copy is read-only, as `btrfs send` requires.
async fn snapshot(from: PathBuf, to: PathBuf) -> Result<(), Error> {
    blocking(move || {
        let copied = subvolume::list(&from).and_then(|nested| match nested.is_empty() {
            true => subvolume::freeze(&from, &to),
            false => subvolume::copy(&from, &to),
        });
        copied.map_err(Error::host("copy", &from))
    })
    .await
}
