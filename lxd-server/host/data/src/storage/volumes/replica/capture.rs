//! The sender's side of a store: a volume or snapshot becomes a point, which is sent in sections.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufWriter, Seek};
use std::mem;
use std::path::PathBuf;

use base::id::PointId;
use tokio::io::AsyncWrite;

use super::{Format, SectionHeader, Store, exists, native, zfs};
use crate::storage::managed::contents;
use crate::storage::volumes::changes::efforts::Efforts;
use crate::storage::volumes::changes::manifest::Manifest;
use crate::storage::volumes::changes::outline::Outline;
use crate::storage::volumes::changes::{btrfs, pass, quiet};
use crate::storage::volumes::moment::{Moment, Reading};
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::tree::version::{Activity, Horizon, is_in_memory};
use crate::storage::volumes::{ChangedRanges, Volume, bridge, flush, nested, snapshot_path};
use crate::storage::{Error, blocking, driver};

/// The data of a point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A volume, which may be in use.
    Volume(Volume),
    /// A snapshot of a volume. Its point never becomes a base.
    Snapshot(Volume, String),
}

/// A point while it is sent. If it is dropped, [`Store::prune`] deletes its data.
///
/// The steps are [`Self::next_live`] and [`Self::send`] while the first returns a part, then [`Self::prepare`],
/// [`Self::fix`], [`Self::send`] and [`Self::finish`]. After an error, all further steps fail.
/// [`Self::skip_quiet`] shortens the pause during `fix`, and adds the step [`Self::confirm`].
pub struct Capture {
    /// The description of the next section.
    pub part: SectionHeader,
    store: Store,
    /// The directory of the source.
    path: PathBuf,
    is_snapshot: bool,
    has_nested: bool,
    manifest: Manifest,
    efforts: Efforts,
    /// The time up to which all changes of the source were written back.
    written: Horizon,
    /// The ranges that were reported for the next section.
    ranges: ChangedRanges,
    /// The directories that the last section leaves out, until they are confirmed to be unchanged.
    skipped: HashSet<PathBuf>,
    /// The files of the last section, unless they stay in the store as a base.
    temporary: Option<Moment>,
    state: State,
}

enum State {
    /// The moment of the point is still open.
    Open,
    /// The last section is a stream of this btrfs snapshot.
    Snapshot(PathBuf),
    /// The last section is a stream of the point's volume in ZFS.
    Captured,
    /// The last section is read from a tree that does not change.
    Still(Reading),
    /// The last section is in a file.
    Spooled(File),
    Sent,
    Failed,
}

impl Store {
    /// Returns whether the store can send the changes since a point.
    pub fn can_send_from(&self, base: PointId) -> bool {
        exists(&self.manifest(base))
            || self.is_btrfs() && native::is_base(&self.tree(base))
            || self.has_zfs_point(base)
    }

    /// Returns whether a volume certainly has the contents of a point that was sent.
    ///
    /// The check pauses nothing, and only reads the contents of files that are in memory.
    pub async fn is_unchanged(&self, volume: &Volume, base: PointId) -> Result<bool, Error> {
        let store = self.clone();
        let path = volume.path(&self.pool.path());
        blocking(move || {
            if store.is_btrfs() && native::is_base(&store.tree(base)) {
                return native::is_unchanged(&path, &store.tree(base));
            }
            if store.has_zfs_point(base) {
                return zfs::is_unchanged(&store, &path, base);
            }

            let file = store.manifest(base);
            let origin = contents(&path);
            let open = || Tree::open(&path, store.is_btrfs());
            if !is_in_memory(&path) {
                let outline = Outline::load(&file);
                return outline.map_or(Ok(false), |outline| outline.describes(&origin, &open()?));
            }

            let Some(mut manifest) = Manifest::load(&file) else { return Ok(false) };
            let tree = open()?;
            manifest.set_origin(&origin, &tree);
            pass::is_empty(&tree, manifest)
        })
        .await
    }

    /// Begins a point for a receiver with this [`Self::best_format`]. A base that the store lacks in the chosen
    /// format is not used.
    pub async fn begin(
        &self,
        source: Source,
        point: PointId,
        base: Option<PointId>,
        accepted: Format,
    ) -> Result<Capture, Error> {
        let (path, is_snapshot) = match &source {
            Source::Volume(volume) => (volume.path(&self.pool.path()), false),
            Source::Snapshot(volume, name) => (snapshot_path(&self.pool, volume, name), true),
        };
        self.create_folder()?;

        let driver = driver::of(&self.pool)?;
        let has_nested = !nested::list(&driver, &path).await?.is_empty();
        let is_sendable = accepted == Format::Btrfs
            && self.is_btrfs()
            && !has_nested
            && !nested::has_flags(&driver, &path).await?;
        let (format, base, manifest) = match accepted {
            Format::Btrfs if is_sendable => {
                (accepted, base.filter(|base| native::is_base(&self.tree(*base))), None)
            }
            Format::Zfs if self.is_zfs() && !is_snapshot => {
                match base.filter(|base| self.has_zfs_point(*base)) {
                    Some(at) if zfs::descends(self, &path, at).await? => (accepted, base, None),
                    _ => (accepted, None, None),
                }
            }
            _ => {
                let manifest = self.describe(base, point).await?;
                (Format::Files, base.filter(|_| manifest.is_some()), manifest)
            }
        };

        Ok(Capture {
            part: SectionHeader { point, base, format, number: 0, replaces_base: !is_snapshot },
            store: self.clone(),
            manifest: manifest.unwrap_or_default(),
            path,
            is_snapshot,
            has_nested,
            efforts: Efforts::default(),
            written: Horizon::NONE,
            ranges: ChangedRanges::default(),
            skipped: HashSet::new(),
            temporary: None,
            state: State::Open,
        })
    }

