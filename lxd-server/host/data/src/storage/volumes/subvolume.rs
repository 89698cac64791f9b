//! Btrfs subvolumes, through the calls of the kernel. All functions block.
//!
//! Containers create subvolumes in their volumes and choose their paths. The program `btrfs` follows symbolic links and prints
//! names ambiguously, whereas these functions work with open directories and never leave the volume.

use std::ffi::OsStr;
use std::fs::{self, File, FileTimes};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fd::AsRawFd;
use rustix::fs::{AtFlags, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;
use rustix::ioctl::{Opcode, Updater, opcode};
use uuid::Uuid;

use super::tree::flags::{self, Flags};

/// The inode of the root of every subvolume.
pub(super) const ROOT_INODE: u64 = 256;

/// The argument of each call: a structure of linux/btrfs.h that contains no pointer in use.
type Argument = [u8; 4096];

const BTRFS: u8 = 0x94;
const SUBVOL_CREATE: Opcode = opcode::write::<Argument>(BTRFS, 14);
const SNAP_DESTROY: Opcode = opcode::write::<Argument>(BTRFS, 15);
const TREE_SEARCH: Opcode = opcode::read_write::<Argument>(BTRFS, 17);
const WAIT_SYNC: Opcode = opcode::write::<u64>(BTRFS, 22);
const SNAP_CREATE_V2: Opcode = opcode::write::<Argument>(BTRFS, 23);
const START_SYNC: Opcode = opcode::read::<u64>(BTRFS, 24);
const SUBVOL_GETFLAGS: Opcode = opcode::read::<u64>(BTRFS, 25);
const SUBVOL_SETFLAGS: Opcode = opcode::write::<u64>(BTRFS, 26);
const QGROUP_CREATE: Opcode = opcode::write::<[u64; 2]>(BTRFS, 42);
const GET_SUBVOL_INFO: Opcode = opcode::read::<[u8; 504]>(BTRFS, 60);
const GET_SUBVOL_ROOTREF: Opcode = opcode::read_write::<Argument>(BTRFS, 61);
const INO_LOOKUP_USER: Opcode = opcode::read_write::<Argument>(BTRFS, 62);
const READ_ONLY: u64 = 2;
/// The type of the item that describes an inode, and its bits for the flags `i`, `a` and `d` (linux/btrfs_tree.h).
const INODE_ITEM: u32 = 1;
const INODE_FLAGS: u64 = 0b111 << 6;

/// A subvolume in a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Nested {
    /// The path relative to the volume.
    pub(super) path: PathBuf,
    pub(super) is_read_only: bool,
}

/// The state of a subvolume in the last committed transaction.
pub(super) struct State {
    id: u64,
    pub(super) uuid: Uuid,
    /// The subvolume of which this is a snapshot, or the nil UUID.
    pub(super) parent: Uuid,
    /// The last transaction that has changed a file. A snapshot inherits it.
    pub(super) changed: u64,
    pub(super) is_read_only: bool,
}

/// Returns whether a path is the root of a subvolume.
pub(super) fn exists(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| found.is_dir() && found.ino() == ROOT_INODE)
}

/// Returns the state of a subvolume.
pub(super) fn state(path: &Path) -> io::Result<State> {
    let subvolume = File::open(path)?;
    let mut info = argument(&[]);
    call::<GET_SUBVOL_INFO>(&subvolume, &mut info)?;
    let uuid = |offset: usize| Uuid::from_slice(&info[offset..][..16]).unwrap_or_default();
    let is_read_only = is_read_only(&subvolume)?;
    let id = number(&info, 0);
    let changed = number(&info, 344);
    Ok(State { id, uuid: uuid(296), parent: uuid(312), changed, is_read_only })
}

/// Commits the open transaction of a file system. Unlike a sync, this does not write the cached contents of files.
pub(super) fn commit(path: &Path) -> io::Result<()> {
    let directory = File::open(path)?;
    let mut transaction = argument(&[]);

    call::<START_SYNC>(&directory, &mut transaction)?;
    Ok(call::<WAIT_SYNC>(&directory, &mut transaction)?)
}

