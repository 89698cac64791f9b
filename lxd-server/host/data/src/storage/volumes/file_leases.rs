//! The write leases that processes of containers have on files (`F_SETLEASE` in fcntl(2)).
//!
//! Opening such a file asks the process to return its lease, and waits for that or for `fs.lease-break-time`. With
//! `O_NONBLOCK` it only asks, and with `O_PATH` it does neither. No process gets a write lease on a file that is open elsewhere.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use base::id::InstanceId;
use base::limits::FILE_LEASES_MAX;
use rustix::fs::{AtFlags, FileType, Mode, OFlags, StatxFlags};

use super::copies_consistently;
use crate::storage::{Error, Pool, blocking};

/// The kernel's list of all locks and leases.
const LOCKS: &str = "/proc/locks";

/// The files whose leases were recalled, but have not been returned yet.
#[derive(Default)]
pub struct Outstanding(Vec<Leased>);

/// A descriptor of a regular file that gives no access to its contents.
struct Leased(File);

/// Asks the processes of containers to return their leases in those pools whose files are read in place. Does not wait.
pub async fn recall(pools: &[Pool], ids: &[InstanceId]) -> Result<Outstanding, Error> {
    let in_place = pools.iter().filter(|pool| !copies_consistently(pool));
    let directories = Vec::from_iter(in_place.map(Pool::path));
    if directories.is_empty() || ids.is_empty() {
        return Ok(Outstanding::default());
    }

    let ids = Vec::from_iter(ids.iter().map(InstanceId::to_string));
    blocking(move || {
        // Kernels without leases have no such list.
        let locks = fs::read_to_string(LOCKS).unwrap_or_default();
        let mut processes = BTreeSet::from_iter(locks.lines().filter_map(holder));
        processes.retain(|pid| {
            containers::container_of(*pid).is_ok_and(|id| id.is_some_and(|id| ids.contains(&id)))
        });

        let device = |path: &PathBuf| {
            path.metadata().map(|found| found.dev()).map_err(Error::host("read", path))
        };
        let devices = directories.iter().map(device).collect::<Result<Vec<_>, _>>()?;

        let descriptors = processes.into_iter().flat_map(leased_descriptors);
        let files = descriptors.filter_map(|descriptor| Leased::find(&descriptor, &devices));
        Ok(Outstanding(files.filter(Leased::recall).take(FILE_LEASES_MAX).collect()))
    })
    .await
}

impl Outstanding {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Waits for the leases, and returns the open files, which cannot be leased again. No wait begins after the deadline.
    pub async fn wait(self, deadline: Instant) -> Result<Vec<File>, Error> {
        blocking(move || {
            let files = self.0.iter().take_while(|_| Instant::now() < deadline);
            // The reader of the volume reports a file that cannot be opened.
            Ok(files.filter_map(|file| file.open(OFlags::empty()).ok()).collect())
        })
        .await
    }
}

impl Leased {
    /// Returns the file behind a descriptor in `/proc`, if it is a regular file on one of the devices.
    fn find(descriptor: &Path, devices: &[u64]) -> Option<Self> {
        let file =
            rustix::fs::open(descriptor, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()?;

        // The process may have replaced its descriptor, and the server of a FUSE mount may be paused with it.
        let flags = AtFlags::EMPTY_PATH | AtFlags::STATX_DONT_SYNC;
        let status = rustix::fs::statx(&file, c"", flags, StatxFlags::TYPE).ok()?;
        let device = rustix::fs::makedev(status.stx_dev_major, status.stx_dev_minor);
        let is_file = FileType::from_raw_mode(status.stx_mode.into()) == FileType::RegularFile;

        (is_file && devices.contains(&device)).then(|| Self(file.into()))
    }

    /// Asks for the lease, and returns whether a reader would have to wait for it.
    fn recall(&self) -> bool {
        self.open(OFlags::NONBLOCK).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    fn open(&self, flags: OFlags) -> io::Result<File> {
        let path = format!("/proc/self/fd/{}", self.0.as_raw_fd());
        Ok(rustix::fs::open(path, flags | OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?.into())
    }
}

/// Returns the paths of the descriptors on which a process has such a lease. A process that has ended has none.
fn leased_descriptors(pid: i32) -> impl Iterator<Item = PathBuf> {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let has_lease = |text: String| text.lines().any(|line| holder(line).is_some());

    let all = fs::read_dir(process.join("fdinfo")).into_iter().flatten().map_while(Result::ok);
    all.filter(move |entry| fs::read_to_string(entry.path()).is_ok_and(has_lease))
        .map(move |entry| process.join("fd").join(entry.file_name()))
}

/// Returns the process in a line of [`LOCKS`] or of `fdinfo`, if its lease can make a reader wait.
fn holder(line: &str) -> Option<i32> {
    match Vec::from_iter(line.split_whitespace().skip_while(|word| *word != "LEASE"))[..] {
        // A lease that was recalled shows the type that it is to become.
        [_, "ACTIVE", "WRITE", pid, ..] | [_, "BREAKING", _, pid, ..] => pid.parse().ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_write_leases_and_recalled_ones_have_a_holder() {
        for (line, expected) in [
            ("3: LEASE  ACTIVE    WRITE 22721 fe:00:739565 0 EOF", Some(22721)),
            ("lock:\t1: LEASE  ACTIVE    WRITE 22721 fe:00:739565 0 EOF", Some(22721)),
            ("3: LEASE  BREAKING  READ 22721 fe:00:739565 0 EOF", Some(22721)),
            ("3: LEASE  ACTIVE    READ 22721 fe:00:739565 0 EOF", None),
            ("3: -> LEASE  BREAKER   READ 17 <none>:0 0 EOF", None),
            ("1: POSIX  ADVISORY  WRITE 17 fe:00:12 0 EOF", None),
        ] {
            assert_eq!(holder(line), expected, "{line}");
        }
    }
}
