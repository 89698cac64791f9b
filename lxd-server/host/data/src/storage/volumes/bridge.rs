//! Connects blocking work with asynchronous streams. If the future is dropped, the next read or write of the work fails.

use std::io::{self, BufWriter, Cursor, ErrorKind, Read, Write};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;

use crate::storage::{Error, blocking};

/// The bytes that are passed between the threads at a time.
const CHUNK_BYTES: usize = 256 << 10;
/// The chunks by which one side can be ahead of the other.
const CHUNKS: usize = 4;

struct Output(mpsc::Sender<Vec<u8>>);

struct Input {
    chunks: mpsc::Receiver<Vec<u8>>,
    current: Cursor<Vec<u8>>,
}

/// Runs blocking work that writes to a stream, and closes the stream.
pub(super) async fn produce<T: Send + 'static>(
    mut to: impl AsyncWrite + Unpin,
    work: impl FnOnce(&mut dyn Write) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (sender, mut chunks) = mpsc::channel(CHUNKS);
    let work = write_chunks(sender, work);
    let forward = async move {
        while let Some(chunk) = chunks.recv().await {
            to.write_all(&chunk).await?;
        }
        to.flush().await?;
        // A receiver that has all data may already have closed its end.
        let _ = to.shutdown().await;
        io::Result::Ok(())
    };

    let (done, forwarded) = tokio::join!(work, forward);
    forwarded.map_err(|_| Error::Interrupted).and(done)
}

/// Runs blocking work that reads from a stream. For the work, an error of the stream is its end.
pub(super) async fn consume<T: Send + 'static>(
    mut from: impl AsyncRead + Unpin,
    work: impl FnOnce(&mut dyn Read) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (sender, chunks) = mpsc::channel(CHUNKS);
    let work = blocking(move || work(&mut Input { chunks, current: Cursor::default() }));
    let forward = async move {
        loop {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            let has_data = matches!(from.read_buf(&mut chunk).await, Ok(1..));
            if !has_data || sender.send(chunk).await.is_err() {
                return;
            }
        }
    };

    tokio::pin!(work);
    tokio::select! {
        done = &mut work => done,
        () = forward => work.await,
    }
}

async fn write_chunks<T: Send + 'static>(
    sender: mpsc::Sender<Vec<u8>>,
    work: impl FnOnce(&mut dyn Write) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    blocking(move || {
        let mut output = BufWriter::with_capacity(CHUNK_BYTES, Output(sender));
        let done = work(&mut output)?;
        output.flush().map_err(|_| Error::Interrupted).map(|()| done)
    })
    .await
}

impl Write for Output {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let data = &data[..data.len().min(CHUNK_BYTES)];
        self.0.blocking_send(data.to_vec()).map_err(|_| ErrorKind::BrokenPipe)?;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.position() == self.current.get_ref().len() as u64 {
            self.current = Cursor::new(self.chunks.blocking_recv().unwrap_or_default());
        }
        Read::read(&mut self.current, buffer)
    }
}
