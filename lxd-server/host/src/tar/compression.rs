//! The programs that compress and decompress tarballs.

use shared_api::exports::Compression;

use super::explain;
use crate::image::{self, Error};
use crate::programs::Program;
use crate::{facts, gzip};

/// The most memory that xz may use, in bytes.
const XZ_MEMORY_MAX: u64 = 2 << 30;

/// The first bytes of the output of lzop, which only backups of Proxmox use.
const LZOP: &[u8] = b"\x89LZO\0";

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
    if head.starts_with(LZOP) {
        return Ok(Program::worker("lzop").arg("-dc"));
    }

    Ok(match image::compressor_of(head).map_err(|error| explain(head, error))? {
        None => Program::worker("cat"),
        Some("gzip") => gzip::decompressor(),
        Some("xz") => xz().arg("-dc"),
        Some(name) => Program::worker(name).arg("-dc"),
    })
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
