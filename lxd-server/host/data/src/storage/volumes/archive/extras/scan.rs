//! Writes the extras of trees in one pass. Containers can change the trees meanwhile, so entries may vanish or become links.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::slice;

use rustix::fs::{FileType, FsWord, OFlags, Statx, StatxAttributes};
use rustix::io::Errno;
use tokio_util::sync::CancellationToken;

use super::{Extra, Record, Totals, VERSION, VERSION_WITH_PIECES};
use crate::restic::{self, Problems};
use crate::storage::managed::contents;
use crate::storage::volumes::block;
use crate::storage::volumes::pieces::Layout;
use crate::storage::volumes::subvolume::{self, Nested};
use crate::storage::volumes::tree::flags::Flags;
use crate::storage::volumes::tree::listing::Inode;
use crate::storage::volumes::tree::walk::{Entry, Visitor, walk};
use crate::storage::volumes::tree::{Attributes, TOP, Tree, holes};
use crate::storage::{Error, blocking};
use host_system::programs;

/// The inodes whose further names are awaited, in memory.
const LINKS_MAX: usize = 100_000;
/// The longest path that restic can open. It reports the others.
const PATH_BYTES_MAX: usize = 4095;
/// The distance from 1970 in seconds up to which restic can set a time, as nanoseconds in 64 bits.
const SECONDS_MAX: u64 = i64::MAX as u64 / 1_000_000_000 - 1;
/// The type of a btrfs file system.
const BTRFS_MAGIC: FsWord = 0x9123_683e;

/// The result of a scan.
#[derive(Default)]
pub(crate) struct Scanned {
    /// The sizes of all regular files, as restic counts them.
    pub(crate) bytes: u64,
    /// The share of each tree in these bytes, by its name.
    pub(crate) sizes: BTreeMap<PathBuf, u64>,
    pub(crate) problems: Problems,
}

struct Scan<'a> {
    tree: &'a Tree,
    disk: Option<&'a Layout>,
    to: &'a mut BufWriter<File>,
    scanned: &'a mut Scanned,
    totals: Totals,
    /// The records of the present entry.
    pending: Vec<Record>,
    /// The entries with names that were not found yet.
    linked: HashMap<Inode, Linked>,
}

struct Linked {
    original: OsString,
    remaining: u32,
}

/// Writes the extras of these trees to a new file. Fails if the calling work is cancelled.
pub(crate) async fn scan(trees: &[restic::Tree], file: &Path) -> Result<Scanned, Error> {
    let trees = trees.to_vec();
    let file = file.to_owned();
    let stop = programs::cancellation().child_token();
    let _stopper = stop.clone().drop_guard();

    blocking(move || write(&trees, &file, &stop)).await
}

fn write(trees: &[restic::Tree], file: &Path, stop: &CancellationToken) -> Result<Scanned, Error> {
    let failed = |error| Error::host("write", file)(error);
    let mut to = BufWriter::new(File::create_new(file).map_err(failed)?);
    let has_pieces = trees.iter().any(|tree| tree.disk.is_some());
    to.write_all(if has_pieces { VERSION_WITH_PIECES } else { VERSION }).map_err(failed)?;

    let mut scanned = Scanned::default();
    for restic::Tree { name, directory, disk } in trees {
        let before = scanned.bytes;
        let tree = Tree::open(&contents(directory), false)?.until(stop.clone());
        let mut scan = Scan {
            tree: &tree,
            disk: disk.as_ref().map(|disk| &disk.layout),
            to: &mut to,
            scanned: &mut scanned,
            totals: Totals::default(),
            pending: vec![Record::Tree(name.into())],
            linked: HashMap::new(),
        };

        scan.begin().map_err(Error::host("scan", directory))?;
        walk(&tree, (), slice::from_mut(&mut scan))?;

        Record::End(scan.totals).write(&mut to).map_err(failed)?;
        scanned.sizes.insert(name.clone(), scanned.bytes - before);
    }

    to.flush().map_err(failed)?;
    Ok(scanned)
}

impl Visitor for Scan<'_> {
    type Parent = ();

    fn visit(&mut self, (): &(), entry: &Entry) -> io::Result<Option<()>> {
        let path = relative(entry.path);
        let is_mount = entry.status.stx_attributes.contains(StatxAttributes::MOUNT_ROOT);
        if is_mount || path.as_os_str().len() > PATH_BYTES_MAX {
            return Ok(None);
        }

        self.add_entry(path, entry).or_else(|error| self.fail(path, error))?;

        // Unlike the problem of an entry, a failure to write the extras is fatal.
        self.flush().map(Some)
    }

    fn fail(&mut self, path: &Path, error: io::Error) -> io::Result<()> {
        if !has_changed(&error) {
            self.scanned.problems.push(format!("Failed to scan {:?}: {error}", relative(path)));
        }
        Ok(())
    }
}

