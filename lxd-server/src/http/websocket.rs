//! WebSockets that are never idle, and always end with the closing handshake. Proxies close idle connections, and
//! browsers report each other end as an error.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Error;
use axum::body::Bytes;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use futures::future::{self, BoxFuture, ready};
use futures::{FutureExt, Sink, SinkExt, Stream, StreamExt, stream};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use base::limits;
use lxd_member::access::not_authorized;
use lxd_member::error;
use lxd_member::operations::sockets::{Frame, Socket};

/// Limits the messages of a client that only listens for events.
pub(crate) fn for_listener(upgrade: WebSocketUpgrade) -> WebSocketUpgrade {
    let bytes = limits::LISTENER_MESSAGE_BYTES_MAX;
    upgrade.max_message_size(bytes).max_frame_size(bytes)
}

/// Limits the messages that a client sends to an operation.
pub(crate) fn for_operation(upgrade: WebSocketUpgrade) -> WebSocketUpgrade {
    upgrade.max_message_size(limits::OPERATION_MESSAGE_BYTES_MAX)
}

/// Converts a WebSocket into plain frames, which end with `revoked`. axum answers pings.
pub(crate) fn frames(socket: WebSocket, revoked: future::Shared<BoxFuture<'static, ()>>) -> Socket {
    let (outgoing, incoming) = KeptAlive::new(socket).split();
    let is_open =
        |message: &Result<Message, _>| ready(!matches!(message, Ok(Message::Close(_)) | Err(_)));
    let incoming = incoming.take_while(is_open).take_until(revoked.clone());
    let incoming = incoming.filter_map(async |message| match message {
        Ok(Message::Binary(bytes)) => Some(Frame::Data(bytes.into())),
        Ok(Message::Text(text)) => Some(Frame::Text(text.to_string())),
        _ => None,
    });

    // A sink can be used again after an error. `sink_err_into` would then panic, and so would a `with` whose function fails.
    let outgoing = outgoing.with(|message: Message| ready(Ok::<_, error::Error>(message)));
    let outgoing = outgoing.with_flat_map(move |frame: Frame| {
        stream::iter([match frame {
            _ if revoked.clone().now_or_never().is_some() => Err(not_authorized()),
            Frame::Data(bytes) => Ok(Message::Binary(bytes.into())),
            Frame::Text(text) => Ok(Message::text(text)),
        }])
    });
    Socket { incoming: incoming.boxed(), outgoing: Box::pin(outgoing) }
}

/// A WebSocket that pings its client, and is closed in the background when it is dropped.
pub(crate) struct KeptAlive {
    shared: Arc<Mutex<Shared>>,
    _pings: AbortOnDropHandle<()>,
}

/// The state that the owner of a socket shares with the task that pings.
struct Shared {
    /// `None` after the owner has dropped the socket.
    socket: Option<WebSocket>,
    /// Whether the owner waits until it can write. A ping would replace its waker.
    is_blocked: bool,
    awaits_pong: bool,
    has_output: bool,
}

type Written = Poll<Result<(), Error>>;

impl KeptAlive {
    pub(crate) fn new(socket: WebSocket) -> Self {
        let shared = Shared {
            socket: Some(socket),
            is_blocked: false,
            awaits_pong: false,
            has_output: false,
        };
        let shared = Arc::new(Mutex::new(shared));

        let pinged = Arc::clone(&shared);
        let pings = tokio::spawn(async move {
            loop {
                sleep(limits::PING_INTERVAL).await;
                pinged.lock().ping();
            }
        });
        Self { shared, _pings: AbortOnDropHandle::new(pings) }
    }

    fn write(&self, poll: impl FnOnce(&mut WebSocket) -> Written) -> Written {
        let mut shared = self.shared.lock();
        let written = poll(shared.socket());
        shared.is_blocked = written.is_pending();
        written
    }
}

impl Shared {
    fn socket(&mut self) -> &mut WebSocket {
        self.socket.as_mut().expect("only the destructor takes the socket")
    }

    fn ping(&mut self) {
        let Some(socket) = self.socket.as_mut().filter(|_| !self.is_blocked) else { return };

        // A pong is a heartbeat without an answer (RFC 6455, section 5.5.3). Answers that nobody reads would block the
        // client. The late answer of a slow reader would reset a closed connection, and discard the rest of its output.
        let heartbeat =
            if self.awaits_pong || self.has_output { Message::Pong } else { Message::Ping };
        self.awaits_pong = true;

        // The next write completes a partial frame, and the owner notices errors.
        let _ = socket.send(heartbeat(Bytes::new())).now_or_never();
    }
}

impl Drop for KeptAlive {
    fn drop(&mut self) {
        let Some(mut socket) = self.shared.lock().socket.take() else { return };
        let Ok(runtime) = Handle::try_current() else { return };

        let close = async move {
            // The client may have disconnected.
            let _ = socket.close().await;
            // With unread input, the kernel would reset the connection and discard the last output.
            while let Some(Ok(_)) = socket.next().await {}
        };
        runtime.spawn(async move { timeout(limits::SOCKET_CLOSE_TIMEOUT, close).await });
    }
}

impl Stream for KeptAlive {
    type Item = Result<Message, Error>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let mut shared = self.shared.lock();
        let next = shared.socket().poll_next_unpin(context);
        if matches!(next, Poll::Ready(Some(Ok(Message::Pong(_))))) {
            shared.awaits_pong = false;
        }
        next
    }
}

impl Sink<Message> for KeptAlive {
    type Error = Error;

    fn poll_ready(self: Pin<&mut Self>, context: &mut Context<'_>) -> Written {
        self.write(|socket| socket.poll_ready_unpin(context))
    }

    fn start_send(self: Pin<&mut Self>, message: Message) -> Result<(), Error> {
        let mut shared = self.shared.lock();
        shared.has_output = true;
        shared.socket().start_send_unpin(message)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Written {
        self.write(|socket| socket.poll_flush_unpin(context))
    }

    fn poll_close(self: Pin<&mut Self>, context: &mut Context<'_>) -> Written {
        self.write(|socket| socket.poll_close_unpin(context))
    }
}
