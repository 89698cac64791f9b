//! Creating volumes from the streams of [`super::transfer`].

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use base::id::TemporaryId;
use base::{clock, limits};
use tokio::io::{AsyncRead, AsyncWriteExt};
use tokio::process::ChildStdin;

use super::cache::Cache;
use super::linked::{Linked, Shared, links_files};
use crate::programs::{Failed, Program, Status};
use crate::storage::driver::{self, Kind};
use crate::storage::volumes::archive::foreign::{Guard, Limits};
use crate::storage::volumes::frames::Reader;
use crate::storage::volumes::legacy::checksums::Caching;
use crate::storage::volumes::legacy::patch;
use crate::storage::volumes::legacy::unchanged::{self, Stamp};
use crate::storage::volumes::{Checksums, Claim, Draft, Format, NEW, nested, rename, unfinished};
use crate::storage::{Error, Pool, blocking};
use crate::tar;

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
}

impl<'a> Incoming<'a> {
    /// Prepares the first round. The caller ends the transfer with [`Self::delete`].
    pub fn new(pool: &'a Pool, claim: &'a Claim, format: Format) -> Result<Self, Error> {
        let driver = driver::of(pool)?;
        Ok(Self { pool, claim, driver, format, copies: Vec::new(), guard: None, linked: None })
    }

    /// Like [`Self::new`], for a sender that is not trusted. `format` is [`Format::Tar`] or [`Format::Patches`].
    pub async fn foreign(
        pool: &'a Pool,
        claim: &'a Claim,
        format: Format,
        limits: Limits,
    ) -> Result<Self, Error> {
        assert!(matches!(format, Format::Tar | Format::Patches), "only tarballs are checked");
        let guard = Some(Guard::new(pool, claim, limits).await?);
        Ok(Self { guard, ..Self::new(pool, claim, format)? })
    }

