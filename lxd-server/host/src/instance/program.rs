//! Programs that run in containers, with their streams.

use containers::{Exec, Running, Terminal, open_terminal, resize_terminal, signal_program};
use std::fs::File;
use std::io::{self, Error};
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::process::Child;
use tokio_util::io::StreamReader;

use crate::programs;

/// A started program. It is killed when this is dropped.
pub struct Program {
    child: Child,
    terminal: Option<Arc<OwnedFd>>,
}

/// Standard input, output and error of a program. With a terminal, there is only one output.
pub struct Streams {
    pub input: Box<dyn AsyncWrite + Send + Unpin>,
    pub output: Box<dyn AsyncRead + Send + Unpin>,
    pub errors: Option<Box<dyn AsyncRead + Send + Unpin>>,
}

/// Sends signals to a program and changes the size of its terminal.
pub struct Remote {
    helper: Option<u32>,
    terminal: Option<Arc<OwnedFd>>,
}

/// The end of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exit {
    /// 128 + n after signal n.
    pub code: i32,
    /// The reason if it was not started, in LXD's words.
    pub failure: Option<&'static str>,
}

impl Program {
    pub(super) fn start(
        running: &Running,
        exec: &Exec,
        files: Option<[File; 2]>,
    ) -> io::Result<Self> {
        let [output, errors] =
            files.map_or_else(|| [Stdio::null(), Stdio::null()], |files| files.map(Stdio::from));
        let child = spawn(running, exec, [Stdio::null(), output, errors])?;
        Ok(Self { child, terminal: None })
    }

    pub(super) fn connect(
        running: &Running,
        exec: &Exec,
        size: (u16, u16),
    ) -> io::Result<(Self, Streams)> {
        if exec.terminal {
            let (columns, rows) = size;
            return Self::on_terminal(running, exec, columns, rows);
        }
        let mut child = spawn(running, exec, [Stdio::piped(), Stdio::piped(), Stdio::piped()])?;
        let lost = || Error::other("the streams of the program are missing");
        let output = child.stdout.take().ok_or_else(lost)?;
        let streams = Streams {
            input: Box::new(child.stdin.take().inspect(programs::widen).ok_or_else(lost)?),
            output: Box::new(StreamReader::new(programs::chunks(output)?)),
            errors: Some(Box::new(child.stderr.take().ok_or_else(lost)?)),
        };
        Ok((Self { child, terminal: None }, streams))
    }

    fn on_terminal(
        running: &Running,
        exec: &Exec,
        columns: u16,
        rows: u16,
    ) -> io::Result<(Self, Streams)> {
        let (near, far) = open_terminal(running, columns, rows)?;
        let files = [far.try_clone()?, far.try_clone()?, far].map(Stdio::from);
        let child = spawn(running, exec, files)?;
        let (output, input) = tokio::io::split(Terminal::new(near.try_clone()?)?);
        let streams = Streams { input: Box::new(input), output: Box::new(output), errors: None };
        Ok((Self { child, terminal: Some(Arc::new(near)) }, streams))
    }

    /// Makes the terminal pass all bytes, because the program relays them to another terminal.
    pub(super) fn make_raw(&self) -> io::Result<()> {
        self.terminal.as_ref().map_or(Ok(()), containers::make_raw)
    }

    /// Returns a handle that controls the program while another task waits for its end.
    pub fn remote(&self) -> Remote {
        Remote { helper: self.child.id(), terminal: self.terminal.clone() }
    }

    /// Waits for the end of the program.
    pub async fn wait(&mut self) -> io::Result<Exit> {
        Ok(Exit::of(self.child.wait().await?))
    }
}

impl Remote {
    /// Returns a handle for a terminal whose programs do not get signals.
    pub(super) fn of_terminal(terminal: OwnedFd) -> Self {
        Self { helper: None, terminal: Some(Arc::new(terminal)) }
    }

    /// Sends a signal to the program.
    pub fn signal(&self, signal: i32) -> io::Result<()> {
        self.helper.map_or(Ok(()), |helper| signal_program(helper, signal))
    }

    /// Changes the size of the terminal, if the program has one.
    pub fn resize(&self, columns: u16, rows: u16) -> io::Result<()> {
        self.terminal.as_ref().map_or(Ok(()), |near| resize_terminal(near, columns, rows))
    }
}

impl Exit {
    fn of(status: ExitStatus) -> Self {
        let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
        let failure = match code {
            126 => Some("Command not executable"),
            127 => Some("Command not found"),
            _ => None,
        };
        Self { code, failure }
    }
}

pub(super) fn spawn(running: &Running, exec: &Exec, files: [Stdio; 3]) -> io::Result<Child> {
    let (name, value) = exec.variable();
    let helper = programs::Program::helper()?.args(exec.arguments(running)).env(name, value);
    helper.yielding().attach(files).map_err(Error::other)
}
