//! Access to the files of a volume. All functions block.
//!
//! Containers choose the links in their volumes, and can replace any entry at any time. Each entry is therefore located once
//! without following links, and afterwards only reached through its descriptor.

pub(crate) mod delete;
mod direct;
pub(crate) mod flags;
pub(crate) mod holes;
pub(crate) mod listing;
pub(crate) mod shared;
pub(crate) mod version;
pub(crate) mod walk;

use std::collections::{BTreeMap, HashSet};
use std::ffi::{CStr, OsStr, OsString};
use std::fs::{self, File, FileTimes, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use rustix::fs::{
    AtFlags, CWD, FileType, Mode, OFlags, ResolveFlags, Statx, StatxFlags, Timespec, Timestamps,
    XattrFlags, linkat,
};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use self::flags::Flags;
use crate::attributes::{LABEL, is_data};
use crate::storage::Error;

/// The path of the top directory.
pub(crate) const TOP: &str = ".";
/// The size of the longest extended attribute in Linux, and of the longest list of their names.
const XATTR_BYTES_MAX: usize = 64 << 10;
/// The name under which the flags of an entry are among its extended attributes. No file system has this namespace, so
/// members without flags skip it.
const FLAGS: &str = "lxd.flags";

/// The open top directory of a volume.
pub(crate) struct Tree {
    pub(crate) root: File,
    pub(crate) path: PathBuf,
    /// Whether the driver of the pool keeps nested subvolumes.
    pub(crate) has_subvolumes: bool,
    /// The directories that a walk does not enter.
    pub(crate) skipped: HashSet<PathBuf>,
    stop: CancellationToken,
}

/// An entry of a tree. Its descriptor gives no access to the contents, so devices and FIFOs are never opened.
pub(crate) struct Handle {
    pub(crate) descriptor: File,
    pub(crate) metadata: Metadata,
}

/// Everything about an entry except for its names and the contents of a regular file. Off-site backups store it, so
/// its fields never change.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attributes {
    /// The type and the permissions.
    mode: u32,
    user: u32,
    group: u32,
    modified: i64,
    nanoseconds: i64,
    device: u64,
    /// The target of a symbolic link.
    target: Option<OsString>,
    extended: BTreeMap<OsString, Vec<u8>>,
}

/// The extended attributes and flags that an entry has received.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stored {
    All,
    /// The file system has no room or no support for some that are data.
    Some,
}

impl Tree {
    pub(crate) fn open(path: &Path, has_subvolumes: bool) -> Result<Self, Error> {
        let root = File::open(path).map_err(Error::host("open", path))?;
        Ok(Self::of(root, path, has_subvolumes))
    }

    pub(crate) fn of(root: File, path: &Path, has_subvolumes: bool) -> Self {
        let stop = CancellationToken::new();
        Self { root, path: path.to_owned(), has_subvolumes, skipped: HashSet::new(), stop }
    }

    /// Makes long work on the tree fail once a token is cancelled.
    pub(crate) fn until(self, stop: CancellationToken) -> Self {
        Self { stop, ..self }
    }

    /// Returns an error if the token of [`Self::until`] was cancelled.
    pub(crate) fn require_wanted(&self) -> io::Result<()> {
        if self.stop.is_cancelled() { Err(ErrorKind::Interrupted.into()) } else { Ok(()) }
    }

