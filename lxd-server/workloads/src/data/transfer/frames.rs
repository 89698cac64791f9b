//! The stream of a transfer, in which the sections of several points follow each other.

use crate::data::round::Receiver;
use futures::future::{self, BoxFuture};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, SinkExt, Stream, StreamExt};
use host::storage::volumes::points::{Capture, SectionHeader, Staging};
use host::{programs, storage};
use lxd_member::error::{Error, Result};
use lxd_member::peers::bandwidth::Data;
use lxd_resources::model::errors::host_error;
use serde::{Deserialize, Serialize};
use std::io::{self, ErrorKind};
use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::AsyncRead;
use tokio::sync::mpsc;
use tokio_util::bytes::Bytes;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};
use tokio_util::io::{CopyToBytes, SinkWriter, StreamReader};
use tokio_util::sync::{CancellationToken, PollSender};

/// The frames by which a sender can be ahead of its connection.
const FRAMES_AHEAD: usize = 4;
/// The first byte of a frame with data. All others are JSON.
const DATA: u8 = 0;

/// A part of a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Frame {
    /// The next section belongs to the volume with this index, instead of the first one.
    Track(usize),
    /// The following data belongs to this section. A section without data is void.
    Section(SectionHeader),
    #[serde(skip)]
    Data(Bytes),
    /// The point has no further sections.
    Complete,
    /// The stream ends early, for this reason.
    Failed(String),
}

/// The sender's end of a stream.
pub(crate) struct Sink {
    frames: mpsc::Sender<Frame>,
    /// Cancelled if the sender gives up, although the receiver has not closed the stream.
    ended: CancellationToken,
}

/// The receiver's end of a stream. It also is the stream of the data in the present section.
pub(crate) struct Frames<'a> {
    stream: BoxStream<'a, Frame>,
    /// A frame that was read too early.
    next: Option<Frame>,
}

/// Returns a new stream.
pub(crate) fn channel() -> (Sink, BoxStream<'static, Frame>) {
    let (frames, mut sent) = mpsc::channel(FRAMES_AHEAD);
    let sent = stream::poll_fn(move |context| sent.poll_recv(context));
    (Sink { frames, ended: CancellationToken::new() }, sent.boxed())
}

/// Returns the bytes of a stream.
pub(crate) fn encode(frames: BoxStream<'static, Frame>) -> Data {
    reader(frames.map(|frame| match frame {
        Frame::Data(data) => with_length(&[&[DATA], &data]),
        other => with_length(&[&serde_json::to_vec(&other).expect("frames can be written")]),
    }))
}

/// Reverses [`encode`]. The stream ends before the first invalid frame.
pub(crate) fn decode<'a>(data: impl AsyncRead + Send + 'a) -> BoxStream<'a, Frame> {
    let parse = |frame: Bytes| match frame.first() {
        Some(&DATA) => Some(Frame::Data(frame.slice(1..))),
        _ => serde_json::from_slice(&frame).ok(),
    };
    split(data).scan((), move |(), frame| future::ready(parse(frame))).boxed()
}

/// Joins some bytes after their total length.
fn with_length(parts: &[&[u8]]) -> Bytes {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let length = u32::try_from(length).expect("frames are small").to_be_bytes();
    [&[&length[..]], parts].concat().concat().into()
}

/// Reverses [`with_length`], until the data ends or fails.
fn split<'a>(data: impl AsyncRead + Send + 'a) -> BoxStream<'a, Bytes> {
    let frames = FramedRead::new(data, LengthDelimitedCodec::new());
    frames.scan((), |(), frame| future::ready(frame.ok().map(Bytes::from))).boxed()
}

/// Joins chunks to a stream of bytes.
fn reader(chunks: impl Stream<Item = Bytes> + Send + 'static) -> Data {
    Box::new(StreamReader::new(chunks.map(io::Result::Ok).fuse().boxed()))
}

impl Sink {
    /// Also closes the stream when a token is cancelled.
    pub(crate) fn until(self, ended: CancellationToken) -> Self {
        Self { ended, ..self }
    }

    /// Returns whether nothing can be sent any longer. The receiver reports its reason itself.
    pub(crate) fn is_closed(&self) -> bool {
        self.frames.is_closed() || self.ended.is_cancelled()
    }

    /// Waits until the stream [is closed](Self::is_closed).
    pub(super) async fn closed(&self) {
        self.ended.run_until_cancelled(self.frames.closed()).await;
    }

    /// Reports why the stream ends early.
    pub(super) async fn fail(&self, error: &Error) {
        let _ = self.send(Frame::Failed(error.message.clone())).await;
    }

