//! Redo journals, with which a `dir` pool updates a replica without copying it. All functions block.
//!
//! A journal is one file with the id of the base, followed by the sections. The base only changes after the new point is
//! committed, and the journal is only deleted when the result is on disk.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Write};
use std::path::Path;

use base::id::PointId;

use super::{Store, exists};
use crate::storage::volumes::changes::apply;
use crate::storage::volumes::changes::incomplete::Incomplete;
use crate::storage::volumes::changes::section::{self, Action, Change};
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::{flagged, flush};
use crate::storage::{Error, mount};

/// The usual unit in which file systems allocate space.
const PAGE_BYTES: u64 = 4096;
/// The size of files that every file system supports.
const PORTABLE_BYTES: u64 = 1 << 31;

/// Creates a journal without sections.
pub(super) fn create(path: &Path, base: PointId) -> Result<(), Error> {
    fs::write(path, base.get().to_be_bytes()).map_err(Error::host("write", path))
}

/// Returns the base of a journal, or `None` if the journal is missing or was never complete.
pub(super) fn base(path: &Path) -> Result<Option<PointId>, Error> {
    match open(path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) => {
            Ok(None)
        }
        opened => Ok(Some(opened.map_err(Error::host("read", path))?.0)),
    }
}

/// Adds a section to a journal, and checks that it fits the base.
pub(super) fn append(path: &Path, base: &Tree, from: &mut dyn Read) -> Result<(), Error> {
    let failed = |error| Error::host("write", path)(error);
    let mut to = BufWriter::new(File::options().append(true).open(path).map_err(failed)?);
    while let Some(change) = section::read(from).map_err(|_| Error::Interrupted)? {
        let Change { path: name, action, data } = change;
        match action {
            Action::Expect(expected) => {
                apply::check(base, &name, expected)?;
                continue;
            }
            // After the commit, it would be too late to find that the file system rejects the size.
            Action::Create { size } | Action::Patch { size } if size > PORTABLE_BYTES => {
                let trial = tempfile::tempfile_in(path.parent().unwrap_or(path));
                let resized = trial.and_then(|trial| trial.set_len(size));
                resized.map_err(|error| base.failed("resize", &name, error))?;
            }
            _ => {}
        }
        section::write(&mut to, &name, &action, &data).map_err(failed)?;
    }
    section::end(&mut to).and_then(|()| to.flush()).map_err(failed)
}

/// Writes a journal to disk, and checks that the pool has room to apply it.
pub(super) fn seal(path: &Path) -> Result<(), Error> {
    flush::entry(path)?;
    path.parent().map_or(Ok(()), flush::entry)?;
    let free = mount::resources(path)?;
    let Needs { bytes, inodes } = needs(path).map_err(Error::host("read", path))?;
    let lacks_inodes = free.inodes_total > 0 && inodes > free.inodes_total - free.inodes_used;
    if bytes > free.space_available || lacks_inodes {
        return Err(Error::host("apply", path)(ErrorKind::StorageFull.into()));
    }
    Ok(())
}

/// Turns the base of a point's journal into the point. Can be repeated after a crash.
pub(super) fn settle(store: &Store, point: PointId) -> Result<(), Error> {
    let path = store.journal(point);
    let target = store.tree(point);
    let folder = &store.folder;

    // The thread of an earlier call continues even if its future was dropped.
    let lock = File::open(folder).and_then(|lock| lock.lock().map(|()| lock));
    let _lock = lock.map_err(Error::host("lock", folder))?;
    let (base, mut sections) = match open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => opened.map_err(Error::host("read", &path))?,
    };
    if !exists(&target) {
        let base = Some(store.tree(base)).filter(|base| exists(base)).ok_or(Error::NoBase)?;
        let moved = flagged::while_movable(&base, || fs::rename(&base, &target));
        moved.map_err(Error::host("move", &base))?;
    }

    let tree = Tree::open(&target, store.is_btrfs())?;
    let mut incomplete = Incomplete::load(&store.incomplete(base))?;
    while !sections.fill_buf().map_err(Error::host("read", &path))?.is_empty() {
        incomplete = apply::section(&tree, incomplete, &mut sections)?;
    }
    incomplete.save(&store.incomplete(point))?;

    flush::file_system(folder)?;
    fs::remove_file(&path).map_err(Error::host("remove", &path))?;
    flush::entry(folder)
}

/// The most that a journal can add to a pool.
#[derive(Default)]
struct Needs {
    bytes: u64,
    inodes: u64,
}

fn needs(path: &Path) -> io::Result<Needs> {
    let mut sections = open(path)?.1;
    let mut needs = Needs::default();
    while !sections.fill_buf()?.is_empty() {
        let Some(Change { action, data, .. }) = section::read(&mut sections)? else { continue };
        needs.bytes += (data.len() as u64).next_multiple_of(PAGE_BYTES);
        if let Action::Create { .. } | Action::Directory | Action::Subvolume | Action::Special(_) =
            action
        {
            needs.bytes += PAGE_BYTES;
            needs.inodes += 1;
        }
    }
    Ok(needs)
}

/// Returns the base and the sections of a journal.
fn open(path: &Path) -> io::Result<(PointId, BufReader<File>)> {
    let mut file = BufReader::new(File::open(path)?);
    let mut base = [0; 8];
    file.read_exact(&mut base)?;
    Ok((PointId::new(i64::from_be_bytes(base)), file))
}
