//! Files that the receiver of a volume keeps, because they have not changed since the previous round of a transfer.
//!
//! Only regular files are kept. The receiver deletes everything else before it extracts the next tarball, so that no link of
//! an earlier round can lead out of the volume. A file that is missing from a listing is merely sent again.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::storage::volumes::subvolume::ROOT_INODE;
use crate::storage::{Error, blocking, descriptions};
use crate::tar;
use base::{clock, limits};

/// Nanoseconds by which the timestamps of file systems may lag behind the clock.
pub(crate) const CLOCK_TICK: i128 = 20_000_000;
/// A time that is longer than [`CLOCK_TICK`].
const SETTLING_TIME: Duration = Duration::from_millis(25);
/// Size of the longest extended attribute in Linux, and of the longest list of their names.
pub(crate) const XATTR_BYTES_MAX: usize = 64 << 10;

/// The regular files of a volume, by relative path.
///
/// Rounds compare listings instead of running rsync, which needs a connection in both directions and misses changes
/// that keep size and mtime. The price is that a changed file is sent completely.
#[derive(Default)]
pub(crate) struct Listing(HashMap<String, File>);

struct File {
    /// The device, which differs between the btrfs subvolumes in a volume, and between its snapshots.
    device: u64,
    version: Version,
    links: u64,
    stamp: Stamp,
    details: Details,
}

/// Further properties of a file that hard links do not change.
#[derive(PartialEq, Eq)]
struct Details {
    /// The fraction of the mtime.
    nanoseconds: i64,
    mode: u32,
    user: u32,
    group: u32,
}

/// The properties that a file has in common with its copy.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub(crate) size: u64,
    /// The mtime in seconds.
    pub(crate) modified: i64,
}

/// The state of a file. If it is equal in two snapshots of a volume, so are the contents.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Version {
    /// The creation time of the subvolume with the file, if that is nested. Each subvolume numbers its inodes separately.
    subvolume: Option<SystemTime>,
    inode: u64,
    /// The ctime in nanoseconds. Unlike the mtime, programs cannot set it.
    changed: i128,
}

impl Listing {
    /// Lists the files whose last change was before `time`. Further changes of newer ones might get the same ctime.
    pub(crate) fn read(root: &Path, time: Timestamp) -> Self {
        let mut files = HashMap::new();
        let mut directories = vec![(".".to_owned(), None)];
        while let Some((directory, subvolume)) = directories.pop() {
            for entry in fs::read_dir(root.join(&directory)).into_iter().flatten().flatten() {
                let (Ok(name), Ok(found)) = (entry.file_name().into_string(), entry.metadata())
                else {
                    continue;
                };
                // The receiver of another cluster's instance deletes its description.
                if !tar::can_leave_out(&name) || directory == "." && name == descriptions::FILE {
                    continue;
                }
                let path = format!("{directory}/{name}");
                let file = File::of(&found, subvolume);
                if found.is_dir() {
                    let own = found.created().ok().filter(|_| found.ino() == ROOT_INODE);
                    directories.push((path, own.or(subvolume)));
                } else if found.is_file() && file.is_older(time.as_nanosecond()) {
                    files.insert(path, file);
                }
                if files.len() + directories.len() >= limits::UNCHANGED_FILES_MAX {
                    return Self(files);
                }
            }
        }
        Self(files)
    }

    /// Lists all files in a blocking task.
    pub(crate) async fn of(root: &Path) -> Result<Self, Error> {
        let root = root.to_owned();
        blocking(move || Ok(Self::read(&root, Timestamp::MAX))).await
    }

    /// Lists the files as soon as further changes give them another ctime than the changes so far.
    pub(crate) async fn settled(root: &Path) -> Result<Self, Error> {
        let root = root.to_owned();
        blocking(move || {
            std::thread::sleep(SETTLING_TIME);
            Ok(Self::read(&root, clock::now()))
        })
        .await
    }

    /// Returns the version in a later listing for that of each file which only differs in its links.
    pub(crate) fn versions_in(&self, later: &Self) -> HashMap<Version, Version> {
        let pairs = self.0.iter().filter_map(|(path, file)| Some((file, later.0.get(path)?)));
        let alike = pairs.filter(|(file, later)| file.is_alike(later));
        alike.map(|(file, later)| (file.version, later.version)).collect()
    }

    /// Returns the path of a file that is missing in a later listing, or differs in more than its links.
    pub(crate) fn find_changed(&self, later: &Self) -> Option<&str> {
        let is_kept = |path, file| later.0.get(path).is_some_and(|later| later.is_alike(file));
        self.0.iter().find(|(path, file)| !is_kept(*path, *file)).map(|(path, _)| path.as_str())
    }

