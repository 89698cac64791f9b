//! Notifications about containers: new records, and the end of monitors.

#![allow(unsafe_code, reason = "tokio cannot check that a descriptor stays open")]

use std::collections::{BTreeSet, HashMap};
use std::io::Result;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;

use parking_lot::Mutex;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};
use rustix::io::Errno;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::container::Container;
use crate::process;
use crate::records::{ENDED, RUNNING, Running};

/// Returns a future that completes when the monitor of a container has ended. Watching starts at the call, which must
/// be in a tokio runtime.
pub fn end_of(running: &Running) -> Result<impl Future<Output = Result<()>> + Send + 'static> {
    let monitor = match process::open(running.monitor) {
        Err(error) if error.raw_os_error() == Some(Errno::SRCH.raw_os_error()) => None,
        // The descriptor may be that of a later process with the same id.
        monitor => Some(monitor?).filter(|_| running.is_alive()),
    };
    let ended = monitor.map(end_of_process).transpose()?;
    Ok(async move {
        match ended {
            Some(ended) => ended.await,
            None => Ok(()),
        }
    })
}

/// Returns a future that completes when an open process has ended.
pub(crate) fn end_of_process(
    process: OwnedFd,
) -> Result<impl Future<Output = Result<()>> + Send + 'static> {
    // SAFETY: the OwnedFd keeps its descriptor open and is never replaced.
    let process = unsafe { AsyncFd::register_with_interest(process, Interest::READABLE) }?;
    Ok(async move { process.readable().await.map(drop) })
}

/// Notifications about the records of any number of containers.
#[derive(Debug)]
pub struct Watch {
    notifications: AsyncFd<OwnedFd>,
    /// The ids of the containers by their numbers in notifications.
    containers: Mutex<HashMap<i32, String>>,
}

impl Watch {
    /// Creates a watch without containers. Must be called in a tokio runtime.
    pub fn new() -> Result<Self> {
        let notifications = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC)?;
        // SAFETY: the OwnedFd keeps its descriptor open and is never replaced.
        let notifications =
            unsafe { AsyncFd::register_with_interest(notifications, Interest::READABLE) }?;
        Ok(Self { notifications, containers: Mutex::default() })
    }

    /// Adds a container, whose directory must exist. Adding it again has no effect. It is removed automatically with its
    /// directory.
    pub fn add(&self, container: &Container) -> Result<()> {
        // A notification must find the id, so the lock is taken first.
        let mut containers = self.containers.lock();
        let flags = WatchFlags::MOVED_TO | WatchFlags::ONLYDIR;
        let number =
            inotify::add_watch(self.notifications.get_ref(), container.directory(), flags)?;
        containers.insert(number, container.id().to_owned());
        Ok(())
    }

    /// Waits for new records, and returns the ids of their containers. Cancelling it loses no notification.
    pub async fn next(&self) -> Result<Vec<String>> {
        loop {
            let mut ready = self.notifications.readable().await?;
            let ids = self.read()?;
            if ids.is_empty() {
                ready.clear_ready();
            } else {
                return Ok(ids.into_iter().collect());
            }
        }
    }

    /// Reads the notifications that are available.
    fn read(&self) -> Result<BTreeSet<String>> {
        let mut ids = BTreeSet::new();
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = Reader::new(self.notifications.get_ref(), &mut buffer);
        loop {
            let event = match reader.next() {
                Ok(event) => event,
                Err(Errno::AGAIN) => return Ok(ids),
                Err(error) => return Err(error.into()),
            };
            let mut containers = self.containers.lock();
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                // Notifications were lost.
                ids.extend(containers.values().cloned());
            } else if event.events().contains(ReadFlags::IGNORED) {
                containers.remove(&event.wd());
            } else if event.file_name().is_some_and(is_record) {
                ids.extend(containers.get(&event.wd()).cloned());
            }
        }
    }
}

fn is_record(name: &std::ffi::CStr) -> bool {
    [RUNNING, ENDED].iter().any(|record| name.to_bytes() == record.as_bytes())
}
