//! The guard, a process that ends containers with the lease of their host, because another host may then start them.
//!
//! The daemon extends the lease. Shortly before its end, the guard kills its containers and exits. The kernel enforces
//! the end even if the guard does not run: a timer kills the guard, the death of the guard kills the monitors, and the
//! death of a monitor kills its init. After an application has changed its user, `output.rs` takes that last step.

mod kernel;
mod marks;
pub(crate) mod server;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{Error, ErrorKind, Result};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::marks::Mark;
use crate::container::Container;
use crate::helper;
use crate::records::Running;

/// Time after which a client gives up, because the guard may have been stopped.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const MESSAGE_BYTES_MAX: usize = 4096;

/// The guard of the containers whose directories are in one directory. Its process may be running or not.
#[derive(Clone, Debug)]
pub struct Guard {
    directory: PathBuf,
}

/// A datagram to the guard. A guard outlives upgrades of the daemon, so requests and answers must stay compatible.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Request {
    Extend { until: Duration },
    Set { until: Duration },
    Hold { id: String, monitor: Monitor },
    Release { id: String },
}

type Answer = std::result::Result<(), String>;

/// The monitor of a container, with the start time that distinguishes it from a later process with the same id.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Monitor {
    pid: i32,
    since: String,
}

impl Guard {
    /// Time before the end of the lease at which the guard kills its containers, so that their monitors can clean up.
    pub const MARGIN: Duration = Duration::from_millis(500);

    /// Returns the guard of the containers in `directory`, where each has a directory that is named after its id.
    pub fn new(directory: &Path) -> Self {
        Self { directory: directory.to_owned() }
    }

    /// Returns the arguments of the helper that starts the guard with a lease, or extends the lease if it runs.
    pub fn start_arguments(&self, until: Duration) -> Vec<OsString> {
        let until = u64::try_from(until.as_nanos()).unwrap_or(u64::MAX);
        vec![helper::GUARD.into(), self.directory.clone().into(), until.to_string().into()]
    }

    /// Extends the lease to a time of `CLOCK_BOOTTIME`. An earlier time changes nothing.
    ///
    /// # Errors
    /// The kind is [`ErrorKind::NotConnected`] if no guard runs.
    pub fn extend(&self, until: Duration) -> Result<()> {
        self.send(&Request::Extend { until })
    }

    /// Like [`Self::extend`], but an earlier time shortens the lease.
    pub fn set_lease(&self, until: Duration) -> Result<()> {
        self.send(&Request::Set { until })
    }

    /// Returns the mark of a container.
    pub fn mark(&self, id: &str) -> Option<Mark> {
        marks::read(&self.directory, id)
    }

    /// Returns all marks by the ids of their containers.
    pub fn marks(&self) -> BTreeMap<String, Mark> {
        marks::all(&self.directory)
    }

    /// Changes the mark of a container durably, and applies it if the container runs. Does not wait for the monitor of a
    /// revoked container.
    ///
    /// A start writes the record `running` and then reads the mark. This function writes the mark and then reads that
    /// record. At least one of them sees the other, so they need no lock.
    ///
    /// # Errors
    /// The guard does not answer, or a running container is to be guarded although no guard runs. The call can be repeated.
    pub fn set_mark(&self, id: &str, mark: Option<Mark>) -> Result<()> {
        let container = self.container(id);
        match mark {
            Some(Mark::Guarded) => {
                marks::write(&self.directory, id, Mark::Guarded)?;
                let Some(running) = container.running() else { return Ok(()) };
                container.unless_ended(self.hold(id, &running))
            }
            Some(Mark::Revoked) => {
                // A full disk must not keep the container running.
                let written = marks::write(&self.directory, id, Mark::Revoked);
                let killed = container.unless_ended(container.expire());
                killed.and_then(|()| container.end_orphan()).and(written)
            }
            None => {
                // The mark stays until the guard has confirmed, so that the daemon repeats a failed release.
                self.release(id)?;
                marks::remove(&self.directory, id)?;
                // A start may have registered the container in between.
                self.release(id)
            }
        }
    }

    /// Checks the mark of a container before its start, so that a rejected container never appears on the network.
    pub(crate) fn check(container: &Container) -> Result<()> {
        Self::permit(container, |guard| guard.extend(Duration::ZERO))
    }

