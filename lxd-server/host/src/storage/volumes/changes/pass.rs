//! A pass over a tree, which sends its differences from a manifest as one section. All functions block.
//!
//! The manifest is updated with exactly the bytes that are sent, so it describes the receiver's files even if the tree changes
//! during the pass.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::Duration;
use std::{fs, slice, thread};

use base::clock;
use jiff::Timestamp;
use rustix::fs::{OFlags, SeekFrom};
use rustix::io::Errno;

use super::manifest::{Block, Digest, Entry, Found, Kind, Listing, Manifest, TOP, Version};
use super::section::{self, Action, BLOCK_BYTES, Expected, block_length};
use crate::storage::Error;
use crate::storage::volumes::legacy::patch::is_zero;
use crate::storage::volumes::legacy::unchanged::CLOCK_TICK;
use crate::storage::volumes::tree::{Handle, Tree};

/// The number of changed files above which writing back the whole file system is faster than writing back each.
const SINGLE_WRITEBACKS_MAX: usize = 32;
/// The effort of handling an entry, as the number of bytes that can be read in the same time.
const ENTRY_EFFORT: u64 = 16 << 10;

/// The state of a tree during a pass.
///
/// A write to a mapped file only changes the ctime if the page was clean. A version therefore only stands for the contents if
/// the file was written back after it got the version and before it was read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    /// The tree is in use. The pass writes files back before it reads them.
    InUse,
    /// The tree does not change. All changes up to `written` had been written back.
    Still { written: Timestamp },
}

struct Pass<'a> {
    tree: &'a Tree,
    manifest: &'a mut Manifest,
    to: &'a mut dyn Write,
    activity: Activity,
    /// The time before which versions are reliable.
    horizon: Timestamp,
    writes_back_each: bool,
    effort: u64,
}

/// Sends a section, and returns the effort in bytes that were read. After an error, the manifest is invalid.
pub(crate) fn send(
    tree: &Tree,
    activity: Activity,
    manifest: &mut Manifest,
    to: &mut dyn Write,
) -> Result<u64, Error> {
    let horizon = match activity {
        Activity::InUse => next_tick(),
        Activity::Still { written } => written,
    };
    let listing = Listing::read(tree)?;
    let mut pass =
        Pass { tree, manifest, to, activity, horizon, writes_back_each: false, effort: 0 };
    let failed = |error| tree.failed("send", TOP.as_ref(), error);
    pass.write_back(&listing).map_err(failed)?;
    pass.remove_missing(&listing).map_err(failed)?;
    pass.send_entries(&listing)?;
    // The changes in a directory have set its mtime at the receiver.
    for (path, found) in listing.entries.iter().filter(|(_, found)| found.kind.is_directory()) {
        pass.update_directory(path, found).map_err(|error| tree.failed("send", path, error))?;
    }
    pass.end(listing).map_err(failed)
}

/// Waits until all earlier changes have an older ctime than later ones, and returns the time.
pub(crate) fn next_tick() -> Timestamp {
    thread::sleep(Duration::from_nanos_u128(CLOCK_TICK.unsigned_abs()));
    clock::now()
}

