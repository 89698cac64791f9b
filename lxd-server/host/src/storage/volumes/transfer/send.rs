//! Volumes as streams, for other hosts and pools. Nothing is stored on the way.
//!
//! A stream contains volumes one after the other, in [`super::frames`].

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use base::id::TemporaryId;
use futures::StreamExt;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use shared_api::config::pool::capabilities;
use tokio::io::AsyncWrite;
use tokio::process::ChildStdout;

use super::cache::Cache;
use crate::programs::{self, Failed, Program, Status};
use crate::storage::driver::{self, Kind};
use crate::storage::managed::{self, contents};
use crate::storage::volumes::frames::Writer;
use crate::storage::volumes::legacy::checksums::Caching;
use crate::storage::volumes::legacy::patch;
use crate::storage::volumes::legacy::unchanged::{Listing, Stamp};
use crate::storage::volumes::{
    Checksums, Volume, btrfs, nested, snapshot_path, unfinished, write_back,
};
use crate::storage::{self, Error, Pool, blocking};
use crate::tar;
use base::clock;

/// Unchanged files that are listed in a frame.
const FRAME_FILES: usize = 256;

/// The format of the volumes in a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Format {
    /// Tarballs, for all pools.
    Tar,
    /// The changes since the volume before, for all pools: the files to keep, patches for them, and a tarball with the others.
    Patches,
    /// Btrfs subvolumes that contain no others.
    Subvolumes,
    /// Btrfs subvolumes, of which all but the first contain only the changes since the one before.
    Changes,
    /// The names of images in the same Ceph pool, which the receiver clones. The sender keeps them until the receiver has
    /// closed the stream.
    Clones,
}

/// Volumes that are ready to be sent.
pub struct Outgoing {
    driver: Kind,
    paths: Vec<PathBuf>,
    /// The use of the cache for each of the paths in a refresh.
    caching: Vec<Caching>,
    is_copy: bool,
}

/// A round in the transfer of a volume that is in use.
///
/// Each round has its own stream with the changes since the previous one. For tarballs, that stream starts with frames that
/// list the unchanged files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Round {
    /// The files may change while they are sent. The next round has those that change after this time.
    InUse(Timestamp),
    /// The files do not change.
    Last,
}

/// The sender's record of a transfer in rounds.
#[derive(Default)]
pub struct Sent {
    previous: Option<Outgoing>,
    current: Option<Outgoing>,
    /// The files at the start of the latest round.
    listing: Listing,
}

/// The data that the receiver already has.
#[derive(Default)]
struct Base<'a> {
    volume: Option<&'a PathBuf>,
    files: Vec<(String, Stamp)>,
    checksums: Checksums,
}

impl Format {
    /// Returns whether the format lacks the subvolumes in a volume, so that such a volume needs tarballs.
    pub fn lacks_nested(self) -> bool {
        matches!(self, Self::Subvolumes | Self::Changes)
    }

    /// Returns the best format for data from a pool with this driver.
    pub fn between(source: &str, target: &Pool) -> Self {
        if !capabilities(source).has_subvolumes || !target.capabilities().has_subvolumes {
            return Self::Tar;
        }
        // The tools only find the volume before in a whole file system.
        if storage::btrfs::is_file_system(target) { Self::Changes } else { Self::Subvolumes }
    }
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
    let driver = driver::of(pool)?;
    let is_copy = driver.copies_consistently();
    let cache = Cache::of(pool, volume);
    let written = clock::now();
    let caching = parts.iter().map(|part| match part {
        Some(_) => Caching::Read(cache.clone()),
        None => Caching::Update { cache: cache.clone(), written },
    });
    let mut outgoing = Outgoing { driver, paths: Vec::new(), caching: caching.collect(), is_copy };
    for (number, part) in parts.iter().enumerate() {
        let path = match part {
            Some(snapshot) => snapshot_path(pool, volume, snapshot),
            None => volume.path(&pool.path()),
        };
        if !is_copy {
            outgoing.paths.push(path);
            continue;
        }
        let copy = unfinished(pool, &format_args!("{id}-{number}"));
        outgoing.paths.push(copy.clone());
        let copied = async {
            if let Kind::Btrfs = outgoing.driver {
                btrfs::copy(&path, &copy).await?;
                return btrfs::protect(&copy, true).await;
            }
            outgoing.driver.copy_volume(&path, &copy).await
        };
        if let Err(error) = copied.await {
            outgoing.delete().await?;
            return Err(error);
        }
    }
    Ok(outgoing)
}

impl Outgoing {
    /// Returns whether the volumes may change while they are sent.
    pub fn is_copy(&self) -> bool {
        self.is_copy
    }

    /// Sends the volumes. `checksums` describes the volume to which the receiver applies [`Format::Patches`].
    pub async fn send(
        &self,
        format: Format,
        checksums: Checksums,
        to: impl AsyncWrite + Unpin,
    ) -> Result<(), Error> {
        let base = Base { checksums, ..Base::default() };
        self.send_since(base, Round::Last, format, Writer::new(to)).await
    }

