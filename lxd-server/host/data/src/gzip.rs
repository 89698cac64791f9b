//! The helpers that compress gzip on all processors, and decompress it. Both are faster than GNU gzip.
//!
//! They are processes, because threads would have the daemon's priority over containers.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::num::NonZero;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::OnceLock;
use std::thread::{self, JoinHandle};

use flate2::bufread::GzDecoder;
use flate2::{Compress, Compression, Crc, FlushCompress};

use host_system::programs::{self, Program};

/// The argument of the helper that compresses.
const COMPRESS: &str = "forkgzip";
/// The argument of the helper that decompresses.
const DECOMPRESS: &str = "forkgunzip";

/// The lowest level with which a Debian system is at most 3% larger than with the default of GNU gzip.
const LEVEL: Compression = Compression::new(5);
/// The bytes that one thread compresses. A block cannot refer to the one before, which costs little at this size.
const BLOCK_BYTES: usize = 1 << 20;
/// The bytes that are read and written at once during decompression.
const BUFFER_BYTES: usize = 256 << 10;

/// The header of a file from Unix without a name and a time.
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3];
/// An empty block that is marked as the last one.
const LAST_BLOCK: [u8; 2] = [3, 0];

/// The program that contains the helpers.
static PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// Declares that the present program calls [`helper`]. Other programs, such as tests, use GNU gzip.
pub fn use_helpers() {
    if let Ok(path) = programs::own_path() {
        PROGRAM.get_or_init(|| path);
    }
}

/// Runs the helper that these arguments name, from stdin to stdout. Returns `None` for other arguments.
pub fn helper(arguments: &[OsString]) -> Option<ExitCode> {
    let filter = match arguments {
        [name] if name == COMPRESS => compress,
        [name] if name == DECOMPRESS => decompress,
        _ => return None,
    };
    // `Stdout` would search the data for line breaks.
    let output = io::stdout().as_fd().try_clone_to_owned().map(File::from);
    let Err(error) = output.and_then(|mut output| filter(&mut io::stdin(), &mut output)) else {
        return Some(ExitCode::SUCCESS);
    };
    // The exit code reports the failure if stderr is closed.
    let _ = write!(io::stderr(), "{error}");
    Some(ExitCode::FAILURE)
}

/// Returns a program that compresses its standard input.
pub(crate) fn compressor() -> Program {
    PROGRAM.get().map_or(Program::worker("gzip"), |path| Program::worker(path).arg(COMPRESS))
}

/// Returns a program that decompresses its standard input.
pub(crate) fn decompressor() -> Program {
    let gnu = Program::worker("gzip").arg("-dc");
    PROGRAM.get().map_or(gnu, |path| Program::worker(path).arg(DECOMPRESS))
}

/// Writes a single member, because readers of streams, such as Python's tarfile, ignore further ones.
fn compress(from: &mut dyn Read, to: &mut dyn Write) -> io::Result<()> {
    let processors = thread::available_parallelism().map_or(1, NonZero::get);
    let mut threads = VecDeque::new();
    let mut crc = Crc::new();
    to.write_all(&HEADER)?;
    loop {
        let mut block = Vec::with_capacity(BLOCK_BYTES);
        if from.take(BLOCK_BYTES as u64).read_to_end(&mut block)? == 0 {
            break;
        }
        crc.update(&block);
        threads.push_back(thread::Builder::new().spawn(move || deflate(&block))?);
        // The additional thread keeps all processors busy while this one writes and reads.
        if threads.len() > processors {
            write_blocks(threads.pop_front(), to)?;
        }
    }
    write_blocks(threads, to)?;
    to.write_all(&[&LAST_BLOCK[..], &crc.sum().to_le_bytes(), &crc.amount().to_le_bytes()].concat())
}

/// Waits for threads in their order, and writes their blocks.
fn write_blocks(
    threads: impl IntoIterator<Item = JoinHandle<io::Result<Vec<u8>>>>,
    to: &mut dyn Write,
) -> io::Result<()> {
    let mut blocks = threads.into_iter().map(JoinHandle::join);
    blocks.try_for_each(|block| to.write_all(&block.expect("compression does not panic")?))
}

