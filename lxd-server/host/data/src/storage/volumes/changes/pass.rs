//! A pass over a tree, which sends its differences from a manifest as one section. All functions block.
//!
//! The manifest is updated with exactly the bytes that are sent, so it describes the receiver's files even if the tree changes
//! during the pass.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, mem};

use rustix::fs::OFlags;

use super::blocks::{self, ChangedRanges, Selection};
use super::digests::Digests;
use super::manifest::{Comparison, Entry, Manifest};
use super::section::{self, Action, BLOCK_BYTES, Expected};
use crate::storage::Error;
use crate::storage::volumes::tree::listing::{Digest, Found, Kind, Listing};
use crate::storage::volumes::tree::version::{Activity, Horizon, Rule, Version};
use crate::storage::volumes::tree::{Handle, TOP, Tree, holes};

/// The number of changed files above which writing back the whole file system is faster than writing back each.
const SINGLE_WRITEBACKS_MAX: usize = 32;
/// The effort of handling an entry, as the number of bytes that can be read in the same time.
const ENTRY_EFFORT: u64 = 16 << 10;

/// The observations of a pass.
#[derive(Default)]
pub(crate) struct Outcome {
    /// The bytes that were read.
    pub(crate) effort: u64,
    /// A file that was written while it was read, so that the receiver may have a mixture of two states.
    pub(crate) disturbed: Option<OsString>,
    /// Whether the section has an action for the receiver.
    has_actions: bool,
}

struct Pass<'a> {
    tree: &'a Tree,
    ranges: &'a ChangedRanges,
    manifest: &'a mut Manifest,
    to: &'a mut dyn Write,
    activity: Activity,
    rule: Rule,
    writes_back_each: bool,
    outcome: Outcome,
}

/// The receiver's file while its blocks are compared.
struct Compared<'a> {
    names: &'a [OsString],
    size: u64,
    /// Whether the file is changed in place, instead of being replaced.
    is_patch: bool,
    /// Whether the original has holes.
    is_sparse: bool,
    /// Whether the receiver has opened the file for the following blocks.
    is_selected: bool,
}

/// Sends a section. After an error, the manifest is invalid.
pub(crate) fn send(
    tree: &Tree,
    activity: Activity,
    ranges: &ChangedRanges,
    manifest: &mut Manifest,
    to: &mut dyn Write,
) -> Result<Outcome, Error> {
    let rule = activity.rule(tree)?;
    if activity == Activity::Snapshot {
        // The manifest can be newer than the snapshot, and have a later change with the same ctime.
        manifest.map_versions(|version| version.is_older(rule.horizon).then_some(version));
    }
    let Comparison { listing, missing } = manifest.compare(tree)?;

    let mut pass = Pass {
        tree,
        ranges,
        manifest,
        to,
        activity,
        rule,
        writes_back_each: false,
        outcome: Outcome::default(),
    };
    let failed = |error| tree.failed("send", TOP.as_ref(), error);
    pass.remove(&missing).map_err(failed)?;
    pass.write_back(&listing).map_err(failed)?;

    let directories = listing.entries.iter().filter(|(_, found)| found.kind.is_directory());
    for (path, found) in directories.clone() {
        pass.create_directory(path, found.kind)
            .map_err(|error| tree.failed("send", path, error))?;
    }

    pass.send_entries(&listing)?;

    // The attributes of directories come last, because changes of their entries set the mtime at the receiver.
    for (path, found) in directories {
        pass.update_directory(path, found).map_err(|error| tree.failed("send", path, error))?;
    }

    pass.end(listing).map_err(failed)
}

/// Returns whether a pass over a tree in use has nothing to send. It reads the files that may have changed.
pub(crate) fn is_empty(tree: &Tree, mut manifest: Manifest) -> Result<bool, Error> {
    let activity = Activity::InUse(Horizon::NONE);
    let outcome = send(tree, activity, &ChangedRanges::default(), &mut manifest, &mut io::sink())?;

    Ok(!outcome.has_actions)
}

