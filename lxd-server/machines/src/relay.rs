//! The process in the sandbox that stands for a worker in the guest. The daemon treats it like a program in a
//! container, and never decodes the frames of the agent itself.

use std::io::{Error, ErrorKind, Result};
use std::sync::Arc;

use rustix::process::Signal;
use tokio::io::{self, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::OwnedWriteHalf;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;

use crate::Work;
use crate::frames::{self, CHUNK_BYTES, Frame, INPUT_WINDOW, Message, Sender, Size};

/// The socket at which the supervisor opens streams to the agent.
pub(crate) const SOCKET: &str = "/run/agent";

/// The signals that the worker receives. Others end the relay, and the agent then kills the worker.
const SIGNALS: [Signal; 12] = [
    Signal::ABORT,
    Signal::CONT,
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::TERM,
    Signal::TSTP,
    Signal::TTIN,
    Signal::TTOU,
    Signal::USR1,
    Signal::USR2,
    Signal::WINCH,
];

type Agent = Arc<Sender<OwnedWriteHalf>>;

/// Runs work in the guest, and returns its exit code.
pub(crate) async fn run(work: Work) -> Result<i32> {
    let (mut answers, agent) = UnixStream::connect(SOCKET).await?.into_split();
    let agent = Arc::new(Sender::new(agent));
    let signals = SIGNALS.map(|number| forward(number, agent.clone()));
    agent.send(Message::Start { work, terminal: terminal_size() }).await?;

    let window = Arc::new(Semaphore::new(INPUT_WINDOW));
    tokio::spawn(send_input(agent, window.clone()));
    for task in signals {
        tokio::spawn(task?);
    }

    loop {
        match Frame::read(&mut answers).await.map_err(explain)? {
            Frame::Data(bytes) => print(io::stdout(), &bytes).await?,
            Frame::Errors(bytes) => print(io::stderr(), &bytes).await?,
            Frame::Message(Message::Done) => window.add_permits(1),
            Frame::Message(Message::Exit(code)) => return Ok(code),
            Frame::Message(_) => return Err(frames::unexpected()),
        }
    }
}

/// Catches a signal from now on, and returns the task that passes it to the agent.
fn forward(number: Signal, agent: Agent) -> Result<impl Future<Output = Result<()>>> {
    let mut received = signal(SignalKind::from_raw(number.as_raw()))?;
    Ok(async move {
        while received.recv().await.is_some() {
            let size = terminal_size().filter(|_| number == Signal::WINCH);
            agent.send(size.map_or(Message::Signal(number.as_raw()), Message::Resize)).await?;
        }
        Ok(())
    })
}

async fn send_input(agent: Agent, window: Arc<Semaphore>) -> Result<()> {
    let mut input = io::stdin();
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        window.acquire().await.map_err(Error::other)?.forget();
        let length = input.read(&mut buffer).await.unwrap_or(0);
        agent.send(Frame::Data(buffer[..length].to_vec())).await?;
        if length == 0 {
            return Ok(());
        }
    }
}

async fn print(mut to: impl AsyncWrite + Unpin, bytes: &[u8]) -> Result<()> {
    to.write_all(bytes).await?;
    to.flush().await
}

fn terminal_size() -> Option<Size> {
    let size = rustix::termios::tcgetwinsize(rustix::stdio::stdin()).ok()?;
    Some(Size { columns: size.ws_col, rows: size.ws_row })
}

fn explain(error: Error) -> Error {
    match error.kind() {
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
            Error::other("The connection to the guest was lost")
        }
        _ => error,
    }
}