    /// Returns the manifest of the base of `point`, if there is one.
    async fn describe(
        &self,
        base: Option<PointId>,
        point: PointId,
    ) -> Result<Option<Manifest>, Error> {
        let Some(base) = base else { return Ok(None) };
        if self.has_zfs_point(base) {
            return Box::pin(zfs::manifest(self, base, point)).await.map(Some);
        }
        let file = self.manifest(base);
        blocking(move || Ok(Manifest::load(&file))).await
    }

    fn has_zfs_point(&self, point: PointId) -> bool {
        self.is_zfs() && exists(&self.tree(point))
    }
}

impl Capture {
    /// Makes the receiver keep the base, as it does for snapshots. Must precede the first section.
    pub fn keep_base(&mut self) {
        self.part.replaces_base = false;
    }

    /// Reports how the volume has changed since the previous section, or since the base. For a volume that
    /// [is live](Self::is_live), that must precede [`Self::fix`].
    pub fn report(&mut self, ranges: ChangedRanges) {
        match &mut self.state {
            State::Still(reading) => reading.ranges = ranges,
            _ => self.ranges = ranges,
        }
    }

    /// Returns whether [`Self::fix`] only gets the files of one moment if the users of the volume are paused.
    pub fn needs_pause(&self) -> bool {
        !self.is_snapshot && (self.store.is_dir() || self.has_nested)
    }

    /// Announces a section with the files of the volume in use, if that is likely to shorten the pause.
    pub fn next_live(&mut self) -> Option<SectionHeader> {
        let is_possible = matches!(self.state, State::Open) && self.is_live();
        (is_possible && self.efforts.suggest_another()).then_some(self.part)
    }

    /// Makes [`Self::fix`] leave out the directories in which the live passes have found no change.
    pub async fn skip_quiet(&mut self) -> Result<(), Error> {
        assert!(self.is_live(), "only a volume that is read in place can be checked later");
        self.skipped = self.with_manifest(|manifest| Ok(quiet::find(manifest))).await?;
        Ok(())
    }

    /// Returns whether the section of [`Self::fix`] completes the point, because no skipped directory has changed.
    /// Otherwise, the caller sends it all the same, and continues with [`Self::reopen`].
    pub async fn confirm(&mut self) -> Result<bool, Error> {
        if self.skipped.is_empty() {
            return Ok(true);
        }

        // The volume may have been renamed or deleted since the pause.
        let moment = self.temporary.as_ref().ok_or(Error::Interrupted)?;
        let Ok(reading) = moment.open().await else { return Ok(false) };

        let skipped = self.skipped.clone();
        let is_unchanged = self
            .with_manifest(move |manifest| quiet::are_unchanged(&skipped, manifest, reading.tree()))
            .await?;

        if is_unchanged {
            self.skipped.clear();
        }
        Ok(is_unchanged)
    }

    /// Allows further passes after the last section of a live volume. The next [`Self::fix`] reads all directories.
    pub fn reopen(&mut self) {
        if matches!(self.state, State::Sent) && self.is_live() {
            self.state = State::Open;
            self.efforts = Efforts::default();
            self.skipped.clear();
        }
    }

    /// Writes the volume to disk just before the pause, if the driver copies it.
    pub async fn prepare(&mut self) -> Result<(), Error> {
        if self.is_snapshot || self.store.is_dir() {
            return Ok(());
        }

        let path = self.path.clone();
        let format = self.part.format;
        let written = blocking(move || {
            let time = if format == Format::Files { Horizon::after_tick() } else { Horizon::NONE };
            flush::file_system(&path).map(|()| time)
        });
        self.written = written.await?;
        Ok(())
    }

