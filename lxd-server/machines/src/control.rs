//! Requests of the daemon to a supervisor. All functions block.
//!
//! A request is its length in four bytes, its JSON, the open file of each disk and USB device, and a socket if it has one. The
//! answer is JSON.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use containers::{Container, Running, descriptors};
use rustix::fs::OFlags;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::spec::{Blueprint, Cache, Configuration, Device, Disk};

pub(crate) const SOCKET: &str = "/run/control";

/// The time in which a new supervisor opens its socket.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for a request. A pause writes all cached data of the disks.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The size of the largest answer, which lists the changes of a disk.
const ANSWER_BYTES_MAX: u64 = 16 << 20;

const ENDED: &str = "The virtual machine has stopped or restarted";

/// The size of the largest sectors, in which direct I/O transfers data.
const SECTOR_BYTES_MAX: u64 = 4096;

/// A request to a supervisor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Applies a configuration and the lengths of the disks, and returns an [`Outcome`]. The first such request starts
    /// the guest.
    Configure(Box<Configuration>),
    /// Stops the processors and the clock of the guest, and completes its writes.
    Pause,
    Resume,
    /// Begins to record the changes of the disk in this file.
    Track {
        disk: PathBuf,
        mark: Mark,
    },
    /// Returns the ranges of a disk that have changed since the latest mark of a point up to `since`.
    Changes {
        disk: PathBuf,
        since: Mark,
    },
    /// Forgets the marks of all points except these.
    KeepMarks(Vec<i64>),
    /// Returns the [`Changes`] of a disk since the previous such request, if its `next` was `since`.
    TakeChanges {
        disk: PathBuf,
        since: Option<Cursor>,
        next: Cursor,
    },
    /// Freezes the file systems of the guest, if it has an agent. After the attempt, the socket receives 1 if the agent
    /// has failed, or else 0. A byte from it thaws them. If it is closed instead, the daemon has died, and the guest is also
    /// resumed.
    Freeze,
    /// Sends all [writes](crate::writes) to the socket. The list must contain the file of each writable disk.
    Mirror(Vec<PathBuf>),
    /// Releases the writes that wait, and ends the mirror.
    EndMirror,
    /// Returns the [`Blueprint`], or an error if the machine cannot move.
    Describe,
    /// Sends the memory to the socket, and leaves the guest paused if that succeeds.
    Leave,
    /// Like the first [`Self::Configure`], for a guest that is read from the socket and stays paused.
    Arrive {
        configuration: Box<Configuration>,
        blueprint: Box<Blueprint>,
    },
    /// Fails unless the transfer of the memory is complete. Its stream must have ended.
    FinishTransfer,
    /// Cancels a transfer in progress, and continues the guest on this host.
    Stay,
}

/// The answer to [`Request::Configure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Applied,
    /// Nothing was changed, because the mirror has to end first.
    Mirrored,
}

/// A moment from which the changes of a disk are recorded. It precedes the reading of a section of a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Mark {
    pub point: i64,
    pub section: u32,
}

/// The random name of a moment at which the changes of a disk were taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor(pub i64);

/// The answer to [`Request::TakeChanges`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Changes {
    /// The guest cannot write to the disk.
    Unwritable,
    /// The changes are only recorded from now on.
    Unknown,
    Ranges(Vec<Range<u64>>),
}

/// The open files of devices by their names.
pub(crate) type Files = BTreeMap<String, File>;

/// A request that the supervisor has to answer.
pub(crate) struct Call {
    pub request: Request,
    pub files: Files,
    stream: Option<OwnedFd>,
    socket: UnixStream,
}

impl Request {
    /// Sends the request to the supervisor of a sandbox, and waits until it has taken effect. `stream` is the
    /// socket of a request that has one.
    pub fn send(&self, sandbox: &Container, stream: Option<UnixStream>) -> Result<Value> {
        let ended = || Error::new(ErrorKind::NotFound, ENDED);
        let mut socket = wait_for_socket(&sandbox.running().ok_or_else(ended)?)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;

        let text = serde_json::to_vec(self)?;
        socket.write_all(&u32::try_from(text.len()).map_err(Error::other)?.to_be_bytes())?;
        socket.write_all(&text)?;
        for (name, device) in self.devices_with_files() {
            let file = open(device).map_err(|error| failed("open", name, &error))?;
            descriptors::send(&socket, &[file.as_fd()])?;
        }
        if let Some(stream) = stream {
            descriptors::send(&socket, &[stream.as_fd()])?;
        }

        let mut answer = Vec::new();
        socket.take(ANSWER_BYTES_MAX).read_to_end(&mut answer)?;
        let answer: std::result::Result<Value, String> =
            serde_json::from_slice(&answer).map_err(|_| Error::other(ENDED))?;
        answer.map_err(Error::other)
    }

    fn devices_with_files(&self) -> impl Iterator<Item = (&String, &Device)> {
        let devices = match self {
            Self::Configure(configuration) | Self::Arrive { configuration, .. } => {
                Some(&configuration.devices)
            }
            _ => None,
        };
        let devices = devices.into_iter().flatten();
        devices.filter(|(_, device)| matches!(device, Device::Disk(_) | Device::Usb(_)))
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
        for (name, _) in request.devices_with_files() {
            let [file] = descriptors::receive(&socket)?;
            files.insert(name.clone(), file.into());
        }

        let mut stream = None;
        if matches!(
            request,
            Request::Freeze | Request::Mirror(_) | Request::Leave | Request::Arrive { .. }
        ) {
            let [received] = descriptors::receive(&socket)?;
            stream = Some(received);
        }
        Ok(Self { request, files, stream, socket })
    }

    /// Takes the socket of the request.
    pub(crate) fn take_stream(&mut self) -> Result<OwnedFd> {
        Ok(self.stream.take().ok_or(ErrorKind::InvalidInput)?)
    }

    pub(crate) fn answer(mut self, result: std::result::Result<&Value, &Error>) {
        let text = serde_json::to_vec(&result.map_err(Error::to_string)).unwrap_or_default();
        // The daemon may have been stopped.
        let _ = self.socket.write_all(&text);
    }
}

/// Returns the error of an action on a device.
pub(crate) fn failed(verb: &str, device: &str, error: &Error) -> Error {
    Error::other(format!("Failed to {verb} device \"{device}\": {error}"))
}

fn open(device: &Device) -> Result<File> {
    match device {
        Device::Disk(disk) => open_disk(disk),
        Device::Usb(usb) => File::options().read(true).write(true).open(&usb.source),
        _ => Err(ErrorKind::InvalidInput.into()),
    }
}

/// Opens a disk for direct I/O if it asks for that, and its file supports it.
fn open_disk(disk: &Disk) -> Result<File> {
    let mut options = File::options();
    options.read(true).write(disk.medium.is_writable());
    let cached = options.open(&disk.source)?;

    let is_aligned = cached.metadata()?.len().is_multiple_of(SECTOR_BYTES_MAX);
    if !(disk.cache == Cache::Direct && is_aligned) {
        return Ok(cached);
    }
    let direct = options.custom_flags(OFlags::DIRECT.bits().cast_signed()).open(&disk.source);
    Ok(direct.unwrap_or(cached))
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
