//! The receiver's side of a transfer: a series of points becomes a claimed volume and its snapshots.
//!
//! Changed files are applied to one tree in place, because a failure discards all of it. Snapshots are copies of that tree.

use std::collections::VecDeque;
use std::io;
use std::path::Path;

use base::id::PointId;
use base::limits;
use tokio::io::AsyncRead;

use super::cache::Cache;
use super::linked::{Linked, links_files};
use super::receive::Precautions;
use super::{DESCRIBED, Description, Format, SectionHeader, Store};
use crate::storage::driver::{self, Kind};
use crate::storage::volumes::archive::foreign::{Guard, Limits};
use crate::storage::volumes::moment::{Moment, Reading};
use crate::storage::volumes::tree::version::{Activity, Horizon};
use crate::storage::volumes::{Claim, nested};
use crate::storage::{Error, Pool, blocking};
use host_system::programs;

/// The points of a transfer while they arrive. After an error or a crash, the caller discards its claim.
pub struct Staging<'a> {
    store: Store,
    driver: Kind,
    claim: &'a Claim,
    /// The names of the missing snapshots, or `None` for the volume. The last one can get any number of points.
    names: VecDeque<Option<String>>,
    latest: Option<Received>,
    precautions: Precautions,
    /// The volume, if the tree has hard links to its files.
    linked: Option<Linked>,
    /// Whether only the latest changes of the tree are not on disk yet.
    is_flushed: bool,
}

/// A section that has arrived.
#[derive(Clone, Copy)]
struct Received {
    /// Its header, as the sender has numbered it.
    sent: SectionHeader,
    /// Its place in the store.
    stored: SectionHeader,
}

impl Received {
    /// Returns the present files of a volume, which the sender knows as `base` and the store as `point`.
    fn of_base(base: PointId, point: PointId) -> Self {
        let sent = SectionHeader::first(base, None, Format::Files);
        Self { sent, stored: SectionHeader { point, ..sent } }
    }
}

impl<'a> Staging<'a> {
    /// Prepares for points that get these names, in which `None` is the volume. The caller ends with [`Self::delete`].
    pub fn new(pool: &Pool, claim: &'a Claim, names: &[Option<String>]) -> Result<Self, Error> {
        Ok(Self {
            store: Store::for_transfer(pool),
            driver: driver::of(pool)?,
            claim,
            names: names.iter().cloned().collect(),
            latest: None,
            precautions: Precautions::default(),
            linked: None,
            is_flushed: false,
        })
    }

    /// Like [`Self::new`], for a sender that is not trusted.
    pub async fn foreign(
        pool: &Pool,
        claim: &'a Claim,
        names: &[Option<String>],
        limits: Limits,
    ) -> Result<Self, Error> {
        let mut staging = Self::new(pool, claim, names)?;
        staging.precautions.guard = Some(Guard::new(pool, claim, limits).await?);
        staging.announce_last();
        Ok(staging)
    }

    /// Returns the best format for a new volume from a member.
    pub fn best_format(&self) -> Format {
        // No stream of ZFS leads from a snapshot to its volume.
        Some(self.store.best_format()).filter(|best| *best != Format::Zfs).unwrap_or(Format::Files)
    }

    /// Makes the present files of the volume the base of [`Format::Files`], and describes them for the sender. The volume
    /// itself does not change. If [`links_files`] applies, it must not be in use.
    pub async fn describe(&mut self) -> Result<Description, Error> {
        let point = PointId::random();
        let path = self.store.tree(point);
        let horizon = Box::pin(self.copy_present_files(&path)).await?;

        let pool = &self.store.pool;
        let moment = Moment::in_place(pool, &path, Activity::Still(horizon))?;
        let mut reading = moment.open().await?;
        let is_foreign = self.precautions.guard.is_some();
        if is_foreign {
            nested::unlock(&self.driver, &path).await?;
            reading.ignore_subvolumes();
        }
        let cache = Cache::of(pool, self.claim.volume_name());

        // A refresh must also replace a copy that is damaged, or too large for a comparison.
        match blocking(move || describe(&reading, &cache)).await {
            Ok(found)
                if is_foreign && found.encode().len() as u64 > limits::CHECKSUMS_BYTES_MAX =>
            {
                tracing::info!(
                    "The refresh sends all files, because their checksums are too large"
                );
            }
            Ok(found) => {
                self.latest = Some(Received::of_base(DESCRIBED, point));
                return Ok(found);
            }
            Err(_) if programs::cancellation().is_cancelled() => return Err(Error::Interrupted),
            Err(error) => tracing::info!(%error, "The refresh sends all files"),
        }
        self.store.discard(point).await.map(|()| Description::default())
    }

    /// Like [`Self::describe`], for a volume that is known to have the files of a point of the sender.
    pub async fn continue_from(&mut self, base: PointId) -> Result<(), Error> {
        let point = PointId::random();
        let path = self.store.tree(point);
        Box::pin(self.copy_present_files(&path)).await?;
        nested::unlock(&self.driver, &path).await?;

        self.latest = Some(Received::of_base(base, point));
        Ok(())
    }