    /// Applies the mark of a container that has its record `running`, and whose init is about to run.
    pub(crate) fn admit(container: &Container, running: &Running) -> Result<()> {
        Self::permit(container, |guard| guard.hold(container.id(), running))
    }

    fn permit(container: &Container, ask: impl FnOnce(&Self) -> Result<()>) -> Result<()> {
        let guard = Self::new(container.directory().parent().ok_or(ErrorKind::InvalidInput)?);
        let reason = match guard.mark(container.id()) {
            None => return Ok(()),
            Some(Mark::Revoked) => "another member may have taken over the instance".to_owned(),
            Some(Mark::Guarded) => match ask(&guard) {
                Ok(()) => return Ok(()),
                Err(error) => format!("this member has no lease for protected instances: {error}"),
            },
        };
        Err(Error::other(reason))
    }

    fn hold(&self, id: &str, running: &Running) -> Result<()> {
        self.send(&Request::Hold { id: id.to_owned(), monitor: running.into() })
    }

    fn release(&self, id: &str) -> Result<()> {
        match self.send(&Request::Release { id: id.to_owned() }) {
            Err(error) if error.kind() == ErrorKind::NotConnected => Ok(()),
            released => released,
        }
    }

    fn send(&self, request: &Request) -> Result<()> {
        let answer = self.connect().and_then(|socket| exchange(&socket, request));
        let answer = answer.map_err(|error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
                Error::new(ErrorKind::NotConnected, "the guard is not running")
            }
            ErrorKind::WouldBlock => Error::new(ErrorKind::TimedOut, "the guard does not answer"),
            _ => error,
        })?;
        answer.map_err(Error::other)
    }

    fn connect(&self) -> Result<UnixDatagram> {
        // The kernel replaces the empty name by an address for the answer.
        let socket = UnixDatagram::bind("")?;
        socket.set_write_timeout(Some(ANSWER_TIMEOUT))?;
        socket.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        self.at_socket(|path| socket.connect(path))?;
        Ok(socket)
    }

    /// Passes a short path of the socket to `work`, because addresses are limited to 108 bytes.
    fn at_socket<T>(&self, work: impl FnOnce(&str) -> Result<T>) -> Result<T> {
        let directory = File::open(&self.directory)?;
        work(&format!("/proc/self/fd/{}/guard.socket", directory.as_raw_fd()))
    }

    fn container(&self, id: &str) -> Container {
        Container::new(id, &self.directory.join(id))
    }
}

impl From<&Running> for Monitor {
    fn from(running: &Running) -> Self {
        Self { pid: running.monitor, since: running.monitor_since.clone() }
    }
}

fn exchange(socket: &UnixDatagram, request: &Request) -> Result<Answer> {
    let request = serde_json::to_vec(request)?;
    uninterrupted(|| socket.send(&request))?;

    let mut answer = [0; MESSAGE_BYTES_MAX];
    let length = uninterrupted(|| socket.recv(&mut answer))?;
    Ok(serde_json::from_slice(&answer[..length])?)
}

/// Repeats a call that a signal has interrupted. The kernel does not restart calls with a timeout.
fn uninterrupted<T>(mut call: impl FnMut() -> Result<T>) -> Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_keep_the_format_that_running_guards_understand() {
        let id = || "7".to_owned();
        let monitor = Monitor { pid: 12, since: "b 34".to_owned() };
        let requests = [
            Request::Extend { until: Duration::new(5, 6) },
            Request::Set { until: Duration::new(5, 6) },
            Request::Hold { id: id(), monitor },
            Request::Release { id: id() },
        ];
        let expected = [
            r#"{"extend":{"until":{"secs":5,"nanos":6}}}"#,
            r#"{"set":{"until":{"secs":5,"nanos":6}}}"#,
            r#"{"hold":{"id":"7","monitor":{"pid":12,"since":"b 34"}}}"#,
            r#"{"release":{"id":"7"}}"#,
        ];
        assert_eq!(requests.map(|request| serde_json::to_string(&request).unwrap()), expected);
        let answers: [Answer; 2] = [Ok(()), Err("why".to_owned())];
        assert_eq!(serde_json::to_string(&answers).unwrap(), r#"[{"Ok":null},{"Err":"why"}]"#);
    }
}
