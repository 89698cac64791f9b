//! The frames of the sections that programs write and read: the length, then the data.
//!
//! An empty frame ends a section, such as a tarball. It is only sent if the section is complete.

use std::io::{self, ErrorKind};

use futures::{SinkExt, StreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::process::{ChildStdin, ChildStdout};
use tokio_util::bytes::{Bytes, BytesMut};
use tokio_util::codec::{FramedRead, FramedWrite, LengthDelimitedCodec};

use crate::storage::Error;
use host_system::programs::{self, Failed, Program, Status};

pub(crate) struct Writer<W>(FramedWrite<W, LengthDelimitedCodec>);

impl<W: AsyncWrite + Unpin> Writer<W> {
    pub(super) fn new(to: W) -> Self {
        Self(FramedWrite::new(to, LengthDelimitedCodec::new()))
    }

    pub(super) async fn send(&mut self, frame: Bytes) -> Result<(), Error> {
        self.0.send(frame).await.map_err(|_| Error::Interrupted)
    }

    pub(super) async fn send_value(&mut self, value: impl Serialize) -> Result<(), Error> {
        let frame = serde_json::to_vec(&value).expect("paths and numbers can be written");
        self.send(frame.into()).await
    }

    /// Sends the output of a program, without ending the section.
    pub(super) async fn send_output(&mut self, program: Program) -> Result<(), Error> {
        program.drain(|output| self.forward(output)).await.map_err(explain)
    }

    /// Ends a section.
    pub(super) async fn end(&mut self) -> Result<(), Error> {
        self.send(Bytes::new()).await
    }

    /// Ends the stream. A receiver that has all frames may already have closed its end.
    pub(super) async fn close(mut self) {
        let _ = SinkExt::<Bytes>::close(&mut self.0).await;
    }

    async fn forward(&mut self, output: ChildStdout) -> io::Result<()> {
        let mut data = programs::chunks(output)?;
        while let Some(chunk) = data.next().await {
            // A broken pipe would be attributed to the program.
            self.send(chunk?).await.map_err(|_| ErrorKind::ConnectionAborted)?;
        }
        Ok(())
    }
}

pub(crate) struct Reader<R> {
    frames: FramedRead<R, LengthDelimitedCodec>,
    /// A frame that [`Self::next_if`] has left.
    left: Option<BytesMut>,
}

impl<R: AsyncRead + Unpin> Reader<R> {
    pub(super) fn new(from: R) -> Self {
        Self { frames: FramedRead::new(from, LengthDelimitedCodec::new()), left: None }
    }

    /// Returns the next frame, or `None` at the end of a section.
    pub(super) async fn next(&mut self) -> Result<Option<BytesMut>, Error> {
        let frame = self.read().await?;
        Ok((!frame.is_empty()).then_some(frame))
    }

    /// Returns the parsed next frame, or leaves it if it cannot be parsed.
    pub(super) async fn next_if<T>(
        &mut self,
        parse: fn(&[u8]) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        let frame = self.read().await?;
        let parsed = parse(&frame);
        self.left = parsed.is_none().then_some(frame);
        Ok(parsed)
    }

    pub(super) async fn next_value<T: DeserializeOwned>(&mut self) -> Result<Option<T>, Error> {
        let value = self.next().await?.map(|frame| serde_json::from_slice(&frame));
        value.transpose().map_err(|_| Error::Interrupted)
    }

    /// Passes the rest of a section to a program.
    pub(super) async fn feed(&mut self, program: Program) -> Result<(), Error> {
        program.feed(|input| self.forward(input)).await.map_err(explain)
    }

    async fn forward(&mut self, mut input: ChildStdin) -> io::Result<()> {
        while let Some(frame) = self.next().await.map_err(|_| ErrorKind::UnexpectedEof)? {
            input.write_all(&frame).await?;
        }
        Ok(())
    }

    async fn read(&mut self) -> Result<BytesMut, Error> {
        match self.left.take() {
            Some(frame) => Ok(frame),
            None => tokio::select! {
                frame = self.frames.next() => frame.and_then(Result::ok).ok_or(Error::Interrupted),
                () = programs::cancelled() => Err(Error::Interrupted),
            },
        }
    }
}

/// Distinguishes a failure of the stream from one of the program at its end.
fn explain(failed: Failed) -> Error {
    match failed.status {
        Status::Io(_) => Error::Interrupted,
        _ => failed.into(),
    }
}
