//! Checksums of the files in a volume, with which a sender finds the data that a receiver already has.
//!
//! Contents are compared, because a copy may have been used since its last refresh, and because programs can change a file
//! without changing its size or mtime. A file without checksums is merely sent completely.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use jiff::Timestamp;
use rustix::fs::{OFlags, SeekFrom};
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use super::patch::{self, BLOCK_BYTES, Patch, is_zero};
use super::unchanged::{Listing, Stamp, Version, XATTR_BYTES_MAX};
use crate::storage::volumes::transfer::cache::{Cache, Entries, Entry, has_reliable_versions};
use crate::storage::{Error, blocking};

pub(crate) type Hash = [u8; 32];
/// The files that a receiver keeps, and the changes that it has to make to them.
type Changes = (Vec<(String, Stamp)>, Vec<Patch>);

/// The regular files of a volume, by the hash of their names, owner, mode and extended attributes.
///
/// Unlike the native streams of drivers, checksums work between different drivers, and need no common snapshot that
/// occupies space.
#[derive(Default, Serialize, Deserialize)]
pub struct Checksums(HashMap<Hash, File>);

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

/// The use of the cache of a volume while its files are read.
#[derive(Clone)]
pub(crate) enum Caching {
    Off,
    /// The files are those of a snapshot, which may share some with the volume.
    Read(Cache),
    /// The files are those of the volume. All changes before `written` are on disk, so later writes to mapped files change
    /// the ctime.
    Update {
        cache: Cache,
        written: Timestamp,
    },
}

impl Checksums {
    /// Returns the checksums as they are sent to another member.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).expect("hashes and numbers can be written")
    }

    /// Parses the result of [`Self::encode`]. Returns `None` if it is incomplete.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    /// Returns whether there are no files to compare with.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Replaces the checksums by those of a volume that does not change, and returns the differences.
    pub(crate) async fn advance(
        &mut self,
        root: &Path,
        caching: Caching,
    ) -> Result<Changes, Error> {
        let caching = if has_reliable_versions(root) { caching } else { Caching::Off };
        let root = root.to_owned();
        let old = std::mem::take(self);
        let stop = CancellationToken::new();
        // Reading can take hours, and a stopping daemon waits for blocking tasks.
        let _stop = stop.clone().drop_guard();
        let used = caching.clone();
        let compared = blocking(move || {
            let new = Self::read(&root, &old, &used, &stop);
            Ok((new.changes_since(&old), new))
        });
        let changes;
        (changes, *self) = compared.await?;
        if let Caching::Update { cache, .. } = caching {
            cache.save(self.entries().collect()).await;
        }
        Ok(changes)
    }

    /// Reads a volume, except for the files that it shares with an `earlier` snapshot or with the cache.
    fn read(root: &Path, earlier: &Self, caching: &Caching, stop: &CancellationToken) -> Self {
        let (mut known, written) = match caching {
            Caching::Off => (Entries::new(), None),
            Caching::Read(cache) => (cache.load(), None),
            Caching::Update { cache, written } => (cache.load(), Some(*written)),
        };
        let mut shared = Entries::from_iter(earlier.entries());
        let mut buffer = vec![0; BLOCK_BYTES];
        let is_reliable = has_reliable_versions(root);
        let mut read = |(names, version): (Vec<String>, Option<Version>)| {
            let file = patch::open(root, &names[0], OFlags::RDONLY)?;
            let found = file.metadata()?;
            let version = version.filter(|_| is_reliable);
            let key = identify(&file, &found, &names, &mut buffer)?;
            let mut entries = shared.remove(&key).into_iter().chain(known.remove(&key));
            let blocks =
                match entries.find(|one| (Some(one.version), one.size) == (version, found.len())) {
                    Some(same) => same.blocks,
                    None => hash_blocks(&file, found.len(), &mut buffer, stop)?,
                };
            let stamp = Stamp::of(&found);
            let nanoseconds = found.mtime_nsec();
            io::Result::Ok((key, File { stamp, nanoseconds, blocks, names, version }))
        };
        let inodes = Listing::read(root, Timestamp::MAX).into_inodes(written);
        Self(
            inodes
                .take_while(|_| !stop.is_cancelled())
                .filter_map(|inode| read(inode).ok())
                .collect(),
        )
    }

    /// Returns the files that have a version.
    fn entries(&self) -> impl Iterator<Item = (Hash, Entry)> {
        self.0.iter().filter_map(|(key, file)| {
            let version = file.version?;
            let size = file.stamp.size;
            Some((*key, Entry { version, size, blocks: file.blocks.clone() }))
        })
    }

    fn changes_since(&self, base: &Self) -> Changes {
        let mut kept = Vec::new();
        let mut patches = Vec::new();
        for (new, old) in self.0.iter().filter_map(|(key, new)| Some((new, base.0.get(key)?))) {
            let mut blocks = Vec::from_iter(new.blocks_not_in(old));
            if blocks.len() == new.blocks.len() {
                continue;
            }
            blocks.extend(old.blocks_not_in(new));
            blocks.sort_unstable();
            blocks.dedup();
            kept.extend(new.names.iter().map(|name| (name.clone(), old.stamp)));
            let File { stamp, nanoseconds, .. } = *new;
            if !blocks.is_empty() || (stamp, nanoseconds) != (old.stamp, old.nanoseconds) {
                patches.push(Patch { path: new.names[0].clone(), stamp, nanoseconds, blocks });
            }
        }
        (kept, patches)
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
    file: &fs::File,
    size: u64,
    buffer: &mut [u8],
    stop: &CancellationToken,
) -> io::Result<Vec<(u64, Hash)>> {
    let mut blocks = Vec::with_capacity(1);
    let mut offset = 0;
    while offset < size && !stop.is_cancelled() {
        let number = match rustix::fs::seek(file, SeekFrom::Data(offset)) {
            Err(rustix::io::Errno::NXIO) => break,
            found => found? / BLOCK_BYTES as u64,
        };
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
