//! The connection between the sender and the receiver of a copy between clusters: a stream of bytes in each direction over
//! one WebSocket. It is the same whichever side has connected.
//!
//! Binary frames contain the bytes, and text frames a `Notice`. A side only sends as much as the other one can buffer.
//! Both therefore always read their socket, so notices arrive at once, and no connection times out while a side is busy.

use super::transfer::reporter;
use base::limits;
use futures::stream::BoxStream;
use futures::{Sink, SinkExt, StreamExt};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::Progress;
use lxd_member::operations::sockets::{Frame, Socket};
use lxd_member::peers::bandwidth::Data;
use lxd_member::peers::dial::other_protocol;
use lxd_member::peers::streams::CHUNK_BYTES;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{interval, timeout};
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;

/// The version of everything in the WebSocket. Both sides must have the same one.
const VERSION: u32 = 2;
/// Bytes that a side may send before the other one has read them.
const WINDOW_BYTES: usize = 8 << 20;
/// Characters of the other side's error that are reported.
const ERROR_CHARS_MAX: usize = 2000;

type Outgoing = Pin<Box<dyn Sink<Frame, Error = Error> + Send>>;

/// One end of a connection. Clones share it.
#[derive(Clone)]
pub(crate) struct Link(Arc<Ends>);

struct Ends {
    from: Mutex<Data>,
    to: Mutex<DuplexStream>,
    closed: CancellationToken,
    /// Whether the work no longer needs the connection.
    is_complete: AtomicBool,
    progress: Progress,
}

/// A message about the connection itself.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Notice {
    /// The first frame of each side.
    Version(u32),
    /// The total number of bytes that the side has read. It is repeated to show that the side is alive.
    Read(u64),
    /// The error that has ended the side.
    Failed(String),
}

/// Runs one side of a copy. Its reads and writes fail if the connection ends, the other side fails, or the operation is
/// cancelled. The result then names that cause.
pub(super) async fn run<F: Future<Output = Result<()>>>(
    socket: Socket,
    progress: &Progress,
    work: impl FnOnce(Link) -> F,
) -> Result<()> {
    let Socket { mut incoming, mut outgoing } = socket;
    let (from, arrived) = duplex(WINDOW_BYTES);
    let (to, leaving) = duplex(4 * CHUNK_BYTES);
    let (count_read, read) = watch::channel(0u64);
    let (confirm, confirmed) = watch::channel(0u64);
    let mut report = reporter(progress.clone());
    let from: Data = Box::new(InspectReader::new(from, move |data: &[u8]| {
        report(data);
        count_read.send_modify(|read| *read += data.len() as u64);
    }));
    let leaving = InspectReader::new(leaving, reporter(progress.clone()));
    let link = Link(Arc::new(Ends {
        from: Mutex::new(from),
        to: Mutex::new(to),
        closed: CancellationToken::new(),
        is_complete: AtomicBool::new(false),
        progress: progress.clone(),
    }));
    let mut work = Box::pin(work(link.clone()));
    let first = tokio::select! {
        biased;
        never = speak(leaving, &mut outgoing, read, confirmed) => never,
        done = &mut work => Ok(done),
        cause = listen(&mut incoming, arrived, &confirm) => Err(cause),
        () = progress.cancelled() => Err(Error::conflict("The operation was cancelled")),
    };
    link.0.closed.cancel();

    let done = match first {
        Ok(done) => done,
        Err(_) if link.0.is_complete.load(Ordering::Relaxed) => work.await,
        Err(cause) => work.await.map_err(|_| cause),
    };
    let farewell = async {
        if let Err(error) = &done {
            let _ = outgoing.send(Notice::Failed(error.message.clone()).frame()).await;
        }
        let _ = outgoing.close().await;
        // A socket that is closed with unread data can lose the data that it has sent.
        while incoming.next().await.is_some() {}
    };

    let _ = timeout(limits::DRAIN_TIMEOUT, farewell).await;
    done
}

impl Link {
    /// Returns the operation of this side.
    pub(crate) fn progress(&self) -> &Progress {
        &self.0.progress
    }

    /// Sends a message.
    pub(super) async fn send(&self, message: &(impl Serialize + Sync)) -> Result<()> {
        self.send_bytes(&serde_json::to_vec(message).context("write a message")?).await
    }

    /// Returns the next message.
    pub(super) async fn receive<T: DeserializeOwned>(&self) -> Result<T> {
        let text = self.receive_bytes(limits::INDEX_BYTES_MAX).await?;
        serde_json::from_slice(&text).map_err(|_| malformed())
    }

    /// Sends bytes after their length.
    pub(super) async fn send_bytes(&self, bytes: &[u8]) -> Result<()> {
        self.send_all(AsyncReadExt::chain(&(bytes.len() as u64).to_be_bytes()[..], bytes)).await
    }

