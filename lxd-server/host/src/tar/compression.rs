//! The programs that compress and decompress tarballs.

use shared_api::backups::Compression;

use crate::gzip;
use crate::image::{self, Error};
use crate::programs::Program;

/// The options with which xz uses all processors, or as many as fit into this memory.
const XZ_THREADS: [&str; 2] = ["--threads=0", "--memlimit=2GiB"];

/// Returns the program that compresses its standard input. A setting with options is run as it is.
pub(super) fn compressor(compression: &Compression) -> Program {
    match compression.program().unwrap_or("cat") {
        "gzip" => gzip::compressor(),
        "xz" => Program::worker("xz").args(XZ_THREADS),
        "zstd" => Program::worker("zstd").arg("--threads=0"),
        line => {
            let mut words = line.split_ascii_whitespace();
            Program::worker(words.next().unwrap_or_default()).args(words)
        }
    }
}

/// Returns the program that turns a tarball with these first bytes into an uncompressed one.
pub(super) fn decompressor(head: &[u8]) -> Result<Program, Error> {
    Ok(match image::compressor_of(head)? {
        None => Program::worker("cat"),
        Some("gzip") => gzip::decompressor(),
        Some("xz") => Program::worker("xz").arg("-dc").args(XZ_THREADS),
        Some(name) => Program::worker(name).arg("-dc"),
    })
}
