//! Consoles of running containers.

use std::collections::HashMap;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};

use base::id::InstanceId;
use containers::{Console, Container, Terminal, resize_terminal};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::program::{Remote, Streams};
use crate::programs::Program;

/// The sessions on consoles, by instance. A console has one at a time, and a new one ends the present one.
#[derive(Clone, Default)]
pub struct Consoles(Arc<Mutex<HashMap<InstanceId, Session>>>);

struct Session {
    stop: CancellationToken,
    ended: CancellationToken,
}

/// The right to use a console, until another session begins.
pub struct Turn {
    pub stop: CancellationToken,
    _ended: DropGuard,
}

impl Consoles {
    /// Ends the present session of an instance and begins another one.
    pub async fn begin(&self, id: InstanceId) -> Turn {
        let (stop, ended) = (CancellationToken::new(), CancellationToken::new());
        let new = Session { stop: stop.clone(), ended: ended.clone() };
        let turn = Turn { stop, _ended: ended.drop_guard() };
        let present = {
            let mut sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            sessions.retain(|_, session| !session.ended.is_cancelled());
            sessions.insert(id, new)
        };
        if let Some(present) = present {
            present.stop.cancel();
            present.ended.cancelled().await;
        }
        turn
    }
}

/// Opens the console of a running container. It is open as long as the returned value exists.
pub async fn open_console(
    container: &Container,
    (columns, rows): (u16, u16),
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