/// Compresses a block. The result ends with a whole byte, so that the next one can be appended.
fn deflate(block: &[u8]) -> io::Result<Vec<u8>> {
    // Data that cannot be compressed only grows by a few headers.
    let mut output = Vec::with_capacity(2 * BLOCK_BYTES);
    Compress::new(LEVEL, false).compress_vec(block, &mut output, FlushCompress::Sync)?;
    assert!(output.len() < output.capacity(), "the compressed block is complete");
    Ok(output)
}

/// Decompresses all members. As in GNU gzip, only zeros may follow them.
fn decompress(from: &mut dyn Read, to: &mut dyn Write) -> io::Result<()> {
    let mut from = BufReader::with_capacity(BUFFER_BYTES, from);
    let mut buffer = vec![0; BUFFER_BYTES];
    let describe = |error: io::Error| match error.kind() {
        ErrorKind::UnexpectedEof => io::Error::other("unexpected end of file"),
        _ => error,
    };
    loop {
        let mut member = GzDecoder::new(&mut from);
        // `io::copy` would clear its buffer before each read.
        while let length @ 1.. = member.read(&mut buffer).map_err(describe)? {
            to.write_all(&buffer[..length])?;
        }
        if from.fill_buf()?.first().is_none_or(|byte| *byte == 0) {
            break;
        }
    }
    from.bytes().try_for_each(|byte| match byte? {
        0 => Ok(()),
        _ => Err(io::Error::other("trailing garbage")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns text, followed by as many bytes that cannot be compressed.
    fn sample(bytes: usize) -> Vec<u8> {
        let mut data = b"some text\n".repeat(bytes.div_ceil(10));
        data.truncate(bytes);
        blake3::Hasher::new().finalize_xof().fill(&mut data[bytes / 2..]);
        data
    }

    fn compressed(mut data: &[u8]) -> Vec<u8> {
        let mut file = Vec::new();
        compress(&mut data, &mut file).unwrap();
        file
    }

    fn decompressed(mut file: &[u8]) -> Result<Vec<u8>, String> {
        let mut data = Vec::new();
        decompress(&mut file, &mut data).map(|()| data).map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn blocks_form_one_member_that_gnu_gzip_accepts() {
        for bytes in [0, 1, BLOCK_BYTES, BLOCK_BYTES + 1, 5 * BLOCK_BYTES - 1] {
            let data = sample(bytes);
            let mut first_member = Vec::new();
            let file = compressed(&data);
            assert!(file.len() < bytes * 6 / 10 + 40, "{bytes}");
            GzDecoder::new(&file[..]).read_to_end(&mut first_member).unwrap();
            assert!(first_member == data, "{bytes}");
            Program::new("gzip").arg("--test").stdin(file).run().await.unwrap();
        }
    }

    #[test]
    fn further_members_and_zeros_may_follow() {
        let one = compressed(b"one");
        let two = compressed(b"two");
        assert_eq!(decompressed(&[&one[..], &two].concat()).unwrap(), b"onetwo");
        assert_eq!(decompressed(&[&one[..], &[0; 1000]].concat()).unwrap(), b"one");
        assert_eq!(decompressed(&[&one[..], &[0], &two].concat()).unwrap_err(), "trailing garbage");
        let error = decompressed(&[&one[..], b"some other text"].concat()).unwrap_err();
        assert_eq!(error, "invalid gzip header");
    }

    #[test]
    fn truncated_and_damaged_files_are_rejected() {
        let file = compressed(&sample(100));
        for length in 0..file.len() {
            let error = decompressed(&file[..length]).unwrap_err();
            assert_eq!(error, "unexpected end of file", "{length}");
        }
        // A byte of the data, of the checksum and of the size.
        for offset in [file.len() / 2, file.len() - 5, file.len() - 1] {
            let mut damaged = file.clone();
            damaged[offset] ^= 1;
            assert!(decompressed(&damaged).is_err(), "{offset}");
        }
    }

    #[test]
    fn data_before_a_truncation_is_passed_on() {
        let data = sample(10_000);
        let mut passed = Vec::new();
        let file = compressed(&data);
        let error = decompress(&mut &file[..file.len() / 2], &mut passed).unwrap_err();
        assert_eq!(error.to_string(), "unexpected end of file");
        assert!(passed.len() > 5_000 && data.starts_with(&passed));
    }
}