    /// Returns an entry, or `None` if it is missing or behind a link.
    pub(crate) fn find(&self, path: &OsStr) -> io::Result<Option<Handle>> {
        let found = match locate(&self.root, path) {
            Err(Errno::NAMETOOLONG) => {
                let top = self.root.try_clone()?;
                Path::new(path).iter().try_fold(top, |parent, name| locate(&parent, name))
            }
            found => found,
        };
        match found {
            Ok(descriptor) => Ok(Some(Handle { metadata: descriptor.metadata()?, descriptor })),
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::XDEV) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Like [`Self::find`], but only returns a directory.
    pub(crate) fn find_directory(&self, path: &OsStr) -> io::Result<Option<Handle>> {
        Ok(self.find(path)?.filter(|found| found.metadata.is_dir()))
    }

    /// Creates an entry in the place of any other but a directory, and keeps the mtime of the directory that contains it.
    /// Returns `None` if that directory is missing.
    pub(crate) fn replace<T>(
        &self,
        path: &OsStr,
        create: impl FnOnce(&Path) -> io::Result<T>,
    ) -> io::Result<Option<T>> {
        let path = Path::new(TOP).join(path);
        let (parent, name) =
            path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidFilename)?;
        let Some(parent) = self.find_directory(parent.as_os_str())? else { return Ok(None) };

        let at = parent.path().join(name);
        flags::while_lifted(&parent.descriptor, || {
            match delete::file(&at) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let created = create(&at)?;

            let times = FileTimes::new().set_modified(parent.metadata.modified()?);
            parent.open(OFlags::DIRECTORY)?.set_times(times)?;
            Ok(Some(created))
        })
    }

    /// Like [`Self::replace`], with an empty file.
    pub(crate) fn create_file(&self, path: &OsStr) -> io::Result<Option<File>> {
        self.replace(path, |at| File::options().write(true).create_new(true).mode(0o600).open(at))
    }

    /// Like [`Self::replace`], with a hard link.
    pub(crate) fn link(&self, path: &OsStr, original: &OsStr) -> io::Result<()> {
        let original = self.find(original)?.ok_or(ErrorKind::NotFound)?;
        // The path of a handle leads to its entry, even if that is a symbolic link.
        let link = |at: &Path| Ok(linkat(CWD, original.path(), CWD, at, AtFlags::SYMLINK_FOLLOW)?);
        self.replace(path, link).map(drop)
    }

    /// Returns the error for an action on an entry.
    pub(crate) fn failed(&self, action: &'static str, path: &OsStr, source: io::Error) -> Error {
        Error::Host { action, path: self.path.join(path).components().collect(), source }
    }
}

impl Handle {
    /// Returns a path that leads to this entry while the handle exists, even if the entry is a symbolic link.
    pub(crate) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.descriptor.as_raw_fd()).into()
    }

    /// Opens the contents of a regular file.
    pub(crate) fn open(&self, flags: OFlags) -> io::Result<File> {
        let flags = flags | OFlags::CLOEXEC | OFlags::NOATIME;
        Ok(rustix::fs::open(self.path(), flags, Mode::empty())?.into())
    }

    /// Returns the present status, which can be newer than the metadata.
    pub(crate) fn status(&self) -> io::Result<Statx> {
        Ok(status(&self.descriptor, c"")?)
    }

    pub(crate) fn attributes(&self) -> io::Result<Attributes> {
        let found = &self.metadata;
        let path = self.path();
        let target = found.is_symlink().then(|| rustix::fs::readlinkat(&self.descriptor, "", []));

        let mut extended = BTreeMap::new();
        for name in extended_names(&path)? {
            let mut value = vec![0; XATTR_BYTES_MAX];
            match rustix::fs::getxattr(&path, &name, &mut value[..]) {
                Err(Errno::NODATA) => {}
                length => drop(extended.insert(name, value[..length?].to_vec())),
            }
        }

        Ok(Attributes {
            mode: found.mode(),
            user: found.uid(),
            group: found.gid(),
            modified: found.mtime(),
            nanoseconds: found.mtime_nsec(),
            device: found.rdev(),
            target: target.transpose()?.map(|text| OsStr::from_bytes(text.as_bytes()).to_owned()),
            extended,
        })
    }

    /// Like [`Self::attributes`], with the flags. A copy that receives them may no longer be changed or linked.
    pub(crate) fn attributes_with_flags(&self) -> io::Result<Attributes> {
        let mut attributes = self.attributes()?;
        let flags = Flags::read(&self.descriptor)?;

        if flags != Flags::NONE {
            attributes.extended.insert(FLAGS.into(), flags.letters().into_bytes());
        }
        Ok(attributes)
    }

    /// Gives the entry these attributes, unless it has another type. Its former flags are removed.
    pub(crate) fn set_attributes(&self, wanted: &Attributes) -> io::Result<Stored> {
        if FileType::from_raw_mode(self.metadata.mode()) != FileType::from_raw_mode(wanted.mode) {
            return Ok(Stored::All);
        }

        Flags::NONE.store(&self.descriptor)?;

        let path = self.path();
        // The owner comes first, because its change removes capabilities and set-uid bits.
        chown(&path, Some(wanted.user), Some(wanted.group))?;

        remove_extended(&path)?;
        let mut stored = Stored::All;
        for (name, value) in wanted.extended.iter().filter(|(name, _)| *name != FLAGS) {
            if !set_extended(&path, name, value)? && is_data(name.as_bytes()) {
                stored = Stored::Some;
            }
        }

        if !self.metadata.is_symlink() {
            fs::set_permissions(&path, Permissions::from_mode(wanted.mode))?;
        }

        let time = Timespec { tv_sec: wanted.modified, tv_nsec: wanted.nanoseconds };
        let times = Timestamps { last_access: time, last_modification: time };
        rustix::fs::utimensat(CWD, &path, &times, AtFlags::empty())?;

        if let Some(letters) = wanted.extended.get(OsStr::new(FLAGS))
            && Flags::parse(letters).store(&self.descriptor)? == Stored::Some
        {
            stored = Stored::Some;
        }
        Ok(stored)
    }
}