/// Returns whether a subvolume has an inode with [flags]. The search reads the metadata in bulk, without visiting the files.
pub(super) fn has_flags(path: &Path) -> io::Result<bool> {
    let subvolume = File::open(path)?;
    if !is_read_only(&subvolume)? {
        // The items of changed inodes are only updated by a commit.
        commit(path)?;
    }

    let mut first = ROOT_INODE;
    loop {
        // The ranges of inodes, offsets, transactions and types, and then the number of items. These follow at 104.
        let mut page = argument(&[
            (8, &first.to_ne_bytes()),
            (16, &[0xff; 8]),
            (32, &[0xff; 8]),
            (48, &[0xff; 8]),
            (56, &INODE_ITEM.to_ne_bytes()),
            (60, &INODE_ITEM.to_ne_bytes()),
            (64, &[0xff; 4]),
        ]);
        call::<TREE_SEARCH>(&subvolume, &mut page)?;
        if word(&page, 64) == 0 {
            return Ok(false);
        }

        // Items of all types are returned, each after a header with its inode, type and length.
        let mut item = 104;
        for _ in 0..word(&page, 64) {
            let data = item + 32;
            if word(&page, item + 24) == INODE_ITEM
                && u64::from_le(number(&page, data + 64)) & INODE_FLAGS != 0
            {
                return Ok(true);
            }

            // The item of an inode precedes its others, so the next page can skip these.
            first = number(&page, item + 8).saturating_add(1);
            item = data + word(&page, item + 28) as usize;
        }
    }
}

/// Makes the directory at a path writable for some work, if it is a read-only subvolume.
pub(super) fn while_writable(path: &Path, work: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let directory = File::open(path)?;
    if !exists(path) || !is_read_only(&directory).unwrap_or(false) {
        return work();
    }

    set_flags(&directory, 0)?;
    work().and(set_flags(&directory, READ_ONLY))
}

/// Creates an empty subvolume.
pub(super) fn create(path: &Path) -> io::Result<()> {
    let (parent, name) = split(path)?;
    Ok(call::<SUBVOL_CREATE>(&File::open(parent)?, &mut argument(&[(8, name.as_bytes())]))?)
}

/// Creates a read-only snapshot of a volume that contains no subvolumes. After an error, it does not exist.
pub(super) fn freeze(from: &Path, to: &Path) -> io::Result<()> {
    let (parent, name) = split(to)?;
    snapshot(&File::open(from)?, &File::open(parent)?, name, READ_ONLY)?;
    require_nested(from, &[]).or_else(|error| delete(to).and(Err(error)))
}

/// Returns all subvolumes in a volume, each before those in it.
pub(super) fn list(volume: &Path) -> io::Result<Vec<Nested>> {
    let root = File::open(volume)?;
    let mut pending = children(&root)?;
    let mut all = Vec::new();
    while let Some(path) = pending.pop() {
        let subvolume = open(&root, &path)?;
        pending.extend(children(&subvolume)?.into_iter().map(|child| path.join(child)));
        all.push(Nested { path, is_read_only: is_read_only(&subvolume)? });
    }
    Ok(all)
}

/// Creates a writable snapshot of a volume, with snapshots of the subvolumes in it. After an error, it does not exist.
pub(super) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let source = File::open(from)?;
    let nested = list(from)?;
    let (parent, name) = split(to)?;
    snapshot(&source, &File::open(parent)?, name, 0)?;
    let filled = fill(&source, to, &nested).and_then(|()| require_nested(from, &nested));
    filled.or_else(|error| delete(to).and(Err(error)))
}

/// Deletes a volume with the subvolumes in it.
pub(super) fn delete(volume: &Path) -> io::Result<()> {
    let root = File::open(volume)?;
    let nested = unlock(volume)?;
    if !nested.is_empty() || Flags::read(&root)?.protect() {
        set_flags(&root, 0)?;
        flags::lift(&root)?;
    }
    for Nested { path, .. } in nested.iter().rev() {
        let (parent, name) = split(path)?;
        let parent = open(&root, parent)?;
        flags::lift(&parent)?;
        flags::lift(&open(&root, path)?)?;
        destroy(&parent, name)?;
    }
    let (parent, name) = split(volume)?;
    let id = state(volume)?.id;
    let parent = File::open(parent)?;
    destroy(&parent, name)?;
    // Older kernels keep the quota group, and replicas would leave one in every round. The call fails if quotas are
    // disabled, or if the kernel removes the group automatically.
    let _ = call::<QGROUP_CREATE>(&parent, &mut argument(&[(8, &id.to_ne_bytes())]));
    Ok(())
}

/// Makes all subvolumes in a volume writable, and returns their former states.
pub(super) fn unlock(volume: &Path) -> io::Result<Vec<Nested>> {
    let nested = list(volume)?;
    change_read_only(volume, &nested, 0).map(|()| nested)
}

/// Makes those subvolumes read-only that are listed as such.
pub(super) fn lock(volume: &Path, nested: &[Nested]) -> io::Result<()> {
    change_read_only(volume, nested, READ_ONLY)
}

/// Checks the subvolumes in a volume after it was copied. A new one would be an empty directory in the copy.
fn require_nested(volume: &Path, nested: &[Nested]) -> io::Result<()> {
    let changed = || io::Error::other("its subvolumes have changed in the meantime; try again");
    if list(volume)? == nested { Ok(()) } else { Err(changed()) }
}

