//! The process of the guard, and the sweeper that completes its work if it is killed.

use std::collections::BTreeMap;
use std::ffi::CStr;
use std::fs::{self, File};
use std::io::{Error, ErrorKind, Read, Result, Write, pipe};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit, umask};

use super::kernel::{KillPipe, KillTimer};
use super::{Answer, Guard, MESSAGE_BYTES_MAX, Monitor, Request};
use crate::process::{self, since_boot, wait_for_input, wait_until};

/// The names in lists of processes.
const GUARD_NAME: &CStr = c"lxd-guard";
const SWEEPER_NAME: &CStr = c"lxd-sweeper";
/// The file that the guard locks. It contains the process id.
const LOCK: &str = "guard.pid";

/// Starts the guard unless it runs, and returns when it has confirmed the lease. This process must be single-threaded.
pub(crate) fn start(guard: &Guard, until: Duration) -> Result<()> {
    // Only root may use the socket.
    umask(Mode::from_raw_mode(0o077));
    let path = guard.directory.join(LOCK);
    let lock = File::options().create(true).truncate(false).write(true).open(path)?;
    // The lock belongs to a guard that is still killing its containers, or to one that has just been started.
    let mut is_locked = false;
    wait_until(|| {
        is_locked = lock.try_lock().is_ok();
        is_locked || guard.extend(until).is_ok()
    });
    if is_locked {
        let socket = guard.at_socket(|path| {
            // The socket of the previous guard may be missing. Binding reports any other failure.
            let _ = fs::remove_file(path);
            UnixDatagram::bind(path)
        })?;
        process::detach(GUARD_NAME, move || run(guard, lock, socket, until))?;
    }
    guard.extend(until)
}

fn run(guard: &Guard, mut lock: File, socket: UnixDatagram, until: Duration) -> Result<()> {
    // The guard also works on a full disk, and without the permission to change its score.
    let _ = lock.set_len(0).and_then(|()| write!(lock, "{}", std::process::id()));
    let _ = fs::write("/proc/self/oom_score_adj", "-1000");
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;

    let (_lock, socket) = start_sweeper(guard, (lock, socket))?;
    let timer = KillTimer::new()?;
    let mut server = Server { guard, timer, until: Duration::ZERO, held: BTreeMap::new() };
    server.set(until)?;
    // A container can have been marked while no guard ran.
    for id in guard.marks().into_keys() {
        if let Some(running) = guard.container(&id).running() {
            let held = server.hold(id.clone(), (&running).into());
            guard.container(&id).unless_ended(held)?;
        }
    }
    server.serve(socket)?;
    server.expire();
    Ok(())
}

/// Starts the sweeper, and waits until it has closed its copies of `files`, which must end with the guard.
fn start_sweeper<F>(guard: &Guard, files: F) -> Result<F> {
    let process = process::open(std::process::id().cast_signed())?;
    let (mut reader, writer) = pipe()?;
    let mut own = Some((files, writer));
    process::detach(SWEEPER_NAME, || {
        own = None;
        sweep(guard, &process)
    })?;
    let (files, writer) = own.expect("only the sweeper closes the files");
    drop(writer);
    reader.read_to_end(&mut Vec::new())?;
    Ok(files)
}

/// Waits for the end of the guard, and ends the containers that have outlived their monitors.
///
/// The kernel does not kill an init that has changed its user, and a frozen init of cgroup v1 only ends after a thaw.
fn sweep(guard: &Guard, process: &OwnedFd) -> Result<()> {
    while !wait_for_input(process, Duration::MAX)? {}
    for id in guard.marks().into_keys() {
        // A failure must not spare the other containers. The next start reports it.
        let _ = guard.container(&id).kill_orphan();
    }
    Ok(())
}

struct Server<'a> {
    guard: &'a Guard,
    timer: KillTimer,
    /// The end of the lease.
    until: Duration,
    /// The containers by their ids. If the guard fails, closing the pipes kills them.
    held: BTreeMap<String, KillPipe>,
}

impl Server<'_> {
    /// Answers requests until the lease is about to end.
    fn serve(&mut self, socket: UnixDatagram) -> Result<()> {
        let mut buffer = [0; MESSAGE_BYTES_MAX];
        while let Some(remaining) = self.remaining() {
            // A timeout of the socket could be late by more than the margin.
            if !wait_for_input(&socket, remaining)? {
                continue;
            }
            let (length, client) = socket.recv_from(&mut buffer)?;
            let done = self.apply(&buffer[..length]);
            let answer: Answer = done.map_err(|error| error.to_string());
            // The client may have given up.
            let _ = socket.send_to_addr(&serde_json::to_vec(&answer)?, &client);
        }
        Ok(())
    }

    fn remaining(&self) -> Option<Duration> {
        self.until.checked_sub(since_boot() + Guard::MARGIN)
    }

    fn apply(&mut self, request: &[u8]) -> Result<()> {
        if self.remaining().is_none() {
            return Err(Error::new(ErrorKind::TimedOut, "the lease has ended"));
        }
        match serde_json::from_slice(request)? {
            Request::Extend { until } => self.set(until.max(self.until)),
            Request::Set { until } => self.set(until),
            Request::Hold { id, monitor } => self.hold(id, monitor),
            Request::Release { id } => self.held.remove(&id).map_or(Ok(()), KillPipe::disarm),
        }
    }

    fn set(&mut self, until: Duration) -> Result<()> {
        self.timer.set(until)?;
        self.until = until;
        Ok(())
    }

    fn hold(&mut self, id: String, monitor: Monitor) -> Result<()> {
        self.held.retain(|_, pipe| pipe.has_monitor());
        // The mark may have been removed since the client read it.
        if self.guard.mark(&id).is_none() {
            return Ok(());
        }
        self.held.insert(id, KillPipe::arm(monitor)?).map_or(Ok(()), KillPipe::disarm)
    }

    /// Kills the containers. A monitor only outlives the lease for its cleanup if its init has been killed.
    fn expire(self) {
        let mut armed = Vec::new();
        for (id, pipe) in self.held.into_iter().filter(|(_, pipe)| pipe.has_monitor()) {
            match self.guard.container(&id).expire() {
                // After a failure, the monitor is killed too.
                Ok(()) => drop(pipe.disarm()),
                Err(_) => armed.push(pipe),
            }
        }
        wait_until(|| !armed.iter().any(KillPipe::has_monitor));
    }
}
