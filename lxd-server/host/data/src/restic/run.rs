//! One process of restic, which is killed if it is cancelled, stalls, or retries without hope.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use containers::{Access, Isolation};
use serde::de::DeserializeOwned;
use tokio::process::{Child, ChildStdout};
use tokio_util::sync::CancellationToken;

use super::command::SSH_LOG;
use super::messages::Messages;
use super::{Error, Problems, Repository};
use host_system::programs::{self, Program};

/// The default time after which an idle process has stalled.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// The interval in which the progress of a process is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The bytes that count as progress. An idle process also reads a few.
const PROGRESS_BYTES: u64 = 16 << 10;
/// The largest output that is kept in memory as it is.
const OUTPUT_BYTES_MAX: u64 = 32 << 20;
/// The attempts of a read that meets a prune.
const ATTEMPTS: usize = 3;

/// A command of restic.
#[derive(Clone)]
pub(super) struct Run<'a> {
    repository: &'a Repository,
    args: Vec<OsString>,
    takes_lock: bool,
    sees_processes: bool,
    idle_timeout: Duration,
    /// The directories that it sees below its working directory, in the order of mounting.
    mounts: Vec<Mount<'a>>,
    /// The mounts of fsmount(2) that follow, by their paths relative to the working directory.
    attachments: BTreeMap<PathBuf, Arc<OwnedFd>>,
}

/// A file or directory of the host that restic sees below its working directory.
#[derive(Clone, Copy)]
pub(super) struct Mount<'a> {
    pub(super) source: &'a Path,
    /// The path relative to the working directory.
    pub(super) name: &'a Path,
    pub(super) access: Access,
}

/// The result of a process that has succeeded, except for some files.
pub(super) struct Finished<T> {
    pub(super) output: T,
    pub(super) problems: Problems,
}

impl<'a> Run<'a> {
    /// Creates a command that takes no lock.
    pub(super) fn reading<const N: usize>(repository: &'a Repository, args: [&str; N]) -> Self {
        Self { takes_lock: false, ..Self::writing(repository, args) }
    }

    /// Creates a command whose locks have the host name of the repository.
    pub(super) fn writing<const N: usize>(repository: &'a Repository, args: [&str; N]) -> Self {
        Self {
            repository,
            args: args.map(OsString::from).into(),
            takes_lock: true,
            sees_processes: true,
            idle_timeout: IDLE_TIMEOUT,
            mounts: Vec::new(),
            attachments: BTreeMap::new(),
        }
    }

    pub(super) fn args(mut self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Self {
        self.args.extend(args.into_iter().map(|arg| arg.as_ref().to_owned()));
        self
    }

    /// Sets the time for which the process may be idle.
    pub(super) fn idle_timeout(self, idle_timeout: Duration) -> Self {
        Self { idle_timeout, ..self }
    }

    /// Runs the command in an empty PID namespace.
    pub(super) fn without_other_processes(self) -> Self {
        Self { sees_processes: false, ..self }
    }

    /// Mounts `top` at the working directory, and the others at their places in it, which must exist.
    pub(super) fn mount(mut self, top: &'a Path, access: Access, others: &[Mount<'a>]) -> Self {
        self.mounts.push(Mount { source: top, name: Path::new(""), access });
        self.mounts.extend(others);
        self
    }

    /// Attaches a mount at a place in `top`. The command can then only run once.
    pub(super) fn attach(&mut self, name: PathBuf, mount: Arc<OwnedFd>) {
        self.attachments.insert(name, mount);
    }

    /// Runs the command, and discards its output.
    pub(super) async fn finish(&self) -> Result<(), Error> {
        self.run(discard).await.map(drop)
    }

    /// Runs the command, and returns its small output.
    pub(super) async fn output(&self) -> Result<Vec<u8>, Error> {
        self.parse(|stdout| {
            let mut limited = stdout.take(OUTPUT_BYTES_MAX);
            let mut bytes = Vec::new();
            limited.read_to_end(&mut bytes).map_err(Error::output)?;
            if limited.limit() > 0 { Ok(bytes) } else { Err(Error::output("it is too large")) }
        })
        .await
    }