impl Pass<'_> {
    /// Writes a tree in use to disk, or decides to do so for each file before it is read.
    fn write_back(&mut self, listing: &Listing) -> io::Result<()> {
        if !self.activity.is_in_use() {
            return Ok(());
        }

        let files = listing.entries.iter().filter(|(_, found)| found.kind == Kind::File);
        let mut changed = files.filter(|(path, found)| !self.manifest.is_current(path, found));
        self.writes_back_each = changed.nth(SINGLE_WRITEBACKS_MAX).is_none();

        if self.writes_back_each { Ok(()) } else { Ok(rustix::fs::syncfs(&self.tree.root)?) }
    }

    /// Removes the receiver's entries at these sorted paths. A directory takes its contents with it.
    fn remove(&mut self, paths: &[OsString]) -> io::Result<()> {
        for path in paths {
            if self.manifest.remove(path) {
                self.replace(path, &Action::Remove)?;
            }
        }
        Ok(())
    }

    /// Sends the entries that have changed, except for directories.
    fn send_entries(&mut self, listing: &Listing) -> Result<(), Error> {
        let tree = self.tree;
        let mut changed = Vec::from_iter(&listing.entries);
        changed.retain(|(path, found)| {
            !found.kind.is_directory() && !self.manifest.is_current(path, found)
        });

        // Files that have shrunk come first, because the others may need their space at the receiver.
        changed.sort_by_cached_key(|(path, found)| {
            self.manifest.entries.get(*path).is_none_or(|old| old.size <= found.version.size)
        });

        let mut sent = HashSet::new();
        for (path, found) in changed {
            if found.links.is_none_or(|links| sent.insert(links)) {
                let names = listing.names(path, found);
                self.send_inode(names, found).map_err(|error| tree.failed("send", path, error))?;
            }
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
        let attributes = handle.attributes_with_flags()?;
        let version = self.version(&handle, found)?;
        let digest = Some(Digest::of_value(&attributes));
        if self.manifest.entries[path].attributes != digest {
            self.confirm(path)?;
            self.write(path, &Action::Attributes(attributes))?;
        }

        let entry = self.manifest.entries.get_mut(path).expect("directories were created");
        entry.version = version;
        entry.attributes = digest;
        Ok(())
    }

    /// Sends an entry that is not a directory, with all of its names.
    fn send_inode(&mut self, names: &[OsString], found: &Found) -> io::Result<()> {
        let first = &names[0];
        let tree = self.tree;
        self.outcome.effort += ENTRY_EFFORT;

        // In a tree that is in use, the entry may have vanished since the walk.
        let kind = |at: &Handle| Kind::of(tree, at.metadata.mode(), at.metadata.ino());
        let Some(handle) = tree.find(first)?.filter(|at| kind(at) == found.kind) else {
            return self.remove(names);
        };

        let mut old = self.take_reusable(names, found);
        let attributes = handle.attributes_with_flags()?;
        let mut new = Entry::new(found.kind);
        new.version = self.version(&handle, found)?.filter(|_| !self.ranges.is_tracked(first));
        new.links = found.links;
        new.attributes = Some(Digest::of_value(&attributes));
        new.size = handle.metadata.len();

        let mut is_changed = old.as_ref().is_none_or(|old| old.attributes != new.attributes);
        if found.kind == Kind::File {
            is_changed |= self.send_file(names, &handle, old.as_mut(), &mut new)?;
        } else if is_changed {
            self.create(names, &Action::Special(attributes.clone()))?;
        }

        // The attributes follow the contents, because a write sets the mtime and removes capabilities.
        if is_changed {
            self.confirm(first)?;
            self.write(first, &Action::Attributes(attributes))?;
        }

        new.is_confirmed = is_changed || old.is_some_and(|old| old.is_confirmed);
        for name in &names[1..] {
            self.manifest.entries.insert(name.clone(), new.with_blocks(Digests::default()));
        }
        self.manifest.entries.insert(first.clone(), new);
        Ok(())
    }

    /// Returns the receiver's inode if it has exactly these names, and takes its blocks out of the manifest.
    fn take_reusable(&mut self, names: &[OsString], found: &Found) -> Option<Entry> {
        let entries = &mut self.manifest.entries;
        if !names.iter().all(|name| entries.get(name).is_some_and(|old| old.links == found.links)) {
            return None;
        }

        let old = entries.get_mut(&names[0])?;
        let blocks = mem::take(&mut old.blocks);
        Some(old.with_blocks(blocks))
    }

    /// Sends the changed blocks of a file, records all in `new`, and returns whether the contents have changed.
    fn send_file(
        &mut self,
        names: &[OsString],
        handle: &Handle,
        old: Option<&mut Entry>,
        new: &mut Entry,
    ) -> io::Result<bool> {
        let file = self.open(handle)?;
        let size = new.size;
        let is_sparse = handle.metadata.blocks() * 512 < size;

        // A small file is replaced. Its only block is either known or sent.
        let old = old.filter(|old| old.size == size || size > BLOCK_BYTES);
        let is_patch = old.is_some() && size > BLOCK_BYTES;
        let mut target = Compared { names, size, is_patch, is_sparse, is_selected: false };
        if old.as_ref().is_none_or(|old| old.size != size) {
            self.select(&mut target)?;
        }

        let mut selection = Selection::all(size);
        if let Some(old) = old {
            selection = self.ranges.select(&names[0], old, new);
            new.blocks = mem::take(&mut old.blocks);
            new.blocks.remove(size..u64::MAX, |_| Ok(()))?;
        }

        for range in selection.0 {
            self.send_range(&file, range, &mut target, &mut new.blocks)?;
        }
        new.blocks.shrink_to_fit();

        let after = file.metadata()?;
        if after.len() != size || after.modified()? != handle.metadata.modified()? {
            self.outcome.disturbed = Some(names[0].clone());
        }

        Ok(target.is_selected)
    }

    /// Sends the blocks in a range of a file that differ from their digests, and updates these.
    fn send_range(
        &mut self,
        file: &File,
        range: Range<u64>,
        target: &mut Compared,
        digests: &mut Digests,
    ) -> io::Result<()> {
        let mut data = Vec::new();
        let mut next = range.start;
        let mut first_zero = range.start;

        while let Some(offset) = blocks::read(file, next..range.end.min(target.size), &mut data)? {
            self.tree.require_wanted()?;
            self.outcome.effort += data.len() as u64;
            next = offset + BLOCK_BYTES;
            if holes::is_zero(&data) {
                continue;
            }

            digests.remove(first_zero..offset, |hole| self.send_data(target, hole, &[]))?;
            first_zero = next;
            if !digests.set(offset, Digest::of(&data))? {
                continue;
            }

            if target.is_sparse && !target.is_patch {
                // A new file only contains zeros, so it can also keep the holes within a block.
                for run in holes::runs(offset, &data).filter(|run| !run.is_zero) {
                    self.send_data(target, run.offset, run.data)?;
                }
            } else {
                self.send_data(target, offset, &data)?;
            }
        }

        digests.remove(first_zero..range.end, |hole| self.send_data(target, hole, &[]))
    }

    /// Sends data of a file. Empty data replaces a block by a hole.
    fn send_data(&mut self, target: &mut Compared, offset: u64, data: &[u8]) -> io::Result<()> {
        self.select(target)?;
        section::write(self.to, OsStr::new(""), &Action::Block { offset }, data)
    }

    /// Has the receiver create or resize a file, unless it has already done so.
    fn select(&mut self, target: &mut Compared) -> io::Result<()> {
        let Compared { names, size, .. } = *target;
        if mem::replace(&mut target.is_selected, true) {
            return Ok(());
        }
        if !target.is_patch {
            return self.create(names, &Action::Create { size });
        }

        self.confirm(&names[0])?;
        self.write(&names[0], &Action::Patch { size })
    }

    fn open(&self, handle: &Handle) -> io::Result<File> {
        // The paused processes have returned their leases, and no other process may lengthen the pause.
        let waits = if self.activity.is_in_use() { OFlags::empty() } else { OFlags::NONBLOCK };
        let file = handle.open(OFlags::RDONLY | waits).map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => {
                io::Error::other("another process has a write lease on the file")
            }
            _ => error,
        })?;
        if self.writes_back_each {
            file.sync_data()?;
        }
        Ok(file)
    }

    fn end(mut self, listing: Listing) -> io::Result<Outcome> {
        for path in &listing.locked {
            self.write(path, &Action::Lock)?;
        }
        self.manifest.locked = listing.locked;

        if !self.activity.is_in_use() {
            // A volume is moved away before its files are deleted.
            let opened = self.tree.root.metadata()?;
            let present = fs::metadata(&self.tree.path)?;
            if (opened.dev(), opened.ino()) != (present.dev(), present.ino()) {
                return Err(ErrorKind::NotFound.into());
            }
        }

        section::end(self.to).map(|()| self.outcome)
    }

    /// Returns the version of an entry, if it is reliable.
    fn version(&self, handle: &Handle, found: &Found) -> io::Result<Option<Version>> {
        let version = Version::of(&handle.status()?, found.numbering);
        let is_reliable = version == found.version && self.rule.accepts(version, found.numbering);
        Ok(is_reliable.then_some(version))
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
            directory.version = None;
            directory.attributes = None;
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
        self.outcome.has_actions = true;
        section::write(self.to, path, action, &[])
    }
}

fn parent(path: &OsStr) -> &OsStr {
    Path::new(path).parent().map(Path::as_os_str).unwrap_or_default()
}
