//! Connects a new process in the guest with the stream of its relay.

use std::io::{Error, Result};
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use containers::{Terminal, local, resize_terminal};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, WriteHalf};
use tokio::process::Child;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::frames::{self, CHUNK_BYTES, Frame, INPUT_WINDOW, Message, Sender, Size};
use crate::{Role, Work, process};

/// The time to wait for output after the end of a worker, because a background process may keep its streams open.
const QUIET: Duration = Duration::from_millis(200);
/// The output that is still sent after that time if it is waiting, in bytes.
const REST_BYTES_MAX: usize = 1 << 20;

type Relay<'a> = Sender<WriteHalf<&'a mut DuplexStream>>;

/// A started process with the agent's ends of its streams.
struct Worker {
    child: Child,
    input: OwnedFd,
    output: OwnedFd,
    /// `None` with a terminal.
    errors: Option<OwnedFd>,
}

/// Runs a worker until it ends, or kills it when the stream ends.
pub(super) async fn run(
    work: Work,
    terminal: Option<Size>,
    stream: &mut DuplexStream,
) -> Result<()> {
    let Worker { mut child, input, output, errors } = Worker::start(work, terminal)?;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let near = output.try_clone()?;
    let (requests, relay) = tokio::io::split(stream);
    let relay = Sender::new(relay);
    let (queue, queued) = mpsc::channel(INPUT_WINDOW);

    let quiet = CancellationToken::new();
    let wait = async {
        let status = child.wait().await?;
        let quiet = quiet.clone();
        tokio::spawn(async move {
            tokio::time::sleep(QUIET).await;
            quiet.cancel();
        });
        Ok(status.code().unwrap_or(128 + status.signal().unwrap_or(0)))
    };
    let finish = async {
        let output = send(Some(output), Frame::Data, &relay, &quiet);
        let errors = send(errors, Frame::Errors, &relay, &quiet);
        let (code, (), ()) = tokio::try_join!(wait, output, errors)?;
        relay.send(Message::Exit(code)).await
    };

    tokio::select! {
        finished = finish => finished,
        lost = obey(requests, queue, pid, near) => lost,
        Err(error) = feed(Terminal::new(input)?, queued, &relay) => Err(error),
    }
}

impl Worker {
    fn start(work: Work, terminal: Option<Size>) -> Result<Self> {
        let owner = if let Work::Exec(exec) = &work { exec.user } else { 0 };
        // Only the owner of a stream can open it again as /dev/stderr.
        let give = |end: OwnedFd| std::os::unix::fs::fchown(&end, Some(owner), None).map(|()| end);
        let mut command = process::command("/proc/self/exe");
        command.env(Role::VARIABLE, Role::Worker(work).value());

        if let Some(Size { columns, rows }) = terminal {
            let (near, far) = local::open_terminal(columns, rows)?;
            let far = give(far)?;
            let child =
                command.stdin(far.try_clone()?).stdout(far.try_clone()?).stderr(far).spawn()?;
            return Ok(Self { child, input: near.try_clone()?, output: near, errors: None });
        }

        let (stdin, input) = std::io::pipe()?;
        let (output, stdout) = std::io::pipe()?;
        let (errors, stderr) = std::io::pipe()?;
        command
            .stdin(give(stdin.into())?)
            .stdout(give(stdout.into())?)
            .stderr(give(stderr.into())?);
        Ok(Self {
            child: command.spawn()?,
            input: input.into(),
            output: output.into(),
            errors: Some(errors.into()),
        })
    }
}

/// Passes input, signals and sizes to a worker. Only returns with an error.
async fn obey(
    mut requests: impl AsyncRead + Unpin,
    input: mpsc::Sender<Vec<u8>>,
    pid: Option<Pid>,
    terminal: OwnedFd,
) -> Result<()> {
    loop {
        // The worker may have closed its input, or ended.
        let _ = match Frame::read(&mut requests).await? {
            Frame::Data(bytes) => input.send(bytes).await.map_err(Error::other),
            Frame::Message(Message::Resize(size)) => {
                resize_terminal(&terminal, size.columns, size.rows)
            }
            Frame::Message(Message::Signal(number)) => {
                match pid.zip(Signal::from_named_raw(number)) {
                    Some((pid, signal)) => kill_process(pid, signal).map_err(Error::from),
                    None => Ok(()),
                }
            }
            _ => return Err(frames::unexpected()),
        };
    }
}

/// Writes the input of a worker, and closes it at its end.
async fn feed(
    mut to: impl AsyncWrite + Unpin,
    mut input: mpsc::Receiver<Vec<u8>>,
    relay: &Relay<'_>,
) -> Result<()> {
    while let Some(bytes) = input.recv().await.filter(|bytes| !bytes.is_empty()) {
        if to.write_all(&bytes).await.is_err() {
            break;
        }
        relay.send(Message::Done).await?;
    }
    Ok(())
}

/// Sends an output of a worker until it ends, or until it is empty after `quiet`.
async fn send(
    from: Option<OwnedFd>,
    frame: fn(Vec<u8>) -> Frame,
    relay: &Relay<'_>,
    quiet: &CancellationToken,
) -> Result<()> {
    let Some(mut from) = from.map(Terminal::new).transpose()? else { return Ok(()) };
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut rest = 0;

    while rest < REST_BYTES_MAX {
        let length = tokio::select! {
            biased;
            read = from.read(&mut buffer) => read?,
            () = quiet.cancelled() => 0,
        };
        if length == 0 {
            break;
        }

        rest += if quiet.is_cancelled() { length } else { 0 };
        relay.send(frame(buffer[..length].to_vec())).await?;
    }
    Ok(())
}
