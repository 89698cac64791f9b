//! Reads a tarball that a client has sent, once and within limits.
//!
//! The reader only finds the boundaries of entries. It counts each entry before it passes it on, and GNU tar creates the
//! files. The boundaries also let one pass send each snapshot to a separate tar.

use std::fs::File;
use std::io::{self, Cursor, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, BufWriter,
};
use tokio::process::ChildStdin;
use tokio_util::task::AbortOnDropHandle;

use super::compression::{Decompressor, decompressor};
use super::entry::{Blocks, Entry, padded};
use super::header::BLOCK;
use super::{CHUNK_BYTES, Room};
use crate::export::Rest;
use crate::image::Error;
use base::limits;
use host_system::programs::{self, Program, Running};

/// The usual bytes of an entry's headers. Further ones count as data, because they contain extended attributes.
const HEADER_BYTES: u64 = 4 * BLOCK as u64;

/// The name of a tarball without a file in errors.
const STREAM: &str = "archive";

type Data = Box<dyn AsyncRead + Send + Unpin>;

/// A tarball, which may be compressed.
pub enum Source {
    File(PathBuf),
    /// Data that is read while it arrives.
    Stream(Box<dyn AsyncRead + Send + Unpin>),
    /// A backup that has been read up to one of its attached volumes.
    Rest(Rest),
}

/// An open tarball.
pub(crate) struct Reader {
    path: PathBuf,
    from: BufReader<Data>,
    /// The task that passes a stream to the decompressor.
    _input: Option<AbortOnDropHandle<io::Result<u64>>>,
    decompressor: Option<Running>,
    /// The entry whose data comes next, or `None` at the end.
    next: Option<Entry>,
}

impl<P: AsRef<Path> + ?Sized> From<&P> for Source {
    fn from(path: &P) -> Self {
        Self::File(path.as_ref().to_owned())
    }
}

impl Blocks for Reader {
    async fn read_to(&mut self, bytes: u64, to: &mut Vec<u8>) -> Result<(), Error> {
        self.copy(bytes, to).await
    }
}

impl Reader {
    /// Opens a tarball.
    pub(crate) async fn open(source: impl Into<Source>) -> Result<Self, Error> {
        let (path, mut decompressor, input) = match source.into() {
            Source::Rest(rest) => return Ok(*rest.0),
            Source::File(path) => {
                let file = File::open(&path);
                let mut head = [0; BLOCK];
                let file = file.and_then(|file| file.read_at(&mut head, 0).map(|_| file));
                let file = file.map_err(Error::file("read", &path))?;
                (path, decompressor(&head)?.spawn(file.into(), Stdio::piped())?, None)
            }
            Source::Stream(mut data) => {
                let path = PathBuf::from(STREAM);
                let mut head = Vec::new();
                let read = (&mut data).take(BLOCK as u64).read_to_end(&mut head).await;
                read.map_err(Error::file("read", &path))?;
                let program = decompressor(&head)?;
                let data = AsyncReadExt::chain(Cursor::new(head), data);
                let Decompressor { running, input } = Decompressor::start(program, data)?;
                (path, running, Some(input))
            }
        };
        let output: Data = Box::new(decompressor.stdout());
        let from = BufReader::with_capacity(CHUNK_BYTES, output);
        Self { path, from, _input: input, decompressor: Some(decompressor), next: None }
            .begin()
            .await
    }

    /// Opens a stream that is known not to be compressed.
    pub(crate) async fn uncompressed(
        data: impl AsyncRead + Send + Unpin + 'static,
    ) -> Result<Self, Error> {
        let data: Data = Box::new(data);
        let from = BufReader::with_capacity(CHUNK_BYTES, data);
        Self { path: STREAM.into(), from, _input: None, decompressor: None, next: None }
            .begin()
            .await
    }

    /// Returns the name of the next entry, or `None` at the end.
    pub(crate) fn name(&self) -> Option<&[u8]> {
        self.next.as_ref().map(|entry| &entry.name[..])
    }

    /// Returns the length of the next entry, or `None` if it is stored without its holes.
    pub(crate) fn dense_length(&self) -> Option<u64> {
        self.next.as_ref().filter(|entry| !entry.is_sparse).map(|entry| entry.size)
    }

    /// Skips the next entry.
    pub(crate) async fn skip(&mut self, rooms: &mut [Room]) -> Result<(), Error> {
        self.copy_entry(&mut tokio::io::sink(), rooms).await
    }

    /// Returns the next piece of the next entry's data. After the last piece, it returns `None` and moves to the following entry.
    pub(crate) async fn read_piece(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let Some(entry) = &mut self.next else { return Ok(None) };
        let length = usize::try_from(entry.size).map_or(CHUNK_BYTES, |size| size.min(CHUNK_BYTES));
        if length == 0 {
            self.next = Entry::read(self).await?;
            return Ok(None);
        }
        entry.size -= length as u64;

        // Only the last piece has padding, because the others are whole blocks.
        let mut data = Vec::new();
        self.copy(padded(length as u64)?, &mut data).await?;
        data.truncate(length);
        Ok(Some(data))
    }