impl Attributes {
    /// Creates a symbolic link, device, FIFO or socket of this type.
    pub(crate) fn create_special(&self, path: &Path) -> io::Result<()> {
        let kind = FileType::from_raw_mode(self.mode);
        Ok(match &self.target {
            Some(target) => rustix::fs::symlink(target, path),
            None => rustix::fs::mknodat(CWD, path, kind, Mode::RUSR | Mode::WUSR, self.device),
        }?)
    }
}

/// Removes all extended attributes of an entry.
fn remove_extended(path: &Path) -> io::Result<()> {
    extended_names(path)?.iter().try_for_each(|name| Ok(rustix::fs::removexattr(path, name)?))
}

/// Examines an entry of a directory or, for an empty name, the descriptor itself.
fn status(descriptor: &File, name: &CStr) -> Result<Statx, Errno> {
    let flags = AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT | AtFlags::EMPTY_PATH;
    rustix::fs::statx(descriptor, name, flags, StatxFlags::BASIC_STATS | StatxFlags::BTIME)
}

fn locate(directory: &File, path: &OsStr) -> Result<File, Errno> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let inside = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
    rustix::fs::openat2(directory, path, flags, Mode::empty(), inside).map(File::from)
}

fn extended_names(path: &Path) -> io::Result<Vec<OsString>> {
    // A buffer of the largest size for each file would be slow.
    let mut names = vec![0u8; 256];
    let length = match rustix::fs::listxattr(path, &mut names[..]) {
        Err(Errno::NOTSUP) => 0,
        Err(Errno::RANGE) => {
            names = vec![0; XATTR_BYTES_MAX];
            rustix::fs::listxattr(path, &mut names[..])?
        }
        length => length?,
    };

    let names = names[..length].split(|byte| *byte == 0);
    let names = names.filter(|name| !name.is_empty() && *name != LABEL);
    Ok(names.map(|name| OsStr::from_bytes(name).to_owned()).collect())
}

/// Sets an extended attribute, and returns whether the file system can store it.
fn set_extended(path: &Path, name: &OsStr, value: &[u8]) -> io::Result<bool> {
    let is_dispensable = value.len() > 256 || name.as_bytes().starts_with(b"user.");
    match rustix::fs::setxattr(path, name, value, XattrFlags::empty()) {
        Err(Errno::NOTSUP | Errno::TOOBIG | Errno::RANGE) => {}
        // On ext4, all attributes of a file share one block.
        Err(Errno::NOSPC) if rustix::fs::statvfs(path)?.f_bavail > 0 && is_dispensable => {}
        set => return Ok(set.map(|()| true)?),
    }
    tracing::warn!(?name, "The storage pool cannot store an extended attribute");
    Ok(false)
}
