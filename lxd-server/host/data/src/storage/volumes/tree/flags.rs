//! The flags of `chattr` that belong to the data of a file or directory. All functions block.
//!
//! These are `a`, `d` and `i`, which statx(2) reports without opening the file. The others tune one file system, like its
//! own extended attributes. `a` and `i` *protect* an entry: even root must lift them to change, rename or delete it.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use rustix::fs::{FileType, IFlags, Mode, OFlags, Statx, ioctl_getflags, ioctl_setflags};
use rustix::io::Errno;

use super::{Stored, status};

const LETTERS: [(u8, IFlags); 3] =
    [(b'a', IFlags::APPEND), (b'd', IFlags::NODUMP), (b'i', IFlags::IMMUTABLE)];
const PROTECTIONS: IFlags = IFlags::APPEND.union(IFlags::IMMUTABLE);
const KEPT: IFlags = PROTECTIONS.union(IFlags::NODUMP);

/// The flags of one entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Flags(IFlags);

impl Flags {
    pub(crate) const NONE: Self = Self(IFlags::empty());

    pub(crate) fn of(status: &Statx) -> Self {
        // The attributes have the same bits as the flags.
        let bits = status.stx_attributes.bits() & u64::from(KEPT.bits());
        let flags = IFlags::from_bits_retain(u32::try_from(bits).unwrap_or_default());

        if can_have_flags(status) { Self(flags) } else { Self::NONE }
    }

    /// Returns the flags of an open entry.
    pub(crate) fn read(entry: &File) -> io::Result<Self> {
        Ok(Self::of(&status(entry, c"")?))
    }

    /// Parses the result of [`Self::letters`], and ignores other letters.
    pub(crate) fn parse(letters: &[u8]) -> Self {
        let named = LETTERS.iter().filter(|(letter, _)| letters.contains(letter));
        Self(named.map(|(_, flag)| *flag).collect())
    }

    pub(crate) fn letters(self) -> String {
        let set = LETTERS.iter().filter(|(_, flag)| self.0.contains(*flag));
        set.map(|(letter, _)| char::from(*letter)).collect()
    }

    pub(crate) fn bits(self) -> u32 {
        self.0.bits()
    }

    pub(crate) fn protect(self) -> bool {
        self.0.intersects(PROTECTIONS)
    }

    /// Gives an open entry exactly these flags, unless its file system or the rights of the daemon do not allow that.
    pub(crate) fn store(self, entry: &File) -> io::Result<Stored> {
        match change(entry, |_| self.0) {
            Err(Errno::NOTTY | Errno::NOTSUP | Errno::INVAL | Errno::PERM) => Ok(Stored::Some),
            changed => Ok(changed.map(|()| Stored::All)?),
        }
    }
}

/// Removes the protections of an open entry.
pub(crate) fn lift(entry: &File) -> io::Result<()> {
    Ok(change(entry, |present| present - PROTECTIONS)?)
}

/// Lifts the protections of an open entry for some work.
pub(crate) fn while_lifted<T>(entry: &File, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let former = Flags::read(entry)?;
    if !former.protect() {
        return work();
    }

    lift(entry)?;
    let result = work();
    change(entry, |_| former.0)?;
    result
}

/// Opens the entry at a path, whose last link is not followed, for the functions of this module.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

/// Replaces the flags of an entry. Its contents are only opened if the flags differ.
fn change(entry: &File, wanted: impl FnOnce(IFlags) -> IFlags) -> Result<(), Errno> {
    let found = status(entry, c"")?;
    let present = Flags::of(&found).0;
    let wanted = wanted(present);
    if wanted == present || !can_have_flags(&found) {
        return Ok(());
    }

    let path = format!("/proc/self/fd/{}", entry.as_raw_fd());
    let file = rustix::fs::open(path, OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())?;
    ioctl_setflags(&file, (ioctl_getflags(&file)? - KEPT) | wanted)
}

/// Returns whether flags can be set for an entry. Other types only inherit `d` from their directory.
fn can_have_flags(status: &Statx) -> bool {
    let kind = FileType::from_raw_mode(status.stx_mode.into());
    matches!(kind, FileType::RegularFile | FileType::Directory)
}