    pub(crate) async fn send(&self, frame: Frame) -> Result<()> {
        match self.ended.run_until_cancelled(self.frames.send(frame)).await {
            Some(Ok(())) => Ok(()),
            _ => Err(host_error(storage::Error::Interrupted)),
        }
    }

    async fn send_section(&self, track: usize, capture: &mut Capture) -> Result<()> {
        if track > 0 {
            self.send(Frame::Track(track)).await?;
        }
        self.send(Frame::Section(capture.header)).await?;

        let frames = PollSender::new(self.frames.clone()).sink_map_err(|_| ErrorKind::BrokenPipe);
        let data = frames.with(|data| future::ok::<_, io::Error>(Frame::Data(data)));

        // A pass can read for a long time before it writes.
        let sent = tokio::select! {
            biased;
            sent = capture.send(SinkWriter::new(CopyToBytes::new(data))) => sent,
            () = self.closed() => Err(storage::Error::Interrupted),
        };
        sent.map_err(host_error)
    }
}

impl Receiver for Sink {
    fn take<'a>(&'a self, track: usize, capture: &'a mut Capture) -> BoxFuture<'a, Result<()>> {
        self.send_section(track, capture).boxed()
    }
}

impl<'a> Frames<'a> {
    /// Begins to read a stream, which also ends when the operation of the caller is cancelled.
    pub(crate) fn new(stream: BoxStream<'a, Frame>) -> Self {
        Self { stream: stream.take_until(programs::cancelled()).fuse().boxed(), next: None }
    }

    /// Stages this number of points, each of which covers all volumes.
    pub(crate) async fn stage(
        &mut self,
        volumes: &mut [Staging<'_>],
        mut points: usize,
    ) -> Result<(), storage::Error> {
        let mut track = 0;
        while points > 0 {
            self.peek().await;
            match self.next.take() {
                Some(Frame::Track(next)) if next < volumes.len() => track = next,
                Some(Frame::Section(header)) => {
                    let staging = &mut volumes[mem::take(&mut track)];
                    if let Some(Frame::Data(_)) = self.peek().await {
                        Box::pin(staging.receive(header, StreamReader::new(&mut *self))).await?;
                    }
                }
                Some(Frame::Complete) => {
                    for staging in &mut *volumes {
                        Box::pin(staging.complete()).await?;
                    }
                    points -= 1;
                }
                unexpected => {
                    self.next = unexpected;
                    return Err(storage::Error::Interrupted);
                }
            }
        }
        Ok(())
    }

    /// Returns the reason that the sender has given, if the stream has reached its early end.
    pub(super) fn failure(&self) -> Option<&str> {
        if let Some(Frame::Failed(reason)) = &self.next { Some(reason) } else { None }
    }

    async fn peek(&mut self) -> Option<&Frame> {
        if self.next.is_none() {
            self.next = self.stream.next().await;
        }
        self.next.as_ref()
    }
}

impl Stream for Frames<'_> {
    type Item = io::Result<Bytes>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let frame = match self.next.take() {
            None => ready!(self.stream.poll_next_unpin(context)),
            early => early,
        };

        match frame {
            Some(Frame::Data(data)) => Poll::Ready(Some(Ok(data))),
            other => {
                self.next = other;
                Poll::Ready(None)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::id::PointId;
    use host::storage::volumes::points::Format;
    use tokio::io::AsyncReadExt;

    fn frames() -> Vec<Frame> {
        let header = SectionHeader::first(PointId::new(7), None, Format::Files);
        // Data stays data, even if it looks like another frame.
        let data = Frame::Data(Bytes::from_static(b"\"complete\""));
        vec![Frame::Section(header), data, Frame::Complete, Frame::Failed("No space".to_owned())]
    }

    #[tokio::test]
    async fn a_stream_that_is_cut_off_only_has_whole_frames() {
        let mut bytes = Vec::new();
        encode(stream::iter(frames()).boxed()).read_to_end(&mut bytes).await.unwrap();

        for length in 0..=bytes.len() {
            let decoded: Vec<Frame> = decode(&bytes[..length]).collect().await;
            assert!(frames().starts_with(&decoded), "{length}: {decoded:?}");
            assert_eq!(decoded == frames(), length == bytes.len());
        }
    }

    #[tokio::test]
    async fn the_data_of_a_section_ends_with_the_cancellation_of_its_operation() {
        let token = CancellationToken::new();
        token.cancel();

        let next = programs::cancellable(token, async {
            Frames::new(stream::pending().boxed()).next().await
        });
        assert!(next.await.is_none());
    }
}
