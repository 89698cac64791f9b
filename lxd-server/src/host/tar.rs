//! GNU tar, with the options that keep everything that a file system stores: numeric owners, modes, extended attributes,
//! capabilities, access control lists, devices, links and holes.

use std::fmt::Write;
use std::io;
use std::path::Path;

use futures::{Stream, StreamExt, stream};
use shared_api::backups::Compression;
use tokio_util::bytes::Bytes;
use tokio_util::io::ReaderStream;

use super::programs::{Failed, Program};
use crate::limits;

/// The size of the pieces of a streamed archive.
const CHUNK_BYTES: usize = 256 << 10;

const ATTRIBUTES: [&str; 3] = ["--xattrs", "--xattrs-include=*", "--acls"];

/// The exit status if files have changed while they were read. The archive is still valid.
pub(super) const FILES_CHANGED: i32 = 1;

/// Returns a program that writes a directory to its standard output, except for some files. Their paths start with `./`.
pub(super) fn send<'a>(directory: &Path, except: impl Iterator<Item = &'a str>) -> Program {
    let lines = String::from_iter(except.flat_map(|path| [path, "\n"]));
    let tar = create().args(["--anchored", "--no-wildcards", "--exclude-from=-"]).stdin(lines);
    tar.args(["--file=-", "--directory"]).arg(directory).arg(".")
}

/// Returns a program that extracts an archive into a directory. The option `--file` has to be added.
pub(super) fn extract(into: &Path) -> Program {
    let tar = Program::new("tar").args(["--extract", "--numeric-owner", "--same-owner"]);
    let tar = tar.args(["--same-permissions", "--force-local"]);
    tar.args(ATTRIBUTES).arg("--directory").arg(into)
}

/// Returns a program that extracts the contents of a directory in an archive into another one.
pub(super) fn extract_directory(file: &Path, name: &str, into: &Path) -> Program {
    let tar = extract(into).arg("--file").arg(file);
    tar.arg(rename(name, ".")).args(["--", name])
}

/// A new archive of files and directories that are in different places.
pub(super) struct Archive {
    tar: Program,
    paths: Vec<String>,
}

impl Archive {
    pub(super) fn new(file: &Path, compression: &Compression) -> Self {
        let tar = create().args(["--absolute-names", "--force-local", "--file"]).arg(file);
        let tar = match compression.program() {
            Some(program) => tar.arg(format!("--use-compress-program={program}")),
            None => tar,
        };
        Self { tar: tar.args(["--anchored", "--no-wildcards"]), paths: Vec::new() }
    }

    /// Adds a file, or a directory with its contents, under this name.
    pub(super) fn add(self, path: &Path, name: &str) -> Self {
        let path = path.to_string_lossy().into_owned();
        let tar = self.tar.arg(rename(&path, name));
        let mut paths = self.paths;
        paths.push(path);
        Self { tar, paths }
    }

    /// Leaves out a file of a directory.
    pub(super) fn without(self, path: &Path) -> Self {
        Self { tar: self.tar.arg(format!("--exclude={}", path.display())), ..self }
    }

    pub(super) async fn write(self) -> Result<(), Failed> {
        let tar = self.tar.arg("--").args(self.paths).limit(limits::VOLUME_TIMEOUT);
        tar.run().await.map(drop)
    }

    /// Returns an archive whose file is `-`. If tar fails, the stream ends with an error, because an archive that
    /// lacks files is still valid.
    pub(super) fn stream(self) -> impl Stream<Item = io::Result<Bytes>> {
        let (mut writer, reader) = tokio::io::duplex(CHUNK_BYTES);
        let tar = self.tar.arg("--").args(self.paths).drain(|mut output| async move {
            tokio::io::copy(&mut output, &mut writer).await.map(drop)
        });
        let tar = tokio::spawn(tar);
        let end = async { tar.await?.map(|()| Bytes::new()).map_err(io::Error::other) };
        ReaderStream::with_capacity(reader, CHUNK_BYTES).chain(stream::once(end))
    }
}

fn create() -> Program {
    let tar = Program::new("tar").args(["--create", "--sparse", "--numeric-owner"]);
    tar.args(ATTRIBUTES)
}

/// Returns the option that replaces the path of a file or directory, also in the names of those in it.
fn rename(path: &str, name: &str) -> String {
    let (pattern, name) = (escape(path, "\\.*[]^$,"), escape(name, "\\&,"));
    // Targets of symbolic links stay as they are.
    format!("--transform=s,^{pattern}\\(/\\|$\\),{name}\\1,S")
}

fn escape(text: &str, special: &str) -> String {
    text.chars().fold(String::new(), |mut escaped, char| {
        let backslash = if special.contains(char) { "\\" } else { "" };
        let _ = write!(escaped, "{backslash}{char}");
        escaped
    })
}
