//! The receiver's side of a store: sections become a point, and a point becomes a volume.

use std::io::Read;

use base::id::{PointId, TemporaryId};
use tokio::io::AsyncRead;

use super::{Format, SectionHeader, Store, exists, journal, native, zfs};
use crate::storage::driver::{self, Kind};
use crate::storage::volumes::archive::foreign::Guard;
use crate::storage::volumes::archive::tarball;
use crate::storage::volumes::changes::apply;
use crate::storage::volumes::changes::incomplete::Incomplete;
use crate::storage::volumes::changes::section::Change;
use crate::storage::volumes::frames::Reader;
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::tree::shared::Shared;
use crate::storage::volumes::{Claim, Draft, bridge, flush, rename, rename_once};
use crate::storage::{Error, blocking, btrfs};

/// The care that the sections of a sender need.
#[derive(Default)]
pub(super) struct Precautions {
    /// The checks for a sender outside of the cluster.
    pub(super) guard: Option<Guard>,
    /// Whether the tree has hard links to the files of a volume, which must not change.
    pub(super) has_links: bool,
}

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
        header: SectionHeader,
        from: impl AsyncRead + Unpin,
    ) -> Result<(), Error> {
        let precautions = &mut Precautions::default();
        let received = Box::pin(self.receive_section(header, from, precautions)).await;
        // The data may have filled the pool.
        if received.is_err()
            && let Err(error) = self.prune(header.base.as_slice(), &[header.point]).await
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
        if !self.has_btrfs_point(point) {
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

    /// Turns a complete point into a claimed volume or snapshot.
    ///
    /// The point leaves the store in a `dir` pool, where a copy would take long, and in a transfer. The read-only
    /// subvolume from a stream of btrfs is always copied.
    pub async fn activate(
        &self,
        point: PointId,
        claim: &Claim,
        snapshot: Option<&str>,
    ) -> Result<(), Error> {
        self.settle(point).await?;
        let leaves = self.is_dir() || self.is_transfer && !self.has_btrfs_point(point);
        if !leaves {
            return self.copy_point(point, claim, snapshot).await;
        }

        let path = claim.prepare(&self.pool, snapshot)?;
        rename_once(&self.tree(point), &path).await?;
        match snapshot {
            Some(_) => driver::of(&self.pool)?.protect_volume(&path, true).await,
            None => Ok(()),
        }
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

    /// Copies a settled point to a claimed volume or snapshot.
    pub(super) async fn copy_point(
        &self,
        point: PointId,
        claim: &Claim,
        snapshot: Option<&str>,
    ) -> Result<(), Error> {
        let id = TemporaryId::new(point.get());
        let draft = Draft::of(&self.pool, claim, snapshot, Some(&self.tree(point)), id).await?;
        draft.complete().await.map(drop)
    }

    /// Like [`Self::receive`], but leaves the data of a failure to the caller.
    pub(super) async fn receive_section(
        &self,
        header: SectionHeader,
        from: impl AsyncRead + Unpin,
        precautions: &mut Precautions,
    ) -> Result<(), Error> {
        if header.number == 0 {
            self.create_folder()?;
            self.prune(header.base.as_slice(), &[header.point]).await?;
            if let Some(base) = header.base {
                self.settle(base).await?;
            }
        }
        if header.base.is_some_and(|base| !exists(&self.tree(base))) {
            return Err(Error::NoBase);
        }

        let driver = driver::of(&self.pool)?;
        let root = self.tree(header.point);
        match header.format {
            Format::Btrfs => native::receive(self, header, from).await,
            Format::Zfs => zfs::receive(self, header, from).await,
            Format::Files => self.receive_files(header, from, precautions).await,
            Format::Tar => {
                driver.create_volume(&root).await?;
                let frames = &mut Reader::new(from);
                match &mut precautions.guard {
                    Some(guard) => Box::pin(guard.extract(&root, frames)).await,
                    None => tarball::receive(&driver, &root, frames).await,
                }
            }
            Format::Clones => {
                let image = Reader::new(from).next_value().await?.ok_or(Error::Interrupted)?;
                driver.clone_volume(image, &root).await
            }
        }
    }

    async fn receive_files(
        &self,
        header: SectionHeader,
        from: impl AsyncRead + Unpin,
        precautions: &mut Precautions,
    ) -> Result<(), Error> {
        if let Some(base) = header.base.filter(|_| header.replaces_base && self.is_dir()) {
            let path = self.journal(header.point);
            let tree = Tree::open(&self.tree(base), false)?;
            if header.number == 0 {
                journal::create(&path, base)?;
            }
            return bridge::consume(from, move |from| journal::append(&path, &tree, from)).await;
        }
        if header.number == 0 {
            self.create_tree(header).await?;
        }

        let has_links = precautions.has_links;
        let mut guard = precautions.guard.clone();
        let tree = Tree::open(&self.tree(header.point), self.is_btrfs() && guard.is_none())?;
        let former =
            self.incomplete(header.base.filter(|_| header.number == 0).unwrap_or(header.point));
        let present = self.incomplete(header.point);

        let apply = move |from: &mut dyn Read| {
            let shared = if has_links { Shared::find(&tree)? } else { Shared::default() };
            let mut admit =
                |change: &Change| guard.as_mut().map_or(Ok(true), |guard| guard.admit(change));
            apply::admitted_changes(&tree, shared, Incomplete::load(&former)?, from, &mut admit)?
                .save(&present)?;
            Ok(guard)
        };
        bridge::consume(from, apply).await.map(|guard| precautions.guard = guard)
    }

    /// Creates the volume to which the sections of a point are applied.
    async fn create_tree(&self, header: SectionHeader) -> Result<(), Error> {
        let driver = driver::of(&self.pool)?;
        let path = self.tree(header.point);
        let Some(base) = header.base else { return driver.create_volume(&path).await };
        driver.copy_volume(&self.tree(base), &path).await?;
        if let Kind::Managed(_) = driver {
            // Without a limit, a file system grows to the volume size of the pool.
            driver.limit_volume(&self.pool, &path, None).await?;
        }
        Ok(())
    }
}
