//! The sender's side of a stream.

use std::io;
use std::path::PathBuf;

use base::id::TemporaryId;
use tokio::io::AsyncWrite;

use super::cache::Cache;
use super::{Base, Format, copy_path};
use crate::storage::managed::{self, contents};
use crate::storage::volumes::archive::tarball;
use crate::storage::volumes::changes::btrfs;
use crate::storage::volumes::frames::Writer;
use crate::storage::volumes::moment::Moment;
use crate::storage::volumes::tree::listing::is_too_large;
use crate::storage::volumes::tree::version::{Activity, Horizon};
use crate::storage::volumes::{Volume, bridge, snapshot_path};
use crate::storage::{Error, Pool};

/// Volumes that are ready to be sent.
pub struct Outgoing {
    pub(super) moments: Vec<Moment>,
    cache: Cache,
}

/// The sender's record of the data that the receiver has, from one volume of a transfer to the next.
#[derive(Default)]
pub(super) struct Sender {
    base: Base,
    /// The cache of the sent volume. Only refreshes use it, because only they are repeated.
    cache: Cache,
    /// The volume that was sent last.
    previous: Option<PathBuf>,
    /// The volumes that were begun in [`Format::Files`].
    position: u32,
}

/// Prepares a volume and its snapshots for sending. `parts` contains the names of snapshots, and `None` for the volume.
///
/// Temporary copies are named after `id`. The caller deletes them with [`Outgoing::delete`].
pub async fn prepare(
    pool: &Pool,
    volume: &Volume,
    parts: &[Option<String>],
    id: TemporaryId,
) -> Result<Outgoing, Error> {
    let mut outgoing = Outgoing { moments: Vec::new(), cache: Cache::of(pool, volume) };

    for (number, part) in parts.iter().enumerate() {
        let (path, activity) = match part {
            Some(snapshot) => (snapshot_path(pool, volume, snapshot), Activity::Snapshot),
            None => (volume.path(&pool.path()), Activity::Still(Horizon::now())),
        };

        match Moment::capture(pool, &path, copy_path(pool, id, number), activity).await {
            Ok(moment) => outgoing.moments.push(moment),
            Err(error) => return outgoing.delete().await.and(Err(error)),
        }
    }

    Ok(outgoing)
}

impl Outgoing {
    /// Returns whether the original volume may change while these are sent.
    pub fn is_copy(&self) -> bool {
        self.moments.iter().all(|moment| moment.is_copy)
    }

    /// Sends the volumes to a receiver that has the files of `base`.
    pub async fn send(
        &self,
        format: Format,
        base: Base,
        to: impl AsyncWrite + Unpin,
    ) -> Result<(), Error> {
        let is_refresh = !base.is_empty();
        let cache = if is_refresh { self.cache.clone() } else { Cache::default() };
        let mut sender = Sender { base, cache, ..Sender::default() };
        let mut frames = Writer::new(to);

        for moment in &self.moments {
            // The cache keeps the versions of the volume. Drivers that copy it have already written it back.
            if is_refresh && !moment.is_copy && moment.activity != Activity::Snapshot {
                moment.driver.flush_file_system(&moment.path).await?;
            }
            sender.send(moment, format, &mut frames).await?;
        }

        Ok(())
    }

    /// Returns the directories of the volumes, in the order in which they were named.
    pub fn directories(&self) -> Vec<PathBuf> {
        self.moments.iter().map(|moment| contents(&moment.path)).collect()
    }

    /// Deletes temporary copies.
    pub async fn delete(&self) -> Result<(), Error> {
        for moment in &self.moments {
            moment.delete().await?;
        }
        Ok(())
    }
}

impl Sender {
    /// Sends the next volume. With [`Format::Changes`], the previous one must still exist.
    pub(super) async fn send(
        &mut self,
        moment: &Moment,
        format: Format,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<(), Error> {
        let path = &moment.path;
        let previous = self.previous.replace(path.clone());

        match format {
            Format::Tar => tarball::send(moment, &[], frames).await,
            Format::Files => self.send_files(moment, frames).await,
            Format::Patches => self.base.checksums.send(moment, &self.cache, frames).await,
            Format::Subvolumes => btrfs::send(path, None, frames).await,
            Format::Changes => btrfs::send(path, previous.as_deref(), frames).await,
            Format::Clones => frames.send_value(managed::volume(path)?.0).await,
        }
    }

    async fn send_files(
        &mut self,
        moment: &Moment,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<(), Error> {
        // After a tarball, no manifest describes the receiver's files, so all further volumes are tarballs as well.
        let can_compare = self.position == 0 || self.base.manifest.is_some();
        self.position += 1;
        frames.send_value(self.position).await?;

        if can_compare {
            match self.send_section(moment, frames).await {
                Ok(()) => return frames.end().await,
                // A pass lists the tree before it writes anything.
                Err(error) if is_too_large(&error) => {}
                Err(error) => return Err(error),
            }
        }

        frames.end().await?;
        tarball::send(moment, &[], frames).await
    }

    async fn send_section(
        &mut self,
        moment: &Moment,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<(), Error> {
        let mut manifest = self.base.manifest.take().unwrap_or_default();
        let cache = self.cache.clone();
        let mut reading = moment.open().await?;
        if self.base.lacks_subvolumes {
            reading.ignore_subvolumes();
        }

        let sent = bridge::produce_frames(frames, move |to| {
            let mut cached = cache.load();
            manifest.learn_from(&cached.manifest, &mut reading.ranges);
            cached.manifest = manifest;

            // A pause does not stop `lxc file push`, and only a volume in use has a further round.
            let outcome = reading.send(&mut cached.manifest, to)?;
            if let Some(path) = outcome.disturbed.filter(|_| !reading.activity.is_in_use()) {
                let reason = io::Error::other("the file was changed while it was read");
                return Err(reading.tree().failed("send", &path, reason));
            }

            // The manifest now describes the files of both sides.
            if reading.activity != Activity::Snapshot {
                cache.save(&cached);
            }
            Ok(cached.manifest)
        });

        self.base.manifest = Some(sent.await?);
        Ok(())
    }
}
