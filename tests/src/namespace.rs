//! Sets of namespaces: network, mounts, processes and host name.
//!
//! They have no names on the real host, so several test runs do not conflict. When the first process of a namespace
//! ends, the kernel kills all others and removes links, mounts and addresses.

use std::{
    fs::File,
    io::{BufRead, BufReader},
    process::{Child, ChildStdin, Command, Stdio},
    thread,
};

use anyhow::{Context, Result, bail, ensure};
use nix::{
    sched::{CloneFlags, setns, unshare},
    sys::{
        signal::{Signal, kill},
        wait::waitpid,
    },
    unistd::Pid,
};
use parking_lot::Mutex;

use crate::program;

/// The lifetime of namespaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Life {
    /// They end with the process that created them, even if it is killed.
    Creator,
    /// They end with their first process.
    Detached,
}

/// Running namespaces, kept alive by their first process.
#[derive(Debug)]
pub struct Namespace {
    init: u32,
    held: Option<(Child, ChildStdin)>,
    started: Mutex<Vec<u32>>,
    /// After the end, `init` may be the id of an unrelated process.
    has_ended: bool,
}

impl Namespace {
    /// Creates namespaces whose first process runs the bash script `setup` with `arguments`.
    pub fn create(life: Life, setup: &str, arguments: &[&str]) -> Result<Self> {
        let wait = match life {
            // The pipe closes when its creator ends, even by SIGKILL.
            Life::Creator => "read -r _ || :",
            Life::Detached => "exec >&- 2>&-; sleep infinity & wait",
        };
        let script = format!(
            "set -e\nmount --make-rprivate /\nmount -t proc proc /proc\n{setup}\necho ready\n{wait}"
        );
        let mut command = program::command("/bin/bash");
        command.args(["-c", &script, "init"]).args(arguments);
        command.stdin(if life == Life::Creator { Stdio::piped() } else { Stdio::null() });
        command.stdout(Stdio::piped());
        let mut child = in_thread(move || {
            unshare(
                CloneFlags::CLONE_NEWNET
                    | CloneFlags::CLONE_NEWNS
                    | CloneFlags::CLONE_NEWUTS
                    | CloneFlags::CLONE_NEWPID,
            )
            .context("create namespaces, which requires root")?;
            command.spawn().context("start the first process of a namespace")
        })?;
        let stdin = child.stdin.take();
        let stdout = child.stdout.take().expect("stdout is piped");
        let mut line = String::new();
        BufReader::new(stdout).read_line(&mut line).context("read from the first process")?;
        if line.trim() != "ready" {
            bail!("the setup of a namespace failed with {}", child.wait()?);
        }
        let init = child.id();
        let held = stdin.map(|stdin| (child, stdin));
        Ok(Self { init, held, started: Mutex::default(), has_ended: false })
    }

    /// Returns namespaces that another process has created as [`Life::Detached`].
    #[must_use]
    pub fn existing(init: u32) -> Self {
        Self { init, held: None, started: Mutex::default(), has_ended: false }
    }

    /// Returns the id of the first process in the namespace of the test.
    #[must_use]
    pub fn init(&self) -> u32 {
        self.init
    }

    /// Runs `work` on a thread inside the namespaces. Programs and sockets that it creates belong to them. `work` must
    /// not start threads, because Linux forbids that after a change of the process namespace.
    pub fn enter<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        in_thread(|| {
            self.join(&["uts", "net", "pid", "mnt"])?;
            work()
        })
    }

    /// Runs `work` on a thread in the network namespace only. It may start threads.
    pub fn enter_network<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        in_thread(|| {
            self.join(&["net"])?;
            work()
        })
    }

    /// Starts a program inside the namespaces.
    pub fn spawn(&self, command: &mut Command) -> Result<Child> {
        let child = self.enter(|| command.spawn().with_context(|| format!("start {command:?}")))?;
        self.started.lock().push(child.id());
        Ok(child)
    }

    /// Ends all processes and thereby the namespaces.
    pub fn end(&mut self) {
        if std::mem::replace(&mut self.has_ended, true) {
            return;
        }
        let _ = kill(pid(self.init), Signal::SIGKILL);
        // The first process ends last, after all others were reaped, including our children.
        for id in self.started.lock().drain(..) {
            let _ = waitpid(pid(id), None);
        }
        if let Some((mut child, _)) = self.held.take() {
            let _ = child.wait();
        }
    }

    fn join(&self, kinds: &[&str]) -> Result<()> {
        ensure!(!self.has_ended, "the host has ended");
        unshare(CloneFlags::CLONE_FS).context("stop sharing the working directory")?;
        let open = |kind: &&str| File::open(format!("/proc/{}/ns/{kind}", self.init));
        // Entering the mount namespace replaces /proc, so all files are opened first.
        let files = kinds.iter().map(open).collect::<Result<Vec<_>, _>>();
        for file in files.context("the host has ended")? {
            setns(file, CloneFlags::empty()).context("enter a namespace")?;
        }
        Ok(())
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        if self.held.is_some() {
            self.end();
        }
    }
}

/// Converts a process id for [`nix`].
#[must_use]
pub fn pid(id: u32) -> Pid {
    Pid::from_raw(i32::try_from(id).expect("process ids fit into 31 bits"))
}

fn in_thread<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    thread::scope(|scope| scope.spawn(work).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
