//! Streams of data between members that resume after an interruption of the network.
//!
//! The sender keeps the bytes that may still be on their way. The receiver connects again and names the number of bytes
//! that it has. The programs at both ends only notice a delay, so this works for every format.
//! Nothing is kept on disk, so a stream does not survive the restart of a daemon.

use super::lookup::{self, OtherMember};
use super::reconnect;
use crate::context::{Context, FeatureState};
use crate::error::{Error, Result};
use base::id::TemporaryId;
use base::limits::{self, TRANSFER_WINDOW_BYTES};
use futures::{FutureExt, StreamExt, stream};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use shared_api::paths;
use std::collections::HashMap;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::bytes::BytesMut;
use tokio_util::io::StreamReader;
use tokio_util::task::AbortOnDropHandle;

/// Bytes that are passed on at once.
pub const CHUNK_BYTES: usize = 128 << 10;

/// The request of a receiver for the rest of a stream.
#[derive(Serialize, Deserialize)]
pub struct Position {
    /// The number of bytes that it has.
    pub offset: u64,
}

/// A connection of the receiver, after the number of bytes that it already has.
type Connection = (u64, DuplexStream);

/// The state in memory for transfers between members.
#[derive(Default)]
pub struct State {
    /// The streams that this member sends.
    pub streams: Streams,
}

impl FeatureState for State {}

/// Returns the state of this feature.
pub fn state(ctx: &Context) -> &State {
    ctx.state()
}

/// The streams that this member sends, by id.
#[derive(Default)]
pub struct Streams(Mutex<HashMap<TemporaryId, mpsc::Sender<Connection>>>);

impl Streams {
    /// Returns the data of a stream after `offset` bytes. The previous connection ends.
    pub async fn connect(&self, id: TemporaryId, offset: u64) -> Result<DuplexStream> {
        let ended = || Error::not_found("The sending member has cancelled the transfer");
        let stream = self.lock().get(&id).cloned().ok_or_else(ended)?;
        let (from, to) = tokio::io::duplex(CHUNK_BYTES);
        stream.send((offset, to)).await.map_err(|_| ended())?;
        Ok(from)
    }

    /// Ends a stream, complete or not.
    pub fn close(&self, id: TemporaryId) {
        self.lock().remove(&id);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<TemporaryId, mpsc::Sender<Connection>>> {
        self.0.lock()
    }
}

/// Offers data to a member, until it closes the stream or does not return. `data` is dropped then.
pub fn offer(
    ctx: &Context,
    receiver: OtherMember,
    id: TemporaryId,
    data: impl AsyncRead + Send + Unpin + 'static,
) {
    let (sender, mut connections) = mpsc::channel(1);
    state(ctx).streams.lock().insert(id, sender);
    let ctx = ctx.clone();
    tokio::spawn(async move {
        let mut window = Window::new(data, TRANSFER_WINDOW_BYTES);
        let mut connection = None;
        loop {
            let abandoned = async {
                if let Some((offset, to)) = connection.take()
                    && let Err(error) = window.send(offset, to).await
                {
                    tracing::info!(member = receiver.name, %error, "A transfer was interrupted");
                }
                if reconnect::wait(&ctx, &receiver).await.is_ok() {
                    sleep(limits::TRANSFER_RESUME_TIMEOUT).await;
                }
            };
            tokio::select! {
                next = connections.recv() => connection = next,
                () = abandoned => {}
            }
            if connection.is_none() {
                return state(&ctx).streams.close(id);
            }
        }
    });
}

/// Returns the data that a member offers. The stream is closed when the result is dropped.
pub fn receive(
    ctx: &Context,
    sender: &OtherMember,
    id: TemporaryId,
) -> impl AsyncRead + Send + Unpin + use<> {
    let ctx = ctx.clone();
    let sender = sender.clone();
    let path = paths::internal_stream(id.get());
    let receiver = Receiver { ctx, sender, path, offset: 0, connection: None };
    let chunks = stream::try_unfold(receiver, |mut receiver| async {
        let chunk = receiver.next().await.map_err(|error| io::Error::other(error.message))?;
        io::Result::Ok((!chunk.is_empty()).then_some((chunk, receiver)))
    });
    // The sender gives up on a receiver that does not connect, but the caller may need long to prepare a volume.
    let first = AbortOnDropHandle::new(tokio::spawn(chunks.boxed().into_future()));
    let chunks = first.map(|first| match first {
        Ok((first, rest)) => stream::iter(first).chain(rest).boxed(),
        Err(failed) => stream::iter([Err(failed.into())]).boxed(),
    });
    StreamReader::new(chunks.flatten_stream())
}

/// The data of a stream, with its latest bytes in a ring buffer.
struct Window<R> {
    data: R,
    ring: Vec<u8>,
    /// The number of bytes that were read from `data`.
    end: u64,
}

impl<R: AsyncRead + Unpin> Window<R> {
    fn new(data: R, bytes: usize) -> Self {
        Self { data, ring: vec![0; bytes], end: 0 }
    }

