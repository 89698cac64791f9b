//! The sender's side of a store: a volume or snapshot becomes a point, which is sent in sections.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufWriter, Seek, Write};
use std::mem;
use std::path::PathBuf;

use base::id::PointId;
use tokio::io::AsyncWrite;

use super::cache::Cache;
use super::{Format, SectionHeader, Source, Store, native, zfs};
use crate::storage::volumes::archive::tarball;
use crate::storage::volumes::changes::efforts::Efforts;
use crate::storage::volumes::changes::manifest::Manifest;
use crate::storage::volumes::changes::quiet;
use crate::storage::volumes::frames::Writer;
use crate::storage::volumes::moment::{Moment, Reading};
use crate::storage::volumes::tree::listing::is_too_large;
use crate::storage::volumes::tree::version::{Activity, Horizon};
use crate::storage::volumes::{ChangedRanges, bridge, flush, nested, require_room};
use crate::storage::{Error, Pool, blocking, driver, managed};

/// A point while it is sent. If it is dropped, [`Store::prune`] deletes its data.
///
/// The steps are [`Self::send`] while it [`Self::wants_live_pass`], then [`Self::prepare`], [`Self::fix`], and
/// [`Self::send`] while it [`Self::is_fixed`]. After an error, all further steps fail.
/// [`Self::skip_quiet`] shortens the pause during `fix`, and adds the step [`Self::confirm`].
pub struct Capture {
    /// The description of the next section.
    pub header: SectionHeader,
    store: Store,
    source: Source,
    /// The directory of the source.
    pub(super) path: PathBuf,
    has_nested: bool,
    manifest: Manifest,
    pub(super) refresh: Option<Refresh>,
    efforts: Efforts,
    /// The time up to which all changes of the source were written back.
    written: Horizon,
    /// The ranges that were reported for the next section.
    ranges: ChangedRanges,
    /// The directories that the last section leaves out, until they are confirmed to be unchanged.
    skipped: HashSet<PathBuf>,
    /// The files of the last section, unless they stay in the store.
    temporary: Option<Moment>,
    state: State,
}

/// The terms for a receiver that has described its files.
#[derive(Clone)]
pub(super) struct Refresh {
    /// The cache of the sent volume. Only refreshes use it, because only they are repeated without a stored base.
    pub(super) cache: Cache,
    /// Whether the receiver has directories in the place of nested subvolumes.
    pub(super) lacks_subvolumes: bool,
}

enum State {
    /// The moment of the point is still open.
    Open,
    /// The last section comes from this copy of the driver.
    Copied(PathBuf),
    /// The last section is read from the temporary files.
    Still,
    /// The last section is in a file.
    Spooled(File),
    Sent,
    Failed,
}

/// The comparison of a tree with the files of the receiver.
struct Pass {
    reading: Reading,
    /// The checksums that the volume had in its last refresh.
    earlier: Option<Cache>,
    /// Whether no later section can correct a file that is written meanwhile. A pause does not stop `lxc file push`.
    is_final: bool,
}

impl Capture {
    /// Begins a point without a base, in the format `accepted` if the pool can send the source in it.
    pub(super) async fn new(
        store: &Store,
        source: Source,
        point: PointId,
        accepted: Format,
    ) -> Result<Self, Error> {
        let driver = driver::of(&store.pool)?;
        let path = source.path(&store.pool);
        let has_nested = !nested::list(&driver, &path).await?.is_empty();

        let is_possible = match accepted {
            Format::Btrfs => {
                store.is_btrfs() && !has_nested && !nested::has_flags(&driver, &path).await?
            }
            Format::Zfs => store.is_zfs() && !source.is_snapshot(),
            Format::Files | Format::Tar | Format::Clones => true,
        };
        let format = if is_possible { accepted } else { Format::Files };
        let replaces_base = !source.is_snapshot();

        Ok(Self {
            header: SectionHeader { point, base: None, format, number: 0, replaces_base },
            store: store.clone(),
            source,
            path,
            has_nested,
            manifest: Manifest::default(),
            refresh: None,
            efforts: Efforts::default(),
            written: Horizon::NONE,
            ranges: ChangedRanges::default(),
            skipped: HashSet::new(),
            temporary: None,
            state: State::Open,
        })
    }

