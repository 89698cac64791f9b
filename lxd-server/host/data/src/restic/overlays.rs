//! Archives of directories in which other parts of a snapshot are mounted.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use futures::stream::{self, BoxStream, StreamExt};
use shared_api::backups::{File, FileKind};
use tar::{Archive, Builder, EntryType, Header};
use tokio::io::AsyncReadExt;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_util::bytes::Bytes;
use tokio_util::io::StreamReader;

use super::Repository;

/// The size of the pieces of an archive.
const CHUNK_BYTES: usize = 256 << 10;

/// A mount point in a directory.
#[derive(Clone, Debug)]
pub struct Overlay {
    /// Its path relative to the directory.
    pub place: PathBuf,
    /// The mounted directory or file, unless the snapshot lacks it.
    pub source: Option<File>,
}

/// An archive that is being written.
struct Merged {
    builder: Builder<BufWriter<Chunks>>,
    /// The directory, with which the paths of all entries begin.
    top: PathBuf,
    /// The overlays that have not been added yet, and hide the files below them. The next one comes last.
    pending: Vec<Overlay>,
    /// The entries on the way to an overlay that the archive has.
    parents: BTreeSet<PathBuf>,
}

/// The sender of the pieces of an archive. It blocks.
struct Chunks(mpsc::Sender<Bytes>);

/// The reader of a download. It blocks.
struct Download(StreamReader<BoxStream<'static, io::Result<Bytes>>, Bytes>);

impl Repository {
    /// Like [`Self::dump`], for a directory with overlays, which are sorted by their places.
    pub fn dump_with(
        &self,
        id: &str,
        path: &str,
        mut overlays: Vec<Overlay>,
    ) -> BoxStream<'static, io::Result<Bytes>> {
        let directory =
            File { path: path.to_owned(), kind: FileKind::Directory, ..File::default() };
        overlays.insert(0, Overlay { place: PathBuf::new(), source: Some(directory) });
        overlays.reverse();

        let (sender, mut receiver) = mpsc::channel(1);
        let top = PathBuf::from(path.trim_start_matches('/'));
        let repository = self.clone();
        let id = id.to_owned();
        // The thread ends at its next write once the stream is dropped.
        let merge = tokio::task::spawn_blocking(move || {
            let builder = Builder::new(BufWriter::with_capacity(CHUNK_BYTES, Chunks(sender)));
            let mut merged = Merged { builder, top, pending: overlays, parents: BTreeSet::new() };
            while let Some(Overlay { place, source }) = merged.pending.pop() {
                let Some(source) = source else { continue };
                let data = Download(StreamReader::new(repository.dump(&id, &source.path)));
                merged.add(&place, &source, BufReader::with_capacity(CHUNK_BYTES, data))?;
            }
            merged.builder.into_inner()?.flush()
        });

        let failure = stream::once(merge).filter_map(|ended| async move {
            ended.unwrap_or_else(|error| Err(error.into())).err().map(Err)
        });
        stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok).chain(failure).boxed()
    }
}

impl Merged {
    /// Adds a file or a directory at a place. `data` has the contents of the file, or the archive of the directory.
    fn add(&mut self, place: &Path, source: &File, mut data: impl Read) -> io::Result<()> {
        // The mount points only exist once the instance has run with its disks.
        let parents = Vec::from_iter(place.ancestors().skip(1));
        for parent in parents.into_iter().rev().skip(1) {
            if self.parents.insert(parent.to_owned()) {
                let directory = File { kind: FileKind::Directory, mode: 0o755, ..File::default() };
                self.append(&mut header(&directory), parent, io::empty())?;
            }
        }

        if source.kind != FileKind::Directory {
            return self.append(&mut header(source), place, data);
        }
        if place != Path::new("") {
            self.append(&mut header(source), place, io::empty())?;
        }
        self.add_entries(place, source.path.trim_start_matches('/'), &mut data)?;
        // The end of an archive can be padded.
        io::copy(&mut data, &mut io::sink()).map(drop)
    }

    /// Adds the entries of an archive, whose paths begin with `prefix`.
    fn add_entries(&mut self, place: &Path, prefix: &str, data: impl Read) -> io::Result<()> {
        for entry in Archive::new(data).entries()? {
            let mut entry = entry?;
            let path = place.join(entry.path()?.strip_prefix(prefix).map_err(io::Error::other)?);
            let is_hidden = |overlay: &Overlay| {
                path.starts_with(&overlay.place)
                    && (overlay.source.is_some() || path != overlay.place)
            };
            if path == place || self.pending.iter().any(is_hidden) {
                continue;
            }

            let old = entry.header();
            let mut new = Header::new_gnu();
            new.set_entry_type(old.entry_type());
            new.set_mode(old.mode()?);
            new.set_uid(old.uid()?);
            new.set_gid(old.gid()?);
            new.set_mtime(old.mtime()?);
            new.set_size(entry.size());

            let mut attributes = Vec::new();
            for extension in entry.pax_extensions()?.into_iter().flatten().flatten() {
                let key = extension.key().ok().filter(|key| key.starts_with("SCHILY."));
                attributes
                    .extend(key.map(|key| (key.to_owned(), extension.value_bytes().to_vec())));
            }
            let attributes = attributes.iter().map(|(key, value)| (key.as_str(), value.as_slice()));
            self.builder.append_pax_extensions(attributes)?;

            match entry.link_name()?.map(Cow::into_owned) {
                Some(target) => self.builder.append_link(&mut new, self.top.join(&path), target)?,
                None => self.append(&mut new, &path, entry)?,
            }
        }
        Ok(())
    }

    fn append(&mut self, header: &mut Header, path: &Path, data: impl Read) -> io::Result<()> {
        if self.pending.iter().any(|overlay| overlay.place.starts_with(path)) {
            self.parents.insert(path.to_owned());
        }
        self.builder.append_data(header, self.top.join(path), data)
    }
}

impl Write for Chunks {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(Bytes::copy_from_slice(data)).map_err(io::Error::other)?;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        Handle::current().block_on(self.0.read(buffer))
    }
}

fn header(file: &File) -> Header {
    let is_directory = file.kind == FileKind::Directory;
    let mut header = Header::new_gnu();
    header.set_entry_type(if is_directory { EntryType::Directory } else { EntryType::Regular });
    header.set_mode(file.mode);
    header.set_uid(file.uid.into());
    header.set_gid(file.gid.into());
    header.set_mtime(u64::try_from(file.modified_at.as_second()).unwrap_or_default());
    header.set_size(if is_directory { 0 } else { file.size });
    header
}
