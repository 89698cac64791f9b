//! The FUSE file system in which restic sees the pieces of a disk, as `GROUP/NUMBER`.
//!
//! Its mount is only attached in the namespace of restic, so nothing remains of it after a crash.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::{Arc, OnceLock, Weak};
use std::thread;
use std::time::{Duration, SystemTime};

use fuser::{Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation};
use fuser::{INodeNo, LockOwner, OpenFlags, Request, Session, SessionACL};
use fuser::{ReplyAttr, ReplyData, ReplyDirectory, ReplyEntry, ReplyOpen};
use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags};
use rustix::mount::{fsconfig_create, fsconfig_set_string, fsmount, fsopen};

use crate::storage::volumes::pieces::{Layout, Pieces};

/// The pieces in one directory. restic stores a directory again if any of its files has changed.
const GROUP_PIECES: u64 = 256;

/// The time for which the kernel may cache names and attributes, which never change.
const VALIDITY: Duration = Duration::from_secs(3600);

/// A file system, which ends when this value and the process that has attached it are gone.
pub(super) struct Mounted {
    pub mount: Arc<OwnedFd>,
    /// The first error of a read.
    pub failure: Arc<OnceLock<io::Error>>,
}

struct Server {
    layout: Layout,
    /// The server can outlive the backup for a moment, and an open file would prevent the deletion of its volume.
    pieces: Weak<Pieces>,
    failure: Arc<OnceLock<io::Error>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Node {
    Root,
    Group(u64),
    Piece(u64),
}

/// Returns whether this host can store disks in pieces.
pub fn supports_pieces() -> bool {
    open_device().is_ok() && fsopen("fuse", FsOpenFlags::FSOPEN_CLOEXEC).is_ok()
}

pub(super) fn mount(pieces: &Arc<Pieces>) -> io::Result<Mounted> {
    let device = open_device()?;
    let context = fsopen("fuse", FsOpenFlags::FSOPEN_CLOEXEC)?;
    let number = device.as_raw_fd().to_string();
    for (key, value) in
        [("fd", &*number), ("rootmode", "40000"), ("user_id", "0"), ("group_id", "0")]
    {
        fsconfig_set_string(&context, key, value)?;
    }
    fsconfig_create(&context)?;
    let mount =
        fsmount(&context, FsMountFlags::FSMOUNT_CLOEXEC, MountAttrFlags::MOUNT_ATTR_RDONLY)?;

    let failure = Arc::default();
    let server = Server {
        layout: pieces.layout.clone(),
        pieces: Arc::downgrade(pieces),
        failure: Arc::clone(&failure),
    };
    let session = Session::from_fd(server, device.into(), SessionACL::All, Config::default())?;
    thread::Builder::new().spawn(move || session.run())?;

    Ok(Mounted { mount: Arc::new(mount), failure })
}

impl Filesystem for Server {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let number = name.to_str().and_then(|name| name.parse().ok());
        let found = number.and_then(|number| self.children(parent.into(), number).next());

        match found.filter(|node| *node.name() == *name) {
            Some(node) => reply.entry(&VALIDITY, &self.attributes(node), Generation(0)),
            None => reply.error(Errno::ENOENT),
        }
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply.attr(&VALIDITY, &self.attributes(inode.into()));
    }

    fn readdir(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        for node in self.children(inode.into(), offset) {
            let is_full = reply.add(node.into(), node.number() + 1, node.kind(), node.name());
            if is_full {
                break;
            }
        }
        reply.ok();
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        // The disk already passes the page cache.
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        limit: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let Some(pieces) = self.pieces.upgrade() else { return reply.error(Errno::EIO) };
        let data = pieces.read(Node::from(inode).number(), offset, limit);
        drop(pieces);

        match data {
            Ok(data) => reply.data(&data),
            Err(error) => {
                self.failure.get_or_init(|| error);
                reply.error(Errno::EIO);
            }
        }
    }
}

impl Server {
    /// Returns the entries of a directory from this number on.
    fn children(&self, parent: Node, first: u64) -> impl Iterator<Item = Node> {
        let next = move |first: u64| match parent {
            Node::Root => {
                let piece = self.layout.numbers.range(first.checked_mul(GROUP_PIECES)?..).next()?;
                Some(Node::Group(piece / GROUP_PIECES))
            }
            Node::Group(group) => {
                let piece = self.layout.numbers.range(first.max(group * GROUP_PIECES)..).next()?;
                (piece / GROUP_PIECES == group).then_some(Node::Piece(*piece))
            }
            Node::Piece(_) => None,
        };
        std::iter::successors(next(first), move |node| next(node.number() + 1))
    }

    fn attributes(&self, node: Node) -> FileAttr {
        let mut size = 0;
        let mut time = SystemTime::UNIX_EPOCH;
        if let Node::Piece(number) = node {
            let Range { start, end } = self.layout.range(number);
            size = end - start;
            time = self.layout.versions.of(number).into();
        }

        FileAttr {
            ino: node.into(),
            size,
            blocks: size.div_ceil(512),
            atime: time,
            mtime: time,
            ctime: time,
            crtime: time,
            kind: node.kind(),
            perm: if node.kind() == FileType::Directory { 0o700 } else { 0o600 },
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            blksize: 0,
            flags: 0,
        }
    }
}

impl Node {
    fn number(self) -> u64 {
        match self {
            Self::Root => 0,
            Self::Group(number) | Self::Piece(number) => number,
        }
    }

    fn name(self) -> String {
        match self {
            Self::Root => String::new(),
            Self::Group(number) => format!("{number:05}"),
            Self::Piece(number) => format!("{number:07}"),
        }
    }

    fn kind(self) -> FileType {
        if matches!(self, Self::Piece(_)) { FileType::RegularFile } else { FileType::Directory }
    }
}

/// The inodes are the same in every backup, because restic compares them.
impl From<Node> for INodeNo {
    fn from(node: Node) -> Self {
        match node {
            Node::Root => Self(1),
            Node::Group(number) => Self(2 * number + 2),
            Node::Piece(number) => Self(2 * number + 3),
        }
    }
}

impl From<INodeNo> for Node {
    fn from(INodeNo(inode): INodeNo) -> Self {
        match inode.checked_sub(2) {
            None => Self::Root,
            Some(even) if even % 2 == 0 => Self::Group(even / 2),
            Some(odd) => Self::Piece(odd / 2),
        }
    }
}

fn open_device() -> io::Result<File> {
    File::options().read(true).write(true).open("/dev/fuse")
}
