//! Pipes that carry much data.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use nix::fcntl::{FcntlArg, fcntl};
use rustix::buffer::spare_capacity;
use rustix::io::Errno;
use tokio::net::unix::pipe::Receiver;
use tokio::process::ChildStdout;
use tokio::time::{Instant, sleep_until};
use tokio_util::bytes::Bytes;

/// The capacity of a widened pipe. With the default of 64 KiB, both ends mostly wait for each other.
const CAPACITY_BYTES: i32 = 1 << 20;
/// The size of the largest chunk.
const CHUNK_BYTES: usize = 128 << 10;
/// The size below which passing a chunk on costs more than copying its data.
const SMALL_BYTES: usize = 32 << 10;
/// The output at the start of a program that is never delayed.
const PROMPT_BYTES: usize = 1 << 20;
/// The time for which output collects in the pipe after a small chunk.
const PAUSE: Duration = Duration::from_millis(1);

/// Enlarges a pipe, if the kernel allows that. Only the data in it occupies memory.
pub fn widen(pipe: &impl AsFd) {
    let _ = fcntl(pipe, FcntlArg::F_SETPIPE_SZ(CAPACITY_BYTES));
}

/// Returns the output of a program in few large chunks, even if it writes small pieces, as tar and `btrfs send` do. Each
/// chunk wakes all processes on its way to the receiver.
pub fn chunks(output: ChildStdout) -> io::Result<BoxStream<'static, io::Result<Bytes>>> {
    let pipe = output.into_owned_fd()?;
    rustix::io::ioctl_fionbio(&pipe, true)?;
    widen(&pipe);
    let output = Output { pipe, bytes: 0, paused_until: None };
    let chunks = stream::try_unfold(output, |mut output| async {
        let chunk = output.next().await?;
        Ok((!chunk.is_empty()).then_some((chunk, output)))
    });
    Ok(chunks.map_ok(Bytes::from).fuse().boxed())
}

/// The reading end of a pipe.
struct Output {
    pipe: OwnedFd,
    /// The number of bytes that were read.
    bytes: usize,
    paused_until: Option<Instant>,
}

impl Output {
    /// Returns the next bytes, or none at the end.
    async fn next(&mut self) -> io::Result<Vec<u8>> {
        if let Some(time) = self.paused_until {
            sleep_until(time).await;
        }
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        while let Err(errno) = rustix::io::read(&self.pipe, spare_capacity(&mut chunk)) {
            if errno != Errno::AGAIN {
                return Err(errno.into());
            }
            // The runtime only watches an empty pipe, because each write to a watched one wakes a thread.
            match self.pipe.try_clone().and_then(Receiver::from_owned_fd_unchecked) {
                Ok(watched) => watched.readable().await?,
                // A lack of descriptors must not cut off the output.
                Err(_) => sleep_until(Instant::now() + PAUSE).await,
            }
        }
        self.bytes = self.bytes.saturating_add(chunk.len());
        let is_worth_waiting = self.bytes > PROMPT_BYTES && chunk.len() < SMALL_BYTES;
        self.paused_until = is_worth_waiting.then(|| Instant::now() + PAUSE);
        Ok(chunk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::Program;
    use std::process::Stdio;
    use tokio::io::AsyncWriteExt;

    #[tokio::test(start_paused = true)]
    async fn only_small_pieces_of_a_long_output_are_delayed() {
        let mut cat = Program::new("cat").spawn(Stdio::piped(), Stdio::piped()).unwrap();
        let mut input = cat.stdin();
        let mut output = chunks(cat.stdout()).unwrap();
        let started = Instant::now();
        let piece = [7; 4096];
        let mut echo = async || {
            input.write_all(&piece).await.unwrap();
            assert_eq!(output.try_next().await.unwrap().unwrap(), piece[..]);
        };
        for _ in 0..=PROMPT_BYTES / piece.len() {
            echo().await;
        }
        assert_eq!(started.elapsed(), Duration::ZERO);
        echo().await;
        assert!(started.elapsed() >= PAUSE);
        drop(input);
        assert_eq!(output.try_next().await.unwrap(), None);
    }
}
