//! Requests of the daemon to a supervisor. All functions block.
//!
//! A request is its length in four bytes, its JSON, and the open file of each disk. The answer is JSON.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use containers::{Container, Running, descriptors};
use rustix::fs::OFlags;
use serde::{Deserialize, Serialize};

use crate::frames;
use crate::spec::{Device, Devices, Disk};

pub(crate) const SOCKET: &str = "/run/control";

/// The time in which a new supervisor opens its socket.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for a request. A pause writes all cached data of the disks.
const TIMEOUT: Duration = Duration::from_secs(600);

/// A request to a supervisor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Replaces the devices, and applies the lengths of the disks. The first such request starts the guest.
    Devices(Devices),
    /// Stops the processors and the clock of the guest, and completes its writes.
    Pause,
    Resume,
}

/// The open files of disks by the names of their devices.
pub(crate) type Files = BTreeMap<String, File>;

/// A request that the supervisor has to answer.
pub(crate) struct Call {
    pub request: Request,
    pub files: Files,
    socket: UnixStream,
}

impl Request {
    /// Sends the request to the supervisor of a sandbox, and waits until it has taken effect.
    pub fn send(&self, sandbox: &Container) -> Result<()> {
        let mut socket = wait_for_socket(&sandbox.running().ok_or(ErrorKind::NotFound)?)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;

        let text = serde_json::to_vec(self)?;
        socket.write_all(&u32::try_from(text.len()).map_err(Error::other)?.to_be_bytes())?;
        socket.write_all(&text)?;
        for (name, disk) in self.disks() {
            let file =
                File::options().read(true).write(disk.medium.is_writable()).open(&disk.source);
            let file = file.map_err(|error| failed("open", name, &error))?;
            descriptors::send(&socket, &[file.as_fd()])?;
        }

        let mut answer = Vec::new();
        socket.take(frames::BYTES_MAX.into()).read_to_end(&mut answer)?;
        let answer: std::result::Result<(), String> = serde_json::from_slice(&answer)
            .map_err(|_| Error::other("The virtual machine has ended"))?;
        answer.map_err(Error::other)
    }

    fn disks(&self) -> impl Iterator<Item = (&String, &Disk)> {
        let devices = if let Self::Devices(devices) = self { Some(devices) } else { None };
        devices.into_iter().flatten().filter_map(|(name, device)| match device {
            Device::Disk(disk) => Some((name, disk)),
            _ => None,
        })
    }
}

impl Call {
    pub(crate) fn receive(mut socket: UnixStream) -> Result<Self> {
        let mut length = [0; 4];
        socket.read_exact(&mut length)?;
        let mut text = Vec::new();
        (&socket).take(u32::from_be_bytes(length).into()).read_to_end(&mut text)?;
        let request: Request = serde_json::from_slice(&text)?;

        let mut files = Files::new();
        for (name, _) in request.disks() {
            let [file] = descriptors::receive(&socket)?;
            files.insert(name.clone(), file.into());
        }
        Ok(Self { request, files, socket })
    }

    pub(crate) fn answer<T>(self, result: &Result<T>) {
        // The daemon may have been stopped.
        let _ = serde_json::to_writer(
            self.socket,
            &result.as_ref().map(|_| ()).map_err(Error::to_string),
        );
    }
}

/// Returns the error of an action on a device.
pub(crate) fn failed(verb: &str, device: &str, error: &Error) -> Error {
    Error::other(format!("Failed to {verb} device \"{device}\": {error}"))
}

fn wait_for_socket(sandbox: &Running) -> Result<UnixStream> {
    let start = Instant::now();
    loop {
        match connect(sandbox, SOCKET) {
            Err(_) if !sandbox.has_ended() && start.elapsed() < START_TIMEOUT => {
                std::thread::sleep(Duration::from_millis(2));
            }
            connected => return connected,
        }
    }
}

/// Connects to a socket in a sandbox.
pub(crate) fn connect(sandbox: &Running, path: &str) -> Result<UnixStream> {
    let file = sandbox.open_file(path, OFlags::PATH | OFlags::NOFOLLOW)?;
    UnixStream::connect(format!("/proc/self/fd/{}", file.as_raw_fd()))
}
