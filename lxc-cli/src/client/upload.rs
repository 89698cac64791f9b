//! Requests with files in their body.

use std::fs;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::ensure;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE};
use reqwest::{Body, RequestBuilder, Response};
use tokio::fs::File;
use tokio_util::bytes::Bytes;
use tokio_util::io::ReaderStream;
use uuid::Uuid;

use crate::error;
use crate::ui::Progress;

/// Bytes of a file that are read at once.
const CHUNK: usize = 256 * 1024;
/// Size of the largest body that a server records in order to recognise a repeated request, with some reserve.
const REPEATABLE_BYTES_MAX: u64 = 1 << 20;

/// Files and data for the body of a request, with its headers.
pub(crate) struct Upload {
    headers: Vec<(&'static str, String)>,
    kind: String,
    parts: Vec<BodyPiece>,
    /// The bytes of all parts, unless one of them is a stream of unknown size.
    size: Option<u64>,
}

#[derive(Clone)]
enum BodyPiece {
    Data(Vec<u8>),
    File(PathBuf),
    /// The rest of a file that is being received. Attempts to send it share it.
    Received(Arc<Mutex<BoxStream<'static, io::Result<Bytes>>>>),
}

impl Upload {
    /// Sends these bytes.
    pub(crate) fn data(data: impl Into<Vec<u8>>) -> Self {
        let mut upload = Self::new("application/octet-stream".to_owned());
        upload.add_data(data);
        upload
    }

    /// Sends a file.
    pub(crate) fn file(path: &Path) -> anyhow::Result<Self> {
        let mut upload = Self::new("application/octet-stream".to_owned());
        upload.add_file(path)?;
        Ok(upload)
    }

    /// Sends a file, a pipe, a character device, or standard input for `-`.
    pub(crate) fn input(path: &Path) -> anyhow::Result<Self> {
        if path.as_os_str() == "-" {
            return Ok(Self::stream(
                ReaderStream::with_capacity(tokio::io::stdin(), CHUNK).boxed(),
                None,
            ));
        }
        let kind = fs::metadata(path).map(|found| found.file_type());
        if !kind.is_ok_and(|kind| kind.is_fifo() || kind.is_char_device()) {
            return Self::file(path);
        }
        let pipe = File::from_std(fs::File::open(path).map_err(error::file("open", path))?);
        Ok(Self::stream(ReaderStream::with_capacity(pipe, CHUNK).boxed(), None))
    }

    /// Sends a file that another server returns, without storing it. If the connection is lost, it is not sent again.
    pub(crate) fn relay(file: Response) -> Self {
        let size = file.content_length();
        Self::stream(file.bytes_stream().map_err(io::Error::other).boxed(), size)
    }

    /// Sends a form that consists of named files.
    pub(crate) fn form(files: &[(&str, &Path)]) -> anyhow::Result<Self> {
        let boundary = Uuid::new_v4().simple();
        let mut upload = Self::new(format!("multipart/form-data; boundary={boundary}"));
        for (name, path) in files {
            let file = path.file_name().unwrap_or_default().to_string_lossy().replace('"', "_");
            upload.add_data(format!(
                "--{boundary}\r\nContent-Disposition: form-data; name=\"{name}\"; filename=\"{file}\"\r\n\
                 Content-Type: application/octet-stream\r\n\r\n"
            ));
            upload.add_file(path)?;
            upload.add_data("\r\n");
        }
        upload.add_data(format!("--{boundary}--\r\n"));
        Ok(upload)
    }

    pub(crate) fn header(mut self, name: &'static str, value: impl ToString) -> Self {
        self.headers.push((name, value.to_string()));
        self
    }

    /// Names the instance or volume that is created from a backup. Incus ignores the header of LXD.
    pub(crate) fn named(self, name: &str) -> Self {
        self.header("x-lxd-name", name).header("x-incus-name", name)
    }

    /// Chooses the pool of the instance that is created from a backup.
    pub(crate) fn in_pool(self, pool: &str) -> Self {
        self.header("x-lxd-pool", pool).header("x-incus-pool", pool)
    }

    /// Returns whether the body is too large for a repeated request, or can only be read once.
    pub(super) fn is_stream(&self) -> bool {
        self.size.is_none_or(|size| size > REPEATABLE_BYTES_MAX)
            || self.parts.iter().any(|part| matches!(part, BodyPiece::Received(_)))
    }

    fn stream(data: BoxStream<'static, io::Result<Bytes>>, size: Option<u64>) -> Self {
        let parts = vec![BodyPiece::Received(Arc::new(Mutex::new(data)))];
        Self { parts, size, ..Self::new("application/octet-stream".to_owned()) }
    }

    fn new(kind: String) -> Self {
        Self { headers: Vec::new(), kind, parts: Vec::new(), size: Some(0) }
    }

    fn add_data(&mut self, data: impl Into<Vec<u8>>) {
        let data = data.into();
        self.size = self.size.map(|size| size + data.len() as u64);
        self.parts.push(BodyPiece::Data(data));
    }

    fn add_file(&mut self, path: &Path) -> anyhow::Result<()> {
        let metadata = fs::metadata(path).map_err(error::file("open", path))?;
        ensure!(metadata.is_file(), "{} is not a regular file", path.display());
        self.size = self.size.map(|size| size + metadata.len());
        self.parts.push(BodyPiece::File(path.to_owned()));
        Ok(())
    }

    /// Adds headers and body to a request. The files are read while it is sent.
    pub(super) fn attach(
        &self,
        mut request: RequestBuilder,
        progress: &Progress,
    ) -> RequestBuilder {
        for (name, value) in &self.headers {
            // Names of files may contain any character.
            request = request.header(*name, value.as_bytes());
        }
        let sent = progress.counter(self.size.unwrap_or_default());
        let parts = self.parts.clone().into_iter().map(|part| match part {
            BodyPiece::Data(data) => stream::iter([io::Result::Ok(data.into())]).boxed(),
            BodyPiece::File(path) => stream::once(File::open(path))
                .map_ok(|file| ReaderStream::with_capacity(file, CHUNK))
                .try_flatten()
                .boxed(),
            BodyPiece::Received(data) => {
                stream::poll_fn(move |task| data.lock().poll_next_unpin(task)).boxed()
            }
        });
        let body = stream::iter(parts).flatten().inspect_ok(move |chunk| sent(chunk.len()));
        if let Some(size) = self.size {
            request = request.header(CONTENT_LENGTH, size);
        }
        request.header(CONTENT_TYPE, &self.kind).body(Body::wrap_stream(body))
    }
}