    /// Receives the next section.
    pub async fn receive(
        &mut self,
        sent: SectionHeader,
        from: impl AsyncRead + Unpin,
    ) -> Result<(), Error> {
        let stored = self.place(sent)?;
        let former = self.latest.take().map(|latest| latest.stored.point);
        let former = former.filter(|former| *former != stored.point);

        // A tree that is replaced must not need its room any longer.
        if let Some(former) = former.filter(|_| stored.base.is_none()) {
            self.store.discard(former).await?;
        }
        if let Some(guard) = self.precautions.guard.as_mut().filter(|_| sent.number > 0) {
            guard.check_size(&self.store.tree(stored.point)).await?;
        }

        let received = self.store.receive_section(stored, from, &mut self.precautions);
        let received = Box::pin(received).await;

        // A write to the volume also changes a linked base, and this error names the file.
        if let (Err(Error::NoBase), Some(linked)) = (&received, &self.linked) {
            linked.require_unchanged().await?;
        }
        received?;

        if let Some(files) = self.store.incomplete_files(stored.point)? {
            return Err(Error::LostAttributes(files));
        }
        if let Some(base) = stored.base {
            self.store.discard(base).await?;
        }

        self.is_flushed &= stored.number > 0;
        self.latest = Some(Received { sent, stored });
        Ok(())
    }

    /// Ends the point whose sections have arrived. It becomes the next snapshot, unless only the last name is left.
    pub async fn complete(&mut self) -> Result<(), Error> {
        let SectionHeader { point, format, .. } = self.stored()?;
        let tree = self.store.tree(point);
        let is_last = self.names.len() <= 1;
        // The changes of the next point may apply to this one.
        let is_copied = !is_last && matches!(format, Format::Files | Format::Btrfs);

        if let Some(guard) = &mut self.precautions.guard {
            let bytes = guard.check(&tree).await?;
            if is_copied && !self.driver.copies_at_once() {
                guard.count_copy(bytes)?;
            }
        }

        // After few changes, a visit of each file would prolong the downtime of a move. The copy of a subvolume also
        // flushes its files, but without reporting errors.
        if self.driver.copies_at_once() || self.is_flushed {
            self.driver.flush_file_system(&tree).await?;
        } else if !is_copied {
            self.driver.flush_volume(&tree).await?;
            self.is_flushed = true;
        }
        if is_last {
            return Ok(());
        }

        let name = self.names.pop_front().flatten();
        self.announce_last();
        if is_copied {
            return self.store.copy_point(point, self.claim, name.as_deref()).await;
        }
        self.latest = None;
        self.store.activate(point, self.claim, name.as_deref()).await
    }

    /// Gives the latest point, which is complete, the last name.
    pub async fn activate(&mut self) -> Result<(), Error> {
        if let Some(linked) = &self.linked {
            linked.require_unchanged().await?;
        }

        let name = self.names.pop_front().filter(|_| self.names.is_empty());
        let name = name.ok_or(Error::Interrupted)?;
        self.store.activate(self.stored()?.point, self.claim, name.as_deref()).await
    }

    /// Deletes all temporary data.
    pub async fn delete(self) -> Result<(), Error> {
        self.store.delete().await
    }

    fn stored(&self) -> Result<SectionHeader, Error> {
        self.latest.map(|latest| latest.stored).ok_or(Error::Interrupted)
    }

    /// Returns the place of a section in the store. Only the streams of btrfs name their points themselves.
    fn place(&self, sent: SectionHeader) -> Result<SectionHeader, Error> {
        let is_plain = matches!(sent.format, Format::Files | Format::Tar);
        if self.precautions.guard.is_some() && !is_plain {
            return Err(crate::image::Error::Damaged.into());
        }

        let new = if sent.format == Format::Btrfs { sent.point } else { PointId::random() };
        if sent.number == 0 && sent.base.is_none() {
            return Ok(SectionHeader::first(new, None, sent.format));
        }

        // The sender never repeats changes, so no section may be missing.
        let latest = self.latest.filter(|latest| sent.follows(latest.sent));
        let stored = latest.ok_or(Error::Interrupted)?.stored;
        match (stored.format, sent.format) {
            (Format::Files, Format::Files) => {
                Ok(SectionHeader { base: None, number: stored.number + 1, ..stored })
            }
            (Format::Btrfs, Format::Btrfs | Format::Files) => {
                Ok(SectionHeader::first(new, Some(stored.point), sent.format))
            }
            // The directories of a tarball can be too deep for the deletions of a section.
            _ => Err(Error::NoBase),
        }
    }

    /// Gives the guard the limits of the volume itself, once all snapshots have arrived.
    fn announce_last(&mut self) {
        if let Some(guard) = self.precautions.guard.as_mut().filter(|_| self.names.len() == 1) {
            guard.begin_last(&self.store.pool);
        }
    }

    /// Creates a volume at `path` with the present files, and returns the time up to which they were written back.
    async fn copy_present_files(&mut self, path: &Path) -> Result<Horizon, Error> {
        self.store.create_folder()?;

        let pool = &self.store.pool;
        let volume = self.claim.volume_name();
        if links_files(pool, self.claim) {
            self.linked = Some(Linked::create(pool, volume, path).await?);
            self.precautions.has_links = true;

            // The links have just changed all ctimes.
            let horizon = blocking(|| Ok(Horizon::after_tick())).await?;
            return self.driver.flush_file_system(path).await.map(|()| horizon);
        }

        let horizon = Horizon::now();
        self.driver.copy_volume(&volume.path(&pool.path()), path).await?;
        if let Kind::Btrfs | Kind::Managed(_) = self.driver {
            // The copy has inherited the limit, but the original and its snapshots may be larger.
            self.driver.limit_volume(pool, path, None).await?;
        }
        Ok(horizon)
    }
}

/// Describes the present files for the sender. Only reads those that have changed since the cache. Blocks.
fn describe(reading: &Reading, cache: &Cache) -> Result<Description, Error> {
    let mut manifest = cache.load();
    reading.send(&mut manifest, &mut io::sink())?;
    cache.save(&manifest);

    let lacks_subvolumes = !reading.tree().has_subvolumes;
    Ok(Description { manifest: Some(manifest.for_sender()), lacks_subvolumes })
}