    /// Only sends the differences from a base that has these files.
    pub(super) fn compare_with(&mut self, base: PointId, manifest: Manifest) {
        self.header.base = Some(base);
        self.manifest = manifest;
    }

    pub fn pool(&self) -> &Pool {
        &self.store.pool
    }

    pub fn source(&self) -> &Source {
        &self.source
    }

    /// Makes the receiver keep the base, as it does for snapshots. Must precede the first section.
    pub fn keep_base(&mut self) {
        self.header.replaces_base = false;
    }

    /// Reports how the volume has changed since the previous section, or since the base. For a volume that
    /// [is live](Self::is_live), that must precede [`Self::fix`].
    pub fn report(&mut self, ranges: ChangedRanges) {
        self.ranges = ranges;
    }

    /// Returns whether the files of one moment are read from a volume that may be in use.
    pub fn is_live(&self) -> bool {
        self.store.is_dir() && matches!(self.source, Source::Volume(_))
    }

    /// Returns whether the users of the volume must be paused during [`Self::fix`]. In a transfer, that lets their
    /// writes in progress finish.
    pub fn needs_pause(&self) -> bool {
        self.source.is_in_use()
            && (self.store.is_dir() || self.has_nested || self.store.is_transfer)
    }

    /// Returns whether a section with the files of the volume in use is likely to shorten the pause.
    pub fn wants_live_pass(&self) -> bool {
        matches!(self.state, State::Open)
            && self.is_live()
            && self.header.format == Format::Files
            && self.efforts.suggest_another()
    }