impl Pass<'_> {
    fn write_back(&mut self, listing: &Listing) -> io::Result<()> {
        if self.activity != Activity::InUse {
            return Ok(());
        }
        let files = listing.entries.iter().filter(|(_, found)| found.kind == Kind::File);
        let mut changed = files.filter(|(path, found)| !self.manifest.is_current(path, found));
        self.writes_back_each = changed.nth(SINGLE_WRITEBACKS_MAX).is_none();
        if self.writes_back_each { Ok(()) } else { Ok(rustix::fs::syncfs(&self.tree.root)?) }
    }

    /// Removes the entries that no longer exist or have another kind.
    fn remove_missing(&mut self, listing: &Listing) -> io::Result<()> {
        let mut all = HashSet::<OsString>::new();
        let mut topmost = Vec::new();
        for (path, entry) in &self.manifest.entries {
            if !all.is_empty() && all.contains(parent(path)) {
                all.insert(path.clone());
            } else if listing.entries.get(path).is_none_or(|found| found.kind != entry.kind) {
                all.insert(path.clone());
                topmost.push(path.clone());
            }
        }
        for path in &all {
            self.manifest.entries.remove(path);
        }
        topmost.iter().try_for_each(|path| self.replace(path, &Action::Remove))
    }

    /// Creates the new directories, and then sends the other entries that have changed.
    fn send_entries(&mut self, listing: &Listing) -> Result<(), Error> {
        let tree = self.tree;
        let mut sent = HashSet::new();
        for (path, found) in listing.entries.iter().filter(|(_, found)| found.kind.is_directory()) {
            self.create_directory(path, found.kind).map_err(|e| tree.failed("send", path, e))?;
        }
        for (path, found) in listing.entries.iter().filter(|(_, found)| !found.kind.is_directory())
        {
            if self.manifest.is_current(path, found) {
                continue;
            }
            let names = match found.links {
                Some(links) if !sent.insert(links) => continue,
                Some(links) => &listing.links[&links],
                None => slice::from_ref(path),
            };
            self.send_inode(names, found).map_err(|error| tree.failed("send", path, error))?;
        }
        Ok(())
    }

    fn create_directory(&mut self, path: &OsStr, kind: Kind) -> io::Result<()> {
        if self.manifest.entries.contains_key(path) {
            return Ok(());
        }
        if path != TOP {
            let action =
                if kind == Kind::Subvolume { Action::Subvolume } else { Action::Directory };
            self.replace(path, &action)?;
        }
        self.manifest.entries.insert(path.to_owned(), Entry::new(kind));
        Ok(())
    }

    fn update_directory(&mut self, path: &OsStr, found: &Found) -> io::Result<()> {
        if self.manifest.is_current(path, found) {
            return Ok(());
        }
        let Some(handle) = self.tree.find_directory(path)? else { return Ok(()) };
        let attributes = handle.attributes()?;
        let version = self.version(&handle, found);
        let digest = Some(Digest::of_value(&attributes));
        if self.manifest.entries[path].attributes != digest {
            self.confirm(path)?;
            self.write(path, &Action::Attributes(attributes))?;
        }
        let entry = self.manifest.entries.get_mut(path).expect("directories were created");
        (entry.version, entry.attributes) = (version, digest);
        Ok(())
    }

    /// Sends an entry that is not a directory, with all of its names.
    fn send_inode(&mut self, names: &[OsString], found: &Found) -> io::Result<()> {
        let first = &names[0];
        let tree = self.tree;
        self.effort += ENTRY_EFFORT;
        let handle = tree.find(first)?.filter(|at| Kind::of(tree, &at.metadata) == found.kind);
        let Some(handle) = handle else {
            return names.iter().try_for_each(|name| {
                self.manifest.entries.remove(name);
                self.replace(name, &Action::Remove)
            });
        };
        let entries = &self.manifest.entries;
        let is_linked = |name| entries.get(name).is_some_and(|old| old.links == found.links);
        let old = entries.get(first).filter(|_| names.iter().all(is_linked)).cloned();
        let attributes = handle.attributes()?;
        let mut new = Entry {
            version: self.version(&handle, found),
            links: found.links,
            attributes: Some(Digest::of_value(&attributes)),
            size: handle.metadata.len(),
            ..Entry::new(found.kind)
        };
        let mut is_changed = old.as_ref().is_none_or(|old| old.attributes != new.attributes);
        if found.kind == Kind::File {
            is_changed |= self.send_file(names, &handle, old.as_ref(), &mut new)?;
        } else if is_changed {
            self.create(names, &Action::Special(attributes.clone()))?;
        }
        if is_changed {
            self.confirm(first)?;
            self.write(first, &Action::Attributes(attributes))?;
        }
        new.is_confirmed = is_changed || old.is_some_and(|old| old.is_confirmed);
        for name in &names[1..] {
            self.manifest.entries.insert(name.clone(), Entry { blocks: Vec::new(), ..new });
        }
        self.manifest.entries.insert(first.clone(), new);
        Ok(())
    }

    /// Sends the changed blocks of a file, records all in `new`, and returns whether the contents have changed.
    fn send_file(
        &mut self,
        names: &[OsString],
        handle: &Handle,
        old: Option<&Entry>,
        new: &mut Entry,
    ) -> io::Result<bool> {
        let file = self.open(handle)?;
        let size = new.size;
        // A small file is replaced. Its only block is either known or sent.
        let old = old.filter(|old| old.size == size || size > BLOCK_BYTES);
        let is_patch = old.is_some() && size > BLOCK_BYTES;
        let known = old.map_or(&[][..], |old| &old.blocks);
        let mut is_selected = false;
        let mut select = |pass: &mut Self| match std::mem::replace(&mut is_selected, true) {
            true => Ok(()),
            false if !is_patch => pass.create(names, &Action::Create { size }),
            false => pass
                .confirm(&names[0])
                .and_then(|()| pass.write(&names[0], &Action::Patch { size })),
        };
        if old.is_none_or(|old| old.size != size) {
            select(self)?;
        }
        let mut next = 0;
        let mut data = Vec::new();
        while let Some(offset) = read_block(&file, next, size, &mut data)? {
            (next, self.effort) = (offset + BLOCK_BYTES, self.effort + data.len() as u64);
            if is_zero(&data) {
                continue;
            }
            let block = Block { offset, digest: Digest::of(&data) };
            if known.binary_search(&block).is_err() {
                select(self)?;
                section::write(self.to, OsStr::new(""), &Action::Block { offset }, &data)?;
            }
            new.blocks.push(block);
        }
        for offset in known.iter().map(|block| block.offset).filter(|offset| *offset < size) {
            if new.blocks.binary_search_by_key(&offset, |block| block.offset).is_err() {
                select(self)?;
                self.write(OsStr::new(""), &Action::Block { offset })?;
            }
        }
        new.blocks.shrink_to_fit();
        Ok(is_selected)
    }

    fn open(&self, handle: &Handle) -> io::Result<File> {
        // A paused program cannot release its lease on a file.
        let waits =
            if self.activity == Activity::InUse { OFlags::empty() } else { OFlags::NONBLOCK };
        let file = handle.open(OFlags::RDONLY | waits)?;
        if self.writes_back_each {
            file.sync_data()?;
        }
        Ok(file)
    }

    fn end(mut self, listing: Listing) -> io::Result<u64> {
        for path in &listing.locked {
            self.write(path, &Action::Lock)?;
        }
        self.manifest.locked = listing.locked;
        if self.activity != Activity::InUse {
            // A volume is moved away before its files are deleted.
            let opened = self.tree.root.metadata()?;
            let present = fs::metadata(&self.tree.path)?;
            if (opened.dev(), opened.ino()) != (present.dev(), present.ino()) {
                return Err(ErrorKind::NotFound.into());
            }
        }
        section::end(self.to).map(|()| self.effort)
    }

    /// Returns the version of an entry, if it is reliable.
    fn version(&self, handle: &Handle, found: &Found) -> Option<Version> {
        let version = Version::of(&handle.metadata);
        (version == found.version && version.is_older(self.horizon)).then_some(version)
    }

    /// Creates an inode with all of its names.
    fn create(&mut self, names: &[OsString], action: &Action) -> io::Result<()> {
        self.manifest.entries.remove(&names[0]);
        self.replace(&names[0], action)?;
        let link = Action::Link { original: names[0].clone() };
        names[1..].iter().try_for_each(|name| self.replace(name, &link))
    }

    /// Sends an action that creates or removes a name, which also changes the directory.
    fn replace(&mut self, path: &OsStr, action: &Action) -> io::Result<()> {
        self.confirm(parent(path))?;
        if let Some(directory) = self.manifest.entries.get_mut(parent(path)) {
            (directory.version, directory.attributes) = (None, None);
        }
        self.write(path, action)
    }

    /// Has the receiver check a file or directory of the base before its first change.
    fn confirm(&mut self, path: &OsStr) -> io::Result<()> {
        let entry = self.manifest.entries.get_mut(path);
        let Some(entry) = entry.filter(|entry| !entry.is_confirmed) else { return Ok(()) };
        entry.is_confirmed = true;
        let expected = match entry.kind {
            Kind::File => Expected::File { size: entry.size },
            _ => Expected::Directory,
        };
        self.write(path, &Action::Expect(expected))
    }

    fn write(&mut self, path: &OsStr, action: &Action) -> io::Result<()> {
        section::write(self.to, path, action, &[])
    }
}

fn parent(path: &OsStr) -> &OsStr {
    Path::new(path).parent().map(Path::as_os_str).unwrap_or_default()
}

/// Reads the first block from an offset on that is not a hole, and returns its offset. A file that has become shorter than
/// `size` continues with zeros.
fn read_block(file: &File, from: u64, size: u64, data: &mut Vec<u8>) -> io::Result<Option<u64>> {
    if from >= size {
        return Ok(None);
    }
    // The search also waits for a write in progress, which has already set the ctime.
    let offset = match rustix::fs::seek(file, SeekFrom::Data(from)) {
        Err(Errno::NXIO) => return Ok(None),
        start => start? / BLOCK_BYTES * BLOCK_BYTES,
    };
    *data = vec![0; block_length(offset, size)];
    let mut filled = 0;
    while filled < data.len() {
        match file.read_at(&mut data[filled..], offset + filled as u64)? {
            0 => break,
            length => filled += length,
        }
    }
    Ok((offset < size).then_some(offset))
}
