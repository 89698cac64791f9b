//! GNU tar, with the options that keep everything that a file system stores: numeric owners, modes, extended attributes,
//! capabilities, access control lists, devices, links and holes.
//!
//! Only this module builds its command lines. By default, tar decodes backslashes in names and treats some as patterns.

mod acls;
mod compression;
mod entry;
mod header;
mod reader;
mod room;

pub(super) use compression::Decompressor;
pub use entry::{Blocks, Entry};
pub(super) use header::{comment, parse_comment};
pub(super) use reader::Reader;
pub use reader::Source;
pub use room::Room;

use std::fmt::Write;
use std::fs::File;
use std::io;
use std::path::Path;

use futures::{Stream, StreamExt, stream};
use shared_api::disks::{ArchiveFormat, SECTOR_BYTES, UploadType};
use shared_api::exports::Compression;
use tokio::io::BufReader;
use tokio::net::unix::pipe;
use tokio_util::bytes::Bytes;
use tokio_util::io::ReaderStream;

use super::allowance::Allowance;
use super::attributes;
use super::image::Error;
use host_system::programs::{self, Program};

/// The size of the pieces of a streamed archive.
const CHUNK_BYTES: usize = 256 << 10;

const ATTRIBUTES: [&str; 2] = ["--xattrs", "--xattrs-include=*"];
/// The option for access control lists as text, which has the names of the host's users instead of their ids.
const ACLS: &str = "--acls";

/// The option with which tar extracts files in pieces of 256 KiB instead of 10 KiB. New archives would be padded to that size.
const LARGE_RECORDS: &str = "--record-size=256K";

/// The exit status if files have changed while they were read. The archive is still valid.
pub(super) const FILES_CHANGED: i32 = 1;

/// Returns a program that writes a directory to its standard output.
pub(super) fn send(directory: &Path) -> Program {
    create().arg("--directory").arg(directory).arg(".")
}

/// Returns a program that extracts the output of [`send`] from its standard input into a directory.
pub(super) fn receive(into: &Path) -> Program {
    // Access control lists are restored from their extended attributes, because names can have other ids on this host. Those
    // of directories are set last, so that no file inherits them.
    unpack(into).arg("--delay-directory-restore")
}

/// Returns a program that extracts any tarball from its standard input into a directory.
pub(super) fn extract(into: &Path) -> Program {
    unpack(into).arg(ACLS)
}

/// Returns a program that extracts the contents of the directory `name` in its standard input into another one.
pub(super) fn extract_directory(name: &str, into: &Path) -> Program {
    extract(into).arg(rename(name, "."))
}

/// Returns a program that writes the data of the files in its standard input to its standard output.
pub(super) fn print() -> Program {
    tar("--extract").args(["--to-stdout", LARGE_RECORDS])
}

/// A new archive of files and directories that are in different places.
pub(super) struct Archive {
    tar: Program,
    paths: Vec<String>,
}

impl Archive {
    pub(super) fn new() -> Self {
        Self { tar: create().arg("--absolute-names"), paths: Vec::new() }
    }

    /// Makes the archive independent of the order in directories, and of the times of accesses and changes.
    pub(super) fn reproducible(self) -> Self {
        let headers = "--pax-option=exthdr.name=PaxHeaders/%f,delete=atime,delete=ctime";
        Self { tar: self.tar.args(["--sort=name", headers]), ..self }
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

    /// Adds a file with an absolute path under this name, instead of as a part of its directory.
    pub(super) fn add_separately(self, path: &Path, name: &str) -> Self {
        // In another spelling, the path matches neither its exclusion nor the renaming of its directory.
        self.without(path).add(format!("/.{}", path.display()).as_ref(), name)
    }

    /// Writes the archive to a new file.
    pub(super) async fn write(
        self,
        path: &Path,
        compression: &Compression,
        allowance: &Allowance,
    ) -> Result<(), Error> {
        let mut file = allowance.create(path).await?;
        let (to, from) = pipe::pipe().map_err(Error::file("write", path))?;
        programs::widen(&to);
        let to = to.into_blocking_fd().map_err(Error::file("write", path))?;

        // A rejected write closes the pipe, which ends the programs.
        let store = file.copy(ReaderStream::with_capacity(from, CHUNK_BYTES));
        let (written, stored) =
            tokio::join!(Box::pin(self.write_to(to.into(), compression)), store);
        stored?;
        written
    }

    /// Writes the archive to an open file or a pipe.
    pub(super) async fn write_to(self, file: File, compression: &Compression) -> Result<(), Error> {
        // Tar would start the compressor through a shell, and not as a worker.
        let compressor = compression::compressor(compression);
        Ok(self.tar.arg("--").args(self.paths).pipe(compressor, file).await?)
    }

    /// Returns the archive as a stream. If tar fails, the stream ends with an error, because an archive that
    /// lacks files is still valid.
    pub(super) fn stream(self) -> impl Stream<Item = io::Result<Bytes>> {
        let (mut writer, reader) = tokio::io::duplex(CHUNK_BYTES);
        let tar = self.tar.arg("--").args(self.paths).drain(|output| async move {
            let mut output = BufReader::with_capacity(CHUNK_BYTES, output);
            tokio::io::copy_buf(&mut output, &mut writer).await.map(drop)
        });
        let tar = tokio::spawn(tar);
        let end = async { tar.await?.map(|()| Bytes::new()).map_err(io::Error::other) };
        ReaderStream::with_capacity(reader, CHUNK_BYTES).chain(stream::once(end))
    }
}

/// Replaces the error for data that is not a tarball, if its first bytes show another known format.
fn explain(head: &[u8], error: Error) -> Error {
    match UploadType::of(head, SECTOR_BYTES) {
        // An OVA is a tarball, so this one is damaged.
        None | Some(UploadType::Archive(ArchiveFormat::Ova)) => error,
        Some(kind) => Error::OtherType(kind.name()),
    }
}

/// Returns whether a warning is about an extended attribute that is data. Such warnings do not affect the exit status.
fn reports_lost_attribute(line: &str) -> bool {
    let rest = line.split_once("setxattrat: Cannot set '");
    let name = rest.and_then(|(_, rest)| rest.split_once("' extended attribute"));
    name.is_some_and(|(name, _)| attributes::is_data(name.as_bytes()))
}

fn create() -> Program {
    let tar = tar("--create").args(["--sparse", "--numeric-owner", "--anchored", "--no-wildcards"]);
    tar.args(ATTRIBUTES).arg(ACLS)
}

/// Returns tar for an extraction, which fails if the file system cannot store an extended attribute.
fn unpack(into: &Path) -> Program {
    let tar = tar("--extract").args(["--numeric-owner", "--same-owner", "--same-permissions"]);
    let tar = tar.args(ATTRIBUTES).arg(LARGE_RECORDS).arg("--directory").arg(into);
    tar.failing_on(reports_lost_attribute)
}

/// Returns tar for an archive in its standard input or output. `--no-unquote` only affects the arguments after it.
fn tar(action: &str) -> Program {
    Program::worker("tar").args([action, "--no-unquote", "--file=-"])
}

/// Returns the option that replaces the path of a file or directory, also in the names of those in it.
fn rename(path: &str, name: &str) -> String {
    let pattern = escape(path, "\\.*[]^$,");
    let name = escape(name, "\\&,");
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
