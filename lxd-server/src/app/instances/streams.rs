//! Streams of programs and consoles as WebSockets of a client.

use crate::error::Error;
use crate::operations::sockets::{Frame, Socket};
use futures::stream::BoxStream;
use futures::{Sink, SinkExt, StreamExt};
use host::instance::Remote;
use serde::Deserialize;
use std::pin::Pin;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Bytes that are read at once.
const CHUNK_BYTES: usize = 32 << 10;
/// The signal that ends a program whose client has disconnected.
const KILL: i32 = 9;

/// Returns the columns and rows of a terminal from those of a request.
pub(super) fn size(width: i64, height: i64) -> (u16, u16) {
    let length = |number: i64| u16::try_from(number).unwrap_or_default();
    (length(width), length(height))
}

/// Copies the frames of a client to the program, until the client ends the stream.
pub(super) async fn receive(
    mut incoming: BoxStream<'static, Frame>,
    mut input: impl AsyncWrite + Unpin,
) {
    while let Some(frame) = incoming.next().await {
        let written = match frame {
            Frame::Data(bytes) => input.write_all(&bytes).await,
            Frame::Text(_) => break,
        };
        if written.is_err() {
            // The program has closed its standard input.
            break;
        }
    }
    let _ = input.shutdown().await;
}

/// Copies the output of the program to a client, and tells it the end.
pub(super) async fn send(
    mut output: impl AsyncRead + Unpin,
    mut outgoing: Pin<Box<dyn Sink<Frame, Error = Error> + Send>>,
) {
    let mut buffer = vec![0; CHUNK_BYTES];
    // A terminal fails when the last process has closed it.
    while let Ok(count @ 1..) = output.read(&mut buffer).await {
        if outgoing.send(Frame::Data(buffer[..count].to_vec())).await.is_err() {
            return;
        }
    }
    let _ = outgoing.send(Frame::Text(String::new())).await;
    let _ = outgoing.close().await;
}

/// A message of the control socket.
#[derive(Debug, Deserialize)]
#[serde(tag = "command", rename_all = "kebab-case")]
enum Control {
    WindowResize { args: Size },
    Signal { signal: i32 },
}

/// The size of a terminal, in digits.
#[derive(Debug, Deserialize)]
struct Size {
    width: String,
    height: String,
}

/// Controls the program as the client asks, and kills it when the client disconnects.
pub(super) async fn obey(socket: Socket, program: Remote) {
    let Socket { mut incoming, outgoing: _outgoing } = socket;
    while let Some(frame) = incoming.next().await {
        let message = match frame {
            Frame::Text(text) => serde_json::from_str(&text),
            Frame::Data(bytes) => serde_json::from_slice(&bytes),
        };
        let done = match message {
            Ok(Control::Signal { signal }) => program.signal(signal),
            Ok(Control::WindowResize { args }) => {
                let size = args.width.parse().ok().zip(args.height.parse().ok());
                size.map_or(Ok(()), |(columns, rows)| program.resize(columns, rows))
            }
            Err(error) => {
                tracing::debug!(%error, "A control message is not valid");
                Ok(())
            }
        };
        if let Err(error) = done {
            // The program may have just ended.
            tracing::debug!(%error, "A program could not be controlled");
        }
    }
    // The program may have ended already.
    let _ = program.signal(KILL);
}
