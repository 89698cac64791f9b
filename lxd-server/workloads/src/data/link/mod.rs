//! The connection between the sender and the receiver of a copy between clusters: a stream of bytes in each direction. It
//! is the same whichever side has connected, and its users only notice a delay if the network is interrupted.

mod connector;
#[cfg(test)]
mod tests;
mod wire;

pub(crate) use connector::Connector;

use super::transfer::reporter;
use base::limits;
use connector::State;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::Progress;
use lxd_member::peers::bandwidth::Data;
use lxd_member::peers::streams::CHUNK_BYTES;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, DuplexStream, duplex};
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::timeout;
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;
use wire::{WINDOW_BYTES, Wire};

/// Characters of the other side's error that are reported.
const ERROR_CHARS_MAX: usize = 2000;

/// One end of a connection. Clones share it.
#[derive(Clone)]
pub(crate) struct Link(Arc<Ends>);

struct Ends {
    from: Mutex<Data>,
    to: Mutex<DuplexStream>,
    closed: CancellationToken,
    state: watch::Sender<State>,
    progress: Progress,
}

/// Runs one side of a copy. Its reads and writes fail if an interruption outlasts `patience`, the other side fails, or
/// the operation is cancelled. The result then names that cause.
pub(crate) async fn run<F: Future<Output = Result<()>>>(
    mut connector: Connector,
    patience: Duration,
    progress: &Progress,
    work: impl FnOnce(Link) -> F,
) -> Result<()> {
    let mut socket = Some(progress.unless_cancelled(connector.connect()).await??);

    let (from, arrived) = duplex(WINDOW_BYTES);
    let (to, leaving) = duplex(4 * CHUNK_BYTES);
    let (count_read, read) = watch::channel(0u64);
    let mut report = reporter(progress.clone());
    let from: Data = Box::new(InspectReader::new(from, move |data: &[u8]| {
        report(data);
        count_read.send_modify(|read| *read += data.len() as u64);
    }));
    let leaving = Box::new(InspectReader::new(leaving, reporter(progress.clone())));
    let mut wire = Wire::new(leaving, arrived, read);

    let link = Link(Arc::new(Ends {
        from: Mutex::new(from),
        to: Mutex::new(to),
        closed: CancellationToken::new(),
        state: watch::Sender::new(State::New),
        progress: progress.clone(),
    }));
    let mut work = Box::pin(work(link.clone()));
    let first = tokio::select! {
        biased;
        done = &mut work => Ok(done),
        cause = Box::pin(connector.serve(&mut socket, &mut wire, &link.0.state, patience)) => Err(cause),
        () = progress.cancelled() => Err(Error::conflict("The operation was cancelled")),
    };
    link.0.closed.cancel();
    drop((connector, wire));

    let is_complete = *link.0.state.borrow() == State::Complete;
    let done = match first {
        Ok(done) => done,
        Err(_) if is_complete => work.await,
        Err(cause) => work.await.map_err(|_| cause),
    };
    if let Some(socket) = socket {
        wire::close(socket, done.as_ref().err()).await;
    }
    done
}

impl Link {
    /// Returns the operation of this side.
    pub(crate) fn progress(&self) -> &Progress {
        &self.0.progress
    }

    /// Sends a message.
    pub(crate) async fn send(&self, message: &(impl Serialize + Sync)) -> Result<()> {
        self.send_bytes(&serde_json::to_vec(message).context("write a message")?).await
    }

    /// Returns the next message.
    pub(crate) async fn receive<T: DeserializeOwned>(&self) -> Result<T> {
        let text = self.receive_bytes(limits::INDEX_BYTES_MAX).await?;
        serde_json::from_slice(&text).map_err(|_| malformed())
    }

    /// Sends bytes after their length.
    pub(crate) async fn send_bytes(&self, bytes: &[u8]) -> Result<()> {
        self.send_all(AsyncReadExt::chain(&(bytes.len() as u64).to_be_bytes()[..], bytes)).await
    }

    /// Returns the bytes of [`Self::send_bytes`], of which there may be `limit`.
    pub(crate) async fn receive_bytes(&self, limit: u64) -> Result<Vec<u8>> {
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
    pub(crate) async fn send_all(&self, data: impl AsyncRead + Unpin) -> Result<()> {
        let mut data = tokio::io::BufReader::with_capacity(CHUNK_BYTES, data);
        let mut to = self.0.to.lock().await;
        tokio::io::copy_buf(&mut data, &mut *to).await.map(drop).map_err(|_| lost())
    }

    /// Returns the bytes that the other side sends.
    pub(crate) async fn data(&self) -> MutexGuard<'_, Data> {
        self.0.from.lock().await
    }

    /// Like [`Self::data`], for the last bytes that the other side sends.
    pub(crate) async fn rest(&self) -> Data {
        std::mem::replace(&mut *self.data().await, Box::new(tokio::io::empty()))
    }

    /// Waits until the other side has closed the connection. Later errors of the work are not attributed to that.
    pub(crate) async fn finish(&self) {
        self.0.state.send_replace(State::Complete);
        let _ = timeout(limits::PEER_TIMEOUT, self.0.closed.cancelled()).await;
    }

    /// Waits for something that can be abandoned, such as a lock, unless the connection ends.
    pub(crate) async fn unless_closed<T>(&self, wait: impl Future<Output = T>) -> Result<T> {
        self.0.closed.run_until_cancelled(wait).await.ok_or_else(lost)
    }
}

/// Returns the error for a side that does not follow the protocol.
pub(crate) fn malformed() -> Error {
    Error::invalid("The other server has sent an invalid message")
}

/// Returns the error that the other side has reported.
pub(crate) fn foreign_error(text: &str) -> Error {
    let text = String::from_iter(text.chars().take(ERROR_CHARS_MAX));
    Error::invalid(text).prefix("The other server has failed")
}

fn lost() -> Error {
    Error::unavailable("The connection to the other server was lost")
}
