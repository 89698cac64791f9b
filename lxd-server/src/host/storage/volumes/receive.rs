//! Creating volumes from the streams of [`super::transfer`].

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use futures::StreamExt;
use tokio::io::{AsyncRead, AsyncWriteExt};
use tokio::process::ChildStdin;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};

use super::unchanged::{self, Stamp};
use super::{Format, NEW, Volume, create, flush, rename, snapshot_path, unfinished};
use crate::host::programs::{Failed, Program, Status};
use crate::host::storage::driver::{self, Kind};
use crate::host::storage::{self, Error, Pool, blocking};
use crate::host::tar;

/// A new volume that is received in rounds. After an error or a crash, the caller deletes it and its snapshots.
pub struct Incoming<'a> {
    pool: &'a Pool,
    volume: &'a Volume,
    driver: Kind,
    format: Format,
    /// Temporary copies. The last one is the base of the next round.
    copies: Vec<PathBuf>,
}

/// Receives a new volume and its snapshots in a single round, see [`Incoming::receive`].
pub async fn receive(
    pool: &Pool,
    volume: &Volume,
    parts: &[Option<String>],
    (id, format): (i64, Format),
    from: impl AsyncRead + Unpin,
) -> Result<(), Error> {
    let mut incoming = Incoming::new(pool, volume, format)?;
    let received = incoming.receive(parts, id, from).await;
    incoming.delete().await.and(received)
}

impl<'a> Incoming<'a> {
    /// Prepares the first round. The caller ends the transfer with [`Self::delete`].
    pub fn new(pool: &'a Pool, volume: &'a Volume, format: Format) -> Result<Self, Error> {
        Ok(Self { pool, volume, driver: driver::of(pool)?, format, copies: Vec::new() })
    }

    /// Receives the volume and its snapshots in the order in which they are sent. `parts` contains the names of the
    /// snapshots, and `None` for the volume. `id` is the one with which the sender has prepared them.
    pub async fn receive(
        &mut self,
        parts: &[Option<String>],
        id: i64,
        from: impl AsyncRead + Unpin,
    ) -> Result<(), Error> {
        let pool = self.pool;
        let mut frames = FramedRead::new(from, LengthDelimitedCodec::new());
        for (number, part) in parts.iter().enumerate() {
            let path = unfinished(pool, &format_args!("{id}-{number}"));
            self.copies.push(path.clone());
            let program = match self.format {
                Format::Tar => {
                    self.driver.create_volume(&path).await?;
                    tar::extract(&path).arg("--file=-")
                }
                // The name is that of the sender's copy.
                Format::Subvolumes | Format::Changes => {
                    let receive = Program::new("btrfs").args(["receive", "--quiet"]);
                    receive.arg(pool.path().join(NEW))
                }
            };
            feed(program, &mut frames).await?;
            place(pool, &self.driver, (self.volume, part.as_deref()), &path).await?;
            if self.copies.len() > 1 {
                self.driver.delete_volume(&self.copies.remove(0)).await?;
            }
        }
        // The original may be deleted soon.
        flush(pool).await
    }

    /// Receives the changes of the volume since the previous round.
    pub async fn update(&mut self, id: i64, from: impl AsyncRead + Unpin) -> Result<(), Error> {
        let path = self.volume.path(&self.pool.path());
        if self.format != Format::Tar {
            self.driver.delete_volume(&path).await?;
            return self.receive(&[None], id, from).await;
        }
        let mut frames = FramedRead::new(from, LengthDelimitedCodec::new());
        let files = receive_listing(&mut frames).await.ok_or(Error::Interrupted)?;
        let extract = tar::extract(&path).arg("--file=-");
        blocking(move || unchanged::keep_only(&path, files)).await?;
        feed(extract, &mut frames).await?;
        flush(self.pool).await
    }

    /// Deletes temporary copies.
    pub async fn delete(self) -> Result<(), Error> {
        for path in &self.copies {
            self.driver.delete_volume(path).await?;
        }
        Ok(())
    }
}

/// Moves or copies new data to its place.
pub(super) async fn place(
    pool: &Pool,
    driver: &Kind,
    (volume, snapshot): (&Volume, Option<&str>),
    received: &Path,
) -> Result<(), Error> {
    let path = match snapshot {
        Some(snapshot) => {
            storage::dir::make(&volume.snapshots_path(&pool.path()), 0o700)?;
            snapshot_path(pool, volume, snapshot)
        }
        None => volume.path(&pool.path()),
    };
    if driver.copies_at_once() {
        // The next volume may contain only the changes since this one.
        create(pool, &path, Some(received), 0).await?;
    } else {
        rename(received, &path).await?;
    }
    if snapshot.is_some() { driver.protect_volume(&path, true).await } else { Ok(()) }
}

async fn receive_listing(
    frames: &mut FramedRead<impl AsyncRead + Unpin, LengthDelimitedCodec>,
) -> Option<HashMap<PathBuf, Stamp>> {
    let mut files = HashMap::new();
    loop {
        let frame = frames.next().await?.ok()?;
        if frame.is_empty() {
            return Some(files);
        }
        files.extend(serde_json::from_slice::<Vec<(PathBuf, Stamp)>>(&frame).ok()?);
    }
}

/// Passes the next volume of a stream to a program.
async fn feed(
    program: Program,
    frames: &mut FramedRead<impl AsyncRead + Unpin, LengthDelimitedCodec>,
) -> Result<(), Error> {
    program.feed(|input| receive_data(frames, input)).await.map_err(|failed| match failed {
        Failed { status: Status::Io(_), .. } => Error::Interrupted,
        failed => failed.into(),
    })
}

async fn receive_data(
    frames: &mut FramedRead<impl AsyncRead + Unpin, LengthDelimitedCodec>,
    mut input: ChildStdin,
) -> io::Result<()> {
    while let Some(frame) = frames.next().await {
        let frame = frame?;
        if frame.is_empty() {
            return Ok(());
        }
        input.write_all(&frame).await?;
    }
    Err(ErrorKind::UnexpectedEof.into())
}
