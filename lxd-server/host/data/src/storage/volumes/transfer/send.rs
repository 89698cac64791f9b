//! The sender's side of a stream.

use std::io;
use std::path::PathBuf;

use base::id::TemporaryId;
use tokio::io::AsyncWrite;
use tokio_util::bytes::Bytes;

use super::cache::Cache;
use super::{Base, Format, PASS, copy_path};
use crate::storage::managed::{self, contents};
use crate::storage::volumes::archive::tarball;
use crate::storage::volumes::changes::btrfs;
use crate::storage::volumes::changes::efforts::Efforts;
use crate::storage::volumes::frames::Writer;
use crate::storage::volumes::moment::Moment;
use crate::storage::volumes::tree::listing::is_too_large;
use crate::storage::volumes::tree::version::{Activity, Horizon};
use crate::storage::volumes::{Volume, bridge, snapshot_path};
use crate::storage::{Error, Pool, blocking};

/// Volumes that are ready to be sent.
pub struct Outgoing {
    pub(super) moments: Vec<Moment>,
    cache: Cache,
}

/// A stream that has begun.
pub struct Sending<'a, W> {
    /// The volumes that have yet to be sent.
    moments: &'a [Moment],
    format: Format,
    sender: Sender,
    frames: Writer<W>,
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
    /// Whether the receiver has files that no manifest describes, so that only a tarball can replace them.
    needs_tarballs: bool,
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

    /// Begins a stream for a receiver that has the files of `base`.
    pub async fn begin<W: AsyncWrite + Unpin>(
        &self,
        format: Format,
        base: Base,
        to: W,
    ) -> Result<Sending<'_, W>, Error> {
        let mut cache = Cache::default();
        if !base.is_empty() {
            cache = self.cache.clone();

            // The cache keeps the versions of the volume. Drivers that copy it have already written it back.
            for moment in &self.moments {
                if !moment.is_copy && moment.activity != Activity::Snapshot {
                    moment.driver.flush_file_system(&moment.path).await?;
                }
            }
        }

        let sender = Sender { base, cache, ..Sender::default() };
        Ok(Sending { moments: &self.moments, format, sender, frames: Writer::new(to) })
    }

    /// Sends the volumes, which do not change meanwhile.
    pub async fn send(
        &self,
        format: Format,
        base: Base,
        to: impl AsyncWrite + Unpin,
    ) -> Result<(), Error> {
        self.begin(format, base, to).await?.finish().await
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

impl<W: AsyncWrite + Unpin> Sending<'_, W> {
    /// Sends the snapshots and most data of the last volume while that is in use, so that [`Self::finish`] only needs a
    /// short pause. The format is [`Format::Files`].
    pub async fn send_ahead(&mut self) -> Result<(), Error> {
        assert_eq!(self.format, Format::Files, "only sections can follow each other");
        while let [snapshot, rest @ ..] = self.moments
            && !rest.is_empty()
        {
            self.sender.send(snapshot, self.format, &mut self.frames).await?;
            self.moments = rest;
        }

        let [volume] = self.moments else { return Ok(()) };
        let mut efforts = Efforts::default();
        while efforts.suggest_another() && !self.sender.needs_tarballs {
            let activity = Activity::InUse(blocking(|| Ok(Horizon::after_tick())).await?);

            self.frames.send(Bytes::from_static(PASS)).await?;
            let effort = self.sender.compare(volume, activity, &mut self.frames).await?;
            self.frames.end().await?;
            efforts.add(effort);
        }
        Ok(())
    }

    /// Sends the rest, which does not change meanwhile.
    pub async fn finish(mut self) -> Result<(), Error> {
        // A single new volume has no changes to find.
        self.sender.needs_tarballs |= self.moments.len() == 1 && self.sender.base.is_empty();

        for moment in self.moments {
            self.sender.send(moment, self.format, &mut self.frames).await?;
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
            Format::Tar => tarball::send(moment, frames).await,
            Format::Files => self.send_files(moment, frames).await,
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
        self.position += 1;
        frames.send_value(self.position).await?;

        self.compare(moment, moment.activity, frames).await?;
        frames.end().await?;
        if self.needs_tarballs { tarball::send(moment, frames).await } else { Ok(()) }
    }

    /// Sends the frames of a section, unless the receiver needs tarballs. Returns the bytes that were read.
    async fn compare(
        &mut self,
        moment: &Moment,
        activity: Activity,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<u64, Error> {
        if self.needs_tarballs {
            return Ok(0);
        }

        match self.send_section(moment, activity, frames).await {
            // A pass lists the tree before it writes anything.
            Err(error) if is_too_large(&error) => {
                self.needs_tarballs = true;
                Ok(0)
            }
            sent => sent,
        }
    }

    async fn send_section(
        &mut self,
        moment: &Moment,
        activity: Activity,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<u64, Error> {
        let mut manifest = self.base.manifest.take().unwrap_or_default();
        let cache = self.cache.clone();
        let mut reading = moment.open().await?;
        reading.activity = activity;
        if self.base.lacks_subvolumes {
            reading.ignore_subvolumes();
        }

        let sent = bridge::produce_frames(frames, move |to| {
            manifest.learn_from(&cache.load(), &mut reading.ranges);

            // A pause does not stop `lxc file push`, and only a volume in use has a further section.
            let outcome = reading.send(&mut manifest, to)?;
            if let Some(path) = outcome.disturbed.filter(|_| !activity.is_in_use()) {
                let reason = io::Error::other("the file was changed while it was read");
                return Err(reading.tree().failed("send", &path, reason));
            }

            // The manifest now describes the files of both sides.
            if activity != Activity::Snapshot {
                cache.save(&manifest);
            }
            Ok((manifest, outcome.effort))
        });

        let (manifest, effort) = sent.await?;
        self.base.manifest = Some(manifest);
        Ok(effort)
    }
}
