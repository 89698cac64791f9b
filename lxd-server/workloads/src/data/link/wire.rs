//! The frames of a link on one WebSocket after another.
//!
//! Binary frames contain the bytes, and text frames a `Notice`. A side only sends as much as the other one can buffer.
//! Both therefore always read their socket, so notices arrive at once, and no connection times out while a side is busy.
//! A side also keeps those bytes, and repeats the missing ones on the next WebSocket.

use super::{foreign_error, lost, malformed};
use base::limits;
use futures::stream::BoxStream;
use futures::{Sink, SinkExt, StreamExt};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::operations::sockets::{Frame, Socket};
use lxd_member::peers::bandwidth::Data;
use lxd_member::peers::dial::other_protocol;
use lxd_member::peers::streams::CHUNK_BYTES;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::future::pending;
use std::pin::Pin;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::watch;
use tokio::time::{interval, timeout};

/// Bytes that a side may send before the other one has read them.
pub(super) const WINDOW_BYTES: usize = 8 << 20;
/// The version of everything in the WebSocket. Both sides must have the same one.
const VERSION: u32 = 2;

type Incoming = BoxStream<'static, Frame>;
type Outgoing = Pin<Box<dyn Sink<Frame, Error = Error> + Send>>;

/// The state of one side that outlasts a WebSocket.
pub(super) struct Wire {
    outbox: Outbox,
    inbox: Inbox,
    /// The number of bytes that this side has read.
    read: watch::Receiver<u64>,
}

/// The cause for which a WebSocket has ended.
pub(super) enum End {
    /// Another WebSocket can continue the link.
    Interrupted(Error),
    Failed(Error),
}

/// The bytes of this side.
struct Outbox {
    from: Data,
    /// The sent chunks that the other side may still need, with their positions.
    kept: VecDeque<(u64, Vec<u8>)>,
    sent: u64,
    /// The number of bytes that the other side has read.
    confirmed: watch::Receiver<u64>,
}

/// The bytes of the other side.
struct Inbox {
    to: DuplexStream,
    arrived: u64,
    confirm: watch::Sender<u64>,
}

/// A message about the connection itself.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Notice {
    /// The first frame of each side.
    Version(u32),
    /// The second frame, with the number of bytes that the side has from earlier WebSockets.
    Arrived(u64),
    /// The total number of bytes that the side has read. It is repeated to show that the side is alive.
    Read(u64),
    /// The error that has ended the side.
    Failed(String),
}

impl Wire {
    /// Returns a side that sends `from`, and passes on the bytes of the other one to a buffer of [`WINDOW_BYTES`].
    pub(super) fn new(from: Data, to: DuplexStream, read: watch::Receiver<u64>) -> Self {
        let (confirm, confirmed) = watch::channel(0);
        let outbox = Outbox { from, kept: VecDeque::new(), sent: 0, confirmed };
        Self { outbox, inbox: Inbox { to, arrived: 0, confirm }, read }
    }

    /// Begins a WebSocket, and returns the number of bytes that the other side has.
    pub(super) async fn greet(&mut self, socket: &mut Socket) -> Result<u64, End> {
        for notice in [Notice::Version(VERSION), Notice::Arrived(self.inbox.arrived)] {
            // The following reads find the cause of an error.
            let _ = socket.outgoing.send(notice.frame()).await;
        }

        match Notice::parse(&next(&mut socket.incoming).await?) {
            Some(Notice::Version(VERSION)) => {}
            Some(Notice::Version(other)) => {
                return Err(End::Failed(Error::invalid(format_args!(
                    "The servers have the versions {VERSION} and {other} of the protocol for copies; upgrade the older one"
                ))));
            }
            _ => return Err(End::Failed(other_protocol())),
        }

        match Notice::parse(&next(&mut socket.incoming).await?) {
            Some(Notice::Arrived(count)) if self.outbox.can_repeat(count) => Ok(count),
            _ => Err(End::Failed(malformed())),
        }
    }

    /// Sends the bytes after `position` and receives those of the other side. Nothing is lost if the future is dropped.
    pub(super) async fn exchange(&mut self, socket: &mut Socket, position: u64) -> End {
        let Self { outbox, inbox, read } = self;
        let spoken = async {
            // The listener finds the cause of an error.
            let _ = outbox.speak(&mut socket.outgoing, position, read).await;
            pending().await
        };
        let end = tokio::select! {
            never = spoken => never,
            end = inbox.listen(&mut socket.incoming) => end,
        };

        if let End::Failed(_) = end {
            return end;
        }

        // A socket also ends when the permissions of its client are revoked.
        let probe = Notice::Read(*read.borrow()).frame();
        match timeout(limits::DRAIN_TIMEOUT, socket.outgoing.send(probe)).await {
            Ok(Err(error)) if error.kind == Kind::Forbidden => End::Failed(error),
            _ => end,
        }
    }
}

