//! The receiver's side of a stream.

use std::path::{Path, PathBuf};
use std::{io, mem};

use base::id::TemporaryId;
use base::limits;
use tokio::io::AsyncRead;

use super::cache::Cache;
use super::linked::{Linked, links_files};
use super::{Base, Format, PASS, copy_path};
use crate::storage::driver::{self, Kind};
use crate::storage::volumes::archive::foreign::{Guard, Limits};
use crate::storage::volumes::archive::tarball;
use crate::storage::volumes::changes::incomplete::Incomplete;
use crate::storage::volumes::changes::section::Change;
use crate::storage::volumes::changes::{apply, btrfs};
use crate::storage::volumes::frames::Reader;
use crate::storage::volumes::moment::{Moment, Reading};
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::tree::shared::Shared;
use crate::storage::volumes::tree::version::{Activity, Horizon};
use crate::storage::volumes::{Claim, Draft, NEW, bridge, nested, rename};
use crate::storage::{Error, Pool, blocking};
use host_system::programs;

/// A new volume that is received in rounds. After an error or a crash, the caller discards its claim.
pub struct Incoming<'a> {
    pool: &'a Pool,
    claim: &'a Claim,
    driver: Kind,
    format: Format,
    /// Temporary copies. The last one is the base of the next round.
    copies: Vec<PathBuf>,
    /// The checks for a sender outside of the cluster.
    guard: Option<Guard>,
    /// The volume, if the copies have hard links to its files.
    linked: Option<Linked>,
    /// The volumes that were begun in [`Format::Files`].
    position: u32,
    /// The origin of the files in the present volume.
    filling: Filling,
}

/// The files of a volume that is being received.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Filling {
    Empty,
    /// The sender knows them, so it can send their changes.
    Described,
    /// They come from a tarball, and can only be replaced by another one.
    Extracted,
}

impl<'a> Incoming<'a> {
    /// Prepares the first round. The caller ends the transfer with [`Self::delete`].
    pub fn new(pool: &'a Pool, claim: &'a Claim, format: Format) -> Result<Self, Error> {
        let driver = driver::of(pool)?;
        Ok(Self {
            pool,
            claim,
            driver,
            format,
            copies: Vec::new(),
            guard: None,
            linked: None,
            position: 0,
            filling: Filling::Empty,
        })
    }

    /// Like [`Self::new`] with [`Format::Files`], for a sender that is not trusted.
    pub async fn foreign(pool: &'a Pool, claim: &'a Claim, limits: Limits) -> Result<Self, Error> {
        let guard = Some(Guard::new(pool, claim, limits).await?);
        Ok(Self { guard, ..Self::new(pool, claim, Format::Files)? })
    }

    /// Makes the present files of the volume the base of [`Format::Files`], and describes them for the sender. The volume
    /// itself does not change. If [`links_files`] applies, it must not be in use.
    pub async fn reuse(&mut self, id: TemporaryId) -> Result<Base, Error> {
        let path = copy_path(self.pool, id, 0);
        self.copies.push(path.clone());
        let horizon = Box::pin(self.copy_present_files(&path)).await?;
        self.filling = Filling::Described;

        let moment = Moment::in_place(self.pool, &path, Activity::Still(horizon))?;
        let mut reading = moment.open().await?;
        let is_foreign = self.guard.is_some();
        if is_foreign {
            nested::unlock(&self.driver, &path).await?;
            reading.ignore_subvolumes();
        }
        let cache = Cache::of(self.pool, self.claim.volume_name());

        // A refresh must also replace a copy that is damaged, or too large for a comparison.
        match blocking(move || describe(&reading, &cache)).await {
            Ok(base) if is_foreign && base.encode().len() as u64 > limits::CHECKSUMS_BYTES_MAX => {
                tracing::info!(
                    "The refresh sends all files, because their checksums are too large"
                );
            }
            Ok(base) => return Ok(base),
            Err(_) if programs::cancellation().is_cancelled() => return Err(Error::Interrupted),
            Err(error) => tracing::info!(%error, "The refresh sends all files"),
        }
        self.clear(&path).await.map(|()| Base::default())
    }

