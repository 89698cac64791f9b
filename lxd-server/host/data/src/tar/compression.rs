//! The programs that compress and decompress tarballs and disks.

use std::io;
use std::process::Stdio;

use shared_api::exports::Compression;
use tokio::io::{AsyncRead, BufReader};
use tokio_util::task::AbortOnDropHandle;

use super::{CHUNK_BYTES, explain};
use crate::gzip;
use crate::image::{self, Error};
use host_system::facts;
use host_system::programs::{Program, Running};

/// The most memory that xz may use, in bytes.
const XZ_MEMORY_MAX: u64 = 2 << 30;

/// The first bytes of the output of lzop, which only backups of Proxmox use.
const LZOP: &[u8] = b"\x89LZO\0";

/// A program that decompresses a stream to its standard output.
pub(crate) struct Decompressor {
    pub(crate) running: Running,
    /// The task that passes the stream to the program.
    pub(crate) input: AbortOnDropHandle<io::Result<u64>>,
}

impl Decompressor {
    /// Returns the program for a file with these first bytes, if it is compressed.
    pub(crate) fn program(head: &[u8]) -> Option<Program> {
        if head.starts_with(LZOP) {
            return Some(Program::worker("lzop").arg("-dc"));
        }

        Some(match image::compressor_of(head).ok()?? {
            "gzip" => gzip::decompressor(),
            "xz" => xz().arg("-dc"),
            name => Program::worker(name).arg("-dc"),
        })
    }

    pub(crate) fn start(
        program: Program,
        data: impl AsyncRead + Send + Unpin + 'static,
    ) -> Result<Self, Error> {
        let mut running = program.spawn(Stdio::piped(), Stdio::piped())?;
        let mut data = BufReader::with_capacity(CHUNK_BYTES, data);
        let mut to = running.stdin();

        let input = tokio::spawn(async move { tokio::io::copy_buf(&mut data, &mut to).await });
        Ok(Self { running, input: AbortOnDropHandle::new(input) })
    }
}

/// Returns the program that compresses its standard input. A setting with options is run as it is.
pub(super) fn compressor(compression: &Compression) -> Program {
    match compression.program().unwrap_or("cat") {
        "gzip" => gzip::compressor(),
        "xz" => xz(),
        "zstd" => Program::worker("zstd").arg("--threads=0"),
        line => {
            let mut words = line.split_ascii_whitespace();
            Program::worker(words.next().unwrap_or_default()).args(words)
        }
    }
}

/// Returns the program that turns a tarball with these first bytes into an uncompressed one.
pub(super) fn decompressor(head: &[u8]) -> Result<Program, Error> {
    if let Some(program) = Decompressor::program(head) {
        return Ok(program);
    }

    image::compressor_of(head).map_err(|error| explain(head, error))?;
    Ok(Program::worker("cat"))
}

/// Returns xz with all processors, or with as many as fit into its share of the memory.
fn xz() -> Program {
    let limit = xz_memory(facts::system().total_ram);
    Program::worker("xz").arg("--threads=0").arg(format!("--memlimit={limit}"))
}

/// Returns the memory for xz on a host, in bytes. Without a limit, xz would also use a quarter.
fn xz_memory(total: u64) -> u64 {
    (total / 4).min(XZ_MEMORY_MAX)
}
