//! The digests of a file's blocks. Those of a large file are in a temporary file, except for one *window*. All functions block.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::{fmt, io, mem};

use serde::de::{self, SeqAccess, Visitor};
use serde::ser::{self, SerializeSeq};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::storage::volumes::tree::listing::Digest;

/// The bytes of a file whose digests are in memory together.
const WINDOW_BYTES: u64 = 1 << 30;
/// The fewest blocks for which a window is stored, so that sparse files cannot use up the descriptors.
const STORED_BLOCKS_MIN: usize = 1024;
/// The folder of the temporary files. Unlike `/tmp`, it is on a disk.
const FOLDER: &str = "/var/tmp";

/// The digests of the blocks that are not only zeros. Its serialised form is a sorted list.
#[derive(Default)]
pub(super) struct Digests {
    /// The blocks of the open window, sorted.
    open: Vec<Block>,
    /// `None` as long as only the first window was opened.
    others: Option<Box<Windows>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Block {
    offset: u64,
    digest: Digest,
}

#[derive(Default)]
struct Windows {
    /// The number of the open window.
    open: u64,
    /// The other windows that have blocks, by their numbers.
    closed: BTreeMap<u64, Closed>,
    /// A file without a name, to which windows are appended.
    file: Option<File>,
}

enum Closed {
    Stored { position: u64, bytes: usize, blocks: usize },
    Kept(Vec<Block>),
}

impl Digests {
    /// Sets the digest of a block, and returns whether it has changed.
    pub(super) fn set(&mut self, offset: u64, digest: Digest) -> io::Result<bool> {
        self.open_window(offset / WINDOW_BYTES)?;

        match self.open.binary_search_by_key(&offset, |block| block.offset) {
            Ok(index) => Ok(mem::replace(&mut self.open[index].digest, digest) != digest),
            Err(index) => {
                self.open.insert(index, Block { offset, digest });
                Ok(true)
            }
        }
    }

    /// Removes the blocks that begin in a range, and passes their offsets to a function.
    pub(super) fn remove(
        &mut self,
        range: Range<u64>,
        mut each: impl FnMut(u64) -> io::Result<()>,
    ) -> io::Result<()> {
        if range.is_empty() {
            return Ok(());
        }

        for number in self.numbers(range.start / WINDOW_BYTES..range.end.div_ceil(WINDOW_BYTES)) {
            self.open_window(number)?;
            let start = self.open.partition_point(|block| block.offset < range.start);
            let end = self.open.partition_point(|block| block.offset < range.end);
            self.open.drain(start..end).try_for_each(|block| each(block.offset))?;
        }
        Ok(())
    }

    /// Returns the offsets of the blocks that only one of two files has, or that have different data.
    pub(super) fn differences(&self, other: &Self) -> io::Result<BTreeSet<u64>> {
        let mut offsets = BTreeSet::new();
        for number in &self.numbers(0..u64::MAX) | &other.numbers(0..u64::MAX) {
            let ours = self.window(number)?;
            let theirs = other.window(number)?;

            for (some, others) in [(&ours, &theirs), (&theirs, &ours)] {
                let missing = some.iter().filter(|block| others.binary_search(block).is_err());
                offsets.extend(missing.map(|block| block.offset));
            }
        }
        Ok(offsets)
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.open.shrink_to_fit();
    }

    fn count(&self) -> usize {
        let closed = self.others.iter().flat_map(|others| others.closed.values());
        let counts = closed.map(|window| match window {
            Closed::Stored { blocks, .. } => *blocks,
            Closed::Kept(blocks) => blocks.len(),
        });
        self.open.len() + counts.sum::<usize>()
    }

    fn open_number(&self) -> u64 {
        self.others.as_ref().map_or(0, |others| others.open)
    }

    /// Returns those numbers in a range whose windows may have blocks.
    fn numbers(&self, range: Range<u64>) -> BTreeSet<u64> {
        let closed = self.others.iter().flat_map(|others| others.closed.range(range.clone()));
        let open = Some(self.open_number()).filter(|number| range.contains(number));
        closed.map(|(number, _)| *number).chain(open).collect()
    }

    fn window(&self, number: u64) -> io::Result<Cow<'_, [Block]>> {
        match &self.others {
            _ if number == self.open_number() => Ok(Cow::Borrowed(&self.open)),
            Some(others) => others.read(number).map(Cow::Owned),
            None => Ok(Cow::default()),
        }
    }

    fn open_window(&mut self, number: u64) -> io::Result<()> {
        if number == self.open_number() {
            return Ok(());
        }

        let others = self.others.get_or_insert_default();
        let former = mem::replace(&mut self.open, others.read(number)?);
        others.close(former);

        others.closed.remove(&number);
        others.open = number;
        Ok(())
    }
}

impl Windows {
    fn read(&self, number: u64) -> io::Result<Vec<Block>> {
        match self.closed.get(&number) {
            None => Ok(Vec::new()),
            Some(Closed::Kept(blocks)) => Ok(blocks.clone()),
            Some(&Closed::Stored { position, bytes, .. }) => {
                let file = self.file.as_ref().expect("a window was stored");
                let mut encoded = vec![0; bytes];
                file.read_exact_at(&mut encoded, position)?;
                postcard::from_bytes(&encoded).map_err(io::Error::other)
            }
        }
    }

