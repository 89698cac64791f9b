//! Compression and rate limits for streams of data.

use super::streams::CHUNK_BYTES;
use futures::{FutureExt, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use std::io;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::time::{Instant, sleep_until};
use tokio_util::bytes::{Bytes, BytesMut};
use tokio_util::codec::{Encoder, FramedRead, LengthDelimitedCodec};
use tokio_util::io::{ReaderStream, StreamReader};

/// Time for which a limited stream can catch up after a delay. Timers are too coarse for single chunks.
const BURST: Duration = Duration::from_millis(20);

/// A stream of data.
pub type Data = Box<dyn AsyncRead + Send + Unpin>;

/// Compresses a stream with LZ4, which is faster than most networks.
pub fn compress(data: Data) -> Data {
    let frames = ReaderStream::with_capacity(data, CHUNK_BYTES).map(|chunk| {
        let block = lz4_flex::compress_prepend_size(&chunk?);
        let mut frame = BytesMut::new();
        LengthDelimitedCodec::new().encode(Bytes::from(block), &mut frame).map(|()| frame)
    });
    Box::new(StreamReader::new(frames))
}

/// Reverses [`compress`].
pub fn decompress(data: Data) -> Data {
    let chunks = FramedRead::new(data, LengthDelimitedCodec::new()).map(|frame| {
        lz4_flex::decompress_size_prepended(&frame?).map(Bytes::from).map_err(io::Error::other)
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

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, copy, repeat, sink};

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
