//! Compression and rate limits for streams of data.

use super::streams::CHUNK_BYTES;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use lz4_flex::block::uncompressed_size;
use lz4_flex::compress_prepend_size;
use parking_lot::Mutex;
use std::io;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::time::{Instant, sleep_until};
use tokio_util::bytes::Bytes;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};
use tokio_util::io::{ReaderStream, StreamReader};

/// Time for which a limited stream can catch up after a delay. Timers are too coarse for single chunks.
const BURST: Duration = Duration::from_millis(20);
/// Time for one byte on a link that is too fast to gain from compression: 200 MB/s.
const FAST_BYTE: Duration = Duration::from_nanos(5);
/// The lead over such a link at which compression ends. It takes more data than the buffer of a socket holds.
const LEAD_MIN: Duration = Duration::from_millis(25);
/// The largest lead, which lets a receiver pause for its disk without being taken for a slow link.
const LEAD_MAX: Duration = Duration::from_millis(500);

/// A stream of data.
pub type Data = Box<dyn AsyncRead + Send + Unpin>;

/// Encodes a stream as blocks of LZ4, which are only compressed while their reader is slower than a fast link.
///
/// A stream begins compressed, because the buffers of a connection hide a slow link at first.
pub fn compress(data: Data) -> Data {
    let chunks = ReaderStream::with_capacity(data, CHUNK_BYTES);
    let start = (chunks, Duration::ZERO, Instant::now());

    // The lead is the time that the reader has gained on a fast link. Reading and compressing chunks does not count.
    let frames = stream::unfold(start, |(mut chunks, lead, passed_on)| async move {
        let mut lead = lead.saturating_sub(passed_on.elapsed()).min(LEAD_MAX);
        let frame = chunks.next().await?.map(|chunk| {
            let block = if lead < LEAD_MIN { compress_prepend_size(&chunk) } else { store(&chunk) };
            lead += FAST_BYTE * length(&block);
            Bytes::from([&length(&block).to_be_bytes(), &block[..]].concat())
        });
        Some((frame, (chunks, lead, Instant::now())))
    });

    Box::new(StreamReader::new(frames.fuse().boxed()))
}

/// Reverses [`compress`].
pub fn decompress(data: Data) -> Data {
    let chunks = FramedRead::new(data, LengthDelimitedCodec::new()).map(|frame| {
        let frame = frame?;
        // Another site is not trusted with the size of the buffer.
        let (size, block) = uncompressed_size(&frame).map_err(io::Error::other)?;
        lz4_flex::decompress(block, size.min(CHUNK_BYTES))
            .map(Bytes::from)
            .map_err(io::Error::other)
    });
    Box::new(StreamReader::new(chunks))
}

/// Limits a stream to a number of bytes per second.
pub fn limit(data: Data, rate: NonZeroU64) -> Data {
    Budget::default().limit(data, rate)
}

/// A limit that several streams share. It has the time at which their data so far is due.
#[derive(Clone)]
pub struct Budget(Arc<Mutex<Instant>>);

impl Default for Budget {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }
}

impl Budget {
    /// Limits a stream, together with the others, to a number of bytes per second.
    pub fn limit(&self, data: Data, rate: NonZeroU64) -> Data {
        let shared = Arc::clone(&self.0);
        let chunks = ReaderStream::with_capacity(data, CHUNK_BYTES).and_then(move |chunk| {
            let duration = Duration::from_nanos(chunk.len() as u64 * 1_000_000_000 / rate);
            let mut due = shared.lock();
            *due = (*due).max(Instant::now() - BURST) + duration;
            sleep_until(*due).map(|()| Ok(chunk))
        });
        Box::new(StreamReader::new(chunks.boxed()))
    }
}

/// Like [`compress_prepend_size`], but the block only has literals, which cost no more than a copy.
fn store(chunk: &[u8]) -> Vec<u8> {
    // The token 0xf0 announces 15 literals, plus the sum of the next bytes up to the first that is below 255.
    let Some(more) = chunk.len().checked_sub(15) else { return compress_prepend_size(chunk) };
    let last = u8::try_from(more % 255).expect("it is below 255");

    [&length(chunk).to_le_bytes()[..], &[0xf0], &vec![255; more / 255], &[last], chunk].concat()
}

