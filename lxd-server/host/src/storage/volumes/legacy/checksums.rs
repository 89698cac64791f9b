//! Checksums of the files in a volume, with which a sender finds the data that a receiver already has.
//!
//! Contents are compared, because a copy may have been used since its last refresh, and because programs can change a file
//! without changing its size or mtime. A file without checksums is merely sent completely.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};

use rustix::fs::OFlags;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWrite;

use super::kept::{self, Candidate, Kept, Stamp};
use super::patch::{self, BLOCK_BYTES, Patch};
use crate::storage::volumes::archive::tarball;
use crate::storage::volumes::frames::Writer;
use crate::storage::volumes::moment::{Moment, Reading};
use crate::storage::volumes::transfer::cache::Cache;
use crate::storage::volumes::tree::holes::{self, is_zero};
use crate::storage::volumes::tree::listing::Listing;
use crate::storage::volumes::tree::version::{Activity, Version, has_lasting_versions};
use crate::storage::volumes::tree::{Tree, XATTR_BYTES_MAX};
use crate::storage::{Error, blocking};

type Hash = [u8; 32];

/// The regular files of a volume, by the hash of their names, owner, mode and extended attributes.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Checksums(HashMap<Hash, File>);

#[derive(Serialize, Deserialize)]
struct File {
    stamp: Stamp,
    /// The fraction of the mtime.
    nanoseconds: i64,
    /// The numbers and hashes of the blocks that contain more than zeros, in ascending order.
    blocks: Vec<(u64, Hash)>,
    #[serde(skip)]
    names: Vec<String>,
    #[serde(skip)]
    version: Option<Version>,
}

/// The files that need not be read again while they keep their version.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Versioned(HashMap<Hash, Entry>);

#[derive(Serialize, Deserialize)]
struct Entry {
    version: Version,
    blocks: Vec<(u64, Hash)>,
}

/// The files that a receiver keeps, and the changes that it has to make to them.
#[derive(Default)]
struct Changes {
    kept: Kept,
    patches: Vec<Patch>,
}