    /// Makes the present files of the volume the base of [`Format::Patches`], and returns their checksums for the sender.
    /// The volume itself does not change. If [`links_files`] applies, it must not be in use.
    pub async fn reuse(&mut self, id: TemporaryId) -> Result<Checksums, Error> {
        let path = copy_path(self.pool, id, 0);
        self.copies.push(path.clone());
        let volume = self.claim.volume_name();
        let written = clock::now();
        if links_files(self.pool, self.claim) {
            let (linked, checksums) = Box::pin(Linked::create(self.pool, volume, &path)).await?;
            self.linked = Some(linked);
            return Ok(checksums);
        }
        self.driver.copy_volume(&volume.path(&self.pool.path()), &path).await?;
        if let Kind::Btrfs = self.driver {
            // The copy has inherited the limit, but snapshots may be larger.
            self.driver.limit_volume(self.pool, &path, None).await?;
        }
        let mut checksums = Checksums::default();
        // The copy of a directory has new inodes, so its versions never recur.
        let caching = match self.driver.copies_consistently() {
            true => Caching::Update { cache: Cache::of(self.pool, volume), written },
            false => Caching::Off,
        };
        checksums.advance(&path, caching).await?;
        Ok(checksums)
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
                Format::Patches => {
                    match &before {
                        _ if is_reused => {}
                        Some(before) => self.driver.copy_volume(before, &path).await?,
                        None => self.driver.create_volume(&path).await?,
                    }
                    self.apply_changes(&path, &mut frames).await?;
                }
                // The name is that of the sender's copy.
                Format::Subvolumes | Format::Changes => {
                    let receive = Program::worker("btrfs").args(["receive", "--quiet"]);
                    feed(receive.arg(pool.path().join(NEW)), &mut frames).await?;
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
        if self.format != Format::Tar {
            self.driver.delete_volume(&path).await?;
            return self.receive(&[None], id, from).await;
        }
        let mut frames = Reader::new(from);
        self.keep_listed(&path, &mut frames).await?;
        self.extract(&path, &mut frames).await?;
        self.driver.flush_file_system(&path).await
    }

    /// Deletes temporary copies.
    pub async fn delete(self) -> Result<(), Error> {
        for path in &self.copies {
            self.driver.delete_volume(path).await?;
        }
        Ok(())
    }

    /// Like [`place`], for a part of a stream.
    async fn place_part(&self, snapshot: Option<&str>, path: &Path) -> Result<PathBuf, Error> {
        if self.driver.copies_at_once() {
            // A subvolume can share most files with the previous part, and a visit of each would prolong a move's downtime.
            self.driver.flush_file_system(path).await?;
        } else {
            self.driver.flush_volume(path).await?;
        }

        place_flushed(self.pool, &self.driver, (self.claim, snapshot), path).await
    }

    /// Makes the tree at `path` the base of the next part, and leaves a copy, because a snapshot needs separate files.
    async fn pass_links_on(&mut self, path: &Path, next: PathBuf) -> Result<(), Error> {
        self.copies.push(next.clone());
        rename(path, &next).await?;
        self.driver.copy_volume(&next, path).await
    }

    /// Applies the next part of a stream of [`Format::Patches`] to its base.
    async fn apply_changes(
        &mut self,
        root: &Path,
        frames: &mut Reader<impl AsyncRead + Unpin>,
    ) -> Result<(), Error> {
        self.keep_listed(root, frames).await?;
        let mut shared = Shared::default();
        if self.linked.is_some() {
            let root = root.to_owned();
            shared =
                blocking(move || Shared::find(&root).map_err(Error::host("read", &root))).await?;
        }
        let rooms = self.guard.as_mut().map(|guard| &mut guard.rooms[..]);
        patch::receive(root, shared, frames, rooms.unwrap_or_default()).await?;
        self.extract(root, frames).await
    }

    /// Deletes the files of a volume that the next section of a stream does not list.
    async fn keep_listed(
        &self,
        root: &Path,
        frames: &mut Reader<impl AsyncRead + Unpin>,
    ) -> Result<(), Error> {
        nested::unlock(&self.driver, root).await?;
        let root = root.to_owned();
        let mut files = HashMap::new();
        let mut bytes = 0;
        while let Some(listed) = frames.next_value::<Vec<(PathBuf, Stamp)>>().await? {
            let sizes = listed.iter().map(|file| size_of_val(file) + file.0.as_os_str().len());
            bytes += sizes.sum::<usize>();
            if self.guard.is_some() && bytes > limits::LISTING_BYTES_MAX {
                return Err(Error::Interrupted);
            }
            files.extend(listed);
        }
        blocking(move || unchanged::keep_only(&root, files)).await
    }

    /// Extracts the next tarball of a stream into a volume that is empty or only has the files to keep.
    async fn extract(
        &mut self,
        root: &Path,
        frames: &mut Reader<impl AsyncRead + Unpin>,
    ) -> Result<(), Error> {
        if let Some(guard) = &mut self.guard {
            return Box::pin(guard.extract(root, frames)).await;
        }
        let subvolumes = nested::receive(&self.driver, root, frames).await?;
        feed(tar::receive(root), frames).await?;
        nested::lock(&self.driver, root, subvolumes).await
    }
}

/// Returns the path of the temporary copy for a part of a stream.
fn copy_path(pool: &Pool, id: TemporaryId, number: usize) -> PathBuf {
    unfinished(pool, &format_args!("{id}-{number}"))
}

/// Writes new data to disk, moves or copies it to its place, and returns that.
pub(in crate::storage) async fn place(
    pool: &Pool,
    driver: &Kind,
    (claim, snapshot): (&Claim, Option<&str>),
    received: &Path,
) -> Result<PathBuf, Error> {
    // The copy of a subvolume would also flush the files, but without reporting errors.
    driver.flush_volume(received).await?;
    place_flushed(pool, driver, (claim, snapshot), received).await
}

async fn place_flushed(
    pool: &Pool,
    driver: &Kind,
    (claim, snapshot): (&Claim, Option<&str>),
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

/// Passes the next volume of a stream to a program.
pub(crate) async fn feed(
    program: Program,
    frames: &mut Reader<impl AsyncRead + Unpin>,
) -> Result<(), Error> {
    program.feed(|input| receive_data(frames, input)).await.map_err(|failed| match failed {
        Failed { status: Status::Io(_), .. } => Error::Interrupted,
        failed => failed.into(),
    })
}

async fn receive_data(
    frames: &mut Reader<impl AsyncRead + Unpin>,
    mut input: ChildStdin,
) -> io::Result<()> {
    while let Some(frame) = frames.next().await.map_err(|_| ErrorKind::UnexpectedEof)? {
        input.write_all(&frame).await?;
    }
    Ok(())
}
