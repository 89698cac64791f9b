//! Consoles of running containers.

use std::collections::HashMap;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::sync::Arc;

use base::id::InstanceId;
use containers::{Console, Container, Terminal, resize_terminal};
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::program::{Remote, Streams};
use crate::programs::Program;

/// The sessions on consoles, by instance. A console has one at a time, and a new one ends the present one.
#[derive(Clone, Default)]
pub(super) struct Consoles(Arc<Mutex<HashMap<InstanceId, Session>>>);

struct Session {
    stop: CancellationToken,
    ended: CancellationToken,
}

/// The console of a container, which is open as long as this exists.
pub struct OpenConsole {
    pub streams: Streams,
    pub remote: Remote,
    /// Cancelled when another session begins.
    pub stop: CancellationToken,
    // The order of these fields releases the console before the turn of the next session.
    _console: Console,
    _ended: DropGuard,
}

impl Consoles {
    /// Ends the present session of an instance and opens the console of its running container.
    pub(super) async fn open(
        &self,
        id: InstanceId,
        container: &Container,
        size: (u16, u16),
    ) -> io::Result<OpenConsole> {
        let stop = CancellationToken::new();
        let ended = CancellationToken::new();
        let new = Session { stop: stop.clone(), ended: ended.clone() };
        let ended = ended.drop_guard();
        let present = {
            let mut sessions = self.0.lock();
            sessions.retain(|_, session| !session.ended.is_cancelled());
            sessions.insert(id, new)
        };
        if let Some(present) = present {
            present.stop.cancel();
            present.ended.cancelled().await;
        }
        let (columns, rows) = size;
        let (console, streams, remote) = open(container, columns, rows).await?;
        Ok(OpenConsole { streams, remote, stop, _console: console, _ended: ended })
    }
}

async fn open(
    container: &Container,
    columns: u16,
    rows: u16,
) -> io::Result<(Console, Streams, Remote)> {
    let running = container.running().ok_or(io::ErrorKind::NotFound)?;
    let (own, other) = UnixStream::pair()?;
    let helper = Program::helper()?.args(container.console_arguments());
    let child = helper.attach([Stdio::from(OwnedFd::from(other)), Stdio::null(), Stdio::piped()]);
    let output = child.map_err(io::Error::other)?.wait_with_output().await?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        return Err(io::Error::other(reason));
    }
    let console = Console::receive(&own, &running)?;
    let far = console.far.try_clone()?;
    // Clients without a terminal send zeros.
    if columns > 0 && rows > 0 {
        resize_terminal(&far, columns, rows)?;
    }
    let (output, input) = tokio::io::split(Terminal::new(console.near.try_clone()?)?);
    let streams = Streams { input: Box::new(input), output: Box::new(output), errors: None };
    Ok((console, streams, Remote::of_terminal(far)))
}