    /// Runs the command, and decodes its output.
    pub(super) async fn json<T: DeserializeOwned + Send + 'static>(&self) -> Result<T, Error> {
        self.parse(|stdout| serde_json::from_reader(stdout).map_err(Error::output)).await
    }

    /// Runs the command with a blocking parser. It is repeated if a prune deletes a file that it needs.
    pub(super) async fn parse<T: Send + 'static>(
        &self,
        parse: fn(BufReader<File>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut attempt = 1;
        loop {
            match self.run(|stdout| blocking(stdout, parse)).await {
                Err(Error::Vanished(_)) if attempt < ATTEMPTS => attempt += 1,
                finished => return Ok(finished?.output),
            }
        }
    }

    /// Runs the command while `read` receives its output to the end. The process is killed when the future is dropped.
    pub(super) async fn run<T, F>(
        &self,
        read: impl FnOnce(ChildStdout) -> F,
    ) -> Result<Finished<T>, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let scratch = self.repository.scratch()?;
        let mut child = self.start(scratch.path())?;
        let stdout = child.stdout.take().expect("stdout is piped");
        let stderr = child.stderr.take().expect("stderr is piped");
        let pid = child.id().unwrap_or_default();

        // Both pipes are read at once, because a full one would block restic. A failure of either reader kills the
        // process, which ends the other one.
        let failed = CancellationToken::new();
        let mut messages = Messages::new(self.repository, self.takes_lock);
        let output = async { read(stdout).await.inspect_err(|_| failed.cancel()) };
        let watched = async {
            let watched = tokio::select! {
                biased;
                () = programs::cancelled() => Err(Error::Cancelled),
                followed = messages.follow(stderr) => followed,
                () = self.stalled(pid) => Err(Error::NoResponse(self.idle_timeout)),
            };
            watched.inspect_err(|_| failed.cancel())
        };
        let (output, watched, status) =
            Box::pin(async { tokio::join!(output, watched, wait(&mut child, &failed)) }).await;

        // The reason for a kill comes first, because the status and the incomplete output only follow from it.
        watched?;
        let status = status.map_err(Error::output)?;
        let output = match output {
            // The process was killed because of this error.
            Err(error) if status.code().is_none() => return Err(error),
            output => output,
        };

        if let Ok(log) = File::open(scratch.path().join(SSH_LOG)) {
            messages.add_ssh(log);
        }
        let problems = messages.conclude(status)?;
        Ok(Finished { output: output?, problems })
    }

    /// Waits until the process has stopped using files and sockets. restic itself waits forever for a silent server.
    async fn stalled(&self, pid: u32) {
        let mut known = 0;
        let mut idle = Duration::ZERO;
        while idle < self.idle_timeout {
            tokio::time::sleep(CHECK_INTERVAL).await;
            match self.activity(pid) {
                Some(bytes) if bytes < known + PROGRESS_BYTES => idle += CHECK_INTERVAL,
                bytes => {
                    known = bytes.unwrap_or(0);
                    idle = Duration::ZERO;
                }
            }
        }
    }

    /// Returns the bytes that the process has moved, or `None` if the kernel does not count them.
    fn activity(&self, pid: u32) -> Option<u64> {
        let text = fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
        let count =
            |name| text.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok());

        // A stalled backup still writes its status, whereas a download writes repeated data without reading it again.
        let written = if self.takes_lock { 0 } else { count("wchar: ")? };
        Some(count("rchar: ")? + written)
    }

    /// Starts restic with its mounts and its host name, and with pipes for its output and errors.
    fn start(&self, scratch: &Path) -> Result<Child, Error> {
        let repository = self.repository;
        let top = repository.top();
        let mut isolation = Isolation::new(&top).map_err(Error::host("enter", &top))?;
        for Mount { source, name, access } in &self.mounts {
            let place = top.join(name);
            isolation.bind(source, &place, *access).map_err(Error::host("mount", source))?;
        }
        for (name, mount) in &self.attachments {
            let place = top.join(name);
            isolation.attach(Arc::clone(mount), &place).map_err(Error::host("mount", &place))?;
        }
        if self.takes_lock {
            isolation.set_hostname(&repository.hostname);
        }

        let restic = if self.sees_processes {
            Program::worker("restic")
        } else {
            Program::worker("unshare").args(["--pid", "--kill-child", "--", "restic"])
        };
        let restic = repository.connect(restic, scratch)?.isolate(isolation);
        let restic = if self.takes_lock {
            restic.env("RESTIC_PROGRESS_FPS", "2".to_owned())
        } else {
            restic.arg("--no-lock")
        };

        let streams = [Stdio::null(), Stdio::piped(), Stdio::piped()];
        restic.args(&self.args).attach(streams).map_err(|failed| {
            let cause = std::error::Error::source(&failed).map(ToString::to_string);
            Error::Failed(format!("Failed to start restic: {}", cause.unwrap_or_default()))
        })
    }
}

/// Passes the output of a process to a function that blocks.
pub(super) async fn blocking<T: Send + 'static>(
    stdout: ChildStdout,
    read: impl FnOnce(BufReader<File>) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let pipe = BufReader::new(stdout.into_owned_fd().map_err(Error::output)?.into());
    tokio::task::spawn_blocking(move || read(pipe)).await.map_err(Error::output)?
}

/// Reads the output of a process to its end, and keeps none of it.
pub(super) async fn discard(mut stdout: ChildStdout) -> Result<(), Error> {
    tokio::io::copy(&mut stdout, &mut tokio::io::sink()).await.map(drop).map_err(Error::output)
}

/// Waits for the end of a process, which is killed after a failure.
async fn wait(child: &mut Child, failed: &CancellationToken) -> io::Result<ExitStatus> {
    if let Some(status) = failed.run_until_cancelled(child.wait()).await {
        return status;
    }
    child.start_kill()?;
    child.wait().await
}
