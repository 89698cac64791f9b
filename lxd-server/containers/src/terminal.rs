//! Terminals in running containers.

#![allow(unsafe_code, reason = "tokio cannot check that a descriptor stays open")]

use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl, fstatfs};
use rustix::io::Errno;
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, unlockpt};
use rustix::termios::{self, Winsize, tcsetwinsize};
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::records::Running;

/// `f_type` of the file system devpts.
pub(crate) const DEVPTS: i64 = 0x1cd1;

/// Opens a terminal of the container, so that programs in it find its name. Returns the near end, for [`Terminal`], and
/// the far end, which becomes stdin, stdout and stderr of a program.
pub fn open_terminal(running: &Running, columns: u16, rows: u16) -> Result<(OwnedFd, OwnedFd)> {
    let near = running.open_file("dev/pts/ptmx", OFlags::RDWR | OFlags::NOCTTY)?;
    if fstatfs(&near)?.f_type != DEVPTS {
        return Err(Error::other("/dev/pts of the container is not a devpts file system"));
    }
    complete(near, columns, rows)
}

/// Makes a terminal pass all bytes unchanged.
pub fn make_raw(terminal: impl AsFd) -> Result<()> {
    let mut settings = termios::tcgetattr(&terminal)?;
    settings.make_raw();
    Ok(termios::tcsetattr(&terminal, termios::OptionalActions::Now, &settings)?)
}

/// Returns both ends of a new terminal with this size.
pub(crate) fn complete(near: OwnedFd, columns: u16, rows: u16) -> Result<(OwnedFd, OwnedFd)> {
    unlockpt(&near)?;
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let far = ioctl_tiocgptpeer(&near, flags)?;
    resize_terminal(&near, columns, rows)?;
    Ok((near, far))
}

/// Changes the size of a terminal, which also notifies the program.
pub fn resize_terminal(near: &impl AsFd, columns: u16, rows: u16) -> Result<()> {
    let size = Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    Ok(tcsetwinsize(near, size)?)
}

/// The near end of a terminal or serial port as a stream. It ends when all programs have closed the far end.
///
/// Opening the far end again does not revive it, because tokio reports a descriptor as ready forever after a hangup.
#[derive(Debug)]
pub struct Terminal(AsyncFd<File>);

impl Terminal {
    /// Takes the near end of [`open_terminal`]. Must be called in a tokio runtime.
    pub fn new(near: OwnedFd) -> Result<Self> {
        fcntl_setfl(&near, fcntl_getfl(&near)? | OFlags::NONBLOCK)?;
        // SAFETY: the file keeps its descriptor open and is never replaced.
        Ok(Self(unsafe { AsyncFd::register(File::from(near)) }?))
    }
}

impl AsFd for Terminal {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.get_ref().as_fd()
    }
}

impl AsyncRead for Terminal {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        loop {
            let mut ready = ready!(self.0.poll_read_ready(context))?;
            let was_closed = ready.ready().is_read_closed();
            match ready.try_io(|file| file.get_ref().read(buffer.initialize_unfilled())) {
                Ok(Ok(length)) => buffer.advance(length),
                // The kernel reports the end of a terminal as an error.
                Ok(Err(error)) if error.raw_os_error() == Some(Errno::IO.raw_os_error()) => {}
                Ok(Err(error)) => return Poll::Ready(Err(error)),
                Err(_would_block) if was_closed => {}
                Err(_would_block) => continue,
            }
            return Poll::Ready(Ok(()));
        }
    }
}

impl AsyncWrite for Terminal {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        loop {
            let mut ready = ready!(self.0.poll_write_ready(context))?;
            let was_closed = ready.ready().is_write_closed();
            match ready.try_io(|file| file.get_ref().write(bytes)) {
                Ok(result) => return Poll::Ready(result),
                Err(_would_block) if was_closed => {
                    return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
                }
                Err(_would_block) => {}
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    /// Returns a terminal that has noticed a hangup, and its far end, which was opened again.
    async fn reopened() -> (Terminal, OwnedFd) {
        let near = rustix::pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        let (near, far) = complete(near, 80, 25).unwrap();
        let terminal = Terminal::new(near).unwrap();

        drop(far);
        assert!(terminal.0.readable().await.unwrap().ready().is_read_closed());
        let far = ioctl_tiocgptpeer(&terminal, OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        (terminal, far)
    }

    #[tokio::test]
    async fn a_read_ends_after_a_brief_hangup() {
        let (mut terminal, _far) = reopened().await;
        assert_eq!(timeout(LIMIT, terminal.read(&mut [0])).await.unwrap().unwrap(), 0);
    }

    #[tokio::test]
    async fn a_blocked_write_fails_after_a_brief_hangup() {
        let (mut terminal, far) = reopened().await;
        make_raw(&far).unwrap();

        let written = timeout(LIMIT, terminal.write_all(&vec![0; 1 << 20])).await.unwrap();
        assert_eq!(written.unwrap_err().kind(), ErrorKind::BrokenPipe);
    }
}