fn length(chunk: &[u8]) -> u32 {
    u32::try_from(chunk.len()).expect("chunks are small")
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, copy, repeat, sink};

    const GIGABIT: u64 = 125_000_000;

    /// Returns a chunk that LZ4 reduces to about half of its size.
    fn chunk() -> Bytes {
        let mut chunk = Vec::from_iter((0..0x8000u16).flat_map(u16::to_le_bytes));
        chunk.resize(CHUNK_BYTES, 0);
        chunk.into()
    }

    /// Returns an endless stream that needs `delay` for each chunk.
    fn source(delay: Duration) -> Data {
        let delayed = move |chunk| tokio::time::advance(delay).map(|()| io::Result::Ok(chunk));
        Box::new(StreamReader::new(stream::repeat(chunk()).then(delayed).boxed()))
    }

    /// Reads frames at a rate in bytes per second, and returns the number of compressed ones.
    async fn count_compressed(data: &mut Data, frames: usize, rate: u64) -> usize {
        let mut count = 0;
        for _ in 0..frames {
            let mut block = vec![0; data.read_u32().await.unwrap() as usize];
            data.read_exact(&mut block).await.unwrap();
            count += usize::from(block.len() < CHUNK_BYTES);

            let nanoseconds = block.len() as u64 * 1_000_000_000 / rate;
            tokio::time::advance(Duration::from_nanos(nanoseconds)).await;
        }
        count
    }

    #[tokio::test(start_paused = true)]
    async fn compression_follows_the_speed_of_the_link() {
        let mut data = compress(source(Duration::ZERO));
        assert_eq!(count_compressed(&mut data, 100, GIGABIT).await, 100);

        assert!(count_compressed(&mut data, 2000, 10 * GIGABIT).await < 100);

        tokio::time::advance(LEAD_MAX / 2).await;
        assert_eq!(count_compressed(&mut data, 10, 10 * GIGABIT).await, 0);

        assert!(count_compressed(&mut data, 100, GIGABIT / 10).await > 50);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_source_is_no_reason_to_compress() {
        let mut data = compress(source(Duration::from_secs(1)));
        assert!(count_compressed(&mut data, 200, 10 * GIGABIT).await < 100);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_with_both_kinds_of_blocks_is_restored() {
        let sent = chunk().repeat(100);
        let mut data = decompress(compress(Box::new(io::Cursor::new(sent.clone()))));

        let mut received = Vec::new();
        data.read_to_end(&mut received).await.unwrap();
        assert!(received == sent);
    }

    #[test]
    fn earlier_releases_decode_stored_blocks_of_any_length() {
        let chunk = chunk();
        for length in (1..600).chain([CHUNK_BYTES]) {
            let block = store(&chunk[..length]);
            assert_eq!(lz4_flex::decompress_size_prepended(&block).unwrap(), chunk[..length]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_limit_also_holds_after_a_pause() {
        let mut data = limit(Box::new(repeat(1).take(10_500_000)), 1_000_000.try_into().unwrap());
        tokio::time::advance(Duration::from_secs(5)).await;
        let started = Instant::now();
        assert_eq!(copy(&mut data, &mut sink()).await.unwrap(), 10_500_000);
        assert_eq!(started.elapsed().as_secs(), 10);
    }

    #[tokio::test(start_paused = true)]
    async fn streams_share_a_budget() {
        let budget = Budget::default();
        let started = Instant::now();
        let drain = async || {
            let rate = 1_000_000.try_into().unwrap();
            copy(&mut budget.limit(Box::new(repeat(1).take(5_250_000)), rate), &mut sink()).await
        };
        tokio::try_join!(drain(), drain()).unwrap();
        assert_eq!(started.elapsed().as_secs(), 10);
    }
}
