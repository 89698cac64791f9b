//! Creates volumes and snapshots in two steps, so that a paused instance continues while its copy is written to disk.

use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use base::id::TemporaryId;

use super::{Claim, LiveCopy, Origin, Volume, flush_and_rename, rename, unfinished};
use crate::storage::driver::{self, Kind};
use crate::storage::{Error, Pool};

/// The mode of a new custom volume. Only root can enter the directory above it.
const CUSTOM_MODE: u32 = 0o711;

/// A new volume or snapshot that no longer depends on its origin.
#[must_use = "a draft is deleted at the next start unless it is completed"]
pub struct Draft {
    driver: Kind,
    /// The temporary place of the files, unless the driver has created them at `path`.
    unfinished: Option<PathBuf>,
    path: PathBuf,
    is_snapshot: bool,
    /// Whether only the latest changes of the files are not on disk yet.
    is_flushed: bool,
}

impl Draft {
    /// Creates the files of a claimed snapshot or, for `None`, of the claimed volume.
    pub async fn new(
        pool: &Pool,
        claim: &Claim,
        snapshot: Option<&str>,
        origin: Origin<'_>,
        id: TemporaryId,
    ) -> Result<Self, Error> {
        Self::of(pool, claim, snapshot, origin.path(pool).as_deref(), id).await
    }

    /// Like [`Self::new`], for a snapshot with the files of a complete live copy.
    pub fn of_live_copy(
        pool: &Pool,
        claim: &Claim,
        snapshot: &str,
        live_copy: LiveCopy,
    ) -> Result<Self, Error> {
        let driver = driver::of(pool)?;
        let path = claim.prepare(pool, Some(snapshot))?;
        Ok(Self {
            driver,
            unfinished: Some(live_copy.keep()),
            path,
            is_snapshot: true,
            is_flushed: false,
        })
    }

    /// Returns the directory of the files, which can be changed until the draft is completed.
    pub fn files(&self) -> &Path {
        self.unfinished.as_ref().unwrap_or(&self.path)
    }

    /// Writes the changes of [`Self::files`] to disk, unless the completion does that anyway.
    pub async fn flush_changes(&self) -> Result<(), Error> {
        match self.unfinished {
            Some(_) => Ok(()),
            None => self.driver.flush_file_system(&self.path).await,
        }
    }

    /// Writes the present files to disk, which shortens the completion.
    pub async fn flush(&mut self) -> Result<(), Error> {
        self.driver.flush_file_system(self.files()).await.map(|()| self.is_flushed = true)
    }

    /// Deletes the files.
    pub async fn discard(self) -> Result<(), Error> {
        self.driver.delete_volume(self.files()).await
    }

    /// Writes the files to disk, moves them to their place, and returns that.
    pub async fn complete(self) -> Result<PathBuf, Error> {
        if let Some(new) = &self.unfinished
            && let Err(error) = self.move_into_place(new).await
        {
            // The disk may also fail the deletion, which the next start of the pool repeats.
            let _ = self.driver.delete_volume(new).await;
            return Err(error);
        }

        if self.is_snapshot {
            self.driver.protect_volume(&self.path, true).await?;
        }

        Ok(self.path)
    }

    async fn move_into_place(&self, new: &Path) -> Result<(), Error> {
        if !self.is_flushed {
            return flush_and_rename(&self.driver, new, &self.path).await;
        }

        self.driver.flush_file_system(new).await?;
        rename(new, &self.path).await
    }

    /// Like [`Self::new`], as a copy of any volume of the driver, or empty.
    pub(super) async fn of(
        pool: &Pool,
        claim: &Claim,
        snapshot: Option<&str>,
        source: Option<&Path>,
        id: TemporaryId,
    ) -> Result<Self, Error> {
        let driver = driver::of(pool)?;
        let path = claim.prepare(pool, snapshot)?;
        let is_snapshot = snapshot.is_some();

        if let Some(source) = source.filter(|_| driver.copies_at_once()) {
            // The copy would become a part of an existing directory.
            if path.exists() {
                return Err(Error::host("create", &path)(ErrorKind::AlreadyExists.into()));
            }

            driver.copy_volume(source, &path).await?;
            return Ok(Self { driver, unfinished: None, path, is_snapshot, is_flushed: false });
        }

        // An earlier attempt may have left a part.
        let new = unfinished(pool, &id);
        driver.delete_volume(&new).await?;

        let created = match source {
            Some(source) => driver.copy_volume(source, &new).await,
            None => create_empty(&driver, claim.volume_name(), &new).await,
        };
        if let Err(error) = created {
            return driver.delete_volume(&new).await.and(Err(error));
        }

        Ok(Self { driver, unfinished: Some(new), path, is_snapshot, is_flushed: false })
    }
}

/// Writes new data to disk, moves or copies it to its claimed place, and returns that.
pub(in crate::storage) async fn place(
    pool: &Pool,
    driver: &Kind,
    claim: &Claim,
    snapshot: Option<&str>,
    new: &Path,
) -> Result<PathBuf, Error> {
    // The copy of a subvolume would also flush the files, but without reporting errors.
    driver.flush_volume(new).await?;
    if driver.copies_at_once() {
        // The next snapshot may be created as the changes since this one.
        let copy = Draft::of(pool, claim, snapshot, Some(new), TemporaryId::new(0)).await?;
        return copy.complete().await;
    }

    let path = claim.prepare(pool, snapshot)?;
    rename(new, &path).await?;

    if snapshot.is_some() {
        driver.protect_volume(&path, true).await?;
    }
    Ok(path)
}

async fn create_empty(driver: &Kind, volume: &Volume, path: &Path) -> Result<(), Error> {
    driver.create_volume(path).await?;

    if let Volume::Custom { .. } = volume {
        let mode = Permissions::from_mode(CUSTOM_MODE);
        fs::set_permissions(path, mode).map_err(Error::host("change the mode of", path))?;
    }

    Ok(())
}
