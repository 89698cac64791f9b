//! The rule by which a file counts as unchanged without being read. All functions block.
//!
//! Programs cannot set the ctime, but three kinds of changes keep it: those in the same tick of the clock, writes to a
//! mapped page that is already dirty, and direct writes that have already begun.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::io;
use std::path::Path;
use std::time::Duration;
use std::{slice, thread};

use base::clock;
use rustix::fs::{FileType, Statx, StatxTimestamp};
use serde::{Deserialize, Serialize};

use super::flags::Flags;
use super::walk::{Entry, Visitor, walk};
use super::{Tree, direct};
use crate::storage::Error;

/// The nanoseconds of a second.
const SECOND: i128 = 1_000_000_000;
/// The nanoseconds by which the timestamps of file systems may lag behind the clock.
const CLOCK_TICK: i128 = 20_000_000;
/// The nanoseconds within which a direct write ends. Linux reports a task that waits for longer as hung.
const DIRECT_WRITE_MAX: i128 = 120 * SECOND;
/// The magic numbers of tmpfs and ramfs. They never write pages back, so writes to a mapped file can always keep the ctime.
const MEMORY_FILE_SYSTEMS: [u32; 2] = [0x0102_1994, 0x8584_58f6];
/// The magic numbers of ext4, XFS and btrfs.
const LASTING_FILE_SYSTEMS: [u32; 3] = [0xef53, 0x5846_5342, 0x9123_683e];

/// The state of an inode. Times are in nanoseconds. Manifests store it, so its fields never change.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Version {
    /// The number of the inode, combined with its [`Numbering`].
    inode: u64,
    pub(crate) size: u64,
    pub(crate) modified: i128,
    changed: i128,
}

/// The mark of a nested btrfs subvolume, because each numbers its inodes separately. The volume itself has the default.
#[derive(Clone, Copy, Default)]
pub(crate) struct Numbering(u64);

/// A time in nanoseconds up to which all changes of a tree are written back before it is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Horizon(i128);

/// The state of a tree while it is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    /// The tree is in use. The reader writes each file back first.
    InUse(Horizon),
    /// The tree does not change.
    Still(Horizon),
    /// The tree was written back and copied at an unknown time.
    Snapshot,
}

/// The rule for the versions that one read of a tree finds.
///
/// A version only stands for the contents that were read if it is older than the horizon, if the file was written back
/// between the horizon and the read, and if no direct write can be in progress.
pub(crate) struct Rule {
    pub(crate) horizon: Horizon,
    /// The inodes that were open for direct writes after the horizon, or `None` if the search has failed.
    direct: OnceCell<Option<HashSet<u64>>>,
}

/// The search for the latest ctime in a tree.
struct Latest(i128);

impl Version {
    pub(crate) fn of(status: &Statx, numbering: Numbering) -> Self {
        // Some file systems round down to seconds.
        let rounding = if status.stx_ctime.tv_nsec == 0 { SECOND } else { 0 };
        // Manifests of release 0.5 describe copies without flags, so a file with flags must not match their versions.
        let mark = i128::from(Flags::of(status).bits());

        Self {
            inode: status.stx_ino ^ numbering.0,
            size: status.stx_size,
            modified: nanoseconds(status.stx_mtime),
            changed: nanoseconds(status.stx_ctime) + rounding + mark,
        }
    }

    /// Returns whether a change after the horizon would have another ctime.
    pub(crate) fn is_older(self, horizon: Horizon) -> bool {
        self.changed + CLOCK_TICK < horizon.0
    }

    /// Returns whether only the ctime differs, as it does after a hard link was added or removed.
    pub(crate) fn is_alike(self, other: Self) -> bool {
        Self { changed: other.changed, ..self } == other
    }
}

impl Numbering {
    /// Returns the mark of the subvolume with this top directory. It is the time of creation, which snapshots keep.
    pub(crate) fn of(top: &Statx) -> Self {
        Self(u64::try_from(nanoseconds(top.stx_btime)).unwrap_or_default())
    }
}

impl Horizon {
    /// The horizon of a tree that was not written back. No version is older.
    pub(crate) const NONE: Self = Self(i128::MIN);

    pub(crate) fn now() -> Self {
        Self(clock::now().as_nanosecond())
    }

    /// Waits until the versions of all earlier changes are older than the present, and returns that.
    pub(crate) fn after_tick() -> Self {
        thread::sleep(Duration::from_nanos_u128(CLOCK_TICK.unsigned_abs()));
        Self::now()
    }
}

impl Activity {
    pub(crate) fn is_in_use(self) -> bool {
        matches!(self, Self::InUse(_))
    }

    /// Returns the rule for a read that begins afterwards.
    pub(crate) fn rule(self, tree: &Tree) -> Result<Rule, Error> {
        Ok(Rule { horizon: self.horizon(tree)?, direct: OnceCell::new() })
    }

    fn horizon(self, tree: &Tree) -> Result<Horizon, Error> {
        match self {
            _ if is_in_memory(&tree.path) => Ok(Horizon::NONE),
            Self::InUse(horizon) | Self::Still(horizon) => Ok(horizon),
            // The snapshot was not taken before its latest change.
            Self::Snapshot => {
                let mut latest = Latest(i128::MIN);
                walk(tree, (), slice::from_mut(&mut latest))?;
                Ok(Horizon(latest.0))
            }
        }
    }
}

impl Rule {
    /// Returns whether a version stands for the contents that are read afterwards.
    pub(crate) fn accepts(&self, version: Version, numbering: Numbering) -> bool {
        if !version.is_older(self.horizon) {
            return false;
        }
        if version.changed + DIRECT_WRITE_MAX < self.horizon.0 {
            return true;
        }

        // The search examines every descriptor of the host, so it only runs once a recent change needs it.
        let direct = self.direct.get_or_init(|| direct::open_inodes().ok());
        direct.as_ref().is_some_and(|inodes| !inodes.contains(&(version.inode ^ numbering.0)))
    }
}

impl Visitor for Latest {
    type Parent = ();

    fn visit(&mut self, (): &(), entry: &Entry) -> io::Result<Option<()>> {
        // A later copy of the snapshot changes the directories above its subvolumes.
        if entry.file_type() != FileType::Directory {
            self.0 = self.0.max(nanoseconds(entry.status.stx_ctime));
        }
        Ok(Some(()))
    }
}

/// Returns whether the versions in a file system are also valid for its snapshots and in later refreshes.
///
/// A snapshot of ZFS can have the ctime of a write to a mapped file without its data.
pub(crate) fn has_lasting_versions(root: &Path) -> bool {
    is_in(root, &LASTING_FILE_SYSTEMS)
}

/// Returns whether a file system is in memory, where no version stands for the contents.
pub(crate) fn is_in_memory(root: &Path) -> bool {
    is_in(root, &MEMORY_FILE_SYSTEMS)
}

fn is_in(root: &Path, file_systems: &[u32]) -> bool {
    let Ok(found) = rustix::fs::statfs(root) else { return false };
    u32::try_from(found.f_type).is_ok_and(|kind| file_systems.contains(&kind))
}

fn nanoseconds(time: StatxTimestamp) -> i128 {
    i128::from(time.tv_sec) * SECOND + i128::from(time.tv_nsec)
}