    /// Receives the volume and its snapshots in the order in which they are sent. `parts` contains the names of the
    /// snapshots, and `None` for the volume. `id` is the one with which the sender has prepared them.
    pub async fn receive(
        &mut self,
        parts: &[Option<String>],
        id: TemporaryId,
        from: impl AsyncRead + Unpin,
    ) -> Result<(), Error> {
        let pool = self.pool;
        let mut frames = Reader::new(from);
        let mut before = None::<PathBuf>;

        for (number, part) in parts.iter().enumerate() {
            let path = copy_path(pool, id, number);
            let is_reused = self.copies.contains(&path);
            if !is_reused {
                self.copies.push(path.clone());
            }

            let is_last = number + 1 == parts.len();
            if let Some(guard) = self.guard.as_mut().filter(|_| is_last) {
                guard.begin_last(pool);
            }

            match self.format {
                Format::Clones => {
                    let image = frames.next_value().await?.ok_or(Error::Interrupted)?;
                    self.driver.clone_volume(image, &path).await?;
                }
                Format::Tar => {
                    self.driver.create_volume(&path).await?;
                    self.extract(&path, &mut frames).await?;
                }
                Format::Files => {
                    match &before {
                        _ if is_reused => {}
                        Some(before) => self.driver.copy_volume(before, &path).await?,
                        None => self.driver.create_volume(&path).await?,
                    }
                    Box::pin(self.apply_files(&path, &mut frames)).await?;
                }
                Format::Subvolumes | Format::Changes => {
                    btrfs::receive(&pool.path().join(NEW), &mut frames).await?;
                }
            }

            if let Some(guard) = &mut self.guard {
                let bytes = guard.check(&path).await?;
                if !is_last && !self.driver.copies_at_once() {
                    guard.count_copy(bytes)?;
                }
            }

            if self.linked.is_some() && !is_last {
                self.pass_links_on(&path, copy_path(pool, id, number + 1)).await?;
            }
            before = Some(self.place_part(part.as_deref(), &path).await?);

            // Only the newest copy can be the base of further changes.
            if self.copies.len() > 1 {
                self.driver.delete_volume(&self.copies.remove(0)).await?;
            }
        }

        if let Some(linked) = &self.linked {
            linked.require_unchanged().await?;
        }
        Ok(())
    }

    /// Receives the changes of the volume since the previous round.
    pub async fn update(
        &mut self,
        id: TemporaryId,
        from: impl AsyncRead + Unpin,
    ) -> Result<(), Error> {
        let path = self.claim.path(self.pool, None)?;
        if self.format != Format::Files {
            self.driver.delete_volume(&path).await?;
            return self.receive(&[None], id, from).await;
        }

        // The volume changes in place, because a failure discards all of it.
        Box::pin(self.apply_files(&path, &mut Reader::new(from))).await?;
        self.driver.flush_file_system(&path).await
    }

    /// Deletes temporary copies.
    pub async fn delete(self) -> Result<(), Error> {
        for path in &self.copies {
            self.driver.delete_volume(path).await?;
        }
        Ok(())
    }

    /// Creates a volume at `path` with the present files, and returns the time up to which they were written back.
    async fn copy_present_files(&mut self, path: &Path) -> Result<Horizon, Error> {
        let volume = self.claim.volume_name();
        if links_files(self.pool, self.claim) {
            self.linked = Some(Linked::create(self.pool, volume, path).await?);
            // The links have just changed all ctimes.
            let horizon = blocking(|| Ok(Horizon::after_tick())).await?;
            return self.driver.flush_file_system(path).await.map(|()| horizon);
        }

        let horizon = Horizon::now();
        self.driver.copy_volume(&volume.path(&self.pool.path()), path).await?;
        if let Kind::Btrfs | Kind::Managed(_) = self.driver {
            // The copy has inherited the limit, but the original and its snapshots may be larger.
            self.driver.limit_volume(self.pool, path, None).await?;
        }
        Ok(horizon)
    }

    /// Like [`place`], for a part of a stream.
    async fn place_part(&self, snapshot: Option<&str>, path: &Path) -> Result<PathBuf, Error> {
        if self.driver.copies_at_once() {
            // A subvolume can share most files with the previous part, and a visit of each would prolong a move's downtime.
            self.driver.flush_file_system(path).await?;
        } else {
            self.driver.flush_volume(path).await?;
        }

        place_flushed(self.pool, &self.driver, self.claim, snapshot, path).await
    }

    /// Makes the tree at `path` the base of the next part, and leaves a copy, because a snapshot needs separate files.
    async fn pass_links_on(&mut self, path: &Path, next: PathBuf) -> Result<(), Error> {
        self.copies.push(next.clone());
        rename(path, &next).await?;
        self.driver.copy_volume(&next, path).await
    }

