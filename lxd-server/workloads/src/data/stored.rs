//! Uploads that are stored before they are used, because their size or format has to be known before their data.
//!
//! The files are neither hashed nor flushed. They are only read once, and each start of the daemon deletes them.

use super::exports;
use base::limits;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_resources::model::{project_limits, projects};
use std::io;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use tokio_util::bytes::Bytes;

/// The body of a request.
pub type Body = BoxStream<'static, io::Result<Bytes>>;

/// An upload that has not been read yet. Dropping it [discards](discard) the rest.
pub struct Arriving(Body);

/// The file of a complete upload, which is deleted with this value.
pub struct Stored {
    pub path: PathBuf,
    pub bytes: u64,
    _directory: TempDir,
}

/// The most bytes that an upload may have, with the reason.
#[derive(Clone, Copy)]
pub struct Room {
    pub bytes: u64,
    pub name: &'static str,
}

/// Reads the rest of a body in the background. Otherwise, its client would see a lost connection instead of the error.
pub fn discard(mut body: Body) {
    tokio::spawn(async move {
        while let Ok(Some(Ok(_))) = timeout(limits::BODY_TIMEOUT, body.next()).await {}
    });
}

impl Arriving {
    /// Wraps the body of a request.
    pub fn new(body: Body) -> Self {
        Self(body.fuse().boxed())
    }

    /// Writes the upload to a file, which must fit into `room`, the project and the free space. Errors call it `noun`.
    pub async fn store(
        mut self,
        ctx: &Context,
        project: &str,
        noun: &str,
        room: Room,
    ) -> Result<Stored> {
        let directory = exports::unfinished(ctx)?;
        let path = directory.path().join("upload");
        let room = room.min(Room::of_project(ctx, project).await?);
        let room = room.min(Room::of_directory(directory.path())?);

        let bytes = self.write(&path, noun, room).await?;
        if bytes == 0 {
            return Err(Error::invalid(format_args!("The {noun} is empty")));
        }
        Ok(Stored { path, bytes, _directory: directory })
    }

    /// Writes the upload to a new file, and returns its length.
    async fn write(&mut self, path: &Path, noun: &str, room: Room) -> Result<u64> {
        let incomplete = || Error::invalid(format_args!("The {noun} did not arrive completely"));
        let mut file = tokio::fs::File::create(path).await.context("store the upload")?;
        let mut bytes = 0;

        while let Some(chunk) = timeout(limits::ARCHIVE_SILENCE, self.0.next())
            .await
            .map_err(|error| incomplete().caused_by(error))?
        {
            let chunk = chunk.map_err(|error| incomplete().caused_by(error))?;
            bytes += chunk.len() as u64;
            if bytes > room.bytes {
                return Err(Error::invalid(format_args!("The {noun} exceeds {}", room.name)));
            }
            file.write_all(&chunk).await.context("store the upload")?;
        }

        // This waits for the last write, and not for the disk.
        file.flush().await.context("store the upload")?;
        Ok(bytes)
    }
}

impl Drop for Arriving {
    fn drop(&mut self) {
        discard(std::mem::replace(&mut self.0, stream::empty().boxed()));
    }
}

impl Room {
    /// Returns the part of `limits.disk` that a project does not use.
    async fn of_project(ctx: &Context, project: &str) -> Result<Self> {
        let left = ctx.db.read_local(|tx| {
            let project = projects::find(tx, project)?;
            let (limit, used) = project_limits::resources(tx, &project)?["disk"];
            Ok(limit.map_or(u64::MAX, |limit| limit.saturating_sub(used)))
        });
        Ok(Self { bytes: left.await?, name: "\"limits.disk\" of the project" })
    }

    /// Returns the free space of a directory, without a reserve for the database, which may share it.
    fn of_directory(path: &Path) -> Result<Self> {
        let found = host::disk::usage(path).context("measure the free space for uploads")?;
        let bytes = (found.total - found.used) / 100 * limits::UNPACKED_POOL_PERCENT_MAX;
        Ok(Self { bytes, name: "the free space for uploads" })
    }

    fn min(self, other: Self) -> Self {
        if other.bytes < self.bytes { other } else { self }
    }
}