    /// Returns the text of the first entry with one of these names, without reading further.
    pub(crate) async fn find(mut self, names: &[&str]) -> Result<Option<String>, Error> {
        let mut rooms = [Room::IMAGE];
        while let Some(entry) = &self.next {
            if names.iter().any(|name| name.as_bytes() == entry.name) {
                let size = entry.size;
                let mut data = Vec::new();
                let room = Room::new("the limit for its description", limits::INDEX_BYTES_MAX);
                Room::take(&mut [room], 0, size)?;
                self.copy(size, &mut data).await?;
                return Ok(Some(String::from_utf8_lossy(&data).into_owned()));
            }
            self.skip(&mut rooms).await?;
        }
        Ok(None)
    }

    /// Runs a program that extracts its standard input, with the next entries whose names are `wanted`.
    pub(crate) async fn extract(
        &mut self,
        tar: Program,
        wanted: impl Fn(&[u8]) -> bool,
        rooms: &mut [Room],
    ) -> Result<(), Error> {
        let mut tar = tar.spawn(Stdio::piped(), Stdio::null())?;
        let input = tar.stdin();
        self.feed(tar, input, wanted, rooms).await
    }

    /// Like [`Self::extract`], for a program that has been started.
    pub(crate) async fn feed(
        &mut self,
        tar: Running,
        input: ChildStdin,
        wanted: impl Fn(&[u8]) -> bool,
        rooms: &mut [Room],
    ) -> Result<(), Error> {
        let mut fed = Ok(());
        let feed = async {
            fed = self.copy_entries(input, wanted, rooms).await;
            Ok(())
        };
        let ended = tar.finish(feed).await.map_err(Error::from);
        // Each side fails when the other one stops early. The cause is reported.
        if matches!(fed, Err(Error::File { .. })) { ended.and(fed) } else { fed.and(ended) }
    }

    /// Reads the padding after the last entry, so that the decompressor verifies its checksum.
    pub(crate) async fn finish(mut self) -> Result<(), Error> {
        let mut padding = (&mut self.from).take(limits::ENTRY_HEADER_BYTES_MAX);
        let read = tokio::io::copy(&mut padding, &mut tokio::io::sink()).await;
        match read.map_err(Error::file("read", &self.path))? {
            limits::ENTRY_HEADER_BYTES_MAX => Ok(()),
            _ => self.wait().await,
        }
    }

    async fn begin(mut self) -> Result<Self, Error> {
        self.next = Entry::read(&mut self).await?;
        Ok(self)
    }

    async fn copy_entries(
        &mut self,
        to: ChildStdin,
        wanted: impl Fn(&[u8]) -> bool,
        rooms: &mut [Room],
    ) -> Result<(), Error> {
        let mut to = BufWriter::with_capacity(CHUNK_BYTES, to);
        while self.name().is_some_and(&wanted) {
            self.copy_entry(&mut to, rooms).await?;
        }
        let ended = to.write_all(&[0; 2 * BLOCK]).await;
        ended.and(to.flush().await).map_err(|error| self.failed(error))
    }

    async fn copy_entry(
        &mut self,
        to: &mut (impl AsyncWrite + Unpin),
        rooms: &mut [Room],
    ) -> Result<(), Error> {
        let Some(Entry { headers, size, .. }) = self.next.take() else { return Ok(()) };
        let attributes = (headers.len() as u64).saturating_sub(HEADER_BYTES);
        Room::take(rooms, 1, size.saturating_add(attributes))?;
        to.write_all(&headers).await.map_err(|error| self.failed(error))?;
        self.copy(padded(size)?, to).await?;
        self.next = Entry::read(self).await?;
        Ok(())
    }

    async fn copy(
        &mut self,
        mut rest: u64,
        to: &mut (impl AsyncWrite + Unpin),
    ) -> Result<(), Error> {
        while rest > 0 {
            if programs::is_cancelled() {
                return Err(Error::Cancelled);
            }
            let copied = async {
                let data = self.from.fill_buf().await?;
                let length = data.len().min(usize::try_from(rest).unwrap_or(usize::MAX));
                to.write_all(&data[..length]).await.map(|()| length)
            };
            let length = copied.await.map_err(|error| self.failed(error))?;
            if length == 0 {
                return self.wait().await.and(Err(Error::Damaged));
            }
            self.from.consume(length);
            rest -= length as u64;
        }
        Ok(())
    }

    /// Waits for the decompressor after the end of its output.
    async fn wait(&mut self) -> Result<(), Error> {
        let Some(decompressor) = self.decompressor.take() else { return Ok(()) };
        Ok(decompressor.finish(async { Ok(()) }).await?)
    }

    fn failed(&self, error: io::Error) -> Error {
        let action = if error.kind() == ErrorKind::BrokenPipe { "unpack" } else { "read" };
        Error::file(action, &self.path)(error)
    }
}
