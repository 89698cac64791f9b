//! Uploads that are stored before they are used, because their size or format has to be known before their data.
//!
//! The files are neither hashed nor flushed. They are only read once, and each start of the daemon deletes them.

use super::exports;
use base::limits;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use host::image::foreign::{Archive, Data, Staging, UploadedFiles};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_resources::model::allowances::{self, Bound, Purpose};
use lxd_resources::model::errors::host_error;
use shared_api::disks::ArchiveFormat;
use std::io;
use std::path::PathBuf;
use tempfile::TempDir;
use tokio::time::timeout;
use tokio_util::bytes::Bytes;
use tokio_util::io::StreamReader;

const DISKS: Bound = Bound { bytes: limits::IMAGE_DISK_BYTES_MAX, name: "the limit for disks" };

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

    /// Returns the data of the upload. It ends with an error after [`limits::ARCHIVE_SILENCE`].
    pub fn chunks(&mut self) -> BoxStream<'_, io::Result<Bytes>> {
        stream::unfold(self, |body| async move { Some((body.next_chunk().await?, body)) }).boxed()
    }

    /// Writes the upload to a file, which must fit into `bound`, the project and the free space. Errors call it `noun`.
    pub async fn store(
        mut self,
        ctx: &Context,
        project: &str,
        noun: &'static str,
        bound: Bound,
    ) -> Result<Stored> {
        let allowance = allowances::of(ctx, project, noun, Purpose::Volume).await?.within(bound);
        let directory = exports::unfinished(ctx)?;
        let path = directory.path().join("upload");

        let mut file = allowance.create(&path).await.map_err(host_error)?;
        let bytes = file.copy(self.chunks()).await.map_err(host_error)?;
        if bytes == 0 {
            return Err(Error::invalid(format_args!("The {noun} is empty")));
        }
        Ok(Stored { path, bytes, _directory: directory })
    }

    /// Decompresses the upload of a disk into a sparse file, with the limits of [`Self::store`].
    pub async fn store_disk(self, ctx: &Context, project: &str) -> Result<UploadedFiles> {
        let staging = staging(ctx, project, "disk").await?;
        UploadedFiles::store_disk(self.into_data(), staging).await.map_err(host_error)
    }

    /// Reads the archive of a virtual machine up to its description. Its files have the limits of [`Self::store`].
    pub async fn open_archive(
        self,
        ctx: &Context,
        project: &str,
        format: ArchiveFormat,
    ) -> Result<Archive> {
        let staging = staging(ctx, project, "virtual machine").await?;
        Archive::open(format, self.into_data(), staging).await.map_err(host_error)
    }

    fn into_data(self) -> Data {
        let chunks =
            stream::unfold(self, |mut body| async move { Some((body.next_chunk().await?, body)) });
        Box::new(StreamReader::new(chunks.fuse().boxed()))
    }

    async fn next_chunk(&mut self) -> Option<io::Result<Bytes>> {
        let next = timeout(limits::ARCHIVE_SILENCE, self.0.next()).await;
        next.unwrap_or_else(|silence| Some(Err(silence.into())))
    }
}

impl Drop for Arriving {
    fn drop(&mut self) {
        discard(std::mem::replace(&mut self.0, stream::empty().boxed()));
    }
}

async fn staging(ctx: &Context, project: &str, noun: &'static str) -> Result<Staging> {
    let allowance = allowances::of(ctx, project, noun, Purpose::Volume).await?;
    Ok(Staging::new(exports::unfinished(ctx)?, allowance.within(DISKS)))
}