    /// Returns the files that are the same in a later listing, under all of their names.
    pub(crate) fn unchanged_in(mut self, later: &Self) -> Vec<(String, Stamp)> {
        self.0.retain(|path, file| later.0.get(path).is_some_and(|later| later.is_same(file)));
        let mut names: HashMap<_, u64> = HashMap::new();
        for file in self.0.values() {
            *names.entry(file.id()).or_default() += 1;
        }
        let complete = self.0.into_iter().filter(|(_, file)| names[&file.id()] == file.links);
        complete.map(|(path, file)| (path, file.stamp)).collect()
    }

    /// Returns the sorted names of each file whose names are all listed. Files that may have been changed immediately before
    /// `time`, or else before the latest change, have no version, because a later change could have got the same ctime.
    pub(crate) fn into_inodes(
        self,
        time: Option<Timestamp>,
    ) -> impl Iterator<Item = (Vec<String>, Option<Version>)> {
        let latest = self.0.values().map(|file| file.version.changed).max().unwrap_or_default();
        let time = time.map_or(latest, Timestamp::as_nanosecond);
        let mut inodes = HashMap::new();
        for (path, file) in self.0 {
            inodes.entry(file.id()).or_insert_with(|| (Vec::with_capacity(1), file)).0.push(path);
        }
        let complete =
            inodes.into_values().filter(|(names, file)| names.len() as u64 == file.links);
        complete.map(move |(mut names, file)| {
            names.sort();
            (names, file.is_older(time).then_some(file.version))
        })
    }
}

/// Deletes everything in a volume that is not in use, except for these files and the directories above them.
///
/// # Errors
/// One of the files is missing or different, because its directory was renamed and renamed back while it was sent.
pub(crate) fn keep_only(root: &Path, mut files: HashMap<PathBuf, Stamp>) -> Result<(), Error> {
    let mut pending = vec![PathBuf::from(".")];
    let mut directories = Vec::new();
    while let Some(relative) = pending.pop() {
        let directory = root.join(&relative);
        let pruned = fs::read_dir(&directory).and_then(|entries| {
            for entry in entries {
                let entry = entry?;
                let path = relative.join(entry.file_name());
                let found = entry.metadata()?;
                if found.is_dir() {
                    pending.push(path);
                } else if found.is_file() && files.get(&path) == Some(&Stamp::of(&found)) {
                    files.remove(&path);
                } else {
                    fs::remove_file(entry.path())?;
                }
            }
            remove_attributes(&directory)
        });
        pruned.map_err(Error::host("update", &directory))?;
        directories.push(directory);
    }
    for directory in directories.iter().skip(1).rev() {
        match fs::remove_dir(directory) {
            Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => {}
            removed => removed.map_err(Error::host("delete", directory))?,
        }
    }
    files.into_keys().next().map_or(Ok(()), |path| Err(Error::Renamed(path)))
}

impl File {
    fn of(found: &Metadata, subvolume: Option<SystemTime>) -> Self {
        // Some file systems round down to seconds.
        let seconds = found.ctime() + i64::from(found.ctime_nsec() == 0);
        let changed = i128::from(seconds) * 1_000_000_000 + i128::from(found.ctime_nsec());
        let version = Version { subvolume, inode: found.ino(), changed };
        let mode = found.mode();
        let user = found.uid();
        let group = found.gid();
        let details = Details { nanoseconds: found.mtime_nsec(), mode, user, group };
        let device = found.dev();
        let links = found.nlink();
        Self { device, version, links, stamp: Stamp::of(found), details }
    }

    /// Returns the numbers that all names of the file in one listing have in common.
    fn id(&self) -> (u64, u64) {
        (self.device, self.version.inode)
    }

    /// Returns whether a file of another listing is this one, unchanged.
    fn is_same(&self, other: &Self) -> bool {
        (self.version, self.links, self.stamp) == (other.version, other.links, other.stamp)
    }

    /// Returns whether a file of another listing is this one, apart from its links and its ctime.
    fn is_alike(&self, other: &Self) -> bool {
        (self.id(), self.stamp, &self.details) == (other.id(), other.stamp, &other.details)
    }

    /// Returns whether the file was last changed clearly before this time in nanoseconds.
    fn is_older(&self, time: i128) -> bool {
        self.version.changed + CLOCK_TICK < time
    }
}

impl Stamp {
    pub(crate) fn of(found: &Metadata) -> Self {
        Self { size: found.len(), modified: found.mtime() }
    }
}

/// Removes the extended attributes of a directory, because tar only adds them.
fn remove_attributes(directory: &Path) -> io::Result<()> {
    let mut names = vec![0u8; XATTR_BYTES_MAX];
    let length = match rustix::fs::listxattr(directory, &mut names[..]) {
        Err(rustix::io::Errno::NOTSUP) => 0,
        length => length?,
    };
    for name in names[..length].split(|byte| *byte == 0) {
        if !name.is_empty() && name != b"security.selinux" {
            rustix::fs::removexattr(directory, OsStr::from_bytes(name))?;
        }
    }
    Ok(())
}
