//! The receiver's side of a store: sections become a point, and a point becomes a volume.

use base::id::{PointId, TemporaryId};
use tokio::io::AsyncRead;

use super::{Format, SectionHeader, Store, exists, journal, native, zfs};
use crate::storage::driver::{self, Kind};
use crate::storage::volumes::changes::apply;
use crate::storage::volumes::changes::incomplete::Incomplete;
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::tree::shared::Shared;
use crate::storage::volumes::{Claim, Draft, bridge, flush, rename, rename_once};
use crate::storage::{Error, blocking, btrfs};

impl Store {
    /// Returns the best format that the store can receive. It also accepts [`Format::Files`].
    pub fn best_format(&self) -> Format {
        if self.is_zfs() {
            return Format::Zfs;
        }
        // The tools only find the base in a whole file system.
        let has_streams = self.is_btrfs() && btrfs::is_file_system(&self.pool);
        if has_streams { Format::Btrfs } else { Format::Files }
    }

    /// Receives a section of a point. The first one replaces earlier data of the point, and an error deletes all of it.
    ///
    /// # Errors
    /// [`Error::NoBase`] if the base is missing or does not fit. The base itself never changes.
    pub async fn receive(
        &self,
        part: SectionHeader,
        from: impl AsyncRead + Send + Unpin + 'static,
    ) -> Result<(), Error> {
        let received = Box::pin(self.receive_section(part, from)).await;
        // The data may have filled the pool.
        if received.is_err()
            && let Err(error) = self.prune(part.base.as_slice(), &[part.point]).await
        {
            tracing::warn!(path = ?self.folder, %error, "An incomplete replica was not deleted");
        }
        received
    }

    /// Writes a point to disk after its last section, so that the database can commit it.
    ///
    /// # Errors
    /// The pool has no room to apply the journal of the point.
    pub async fn seal(&self, point: PointId) -> Result<(), Error> {
        let tree = self.tree(point);
        let journal = self.journal(point);
        if exists(&journal) {
            return blocking(move || journal::seal(&journal)).await;
        }
        if !exists(&tree) {
            return Err(Error::Interrupted);
        }

        let driver = driver::of(&self.pool)?;
        driver.flush_file_system(&tree).await?;
        if !(self.is_btrfs() && native::is_base(&tree)) {
            driver.protect_volume(&tree, true).await?;
        }
        flush::directory(&self.folder).await
    }

    /// Applies the pending journal of a committed point, if there is one, which uses up its base. Can be repeated after a crash.
    pub async fn settle(&self, point: PointId) -> Result<(), Error> {
        if !exists(&self.journal(point)) {
            return Ok(());
        }
        let store = self.clone();
        blocking(move || journal::settle(&store, point)).await
    }

    /// Names the first files of a settled point whose extended attributes the pool could not store, if there are any.
    pub fn incomplete_files(&self, point: PointId) -> Result<Option<String>, Error> {
        Incomplete::names_in(&self.incomplete(point))
    }

    /// Turns a committed point into a claimed volume or snapshot. In a `dir` pool, the point leaves the store.
    pub async fn activate(
        &self,
        point: PointId,
        claim: &Claim,
        snapshot: Option<&str>,
    ) -> Result<(), Error> {
        self.settle(point).await?;

        let tree = self.tree(point);
        if self.is_dir() {
            return rename_once(&tree, &claim.prepare(&self.pool, snapshot)?).await;
        }

        let id = TemporaryId::new(point.get());
        Draft::of(&self.pool, claim, snapshot, Some(&tree), id).await?.complete().await.map(drop)
    }

    /// Returns a point to the store if [`Self::activate`] has moved it, so that the claim can be discarded. Can be repeated.
    pub async fn deactivate(
        &self,
        point: PointId,
        claim: &Claim,
        snapshot: Option<&str>,
    ) -> Result<(), Error> {
        let path = claim.path(&self.pool, snapshot)?;
        if !self.is_dir() || self.has(point) || !exists(&path) {
            return Ok(());
        }
        self.create_folder()?;
        rename(&path, &self.tree(point)).await
    }

    async fn receive_section(
        &self,
        part: SectionHeader,
        from: impl AsyncRead + Unpin,
    ) -> Result<(), Error> {
        if part.number == 0 {
            self.create_folder()?;
            self.prune(part.base.as_slice(), &[part.point]).await?;
            if let Some(base) = part.base {
                self.settle(base).await?;
            }
        }
        if part.base.is_some_and(|base| !exists(&self.tree(base))) {
            return Err(Error::NoBase);
        }

        match part.format {
            Format::Btrfs => return native::receive(self, part, from).await,
            Format::Zfs => return zfs::receive(self, part, from).await,
            Format::Files => {}
        }
        if let Some(base) = part.base.filter(|_| part.replaces_base && self.is_dir()) {
            let path = self.journal(part.point);
            let tree = Tree::open(&self.tree(base), false)?;
            if part.number == 0 {
                journal::create(&path, base)?;
            }
            return bridge::consume(from, move |from| journal::append(&path, &tree, from)).await;
        }
        if part.number == 0 {
            self.create_tree(part).await?;
        }

        let tree = Tree::open(&self.tree(part.point), self.is_btrfs())?;
        let former = self.incomplete(part.base.filter(|_| part.number == 0).unwrap_or(part.point));
        let present = self.incomplete(part.point);
        let applied = bridge::consume(from, move |from| {
            apply::section(&tree, Shared::default(), Incomplete::load(&former)?, from)?
                .save(&present)
        });
        applied.await
    }

    /// Creates the volume to which the sections of a point are applied.
    async fn create_tree(&self, part: SectionHeader) -> Result<(), Error> {
        let driver = driver::of(&self.pool)?;
        let path = self.tree(part.point);
        let Some(base) = part.base else { return driver.create_volume(&path).await };
        driver.copy_volume(&self.tree(base), &path).await?;
        if let Kind::Managed(_) = driver {
            // Without a limit, a file system grows to the volume size of the pool.
            driver.limit_volume(&self.pool, &path, None).await?;
        }
        Ok(())
    }
}
