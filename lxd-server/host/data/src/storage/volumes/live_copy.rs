//! Copies of block volumes in use, for pools that cannot copy a volume at once.
//!
//! A *live copy* follows the changes of a disk while its guest runs. Only the last changes need a pause.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::mem;
use std::ops::Range;
use std::path::{Path, PathBuf};

use base::id::TemporaryId;
use base::limits::LIVE_COPY_RESERVE_BYTES;
use tokio::runtime::Handle;

use super::flagged::Flagged;
use super::pieces::{self, Layout, Pieces, Versions};
use super::tree::{self, TOP, Tree, holes};
use super::{Volume, block, dir, unfinished};
use crate::storage::{Error, Pool, blocking};
use host_system::programs;

/// A temporary volume, which is deleted in the background when it is dropped.
pub struct LiveCopy {
    path: PathBuf,
    /// The directory of the original.
    origin: PathBuf,
    scope: Scope,
}

/// The parts of the disk that a live copy has.
enum Scope {
    Nothing,
    /// The pieces that have changed since a backup has read the disk.
    Changes {
        base: Layout,
        held: BTreeSet<u64>,
    },
    Everything,
}

impl LiveCopy {
    /// Creates an empty live copy. With a `base`, it only gets the pieces that have changed since then.
    pub fn new(pool: &Pool, volume: &Volume, base: Option<Layout>) -> Result<Self, Error> {
        let path = unfinished(pool, &TemporaryId::random());
        dir::create(&path)?;

        let scope = match base {
            Some(base) => Scope::Changes { base, held: BTreeSet::new() },
            None => Scope::Nothing,
        };
        Ok(Self { path, origin: volume.path(&pool.path()), scope })
    }

    /// Copies the changes since the previous call, which `versions` must include. `None` stands for unknown ones.
    /// After an error, the live copy is useless.
    pub async fn update(
        &mut self,
        changes: Option<Vec<Range<u64>>>,
        versions: &Versions,
    ) -> Result<(), Error> {
        let source = self.origin.join(block::FILE);
        let from = block::open_readonly(&source).map_err(Error::host("open", &source))?;
        let length = from.metadata().map_err(Error::host("read", &source))?.len();
        let ranges = self.scope.follow(changes, length, versions);

        let path = self.path.join(block::FILE);
        let stop = programs::cancellation().child_token();
        let _stopper = stop.clone().drop_guard();
        let copy = move |path: &Path| {
            let to = block::open(path)?;
            let check = || match stop.is_cancelled() {
                true => Err(ErrorKind::Interrupted.into()),
                false => require_reserve(&to),
            };

            let Some(ranges) = ranges else {
                return to.set_len(0).and_then(|()| holes::copy_while(&from, &to, check));
            };
            to.set_len(length)?;
            ranges.into_iter().try_for_each(|range| {
                check()?;
                holes::copy_range(&from, &to, range)
            })
        };
        blocking(move || copy(&path).map_err(Error::host("copy", &source))).await
    }

    /// Writes the copied data to disk, so that no later flush of the guest waits for it.
    pub async fn write_back(&self) -> Result<(), Error> {
        let path = self.path.join(block::FILE);
        blocking(move || block::flush(&path)).await
    }

    /// Copies the other files of the volume, and the attributes. The guest must be paused since the last update.
    pub async fn complete(&self) -> Result<(), Error> {
        let list = || fs::read_dir(&self.origin)?.map(|entry| Ok(entry?.path())).collect();
        let others: io::Result<Vec<PathBuf>> = list();
        let mut others = others.map_err(Error::host("read", &self.origin))?;
        others.retain(|path| !path.ends_with(block::FILE));
        dir::copy_entries(&others, &self.path).await?;

        let from = Tree::open(&self.origin, false)?;
        let to = Tree::open(&self.path, false)?;
        let copy = |name: &OsStr| {
            let original = from.find(name)?.ok_or(ErrorKind::NotFound)?;
            to.find(name)?.ok_or(ErrorKind::NotFound)?.set_attributes(&original.attributes()?)
        };
        for name in [block::FILE, TOP].map(OsStr::new) {
            copy(name).map_err(|error| to.failed("set the attributes of", name, error))?;
        }

        Flagged::find(&self.origin).await?.apply(&self.path).await
    }

    pub fn directory(&self) -> &Path {
        &self.path
    }

    /// Opens the disk of a complete live copy for a backup. `versions` are those of the last update.
    pub async fn pieces(&self, versions: Versions) -> Result<Pieces, Error> {
        match &self.scope {
            Scope::Changes { base, held } => {
                Pieces::open_changes(&self.path, versions, base, held).await
            }
            Scope::Nothing | Scope::Everything => Pieces::open(&self.path, versions).await,
        }
    }

    pub async fn delete(self) -> Result<(), Error> {
        dir::delete(&self.keep()).await
    }

    /// Returns the directory, for which the caller becomes responsible.
    pub(super) fn keep(mut self) -> PathBuf {
        mem::take(&mut self.path)
    }
}

impl Drop for LiveCopy {
    fn drop(&mut self) {
        let path = mem::take(&mut self.path);
        if let Ok(runtime) = Handle::try_current()
            && path != Path::new("")
        {
            // After a failure, the next start of the pool deletes the files.
            runtime.spawn_blocking(move || tree::delete::all(&path));
        }
    }
}

impl Scope {
    /// Extends the scope to the changes, and returns the ranges to copy, none longer than a piece. `None` is the whole disk.
    fn follow(
        &mut self,
        changes: Option<Vec<Range<u64>>>,
        length: u64,
        versions: &Versions,
    ) -> Option<Vec<Range<u64>>> {
        let ranges = changes.map(|changes| split(&changes, length));
        if let Self::Changes { base, held } = self
            && let Some(outdated) = base.outdated(length, versions)
        {
            // Unknown changes would have renewed all versions.
            let mut ranges = ranges.unwrap_or_default();
            ranges.retain(|range| held.contains(&(range.start / pieces::BYTES)));
            ranges.extend(outdated.difference(held).map(|new| pieces::range_of(*new, length)));

            held.extend(outdated);
            return Some(ranges);
        }

        let has_everything = matches!(mem::replace(self, Self::Everything), Self::Everything);
        ranges.filter(|_| has_everything)
    }
}

/// Divides ranges at the borders of the pieces.
fn split(ranges: &[Range<u64>], length: u64) -> Vec<Range<u64>> {
    let mut parts = Vec::new();
    for range in ranges {
        for piece in pieces::numbers_of(range).map(|number| pieces::range_of(number, length)) {
            parts.push(range.start.max(piece.start)..range.end.min(piece.end));
        }
    }

    parts.retain(|part| !part.is_empty());
    parts
}

/// Returns an error if the pool is nearly full, because a full one pauses its guests.
fn require_reserve(file: &File) -> io::Result<()> {
    let found = rustix::fs::fstatvfs(file)?;
    if found.f_bavail.saturating_mul(found.f_frsize) < LIVE_COPY_RESERVE_BYTES {
        return Err(io::Error::new(ErrorKind::StorageFull, "No space left in the storage pool"));
    }
    Ok(())
}