    /// Sends the rest of the data. Nothing is lost if the future is dropped.
    async fn send(&mut self, mut offset: u64, mut to: DuplexStream) -> io::Result<()> {
        let size = self.ring.len() as u64;
        if !(self.end.saturating_sub(size)..=self.end).contains(&offset) {
            return Err(io::Error::other("too much data was lost to resume"));
        }
        let index = |bytes: u64| usize::try_from(bytes).expect("it is within the ring");
        loop {
            let at = offset % size;
            let ring = &mut self.ring[index(at)..];
            if offset == self.end {
                match self.data.read(ring).await? {
                    0 => return Ok(()),
                    count => self.end += count as u64,
                }
            }
            let count = (self.end - offset).min(size - at);
            to.write_all(&ring[..index(count)]).await?;
            offset += count;
        }
    }
}

struct Receiver {
    ctx: Context,
    sender: OtherMember,
    path: String,
    offset: u64,
    connection: Option<Box<dyn AsyncRead + Send + Unpin>>,
}

impl Receiver {
    /// Returns the next bytes, or none at the end.
    async fn next(&mut self) -> Result<BytesMut> {
        let ctx = &self.ctx;
        let sender = &self.sender;
        let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
        loop {
            if let Some(connection) = &mut self.connection {
                let read = tokio::select! {
                    biased;
                    read = connection.read_buf(&mut chunk) => read.ok(),
                    () = lookup::gone(ctx, sender.id) => None,
                };
                if let Some(count) = read {
                    self.offset += count as u64;
                    return Ok(chunk);
                }
                let member = &sender.name;
                let offset = self.offset;
                tracing::warn!(member, offset, "A transfer was interrupted; waiting to resume it");
                self.connection = None;
                reconnect::wait(ctx, sender).await?;
            }
            let path = &self.path;
            let position = Position { offset: self.offset };
            let connect = || sender.remote.receive(path, &position);
            self.connection = Some(Box::new(reconnect::retry(ctx, sender, connect).await?));
        }
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        let remote = self.sender.remote.clone();
        let path = self.path.clone();
        // If this fails, the sender closes the stream later.
        tokio::spawn(async move { timeout(limits::PEER_TIMEOUT, remote.delete(&path)).await });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `count` bytes after `offset`, and disconnects.
    async fn read(window: &mut Window<DuplexStream>, offset: usize, count: u64) -> Vec<u8> {
        let (from, to) = tokio::io::duplex(7);
        let mut bytes = Vec::new();
        let read = async { from.take(count).read_to_end(&mut bytes).await.unwrap() };
        let _ = tokio::join!(window.send(offset as u64, to), read);
        bytes
    }

    #[tokio::test]
    async fn a_stream_resumes_at_every_offset_within_its_window() {
        let data = Vec::from_iter(0..=255u8);
        for count in 1..80 {
            let (from, mut to) = tokio::io::duplex(11);
            let sent = data.clone();
            tokio::spawn(async move { to.write_all(&sent).await });
            let mut window = Window::new(from, 32);
            let mut received = Vec::new();
            for _ in 0..256u64.div_ceil(count) {
                received.extend(read(&mut window, received.len(), count).await);
            }
            assert_eq!(received, data, "{count}");
            assert_eq!(read(&mut window, 224, 100).await, data[224..]);
            assert!(read(&mut window, 223, 100).await.is_empty());
            assert!(read(&mut window, 257, 100).await.is_empty());
        }
    }
}