    /// Closes the open window, which has these blocks.
    fn close(&mut self, blocks: Vec<Block>) {
        if blocks.is_empty() {
            return;
        }

        // A host with a full disk must still be able to hand over its instances.
        let stored = (blocks.len() >= STORED_BLOCKS_MIN).then(|| self.store(&blocks).ok());
        self.closed.insert(self.open, stored.flatten().unwrap_or(Closed::Kept(blocks)));
    }

    fn store(&mut self, blocks: &[Block]) -> io::Result<Closed> {
        let file = match &mut self.file {
            Some(file) => file,
            missing => missing.insert(tempfile::tempfile_in(FOLDER)?),
        };

        let encoded = postcard::to_stdvec(blocks).map_err(io::Error::other)?;
        let position = file.metadata()?.len();
        file.write_all_at(&encoded, position)?;
        Ok(Closed::Stored { position, bytes: encoded.len(), blocks: blocks.len() })
    }
}

impl Serialize for Digests {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.count()))?;
        for number in self.numbers(0..u64::MAX) {
            let blocks = self.window(number).map_err(ser::Error::custom)?;
            blocks.iter().try_for_each(|block| list.serialize_element(block))?;
        }
        list.end()
    }
}

impl<'de> Deserialize<'de> for Digests {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::default())
    }
}

impl<'de> Visitor<'de> for Digests {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str("a sorted list of blocks")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Self, A::Error> {
        while let Some(block) = list.next_element::<Block>()? {
            if self.open.last().is_some_and(|last| last.offset >= block.offset) {
                return Err(de::Error::invalid_value(de::Unexpected::Seq, &self));
            }

            self.open_window(block.offset / WINDOW_BYTES).map_err(de::Error::custom)?;
            self.open.push(block);
        }

        self.shrink_to_fit();
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    use super::*;
    use crate::storage::volumes::changes::section::BLOCK_BYTES;

    /// The distance of blocks with which a window is just stored.
    const STEP: u64 = WINDOW_BYTES / STORED_BLOCKS_MIN as u64;

    /// Returns the list that earlier releases store and send.
    fn list(model: &BTreeMap<u64, Digest>) -> Vec<u8> {
        postcard::to_stdvec(&Vec::from_iter(model)).unwrap()
    }

    fn filled(windows: u64) -> BTreeMap<u64, Digest> {
        let offsets = (0..windows * WINDOW_BYTES / STEP).map(|number| number * STEP);
        offsets.map(|offset| (offset, Digest::of(&[0]))).collect()
    }

    #[test]
    fn only_one_window_of_a_large_file_is_in_memory() {
        let encoded = list(&filled(20));
        let digests: Digests = postcard::from_bytes(&encoded).unwrap();

        let closed = &digests.others.as_ref().unwrap().closed;
        assert!(closed.values().all(|window| matches!(window, Closed::Stored { .. })));
        assert_eq!([closed.len(), digests.open.len()], [19, STORED_BLOCKS_MIN]);
        assert_eq!(postcard::to_stdvec(&digests).unwrap(), encoded);
    }

    #[test]
    fn a_sparse_file_needs_no_descriptor() {
        let mut digests = Digests::default();
        for number in 0..100 {
            digests.set(number * WINDOW_BYTES, Digest::of(&[0])).unwrap();
        }
        assert!(digests.others.unwrap().file.is_none());
    }

    #[test]
    fn an_unsorted_list_is_rejected() {
        let blocks = [WINDOW_BYTES, 0].map(|offset| (offset, Digest::of(&[0])));
        let encoded = postcard::to_stdvec(&blocks[..]).unwrap();
        assert!(postcard::from_bytes::<Digests>(&encoded).is_err());
    }

    #[test]
    fn changes_across_windows_have_the_effect_of_those_in_one_map() {
        let mut random = StdRng::seed_from_u64(1);
        let before = filled(3);
        let load = || postcard::from_bytes::<Digests>(&list(&before)).unwrap();
        let mut model = before.clone();
        let mut digests = load();

        for step in 0..200 {
            let offset = random.random_range(0..4 * WINDOW_BYTES / STEP) * STEP;
            if step % 20 > 0 {
                let digest = Digest::of(&[random.random_range(0..2)]);
                let is_changed = model.insert(offset, digest) != Some(digest);
                assert_eq!(digests.set(offset, digest).unwrap(), is_changed);
                continue;
            }

            let range = offset..offset + random.random_range(0..4000) * BLOCK_BYTES;
            let mut removed = model.extract_if(range.clone(), |_, _| true).map(|(at, _)| at);
            let check = |offset| {
                assert_eq!(removed.next(), Some(offset));
                Ok(())
            };
            digests.remove(range, check).unwrap();
            assert_eq!(removed.next(), None);
        }

        assert_eq!(postcard::to_stdvec(&digests).unwrap(), list(&model));
        let offsets = before.keys().chain(model.keys()).copied();
        let changed = offsets.filter(|offset| before.get(offset) != model.get(offset));
        assert_eq!(digests.differences(&load()).unwrap(), changed.collect());
    }
}