    /// Captures the present state of the source, and announces the last section. The source may change again afterwards.
    pub async fn fix(&mut self) -> Result<SectionHeader, Error> {
        let State::Open = mem::replace(&mut self.state, State::Failed) else {
            return Err(Error::Interrupted);
        };

        let point = self.part.point;
        let activity =
            if self.is_snapshot { Activity::Snapshot } else { Activity::Still(self.written) };
        self.state = match self.part.format {
            Format::Zfs => {
                zfs::capture(&self.store, &self.path, point).await?;
                State::Captured
            }
            // The copy of a volume stays in the store, as the base of the next point.
            Format::Btrfs if !self.is_snapshot => {
                let moment = self.capture(self.store.tree(point), activity).await?;
                btrfs::require_sendable(&moment.path).await?;
                State::Snapshot(moment.path.clone())
            }
            Format::Btrfs => {
                let moment = self.capture(self.store.temporary(point), activity).await?;
                State::Snapshot(self.temporary.insert(moment).path.clone())
            }
            Format::Files => {
                let moment = self.capture(self.store.temporary(point), activity).await?;
                let reading = self.temporary.insert(moment).open().await?;
                match self.is_live() {
                    true => State::Spooled(self.spool(reading).await?),
                    false => State::Still(reading),
                }
            }
        };

        Ok(self.part)
    }

    /// Sends the section that was announced last, and closes the stream.
    pub async fn send(
        &mut self,
        to: impl AsyncWrite + Send + Unpin + 'static,
    ) -> Result<(), Error> {
        let mut next = State::Sent;
        match mem::replace(&mut self.state, State::Failed) {
            State::Open if self.is_live() => {
                let activity = Activity::InUse(blocking(|| Ok(Horizon::after_tick())).await?);
                let moment = self.capture(self.store.temporary(self.part.point), activity).await?;
                let effort = self.send_pass(moment.open().await?, to).await?;
                self.efforts.add(effort);
                next = State::Open;
            }
            State::Still(reading) => {
                self.send_pass(reading, to).await?;
            }
            State::Snapshot(snapshot) => {
                let base = self.part.base.map(|base| self.store.tree(base));
                Box::pin(native::send(&snapshot, base.as_deref(), to)).await?;
            }
            State::Captured => Box::pin(zfs::send(&self.store, self.part, to)).await?,
            State::Spooled(mut file) => {
                let failed = Error::host("read the changes of", &self.path);
                bridge::produce(to, move |to| io::copy(&mut file, to).map_err(failed)).await?;
            }
            State::Open | State::Sent | State::Failed => return Err(Error::Interrupted),
        }

        self.state = next;
        self.part.number += 1;
        Ok(())
    }

    /// Deletes temporary data. In [`Format::Files`], it also saves the manifest that makes a volume's point a base.
    pub async fn finish(self) -> Result<(), Error> {
        let Self { part, store, manifest, state: State::Sent, .. } = self else {
            return Err(Error::Interrupted);
        };
        if !self.skipped.is_empty() {
            return Err(Error::Interrupted);
        }

        if let Some(temporary) = &self.temporary {
            temporary.delete().await?;
        }

        if self.is_snapshot || part.format != Format::Files {
            return Ok(());
        }
        blocking(move || manifest.save(&store.manifest(part.point), &store.temporary(part.point)))
            .await
    }

    /// Returns whether the files are read from a volume that may be in use.
    pub fn is_live(&self) -> bool {
        self.store.is_dir() && !self.is_snapshot
    }

    async fn capture(&mut self, copy: PathBuf, activity: Activity) -> Result<Moment, Error> {
        let mut moment = Moment::capture(&self.store.pool, &self.path, copy, activity).await?;
        moment.ranges = mem::take(&mut self.ranges);
        Ok(moment)
    }

    /// Writes the last section to a file without a name, so that the pause does not depend on the network.
    async fn spool(&mut self, mut reading: Reading) -> Result<File, Error> {
        let folder = self.store.folder.clone();
        reading.skip(self.skipped.clone());

        self.with_manifest(move |manifest| {
            let failed = |error| Error::host("write to", &folder)(error);
            let mut spool = BufWriter::new(tempfile::tempfile_in(&folder).map_err(failed)?);
            reading.send(manifest, &mut spool)?;

            // Rewinding also empties the buffer.
            spool.rewind().map_err(failed)?;
            Ok(spool.into_parts().0)
        })
        .await
    }

    /// Lends the manifest to blocking work. The capture fails if the manifest does not return.
    async fn with_manifest<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Manifest) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let state = mem::replace(&mut self.state, State::Failed);
        let mut manifest = mem::take(&mut self.manifest);
        let (result, manifest) = blocking(move || Ok((work(&mut manifest)?, manifest))).await?;

        self.manifest = manifest;
        self.state = state;
        Ok(result)
    }

    /// Sends a section with the changed files, and returns the bytes that were read.
    async fn send_pass(
        &mut self,
        reading: Reading,
        to: impl AsyncWrite + Unpin,
    ) -> Result<u64, Error> {
        let mut manifest = mem::take(&mut self.manifest);
        let sent =
            bridge::produce(to, move |to| Ok((reading.send(&mut manifest, to)?.effort, manifest)));

        let (effort, manifest) = sent.await?;
        self.manifest = manifest;
        Ok(effort)
    }
}