    /// Returns the bytes of [`Self::send_bytes`], of which there may be `limit`.
    pub(super) async fn receive_bytes(&self, limit: u64) -> Result<Vec<u8>> {
        let mut from = self.data().await;
        let mut bytes = Vec::new();
        let length = from.read_u64().await.map_err(|_| lost())?;
        if length > limit {
            let text = format_args!("A message of the other server exceeds {limit} bytes");
            return Err(Error::invalid(text));
        }

        let read = (&mut *from).take(length).read_to_end(&mut bytes).await;
        if read.is_ok_and(|read| read as u64 == length) { Ok(bytes) } else { Err(lost()) }
    }

    /// Sends data that marks its own end.
    pub(super) async fn send_all(&self, data: impl AsyncRead + Unpin) -> Result<()> {
        let mut data = tokio::io::BufReader::with_capacity(CHUNK_BYTES, data);
        let mut to = self.0.to.lock().await;
        tokio::io::copy_buf(&mut data, &mut *to).await.map(drop).map_err(|_| lost())
    }

    /// Returns the bytes that the other side sends.
    pub(super) async fn data(&self) -> MutexGuard<'_, Data> {
        self.0.from.lock().await
    }

    /// Waits until the other side has closed the connection. Later errors of the work are not attributed to that.
    pub(super) async fn finish(&self) {
        self.0.is_complete.store(true, Ordering::Relaxed);
        let _ = timeout(limits::PEER_TIMEOUT, self.0.closed.cancelled()).await;
    }

    /// Waits for something that can be abandoned, such as a lock, unless the connection ends.
    pub(crate) async fn unless_closed<T>(&self, wait: impl Future<Output = T>) -> Result<T> {
        self.0.closed.run_until_cancelled(wait).await.ok_or_else(lost)
    }
}

impl Notice {
    fn frame(&self) -> Frame {
        Frame::Text(serde_json::to_string(self).expect("texts and numbers can be written"))
    }
}

/// Returns the error for a side that does not follow the protocol.
pub(super) fn malformed() -> Error {
    Error::invalid("The other server has sent an invalid message")
}

/// Sends the bytes of this side while the other one has room for them. `read` counts the bytes that this side has read,
/// and `confirmed` those that the other one has. Never returns, because [`listen`] finds the cause of an error.
async fn speak(
    mut from: impl AsyncRead + Unpin,
    outgoing: &mut Outgoing,
    mut read: watch::Receiver<u64>,
    mut confirmed: watch::Receiver<u64>,
) -> ! {
    let mut frame = Some(Notice::Version(VERSION).frame());
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut sent = 0u64;
    let mut reported = 0u64;
    let mut beat = interval(limits::PING_INTERVAL);
    loop {
        if let Some(frame) = frame.take()
            && outgoing.send(frame).await.is_err()
        {
            std::future::pending::<()>().await;
        }
        let on_the_way = sent.saturating_sub(*confirmed.borrow_and_update());
        let has_room = on_the_way <= (WINDOW_BYTES - CHUNK_BYTES) as u64;
        let mut is_due = false;
        tokio::select! {
            Ok(count @ 1..) = from.read(&mut buffer), if has_room => {
                sent += count as u64;
                frame = Some(Frame::Data(buffer[..count].to_vec()));
            }
            Ok(()) = confirmed.changed() => {}
            Ok(()) = read.changed() => {}
            _ = beat.tick() => is_due = true,
        }
        let total = *read.borrow();
        if frame.is_none() && (is_due || total - reported >= WINDOW_BYTES as u64 / 4) {
            (frame, reported) = (Some(Notice::Read(total).frame()), total);
        }
    }
}

/// Passes on the bytes of the other side, and returns the cause of the connection's end.
async fn listen(
    incoming: &mut BoxStream<'static, Frame>,
    mut to: DuplexStream,
    confirm: &watch::Sender<u64>,
) -> Error {
    let mut is_known = false;
    loop {
        let notice = match timeout(limits::MIGRATION_SILENCE, incoming.next()).await {
            Err(_) => return Error::unavailable("The other server does not respond"),
            Ok(None) => return lost(),
            Ok(Some(Frame::Data(bytes))) if is_known => match to.write_all(&bytes).await {
                Ok(()) => continue,
                Err(_) => return lost(),
            },
            Ok(Some(Frame::Data(_))) => None,
            Ok(Some(Frame::Text(text))) => serde_json::from_str::<Notice>(&text).ok(),
        };
        match notice {
            Some(Notice::Version(VERSION)) => is_known = true,
            Some(Notice::Version(other)) => {
                return Error::invalid(format_args!(
                    "The servers have the versions {VERSION} and {other} of the protocol for copies; upgrade the older one"
                ));
            }
            Some(Notice::Read(total)) => drop(confirm.send_replace(total)),
            Some(Notice::Failed(text)) => {
                let text = String::from_iter(text.chars().take(ERROR_CHARS_MAX));
                return Error::invalid(text).prefix("The other server has failed");
            }
            None if is_known => return malformed(),
            None => return other_protocol(),
        }
    }
}

fn lost() -> Error {
    Error::unavailable("The connection to the other server was lost")
}
