//! Streams of programs and consoles as WebSockets of a client.

use futures::stream::BoxStream;
use futures::{Sink, SinkExt, StreamExt};
use host::instance::Remote;
use lxd_member::error::Error;
use lxd_member::operations::sockets::{Frame, Socket};
use serde::Deserialize;
use std::pin::Pin;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// Bytes that are read at once.
const CHUNK_BYTES: usize = 128 << 10;
/// Total time to wait for output after a program has ended, because a background process may keep its stream open.
const QUIET: Duration = Duration::from_millis(100);
/// Output that is sent after a program has ended, in bytes. An unprivileged process cannot make a pipe hold more.
const REST_BYTES_MAX: usize = 1 << 20;
/// The signal that ends a program whose output has no receiver.
pub(super) const KILL: i32 = 9;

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

/// The output of a program, which a background process may keep open.
pub(super) struct Output<R> {
    pub(super) reader: R,
    buffer: Vec<u8>,
    /// The time left of [`QUIET`].
    time_left: Duration,
    /// The bytes that were read after the end of the program.
    rest: usize,
}

impl<R: AsyncRead + Unpin> Output<R> {
    pub(super) fn new(reader: R) -> Self {
        Self { reader, buffer: vec![0; CHUNK_BYTES], time_left: QUIET, rest: 0 }
    }

    /// Returns the next piece. A slow caller still receives everything that the program has written before `ended`.
    pub(super) async fn read(&mut self, ended: &CancellationToken) -> Option<&[u8]> {
        let Self { reader, buffer, time_left, rest } = self;
        if *rest >= REST_BYTES_MAX {
            return None;
        }

        let read = match ended.run_until_cancelled(reader.read(buffer)).await {
            Some(read) => read,
            None => {
                let start = Instant::now();
                let read = timeout(*time_left, reader.read(buffer)).await.unwrap_or(Ok(0));
                *time_left = time_left.saturating_sub(start.elapsed());
                *rest += read.as_ref().unwrap_or(&0);
                read
            }
        };

        // A terminal fails when the last process has closed it.
        let Ok(count @ 1..) = read else { return None };
        Some(&buffer[..count])
    }
}

/// Copies the output of the program to a client, and tells it the end.
pub(super) async fn send(
    output: impl AsyncRead + Unpin,
    mut outgoing: Pin<Box<dyn Sink<Frame, Error = Error> + Send>>,
    ended: &CancellationToken,
) {
    let mut output = Output::new(output);
    while let Some(data) = output.read(ended).await {
        if outgoing.send(Frame::Data(data.to_vec())).await.is_err() {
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

#[cfg(test)]
mod tests {
    use super::*;
    use futures::channel::mpsc;

    /// Returns the bytes that a client receives from a program that has ended, if it needs a second for each frame.
    async fn received(output: impl AsyncRead + Unpin) -> usize {
        let (sender, mut frames) = mpsc::channel(0);
        let ended = CancellationToken::new();
        ended.cancel();
        let client = async {
            let mut bytes = 0;
            let mut seconds = tokio::time::interval(Duration::from_secs(1));
            while let Frame::Data(data) = frames.next().await.unwrap() {
                bytes += data.len();
                seconds.tick().await;
            }
            bytes
        };
        let outgoing = Box::pin(sender.sink_map_err(Error::internal));
        tokio::join!(client, send(output, outgoing, &ended)).0
    }

    #[tokio::test(start_paused = true)]
    async fn slow_clients_receive_the_last_output_of_a_program() {
        let (mut background_process, output) = tokio::io::duplex(REST_BYTES_MAX);
        background_process.write_all(&vec![1; 5 * CHUNK_BYTES]).await.unwrap();
        assert_eq!(received(output).await, 5 * CHUNK_BYTES);
    }

    #[tokio::test(start_paused = true)]
    async fn endless_output_of_a_background_process_is_cut_off() {
        assert_eq!(received(tokio::io::repeat(1)).await, REST_BYTES_MAX);
    }
}