    /// Applies the next part of a stream to its base.
    async fn apply_files(
        &mut self,
        root: &Path,
        frames: &mut Reader<impl AsyncRead + Unpin>,
    ) -> Result<(), Error> {
        while frames.next_if(|frame| (frame == PASS).then_some(())).await?.is_some() {
            if !is_empty_section(frames).await? {
                self.apply_section(root, frames).await?;
            }
            if let Some(guard) = &mut self.guard {
                guard.check_size(root).await?;
            }
        }

        // The sender never repeats the changes of a round, so none may be missing.
        self.position += 1;
        if frames.next_value().await? != Some(self.position) {
            return Err(Error::Interrupted);
        }

        if !is_empty_section(frames).await? {
            return self.apply_section(root, frames).await;
        }
        if self.filling != Filling::Empty {
            self.clear(root).await?;
        }
        self.extract(root, frames).await
    }

    async fn apply_section(
        &mut self,
        root: &Path,
        frames: &mut Reader<impl AsyncRead + Unpin>,
    ) -> Result<(), Error> {
        // The directories of a tarball can be too deep for the deletions of a section.
        if mem::replace(&mut self.filling, Filling::Described) == Filling::Extracted {
            return Err(Error::NoBase);
        }

        let shared = self.find_shared(root).await?;
        let mut guard = self.guard.clone();
        let tree = Tree::open(root, matches!(self.driver, Kind::Btrfs) && guard.is_none())?;
        let apply = move |from: &mut dyn io::Read| {
            let mut admit =
                |change: &Change| guard.as_mut().map_or(Ok(true), |guard| guard.admit(change));
            apply::admitted_changes(&tree, shared, Incomplete::default(), from, &mut admit)?
                .reject()?;
            Ok(guard)
        };
        let applied = bridge::consume_frames(frames, apply).await;

        // A write to the volume also changes a linked base, and this error names the file.
        if let (Err(Error::NoBase), Some(linked)) = (&applied, &self.linked) {
            linked.require_unchanged().await?;
        }
        applied.map(|guard| self.guard = guard)
    }

    /// Returns the files of a copy that may also be in the volume.
    async fn find_shared(&self, root: &Path) -> Result<Shared, Error> {
        if self.linked.is_none() {
            return Ok(Shared::default());
        }

        let tree = Tree::open(root, false)?;
        blocking(move || Shared::find(&tree)).await
    }

    /// Replaces received data by an empty volume.
    async fn clear(&mut self, root: &Path) -> Result<(), Error> {
        self.filling = Filling::Empty;
        self.driver.delete_volume(root).await?;
        self.driver.create_volume(root).await
    }

    /// Extracts the next tarball of a stream into an empty volume.
    async fn extract(
        &mut self,
        root: &Path,
        frames: &mut Reader<impl AsyncRead + Unpin>,
    ) -> Result<(), Error> {
        self.filling = Filling::Extracted;
        match &mut self.guard {
            Some(guard) => Box::pin(guard.extract(root, frames)).await,
            None => tarball::receive(&self.driver, root, frames).await,
        }
    }
}

/// Skips the next section if it has no frames, and returns whether that is so.
async fn is_empty_section(frames: &mut Reader<impl AsyncRead + Unpin>) -> Result<bool, Error> {
    Ok(frames.next_if(|frame| frame.is_empty().then_some(())).await?.is_some())
}

/// Describes the present files for the sender. Only reads those that have changed since the cache. Blocks.
fn describe(reading: &Reading, cache: &Cache) -> Result<Base, Error> {
    let mut manifest = cache.load();
    reading.send(&mut manifest, &mut io::sink())?;
    cache.save(&manifest);

    let lacks_subvolumes = !reading.tree().has_subvolumes;
    Ok(Base { manifest: Some(manifest.for_sender()), lacks_subvolumes })
}

/// Writes new data to disk, moves or copies it to its place, and returns that.
pub(in crate::storage) async fn place(
    pool: &Pool,
    driver: &Kind,
    claim: &Claim,
    snapshot: Option<&str>,
    received: &Path,
) -> Result<PathBuf, Error> {
    // The copy of a subvolume would also flush the files, but without reporting errors.
    driver.flush_volume(received).await?;
    place_flushed(pool, driver, claim, snapshot, received).await
}

async fn place_flushed(
    pool: &Pool,
    driver: &Kind,
    claim: &Claim,
    snapshot: Option<&str>,
    received: &Path,
) -> Result<PathBuf, Error> {
    if driver.copies_at_once() {
        // The next volume may contain only the changes since this one.
        let copy = Draft::of(pool, claim, snapshot, Some(received), TemporaryId::new(0)).await?;
        return copy.complete().await;
    }

    let path = claim.prepare(pool, snapshot)?;
    rename(received, &path).await?;

    if snapshot.is_some() {
        driver.protect_volume(&path, true).await?;
    }
    Ok(path)
}