/// Replaces the empty directories that a new snapshot has instead of subvolumes.
fn fill(source: &File, copy: &Path, nested: &[Nested]) -> io::Result<()> {
    let root = File::open(copy)?;
    for Nested { path, .. } in nested {
        let (parent, name) = split(path)?;
        let parent = open(&root, parent)?;
        let times = FileTimes::new().set_modified(parent.metadata()?.modified()?);
        flags::while_lifted(&parent, || {
            rustix::fs::unlinkat(&parent, name, AtFlags::REMOVEDIR)?;
            snapshot(&open(source, path)?, &parent, name, 0)?;
            parent.set_times(times)
        })?;
    }
    lock(copy, nested)
}

fn change_read_only(volume: &Path, nested: &[Nested], flags: u64) -> io::Result<()> {
    let root = File::open(volume)?;
    let mut read_only = nested.iter().filter(|nested| nested.is_read_only);
    read_only.try_for_each(|nested| set_flags(&open(&root, &nested.path)?, flags))
}

/// Returns the relative paths of the subvolumes that are directly in another one.
fn children(subvolume: &File) -> io::Result<Vec<PathBuf>> {
    // The lowest id to list, 255 pairs of a subvolume's id and the inode of its directory, and the number of pairs.
    let mut page = argument(&[]);
    let mut paths = Vec::new();
    loop {
        let is_last = match call::<GET_SUBVOL_ROOTREF>(subvolume, &mut page) {
            Err(Errno::OVERFLOW) => false,
            listed => listed.map(|()| true)?,
        };
        for pair in page[8..].chunks_exact(16).take(page[4088].into()) {
            // The inode and the id, then the name and the path of the directory as results.
            let mut found = argument(&[(0, &pair[8..]), (8, &pair[..8])]);
            call::<INO_LOOKUP_USER>(subvolume, &mut found)?;
            paths.push(Path::new(text(&found[272..])).join(text(&found[16..272])));
        }
        if is_last {
            return Ok(paths);
        }
    }
}

fn snapshot(source: &File, parent: &File, name: &OsStr, flags: u64) -> io::Result<()> {
    let source = i64::from(source.as_raw_fd()).to_ne_bytes();
    let mut fields = argument(&[(0, &source), (16, &flags.to_ne_bytes()), (56, name.as_bytes())]);
    Ok(call::<SNAP_CREATE_V2>(parent, &mut fields)?)
}

fn is_read_only(subvolume: &File) -> io::Result<bool> {
    let mut flags = argument(&[]);
    call::<SUBVOL_GETFLAGS>(subvolume, &mut flags)?;
    Ok(number(&flags, 0) & READ_ONLY != 0)
}

fn destroy(parent: &File, name: &OsStr) -> io::Result<()> {
    Ok(call::<SNAP_DESTROY>(parent, &mut argument(&[(8, name.as_bytes())]))?)
}

fn set_flags(subvolume: &File, flags: u64) -> io::Result<()> {
    Ok(call::<SUBVOL_SETFLAGS>(subvolume, &mut argument(&[(0, &flags.to_ne_bytes())]))?)
}

/// Opens a directory of a volume without following links or entering mounts.
fn open(root: &File, path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let inside = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_XDEV;
    Ok(rustix::fs::openat2(root, Path::new(".").join(path), flags, Mode::empty(), inside)?.into())
}

/// Returns the directory and the name of a subvolume.
fn split(path: &Path) -> io::Result<(&Path, &OsStr)> {
    let name = path.file_name().filter(|name| name.len() <= 255);
    path.parent().zip(name).ok_or_else(|| ErrorKind::InvalidFilename.into())
}

/// Returns a structure with these fields, by offset.
fn argument(fields: &[(usize, &[u8])]) -> Argument {
    let mut argument = [0; 4096];
    for (offset, field) in fields {
        argument[*offset..][..field.len()].copy_from_slice(field);
    }
    argument
}

fn number(argument: &Argument, offset: usize) -> u64 {
    argument[offset..].first_chunk().copied().map_or(0, u64::from_ne_bytes)
}

fn word(argument: &Argument, offset: usize) -> u32 {
    argument[offset..].first_chunk().copied().map_or(0, u32::from_ne_bytes)
}

fn text(field: &[u8]) -> &OsStr {
    OsStr::from_bytes(field.split(|byte| *byte == 0).next().unwrap_or(field))
}

#[allow(unsafe_code, reason = "rustix has no safe functions for btrfs")]
fn call<const OPCODE: Opcode>(directory: &File, argument: &mut Argument) -> Result<(), Errno> {
    // SAFETY: the calls of this file access at most the bytes of the argument, for which every value is valid.
    unsafe { rustix::ioctl::ioctl(directory, Updater::<OPCODE, Argument>::new(argument)) }
}
