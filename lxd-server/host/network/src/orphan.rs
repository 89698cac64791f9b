//! Stops a dnsmasq of an earlier run of the daemon, before a new one is started.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use tokio::time;

use super::Error;
use super::dnsmasq::STOP_TIME_MAX;
use super::plan::Plan;

/// Interval of checks whether the process has exited. Only its parent could be notified.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The beginning of the argument that identifies the network of a dnsmasq.
const CONF_FILE: &str = "--conf-file=";

/// Stops every dnsmasq of this network, recognised by its command line, and waits until it has exited.
pub(super) async fn stop(plan: &Plan) -> Result<(), Error> {
    Orphans::find()?.stop(plan).await
}

/// The processes that run dnsmasq, by the argument that names their configuration.
pub(super) struct Orphans(HashMap<Vec<u8>, Vec<Pid>>);

impl Orphans {
    /// Searches all processes of the host.
    pub(super) fn find() -> Result<Self, Error> {
        let proc = Path::new("/proc");
        let mut found = HashMap::<_, Vec<_>>::new();
        for entry in fs::read_dir(proc).map_err(Error::host("read", proc))? {
            let entry = entry.map_err(Error::host("read", proc))?;
            let pid = entry.file_name().to_str().and_then(|name| name.parse().ok());
            let Some(pid) = pid.and_then(Pid::from_raw) else { continue };
            let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let words = line.split(|byte| *byte == 0);
            for word in words.filter(|word| word.starts_with(CONF_FILE.as_bytes())) {
                found.entry(word.to_vec()).or_default().push(pid);
            }
        }
        Ok(Self(found))
    }

    /// Stops those of a network.
    pub(super) async fn stop(&self, plan: &Plan) -> Result<(), Error> {
        let argument = format!("{CONF_FILE}{}", plan.conf_file().display());
        for &pid in self.0.get(argument.as_bytes()).into_iter().flatten() {
            // The pidfd always refers to the same process. The check detects that the id was reused before the pidfd
            // was opened.
            let Ok(process) = pidfd_open(pid, PidfdFlags::NONBLOCK) else { continue };
            let path = Path::new("/proc").join(pid.as_raw_nonzero().to_string());
            if is_dnsmasq_of(&path, &argument) {
                tracing::info!(network = plan.name, ?pid, "Stopping the dnsmasq of an earlier run");
                terminate(process, &path).await.map_err(Error::host("stop the process", &path))?;
            }
        }
        Ok(())
    }
}

/// Returns whether a process is a dnsmasq with this argument in the daemon's network namespace.
///
/// Containers may run a dnsmasq with the same paths in another namespace.
pub(super) fn is_dnsmasq_of(process: &Path, argument: &str) -> bool {
    let Ok(line) = fs::read(process.join("cmdline")) else { return false };
    let mut words = line.split(|byte| *byte == 0);
    words.next().is_some_and(|program| program.ends_with(b"dnsmasq"))
        && words.any(|word| word == argument.as_bytes())
        && fs::read_link(process.join("ns/net")).ok() == fs::read_link("/proc/self/ns/net").ok()
}

/// Returns the start time of a process, which distinguishes it from a later one with the same id.
///
/// Returns `None` once the process has exited, even if its parent has not collected the exit status yet.
fn start_time(process: &Path) -> Option<String> {
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    // The fields follow the program's name, which may contain any character. The first one is the state.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?;
    let started = fields.nth(18)?;
    (state != "Z" && state != "X").then(|| started.to_owned())
}

/// Sends SIGTERM and then SIGKILL to a process, and waits until it has exited.
async fn terminate(process: OwnedFd, dir: &Path) -> io::Result<()> {
    let started = start_time(dir);
    for signal in [Signal::TERM, Signal::KILL] {
        match pidfd_send_signal(&process, signal) {
            Err(Errno::SRCH) => return Ok(()),
            sent => sent?,
        }
        let exited = async {
            while started.is_some() && start_time(dir) == started {
                time::sleep(POLL_INTERVAL).await;
            }
        };
        if time::timeout(STOP_TIME_MAX, exited).await.is_ok() {
            return Ok(());
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}