    async fn send_since(
        &self,
        mut base: Base<'_>,
        round: Round,
        format: Format,
        mut frames: Writer<impl AsyncWrite + Unpin>,
    ) -> Result<(), Error> {
        let may_change = format == Format::Tar && round != Round::Last;
        let mut before = base.volume;
        let is_refresh = !base.checksums.is_empty();
        for (path, caching) in self.paths.iter().zip(&self.caching) {
            if format == Format::Patches {
                let caching = if is_refresh { caching.clone() } else { Caching::Off };
                // Other drivers have written the files to disk for their copy.
                if !self.is_copy && matches!(caching, Caching::Update { .. }) {
                    self.driver.flush_file_system(path).await?;
                }
                base.send_patches(path, caching, &mut frames).await?;
            }
            let program = match format {
                Format::Clones => {
                    frames.send_value(managed::volume(path)?.0).await?;
                    continue;
                }
                Format::Tar | Format::Patches => {
                    nested::send(&self.driver, path, &mut frames).await?;
                    tar::send(path, base.files.iter().map(|file| file.0.as_str()))
                }
                Format::Subvolumes | Format::Changes => {
                    if let Some(found) = nested::list(&self.driver, path).await?.pop() {
                        return Err(Error::NestedSubvolume(found.path));
                    }
                    let send = Program::worker("btrfs").args(["send", "--quiet"]);
                    let before = before.filter(|_| format == Format::Changes);
                    let send = before.into_iter().fold(send, |send, path| send.arg("-p").arg(path));
                    send.arg(path)
                }
            };
            match program.drain(|output| send_data(output, &mut frames)).await {
                Err(failed) if may_change && failed.code() == Some(tar::FILES_CHANGED) => {}
                Err(Failed { status: Status::Io(_), .. }) => return Err(Error::Interrupted),
                sent => sent?,
            }
            frames.end().await?;
            before = Some(path);
        }
        Ok(())
    }

    /// Returns the directories of the volumes, in the order in which they were named.
    pub fn directories(&self) -> Vec<PathBuf> {
        self.paths.iter().map(|path| contents(path)).collect()
    }

    /// Deletes temporary copies.
    pub async fn delete(&self) -> Result<(), Error> {
        for path in self.paths.iter().filter(|_| self.is_copy) {
            self.driver.delete_volume(path).await?;
        }
        Ok(())
    }
}

impl Round {
    /// Begins a round for a volume that is in use. The caller prepares the volume afterwards.
    pub async fn begin(pool: &Pool, volume: &Volume) -> Result<Self, Error> {
        let time = clock::now();
        // Writes to a mapped file only change its ctime if the page was on disk.
        write_back(pool, volume).await.map(|()| Self::InUse(time))
    }
}

impl Sent {
    /// Adds the volumes for the next round. After the first round, this is only the volume itself.
    pub async fn push(&mut self, next: Outgoing) -> Result<(), Error> {
        let outdated = std::mem::replace(&mut self.previous, self.current.replace(next));
        let Some(outdated) = outdated else { return Ok(()) };
        outdated.delete().await
    }

    /// Sends the volumes that were added last, without the data that the receiver has.
    pub async fn send(
        &mut self,
        round: Round,
        format: Format,
        to: impl AsyncWrite + Unpin,
    ) -> Result<(), Error> {
        let Some(current) = &self.current else { return Ok(()) };
        let mut frames = Writer::new(to);
        let volume = self.previous.as_ref().and_then(|previous| previous.paths.last());
        let mut base = Base { volume, ..Base::default() };
        if let (Format::Tar, Some(path)) = (format, current.paths.last().cloned()) {
            let time = if let Round::InUse(time) = round { time } else { Timestamp::MAX };
            let earlier = std::mem::take(&mut self.listing);
            let compared = blocking(move || {
                let listing = Listing::read(&path, time);
                Ok((earlier.unchanged_in(&listing), listing))
            });
            (base.files, self.listing) = compared.await?;
        }
        if format == Format::Tar && volume.is_some() {
            base.send_listing(&mut frames).await?;
        }
        current.send_since(base, round, format, frames).await
    }

    /// Deletes temporary copies.
    pub async fn delete(self) -> Result<(), Error> {
        for outgoing in [self.previous, self.current].into_iter().flatten() {
            outgoing.delete().await?;
        }
        Ok(())
    }
}

impl Base<'_> {
    /// Sends the files that the receiver keeps for the volume at `path`, and their changes.
    async fn send_patches(
        &mut self,
        path: &Path,
        caching: Caching,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<(), Error> {
        let patches;
        (self.files, patches) = self.checksums.advance(path, caching).await?;
        self.send_listing(frames).await?;
        patch::send(path, &patches, frames).await
    }

    async fn send_listing(
        &self,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<(), Error> {
        for files in self.files.chunks(FRAME_FILES) {
            frames.send_value(files).await?;
        }
        frames.end().await
    }
}

pub(crate) async fn send_data(
    output: ChildStdout,
    frames: &mut Writer<impl AsyncWrite + Unpin>,
) -> io::Result<()> {
    let mut data = programs::chunks(output)?;
    while let Some(chunk) = data.next().await {
        // A broken pipe would be attributed to the program.
        frames.send(chunk?).await.map_err(|_| ErrorKind::ConnectionAborted)?;
    }
    Ok(())
}