/// Closes the last WebSocket, after the error of this side if it has one.
pub(super) async fn close(mut socket: Socket, error: Option<&Error>) {
    let farewell = async {
        if let Some(error) = error {
            let _ = socket.outgoing.send(Notice::Failed(error.message.clone()).frame()).await;
        }
        let _ = socket.outgoing.close().await;
        // A socket that is closed with unread data can lose the data that it has sent.
        while socket.incoming.next().await.is_some() {}
    };
    let _ = timeout(limits::DRAIN_TIMEOUT, farewell).await;
}

impl Outbox {
    fn can_repeat(&self, position: u64) -> bool {
        let first = self.kept.front().map_or(self.sent, |(first, _)| *first);
        (first..=self.sent).contains(&position)
    }

    /// Sends the bytes after `position` while the other side has room for them, and reports those that this side has read.
    async fn speak(
        &mut self,
        outgoing: &mut Outgoing,
        position: u64,
        read: &mut watch::Receiver<u64>,
    ) -> Result<()> {
        for (start, chunk) in &self.kept {
            let known = usize::try_from(position.saturating_sub(*start)).unwrap_or(usize::MAX);
            if let Some(rest @ [_, ..]) = chunk.get(known..) {
                outgoing.send(Frame::Data(rest.to_vec())).await?;
            }
        }

        let mut buffer = vec![0; CHUNK_BYTES];
        let mut reported = 0u64;
        let mut beat = interval(limits::PING_INTERVAL);
        loop {
            let has_room = self.release() <= (WINDOW_BYTES - CHUNK_BYTES) as u64;
            let mut is_due = false;
            tokio::select! {
                Ok(count @ 1..) = self.from.read(&mut buffer), if has_room => {
                    self.kept.push_back((self.sent, buffer[..count].to_vec()));
                    self.sent += count as u64;
                    outgoing.send(Frame::Data(buffer[..count].to_vec())).await?;
                }
                Ok(()) = self.confirmed.changed() => {}
                Ok(()) = read.changed() => {}
                _ = beat.tick() => is_due = true,
            }

            let total = *read.borrow();
            if is_due || total - reported >= WINDOW_BYTES as u64 / 4 {
                outgoing.send(Notice::Read(total).frame()).await?;
                reported = total;
            }
        }
    }

    /// Drops the chunks that the other side has read, and returns the number of bytes that it has not.
    fn release(&mut self) -> u64 {
        let confirmed = *self.confirmed.borrow_and_update();
        while self
            .kept
            .pop_front_if(|(start, chunk)| *start + chunk.len() as u64 <= confirmed)
            .is_some()
        {}
        self.sent.saturating_sub(confirmed)
    }
}

impl Inbox {
    /// Passes on the bytes of the other side, and returns the cause of the WebSocket's end.
    async fn listen(&mut self, incoming: &mut Incoming) -> End {
        loop {
            let frame = match next(incoming).await {
                Ok(frame) => frame,
                Err(end) => return end,
            };

            match (Notice::parse(&frame), frame) {
                (_, Frame::Data(bytes)) => self.pass(&bytes).await,
                (Some(Notice::Read(total)), _) => drop(self.confirm.send_replace(total)),
                (Some(Notice::Failed(text)), _) => return End::Failed(foreign_error(&text)),
                _ => return End::Failed(malformed()),
            }
        }
    }

    /// Writes bytes, which are counted even if the future is dropped. Once the work has stopped reading, they are
    /// discarded, because it still needs the connection for its result.
    async fn pass(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let count = self.to.write(bytes).await.unwrap_or(bytes.len());
            self.arrived += count as u64;
            bytes = &bytes[count..];
        }
    }
}

impl Notice {
    fn frame(&self) -> Frame {
        Frame::Text(serde_json::to_string(self).expect("texts and numbers can be written"))
    }

    fn parse(frame: &Frame) -> Option<Self> {
        let Frame::Text(text) = frame else { return None };
        serde_json::from_str(text).ok()
    }
}

async fn next(incoming: &mut Incoming) -> Result<Frame, End> {
    match timeout(limits::MIGRATION_SILENCE, incoming.next()).await {
        Ok(frame) => frame.ok_or_else(|| End::Interrupted(lost())),
        Err(_) => Err(End::Interrupted(Error::unavailable("The other server does not respond"))),
    }
}
