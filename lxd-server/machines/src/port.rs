//! HTTP/2 between the supervisor and the agent, through a serial port of virtio.
//!
//! The port can still contain bytes of an earlier connection, so each side discards everything before a marker.

use std::future::poll_fn;
use std::io::{Error, Result};
use std::time::Duration;

use bytes::BytesMut;
use h2::{RecvStream, SendStream};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio_util::task::AbortOnDropHandle;

use crate::frames::CHUNK_BYTES;

/// The name of the port. Images start the agent when it appears.
pub(crate) const NAME: &str = "com.canonical.lxd";

/// The bytes that are buffered for one stream, and for all. A stream without a reader must not block the others.
pub(crate) const STREAM_WINDOW: u32 = 256 << 10;
pub(crate) const CONNECTION_WINDOW: u32 = 256 << 20;

/// The markers in their order, with the version of the protocol. The first byte of each occurs in it only once.
const HELLO: &[u8] = b"<lxd-agent 1 hello>";
const WELCOME: &[u8] = b"<lxd-agent 1 welcome>";
const READY: &[u8] = b"<lxd-agent 1 ready>";

const HELLO_INTERVAL: Duration = Duration::from_secs(1);

/// Begins a connection as the agent.
pub(crate) async fn greet(port: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> Result<()> {
    let (mut input, mut output) = tokio::io::split(port);
    let repeat = async {
        loop {
            output.write_all(HELLO).await?;
            tokio::time::sleep(HELLO_INTERVAL).await;
        }
    };

    let welcomed = tokio::select! {
        failed = repeat => failed,
        found = skip_to(&mut input, WELCOME) => found,
    };
    welcomed?;
    output.write_all(READY).await
}

/// Waits for an agent that begins a connection.
pub(crate) async fn await_hello(port: &mut (impl AsyncRead + Unpin)) -> Result<()> {
    skip_to(port, HELLO).await
}

/// Begins a connection as the supervisor, after [`await_hello`].
pub(crate) async fn welcome(port: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> Result<()> {
    port.write_all(WELCOME).await?;
    skip_to(port, READY).await
}

/// A stream of HTTP/2 as one of bytes. Dropping it resets the stream, so the other side cannot keep its buffers alive.
pub(crate) struct Stream {
    pub bytes: DuplexStream,
    pump: AbortOnDropHandle<Result<()>>,
}

impl Stream {
    pub(crate) fn new(send: SendStream<bytes::Bytes>, receive: RecvStream) -> Self {
        let (bytes, far) = tokio::io::duplex(2 * CHUNK_BYTES);
        let (from, to) = tokio::io::split(far);
        let pump =
            async { tokio::try_join!(send_all(from, send), receive_all(receive, to)).map(drop) };
        Self { bytes, pump: AbortOnDropHandle::new(tokio::spawn(pump)) }
    }

    /// Sends the remaining bytes, and waits until the other side has ended the stream, too.
    pub(crate) async fn close(self) -> Result<()> {
        drop(self.bytes);
        self.pump.await?
    }
}

async fn skip_to(port: &mut (impl AsyncRead + Unpin), marker: &[u8]) -> Result<()> {
    let mut matched = 0;
    while let Some(next) = marker.get(matched) {
        let byte = port.read_u8().await?;
        matched = if byte == *next { matched + 1 } else { usize::from(byte == marker[0]) };
    }
    Ok(())
}

async fn send_all(
    mut from: impl AsyncRead + Unpin,
    mut to: SendStream<bytes::Bytes>,
) -> Result<()> {
    loop {
        let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
        if from.read_buf(&mut chunk).await? == 0 {
            return to.send_data(chunk.freeze(), true).map_err(Error::other);
        }

        while !chunk.is_empty() {
            to.reserve_capacity(chunk.len());
            while to.capacity() == 0 {
                let granted = poll_fn(|context| to.poll_capacity(context)).await;
                granted.ok_or(std::io::ErrorKind::BrokenPipe)?.map_err(Error::other)?;
            }

            let part = chunk.split_to(to.capacity().min(chunk.len()));
            to.send_data(part.freeze(), false).map_err(Error::other)?;
        }
    }
}

async fn receive_all(mut from: RecvStream, mut to: impl AsyncWrite + Unpin) -> Result<()> {
    while let Some(chunk) = from.data().await {
        let chunk = chunk.map_err(Error::other)?;
        // The output of a worker must arrive even if it has ended without reading its input.
        let _ = to.write_all(&chunk).await;
        from.flow_control().release_capacity(chunk.len()).map_err(Error::other)?;
    }
    to.shutdown().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bytes_of_an_earlier_connection_are_discarded() {
        let (mut host, mut guest) = tokio::io::duplex(1000);
        host.write_all(b"old <lxd-agent 1 wel").await.unwrap();
        guest.write_all(&[READY, HELLO, b"<<"].concat()).await.unwrap();

        await_hello(&mut host).await.unwrap();
        tokio::try_join!(welcome(&mut host), greet(&mut guest)).unwrap();

        host.write_u8(1).await.unwrap();
        guest.write_u8(2).await.unwrap();
        assert_eq!(guest.read_u8().await.unwrap(), 1);
        assert_eq!(host.read_u8().await.unwrap(), 2);
    }
}
