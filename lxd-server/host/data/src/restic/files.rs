//! Lists and reads the files of a snapshot.

use std::fs;
use std::io::{self, BufReader};
use std::path::{Component, Path};

use futures::stream::{self, BoxStream, StreamExt};
use serde::Deserialize;
use shared_api::backups::{File, FileKind};
use tokio::io::DuplexStream;
use tokio_util::bytes::Bytes;
use tokio_util::io::ReaderStream;
use tokio_util::task::AbortOnDropHandle;

use super::run::Run;
use super::{Error, Repository, check_id};

/// The entries of one listing.
const ENTRIES_MAX: usize = 100_000;
/// The size of the pieces of a stream.
const CHUNK_BYTES: usize = 256 << 10;
/// The set-uid, set-gid and sticky bits, as Go and as Linux have them.
const SPECIAL_BITS: [(u32, u32); 3] = [(1 << 23, 0o4000), (1 << 22, 0o2000), (1 << 20, 0o1000)];

/// A line of a listing. The first one describes the snapshot, and has no path.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Node {
    path: String,
    #[serde(rename = "type")]
    kind: String,
    size: u64,
    mode: u32,
    uid: u32,
    gid: u32,
    mtime: String,
}

impl Repository {
    /// Returns the contents of a small file, such as `/backup.json`.
    pub async fn read(&self, id: &str, path: &str) -> Result<Vec<u8>, Error> {
        self.dump_command(id, path.as_ref())?.output().await
    }

    /// Returns the entry of `path`, followed by those in it. Their paths begin at the top of the snapshot.
    pub async fn list(&self, id: &str, path: &str, recursive: bool) -> Result<Vec<File>, Error> {
        check_file(id, path.as_ref())?;
        let run = Run::reading(self, ["ls", "--json", id, path]);
        let mut files = run.args(recursive.then_some("--recursive")).parse(parse_listing).await?;

        if Path::new(path).parent().is_none() {
            let top = File {
                path: "/".to_owned(),
                kind: FileKind::Directory,
                mode: 0o700,
                ..File::default()
            };
            files.insert(0, top);
        }
        if files.is_empty() { Err(Error::NoSuchFile) } else { Ok(files) }
    }

    /// Returns the target of a symbolic link, which the JSON of release 0.14 lacks.
    pub async fn link_target(&self, id: &str, path: &str) -> Result<String, Error> {
        check_file(id, path.as_ref())?;
        let output = Run::reading(self, ["ls", "--long", id, path]).output().await?;
        let text = String::from_utf8_lossy(&output);
        let (_, target) = text.split_once(&format!(" {path} -> ")).ok_or(Error::NoSuchFile)?;
        Ok(target.strip_suffix('\n').unwrap_or(target).to_owned())
    }

    /// Reads all directories below `path` into the cache. At a directory that it cannot read, release 0.14 ends the
    /// archive of [`Self::dump`] and reports success.
    pub async fn load_directories(&self, id: &str, path: &str) -> Result<(), Error> {
        check_file(id, path.as_ref())?;
        Run::reading(self, ["ls", "--recursive", id, path]).finish().await
    }

    /// Returns the contents of a file, or a tar archive of the files, directories and symbolic links in a directory.
    ///
    /// The process starts at once, and is killed when the stream is dropped. If it fails, the stream ends with an [`Error`].
    pub fn dump(&self, id: &str, path: &str) -> BoxStream<'static, io::Result<Bytes>> {
        let (writer, reader) = tokio::io::duplex(CHUNK_BYTES);
        let restic = self.clone().dump_into(id.to_owned(), path.to_owned(), writer);
        let restic = AbortOnDropHandle::new(tokio::spawn(restic));

        let failure = stream::once(restic).filter_map(|ended| async move {
            let error = ended.unwrap_or_else(|error| Err(Error::output(error))).err()?;
            Some(Err(io::Error::other(error)))
        });
        ReaderStream::with_capacity(reader, CHUNK_BYTES).chain(failure).boxed()
    }

    pub(super) fn dump_command(&self, id: &str, path: &Path) -> Result<Run<'_>, Error> {
        check_file(id, path)?;
        Ok(Run::reading(self, ["dump", id]).args([path]))
    }

    async fn dump_into(self, id: String, path: String, mut to: DuplexStream) -> Result<(), Error> {
        let copy = |stdout| async move {
            let mut from = tokio::io::BufReader::with_capacity(CHUNK_BYTES, stdout);
            tokio::io::copy_buf(&mut from, &mut to).await.map_err(Error::output)
        };
        self.dump_command(&id, path.as_ref())?.run(copy).await.map(drop)
    }
}

impl From<Node> for File {
    fn from(node: Node) -> Self {
        let kind = match &*node.kind {
            "file" => FileKind::File,
            "dir" => FileKind::Directory,
            "symlink" => FileKind::Symlink,
            _ => FileKind::Special,
        };

        let special = SPECIAL_BITS.iter().filter(|(go, _)| node.mode & go != 0);
        let mode = special.fold(node.mode & 0o777, |mode, (_, linux)| mode | linux);

        let Node { path, size, uid, gid, mtime, .. } = node;
        Self { path, kind, size, mode, uid, gid, modified_at: mtime.parse().unwrap_or_default() }
    }
}

/// Only accepts absolute paths without `..`, which restic would resolve to another part of the snapshot.
fn check_file(id: &str, path: &Path) -> Result<(), Error> {
    check_id(id)?;
    let is_plain = path.has_root() && path.components().all(|part| part != Component::ParentDir);
    let is_possible = !path.as_os_str().as_encoded_bytes().contains(&0);
    if is_plain && is_possible { Ok(()) } else { Err(Error::NoSuchFile) }
}

/// Decodes the output of `restic ls --json`.
fn parse_listing(stdout: BufReader<fs::File>) -> Result<Vec<File>, Error> {
    let mut nodes = serde_json::Deserializer::from_reader(stdout).into_iter::<Node>();
    // Release 0.14 prints nothing for an unknown snapshot, and succeeds.
    nodes.next().ok_or(Error::NoSuchSnapshot)?.map_err(Error::output)?;

    let files = nodes.take(ENTRIES_MAX + 1).map(|node| node.map(File::from));
    let files = files.collect::<Result<Vec<_>, _>>().map_err(Error::output)?;
    if files.len() > ENTRIES_MAX { Err(Error::TooManyFiles(ENTRIES_MAX)) } else { Ok(files) }
}