    /// Returns whether the section of [`Self::fix`] has yet to be sent.
    pub fn is_fixed(&self) -> bool {
        matches!(self.state, State::Copied(_) | State::Still | State::Spooled(_))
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
        let Ok(reading) = self.moment()?.open().await else { return Ok(false) };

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

    /// Writes the volume to disk just before the pause, which shortens that and makes the versions of its files reliable.
    pub async fn prepare(&mut self) -> Result<(), Error> {
        let is_useful = match self.source {
            Source::Volume(_) | Source::Ahead(_) => !self.is_live(),
            Source::Stopped(_) => self.refresh.is_some(),
            Source::Snapshot(..) => false,
        };
        if !is_useful {
            return Ok(());
        }

        let path = self.path.clone();
        let format = self.header.format;
        let written = blocking(move || {
            let time = if format == Format::Files { Horizon::after_tick() } else { Horizon::NONE };
            flush::file_system(&path).map(|()| time)
        });
        self.written = written.await?;
        Ok(())
    }

    /// Captures the present state of the source for the last section. A volume in use may change again afterwards.
    pub async fn fix(&mut self) -> Result<(), Error> {
        let State::Open = mem::replace(&mut self.state, State::Failed) else {
            return Err(Error::Interrupted);
        };

        let SectionHeader { point, format, .. } = self.header;
        let activity = match self.source {
            Source::Snapshot(..) => Activity::Snapshot,
            Source::Ahead(_) if self.store.is_dir() => Activity::InUse(self.written),
            _ => Activity::Still(self.written),
        };

        self.state = match format {
            Format::Zfs => {
                zfs::capture(&self.store, &self.path, point).await?;
                State::Copied(self.store.tree(point))
            }
            Format::Btrfs if self.source.is_snapshot() && !self.store.is_transfer => {
                State::Copied(self.capture(activity).await?.path.clone())
            }
            // The copy stays in the store, as the base of the next point or until the receiver has cloned it.
            Format::Btrfs | Format::Clones => {
                let copy = self.store.tree(point);
                Moment::capture(self.pool(), &self.path, copy.clone(), activity).await?;
                State::Copied(copy)
            }
            Format::Files | Format::Tar => {
                self.capture(activity).await?;
                match self.is_live() {
                    true => State::Spooled(Box::pin(self.spool()).await?),
                    false => State::Still,
                }
            }
        };
        Ok(())
    }

    /// Sends the section that [`Self::header`] describes. Sends nothing if the tree turns out to need a tarball.
    pub async fn send(&mut self, to: impl AsyncWrite + Unpin) -> Result<(), Error> {
        let state = mem::replace(&mut self.state, State::Failed);
        let is_last = !matches!(state, State::Open);

        match Box::pin(self.send_section(&state, to)).await {
            Err(error) if self.switch_to_tarball(&error) => {
                self.state = state;
                return Ok(());
            }
            sent => sent?,
        }

        self.header.number += 1;
        self.state = if is_last { State::Sent } else { State::Open };
        if is_last { self.save_cache().await } else { Ok(()) }
    }

    /// Deletes temporary data. In [`Format::Files`], it also saves the manifest that makes a volume's point a base.
    pub async fn finish(self) -> Result<(), Error> {
        if !matches!(self.state, State::Sent) || !self.skipped.is_empty() {
            return Err(Error::Interrupted);
        }

        let SectionHeader { point, format, .. } = self.header;
        let is_base = format == Format::Files && !self.source.is_snapshot();
        let store = self.store.clone();
        let manifest = self.end().await?;
        if !is_base {
            return Ok(());
        }
        blocking(move || manifest.save(&store.manifest(point), &store.temporary(point))).await
    }

    /// Deletes temporary data, and returns the description of the files that were sent.
    pub(super) async fn end(self) -> Result<Manifest, Error> {
        if let Some(temporary) = &self.temporary {
            temporary.delete().await?;
        }
        Ok(self.manifest)
    }

    async fn capture(&mut self, activity: Activity) -> Result<&Moment, Error> {
        let copy = self.store.temporary(self.header.point);
        let moment = Moment::capture(self.pool(), &self.path, copy, activity).await?;
        Ok(self.temporary.insert(moment))
    }

    fn moment(&self) -> Result<&Moment, Error> {
        self.temporary.as_ref().ok_or(Error::Interrupted)
    }

    async fn send_section(
        &mut self,
        state: &State,
        to: impl AsyncWrite + Unpin,
    ) -> Result<(), Error> {
        match (state, self.header.format) {
            (State::Open, Format::Files) if self.is_live() => {
                let horizon = blocking(|| Ok(Horizon::after_tick())).await?;
                self.capture(Activity::InUse(horizon)).await?;
                self.send_pass(to).await.map(|effort| self.efforts.add(effort))
            }
            (State::Still, Format::Files) => self.send_pass(to).await.map(drop),
            (State::Still, _) => tarball::send(self.moment()?, &mut Writer::new(to)).await,
            (State::Copied(copy), Format::Btrfs) => {
                // The volume may have changed since the format was chosen.
                if self.source.is_in_use() {
                    nested::require_sendable(copy).await?;
                }

                let base = self.header.base.map(|base| self.store.tree(base));
                native::send(copy, base.as_deref(), to).await
            }
            (State::Copied(_), Format::Zfs) => zfs::send(&self.store, self.header, to).await,
            (State::Copied(copy), _) => Writer::new(to).send_value(managed::volume(copy)?.0).await,
            (State::Spooled(file), _) => {
                let failed = Error::host("read the changes of", &self.path);
                let file = file.try_clone();
                let copy = |to: &mut dyn Write| io::copy(&mut file?, to);
                bridge::produce(to, move |to| copy(to).map_err(failed)).await.map(drop)
            }
            (State::Open | State::Sent | State::Failed, _) => Err(Error::Interrupted),
        }
    }

    /// Sends a section with the changed files, and returns the bytes that were read.
    async fn send_pass(&mut self, to: impl AsyncWrite + Unpin) -> Result<u64, Error> {
        let pass = self.begin_pass().await?;
        let mut manifest = mem::take(&mut self.manifest);
        let sent = bridge::produce(to, move |to| Ok((pass.run(&mut manifest, to)?, manifest)));

        let (effort, manifest) = sent.await?;
        self.manifest = manifest;
        Ok(effort)
    }

    /// Writes the last section to a file without a name, so that the pause does not depend on the network.
    async fn spool(&mut self) -> Result<File, Error> {
        let folder = self.store.folder.clone();
        let failed = move |error| Error::host("write to", &folder)(error);
        let mut file = tempfile::tempfile_in(&self.store.folder).map_err(&failed)?;

        if self.header.format == Format::Files {
            let pass = self.begin_pass().await?;
            let mut to = BufWriter::new(file.try_clone().map_err(&failed)?);
            let failed = failed.clone();
            let written = self.with_manifest(move |manifest| {
                pass.run(manifest, &mut to)?;
                to.flush().map_err(failed)
            });

            match written.await {
                Err(error) if self.switch_to_tarball(&error) => {}
                written => written?,
            }
        }

        if self.header.format == Format::Tar {
            require_room(self.pool(), &[self.source.origin()]).await?;
            let to = tokio::fs::File::from_std(file.try_clone().map_err(&failed)?);
            tarball::send(self.moment()?, &mut Writer::new(to)).await?;
        }
        file.rewind().map(|()| file).map_err(failed)
    }

    async fn begin_pass(&mut self) -> Result<Pass, Error> {
        let mut reading = self.moment()?.open().await?;
        reading.ranges = mem::take(&mut self.ranges);
        reading.skip(self.skipped.clone());

        let refresh = self.refresh.clone();
        if refresh.as_ref().is_some_and(|refresh| refresh.lacks_subvolumes) {
            reading.ignore_subvolumes();
        }

        let earlier = refresh.filter(|_| self.header.number == 0).map(|refresh| refresh.cache);
        let is_final = self.store.is_transfer && !reading.activity.is_in_use();
        Ok(Pass { reading, earlier, is_final })
    }

    /// Begins the point of a transfer again as a tarball, if the error says that its tree is too large for a comparison.
    /// A pass lists the tree before it writes anything.
    fn switch_to_tarball(&mut self, error: &Error) -> bool {
        let applies = self.store.is_transfer && is_too_large(error);
        if applies {
            self.header =
                SectionHeader { format: Format::Tar, base: None, number: 0, ..self.header };
            self.skipped.clear();
        }
        applies
    }

    /// Keeps the checksums of a volume for its next refresh. The manifest now describes the files of both sides.
    async fn save_cache(&mut self) -> Result<(), Error> {
        let is_described = self.header.format == Format::Files && !self.source.is_snapshot();
        let Some(Refresh { cache, .. }) = self.refresh.clone().filter(|_| is_described) else {
            return Ok(());
        };

        self.with_manifest(move |manifest| {
            cache.save(manifest);
            Ok(())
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
}

impl Pass {
    /// Writes a section, and returns the bytes that were read. Blocks.
    fn run(self, manifest: &mut Manifest, to: &mut dyn Write) -> Result<u64, Error> {
        let Self { mut reading, earlier, is_final } = self;
        if let Some(cache) = earlier {
            manifest.learn_from(&cache.load(), &mut reading.ranges);
        }

        let outcome = reading.send(manifest, to)?;
        if let Some(path) = outcome.disturbed.filter(|_| is_final) {
            let reason = io::Error::other("the file was changed while it was read");
            return Err(reading.tree().failed("send", &path, reason));
        }
        Ok(outcome.effort)
    }
}