impl Scan<'_> {
    /// Writes the records that precede those of the entries.
    fn begin(&mut self) -> io::Result<()> {
        self.add_subvolumes()?;
        self.add_flags(Path::new(TOP), Flags::read(&self.tree.root)?);
        self.add_attributes(Path::new(TOP), Extra::Attributes)?;
        self.flush()
    }

    fn add_entry(&mut self, path: &Path, entry: &Entry) -> io::Result<()> {
        let found = &entry.status;
        self.totals.files += 1;

        self.add_flags(path, Flags::of(found));

        let target = || rustix::fs::readlinkat(entry.directory, entry.name, []);
        match entry.file_type() {
            FileType::Directory => self.check_attributes(path, found),
            FileType::RegularFile => self.add_file(path, found),
            _ if self.add_link(path, found) => Ok(()),
            FileType::Socket => self.add_attributes(path, Extra::Special),
            FileType::Symlink if target()?.to_str().is_err() => {
                self.add_attributes(path, Extra::Special)
            }
            _ => self.check_attributes(path, found),
        }
    }

    fn add_file(&mut self, path: &Path, found: &Statx) -> io::Result<()> {
        let size = found.stx_size;
        self.scanned.bytes = self.scanned.bytes.saturating_add(size);

        if let Some(disk) = self.disk.filter(|_| path == Path::new(block::FILE)) {
            self.totals.data = self.totals.data.saturating_add(disk.data);
            self.add(path, Extra::Pieces { size: disk.length, count: disk.numbers.len() as u64 });
            return self.add_attributes(path, Extra::Attributes);
        }

        // Compressed files also occupy less than their size.
        let may_have_holes =
            size.saturating_sub(found.stx_blocks * 512) >= holes::PAGE_BYTES as u64;
        let file = if may_have_holes { self.tree.find(path.as_os_str())? } else { None };
        let data = match file.filter(|file| file.metadata.is_file()) {
            Some(file) => holes::count_data(&file.open(OFlags::RDONLY | OFlags::NONBLOCK)?)?,
            None => size,
        };
        self.totals.data =
            self.totals.data.saturating_add(data / u64::from(found.stx_nlink.max(1)));

        if data >= size {
            return self.check_attributes(path, found);
        }
        if !self.add_link(path, found) {
            self.add(path, Extra::Holes { size, data });
            self.add_attributes(path, Extra::Attributes)?;
        }
        Ok(())
    }

    /// Records an entry as a link if another of its names was found before, and returns whether it has done so.
    fn add_link(&mut self, path: &Path, found: &Statx) -> bool {
        let inode = Inode::of(found);
        if let Some(Linked { original, remaining }) = self.linked.remove(&inode) {
            self.add(path, Extra::Link { original: original.clone() });
            if remaining > 1 {
                self.linked.insert(inode, Linked { original, remaining: remaining - 1 });
            }
            return true;
        }

        if found.stx_nlink > 1 && self.linked.len() >= LINKS_MAX {
            self.scanned.problems.push(format!("The hard links of {path:?} are stored as copies"));
        } else if found.stx_nlink > 1 {
            self.linked
                .insert(inode, Linked { original: path.into(), remaining: found.stx_nlink - 1 });
        }
        false
    }

    /// Records the attributes of an entry with an extreme time or with extended attributes. restic omits those of symbolic
    /// links, damages names that are not UTF-8, and is silent if a file system rejects them.
    fn check_attributes(&mut self, path: &Path, found: &Statx) -> io::Result<()> {
        // This path can lead out of the tree, but only decides whether the entry is read safely.
        let mut names = [0; 32];
        let is_plain = match rustix::fs::llistxattr(self.tree.path.join(path), &mut names[..]) {
            Ok(length) => matches!(&names[..length], b"" | b"security.selinux\0"),
            Err(errno) => errno == Errno::NOTSUP,
        };
        if is_plain && found.stx_mtime.tv_sec.unsigned_abs() <= SECONDS_MAX {
            return Ok(());
        }
        self.add_attributes(path, Extra::Attributes)
    }

    fn add_attributes(&mut self, path: &Path, extra: fn(Attributes) -> Extra) -> io::Result<()> {
        let Some(found) = self.tree.find(path.as_os_str())? else { return Ok(()) };
        self.add(path, extra(found.attributes()?));
        Ok(())
    }

    fn add_flags(&mut self, path: &Path, flags: Flags) {
        if flags != Flags::NONE {
            self.add(path, Extra::Flags(flags.letters()));
        }
    }

    fn add_subvolumes(&mut self) -> io::Result<()> {
        let is_btrfs = rustix::fs::fstatfs(&self.tree.root)?.f_type == BTRFS_MAGIC;
        if is_btrfs && subvolume::exists(&self.tree.path) {
            for Nested { path, is_read_only } in subvolume::list(&self.tree.path)? {
                self.add(&path, Extra::Subvolume { is_read_only });
            }
        }
        Ok(())
    }

    fn add(&mut self, path: &Path, extra: Extra) {
        self.pending.push(Record::Entry(path.into(), extra));
    }

    fn flush(&mut self) -> io::Result<()> {
        self.pending.drain(..).try_for_each(|record| record.write(self.to))
    }
}

/// Returns a path of the walk as the extras store it, without the top directory.
fn relative(path: &Path) -> &Path {
    path.strip_prefix(TOP).unwrap_or(path)
}

/// Returns whether an error means that an entry was deleted or replaced.
fn has_changed(error: &io::Error) -> bool {
    let errno = Errno::from_io_error(error);
    matches!(errno, Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::INVAL | Errno::NXIO))
}