impl Checksums {
    /// Returns whether there are no files to compare with.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sends a volume to a receiver that has these files, and replaces the checksums by those of the volume.
    pub(crate) async fn send(
        &mut self,
        moment: &Moment,
        cache: &Cache,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<(), Error> {
        let reading = moment.open().await?;
        let cache = cache.clone();
        let old = std::mem::take(self);
        let compared = blocking(move || {
            let new = Self::read(&reading, &old, &cache)?;
            Ok((new.changes_since(&old), new))
        });
        let (changes, new) = compared.await?;
        *self = new;

        changes.kept.send(frames).await?;
        patch::send(&moment.path, &changes.patches, frames).await?;
        tarball::send(moment, &changes.kept.paths(), frames).await
    }

    /// Reads a volume, except for the files that it shares with an `earlier` snapshot or with the cache. Blocks.
    pub(crate) fn read(reading: &Reading, earlier: &Self, cache: &Cache) -> Result<Self, Error> {
        let tree = reading.tree();
        let rule = reading.activity.rule(tree)?;
        let is_lasting = has_lasting_versions(&tree.path);
        let mut cached = cache.load();
        let mut shared = earlier.versioned();
        let mut buffer = vec![0; BLOCK_BYTES];

        let mut read = |Candidate { names, found }: Candidate| {
            tree.require_wanted()?;
            let file = patch::open(&tree.path, &names[0], OFlags::RDONLY)?;
            let metadata = file.metadata()?;
            let key = identify(&file, &metadata, &names, &mut buffer)?;

            let is_reliable = is_lasting && rule.accepts(found.version, found.numbering);
            let version = is_reliable.then_some(found.version);
            let mut known =
                shared.0.remove(&key).into_iter().chain(cached.checksums.0.remove(&key));
            let blocks = match known.find(|entry| Some(entry.version) == version) {
                Some(same) => same.blocks,
                None => hash_blocks(tree, &file, metadata.len(), &mut buffer)?,
            };

            let stamp = Stamp::of(&metadata);
            let nanoseconds = metadata.mtime_nsec();
            io::Result::Ok((key, File { stamp, nanoseconds, blocks, names, version }))
        };
        let listing = Listing::read_if_small(tree)?;
        let new = Self(kept::candidates(&listing).filter_map(|file| read(file).ok()).collect());
        tree.require_wanted().map_err(Error::host("read", &tree.path))?;

        if reading.activity != Activity::Snapshot {
            cached.checksums = new.versioned();
            cache.save(&cached);
        }
        Ok(new)
    }

    fn versioned(&self) -> Versioned {
        let entries = self.0.iter().filter_map(|(key, file)| {
            Some((*key, Entry { version: file.version?, blocks: file.blocks.clone() }))
        });
        Versioned(entries.collect())
    }

    fn changes_since(&self, base: &Self) -> Changes {
        let mut changes = Changes::default();

        for (new, old) in self.0.iter().filter_map(|(key, new)| Some((new, base.0.get(key)?))) {
            let mut blocks = Vec::from_iter(new.blocks_not_in(old));
            if blocks.len() == new.blocks.len() {
                continue;
            }
            changes.kept.add(&new.names, old.stamp);

            blocks.extend(old.blocks_not_in(new));
            blocks.sort_unstable();
            blocks.dedup();

            let File { stamp, nanoseconds, .. } = *new;
            if !blocks.is_empty() || stamp != old.stamp || nanoseconds != old.nanoseconds {
                changes.patches.push(Patch {
                    path: new.names[0].clone(),
                    stamp,
                    nanoseconds,
                    blocks,
                });
            }
        }

        changes
    }
}

impl Versioned {
    /// Replaces each version, or removes its file.
    pub(crate) fn map_versions(&mut self, map: impl Fn(Version) -> Option<Version>) {
        self.0.retain(|_, entry| map(entry.version).inspect(|new| entry.version = *new).is_some());
    }
}

impl File {
    fn blocks_not_in(&self, other: &Self) -> impl Iterator<Item = u64> {
        let missing = self.blocks.iter().filter(|block| other.blocks.binary_search(block).is_err());
        missing.map(|(number, _)| *number)
    }
}

/// Returns the hash of the properties that a patch does not change.
fn identify(
    file: &fs::File,
    found: &fs::Metadata,
    names: &[String],
    buffer: &mut [u8],
) -> io::Result<Hash> {
    let (list, value) = buffer[..2 * XATTR_BYTES_MAX].split_at_mut(XATTR_BYTES_MAX);
    let length = match rustix::fs::flistxattr(file, &mut *list) {
        Err(rustix::io::Errno::NOTSUP) => 0,
        length => length?,
    };
    let mut attributes = Vec::new();
    for name in list[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        if name == b"security.capability" {
            return Err(io::Error::other("a patch would remove the capabilities of the file"));
        }
        let length = rustix::fs::fgetxattr(file, name, &mut *value)?;
        attributes.push((name, value[..length].to_vec()));
    }
    attributes.sort();
    let properties = (names, found.uid(), found.gid(), found.mode(), attributes);
    Ok(blake3::hash(&postcard::to_stdvec(&properties).map_err(io::Error::other)?).into())
}

/// Returns the hashes of a file's blocks, without reading its holes.
fn hash_blocks(
    tree: &Tree,
    file: &fs::File,
    size: u64,
    buffer: &mut [u8],
) -> io::Result<Vec<(u64, Hash)>> {
    let mut blocks = Vec::with_capacity(1);
    let mut offset = 0;

    while offset < size {
        tree.require_wanted()?;
        let Some(found) = holes::next_data(file, offset)? else { break };

        let number = found / BLOCK_BYTES as u64;
        let (start, length) = patch::locate(number, size);
        let data = &mut buffer[..length];
        file.read_exact_at(data, start)?;
        if !is_zero(data) {
            blocks.push((number, blake3::hash(data).into()));
        }
        offset = start + BLOCK_BYTES as u64;
    }
    Ok(blocks)
}
