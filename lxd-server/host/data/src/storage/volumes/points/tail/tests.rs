//! Tests of tails in a `dir` pool.

use std::fs;

use base::id::{InstanceId, TemporaryId};
use base::limits::TAIL_BYTES;
use machines::writes::RangeData;

use super::replay::Cursor;
use super::segments::SPARE_BYTES;
use super::*;
use crate::storage::volumes::{Volume, block};
use crate::storage::{Pool, dir};

const FIRST: Segment = Segment::first(TemporaryId::new(-7));

struct Holder {
    directory: tempfile::TempDir,
    store: Store,
    tails: Tails,
}

impl Holder {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let pool = Pool::for_test("holder", "dir", directory.path());
        dir::create(&pool).unwrap();
        let store = Store::new(&pool, InstanceId::new(1), &Volume::custom("default", "data"));
        let tails = Tails::create(vec![store.clone()], FIRST).unwrap();
        Self { directory, store, tails }
    }

    /// Returns two holders whose tails replace the first letter.
    fn without_and_with_padding() -> [Self; 2] {
        let mut plain = Self::new();
        plain.append(0, RangeData::Data(b"1"));

        let mut padded = Self::new();
        padded.append_series();
        assert!(padded.length() > padded.end());
        [plain, padded]
    }

    fn append(&mut self, offset: u64, contents: RangeData) {
        self.tails.complete(&part(offset, contents)).unwrap();
    }

    /// Appends enough small batches to get a padding.
    fn append_series(&mut self) {
        (0..SERIES).for_each(|_| self.append(0, RangeData::Data(b"1")));
    }

    /// Closes the last segment, and extends its file to this size.
    fn rotate_at(&mut self, bytes: u64) {
        let file = self.tails.disks[0].file.get_ref().try_clone().unwrap();
        self.tails.rotate().unwrap();
        file.set_len(bytes).unwrap();
    }

    /// Removes all segments before a tail, and returns the number of spares.
    fn prune(&self, start: Option<Segment>) -> usize {
        self.store.prune_tails(start, &self.store.segments().unwrap()).unwrap();
        self.store.spares().unwrap().len()
    }

    /// Continues in a spare whose batches replace each letter, and returns that segment.
    fn reuse(&mut self, bytes: u64) -> Segment {
        (0..6).for_each(|offset| self.append(offset, RangeData::Data(b"x")));
        self.rotate_at(bytes);
        self.prune(Some(self.tails.segment));

        self.tails.rotate().unwrap();
        assert_eq!(self.store.tail_bytes(), bytes);
        self.tails.segment
    }

    /// Returns the size of the first segment.
    fn length(&self) -> usize {
        self.store.segment(FIRST).metadata().unwrap().len().try_into().unwrap()
    }

    /// Returns the size of the batches in the last segment.
    fn end(&self) -> usize {
        self.tails.disks[0].end.try_into().unwrap()
    }

    /// Returns a disk of six letters after the tail from a segment on.
    fn replayed(&self, segment: Segment) -> Result<String, Error> {
        let path = self.directory.path().join("disk");
        fs::write(&path, "abcdef").unwrap();
        let disk = block::open(&path).unwrap();

        Replay { cursor: Cursor::new(&self.store, segment), disk }.catch_up()?;
        Ok(fs::read_to_string(path).unwrap())
    }
}

fn part(offset: u64, contents: RangeData) -> Vec<u8> {
    let mut part = Vec::new();
    Write { disk: 0, offset, contents }.append_to(&mut part).unwrap();
    part
}

#[test]
fn segments_are_applied_in_order_from_the_first_kept_one() {
    let mut holder = Holder::new();
    holder.append_series();
    holder.append(0, RangeData::Data(b"111"));
    holder.tails.rotate().unwrap();
    holder.append(2, RangeData::Data(b"222"));
    holder.append(3, RangeData::Zeros(1));
    assert_eq!(holder.replayed(FIRST).unwrap(), "112\x002f");

    holder.prune(Some(FIRST.next()));
    assert_eq!(holder.replayed(FIRST.next()).unwrap(), "ab2\x002f");
    let error = format!("{:?}", holder.replayed(FIRST).unwrap_err());
    assert!(error.contains("NotFound"), "{error}");
}

#[test]
fn no_part_of_a_batch_counts_before_its_last() {
    let mut holder = Holder::new();
    holder.append_series();
    holder.tails.add(&part(1, RangeData::Data(b"2"))).unwrap();
    holder.tails.add(&part(2, RangeData::Data(b"3"))).unwrap();
    assert_eq!(holder.replayed(FIRST).unwrap(), "1bcdef");

    holder.tails.complete(&[]).unwrap();
    assert_eq!(holder.replayed(FIRST).unwrap(), "123def");
}

#[test]
fn a_batch_that_no_reader_would_accept_is_an_error() {
    let mut holder = Holder::new();
    let half = part(0, RangeData::Data(&vec![1; BATCH_BYTES_MAX / 2]));
    holder.tails.add(&half).unwrap();
    let error = holder.tails.complete(&half).err().unwrap();
    let cause = std::error::Error::source(&error).unwrap();
    assert_eq!(cause.to_string(), "The batch is too large");
    assert_eq!(holder.replayed(FIRST).unwrap(), "abcdef");
}

#[test]
fn only_the_last_segment_may_end_with_a_torn_batch() {
    let mut holder = Holder::new();
    holder.append(0, RangeData::Data(b"11"));
    let path = holder.store.segment(FIRST);
    let confirmed = holder.end();
    holder.append(1, RangeData::Data(b"22"));
    let whole = &fs::read(&path).unwrap()[..holder.end()];

    for length in confirmed..whole.len() {
        let zeros = vec![0; whole.len() - length];
        for torn in [whole[..length].to_vec(), [&whole[..length], &zeros].concat()] {
            fs::write(&path, torn).unwrap();
            assert_eq!(holder.replayed(FIRST).unwrap(), "11cdef", "{length}");
            assert!(!holder.store.is_tail_damaged(FIRST).unwrap(), "{length}");
        }
    }

    holder.tails.rotate().unwrap();
    let error = format!("{:?}", holder.replayed(FIRST).unwrap_err());
    assert!(error.contains("Confirmed writes are damaged"), "{error}");
}

#[test]
fn a_torn_batch_may_lack_its_header() {
    for mut holder in Holder::without_and_with_padding() {
        let confirmed = holder.end();
        holder.append(1, RangeData::Data(b"22"));
        let path = holder.store.segment(FIRST);
        let mut torn = fs::read(&path).unwrap();

        torn[confirmed..][..HEADER_BYTES].fill(0);
        fs::write(&path, torn).unwrap();
        assert_eq!(holder.replayed(FIRST).unwrap(), "1bcdef");
    }
}

#[test]
fn damage_to_any_byte_before_the_last_batch_is_an_error() {
    for mut holder in Holder::without_and_with_padding() {
        let confirmed = holder.end();
        holder.append(1, RangeData::Data(b"22"));
        let path = holder.store.segment(FIRST);
        let whole = fs::read(&path).unwrap();

        for position in 0..confirmed {
            let mut damaged = whole.clone();
            damaged[position] ^= 0x40;
            fs::write(&path, damaged).unwrap();

            let error = format!("{:?}", holder.replayed(FIRST).unwrap_err());
            assert!(error.contains("Confirmed writes are damaged"), "{position}: {error}");
            assert!(holder.store.is_tail_damaged(FIRST).unwrap(), "{position}");
        }
    }
}

#[test]
fn small_batches_do_not_extend_the_segment() {
    let mut holder = Holder::new();
    holder.append_series();
    let padded = holder.length();

    holder.append(1, RangeData::Data(b"2"));
    assert_eq!(holder.length(), padded);
    assert_eq!(holder.replayed(FIRST).unwrap(), "12cdef");

    holder.append(0, RangeData::Data(&vec![3; PADDING_BYTES]));
    assert_eq!(holder.length(), holder.end());
    assert!(!holder.store.is_tail_damaged(FIRST).unwrap());
}

#[test]
fn the_remainders_of_large_writes_get_no_padding() {
    let mut holder = Holder::new();
    for _ in 0..SERIES {
        for kib in [1016, 8] {
            holder.append(0, RangeData::Data(&vec![1; kib << 10]));
            assert_eq!(holder.length(), holder.end());
        }
    }
}

#[test]
fn a_tail_that_grows_while_it_is_read_is_not_damaged() {
    let mut holder = Holder::new();
    holder.append_series();
    let mut cursor = Cursor::new(&holder.store, FIRST);

    // The reader has buffered the padding, which two batches then replace.
    let mut batches = 0;
    let read = cursor.advance(|_| {
        batches += 1;
        if batches == 1 {
            holder.append(1, RangeData::Data(b"2"));
            holder.append(2, RangeData::Data(b"3"));
        }
        Ok(())
    });

    read.unwrap();
    assert_eq!(batches, SERIES + 2);
}

#[test]
fn a_missing_segment_between_others_is_an_error() {
    let mut holder = Holder::new();
    holder.tails.rotate().unwrap();
    holder.tails.rotate().unwrap();
    assert!(!holder.store.is_tail_damaged(FIRST).unwrap());

    holder.store.prune_tails(None, &[FIRST.next()]).unwrap();
    assert!(holder.store.has_tail(FIRST));
    let error = format!("{:?}", holder.replayed(FIRST).unwrap_err());
    assert!(error.contains("NotFound"), "{error}");
    assert!(holder.store.is_tail_damaged(FIRST).unwrap());
}

#[test]
fn a_write_beyond_the_disk_is_an_error() {
    let mut holder = Holder::new();
    holder.append(5, RangeData::Data(b"11"));
    let error = format!("{:?}", holder.replayed(FIRST).unwrap_err());
    assert!(error.contains("beyond the end of the disk"), "{error}");
}

#[test]
fn the_former_batches_of_a_spare_are_neither_applied_nor_damage() {
    let mut holder = Holder::new();
    let start = holder.reuse(*SPARE_BYTES.end());
    assert_eq!(holder.replayed(start).unwrap(), "abcdef");

    // This batch ends exactly where a former one begins.
    holder.append(0, RangeData::Data(b"1"));
    assert_eq!(holder.replayed(start).unwrap(), "1bcdef");

    holder.tails.add(&part(1, RangeData::Data(b"2"))).unwrap();
    assert_eq!(holder.replayed(start).unwrap(), "1bcdef");

    holder.tails.complete(&[]).unwrap();
    holder.tails.rotate().unwrap();
    holder.append(2, RangeData::Data(b"3"));
    assert_eq!(holder.replayed(start).unwrap(), "123def");
}

#[test]
fn a_former_batch_in_place_of_a_confirmed_one_is_damage() {
    let mut holder = Holder::new();
    let start = holder.reuse(*SPARE_BYTES.start());
    let mut former = fs::read(holder.store.segment(start)).unwrap();
    holder.append(0, RangeData::Data(b"1"));
    former.truncate(holder.end());
    holder.append(1, RangeData::Data(b"2"));

    holder.tails.disks[0].file.get_ref().write_all_at(&former, 0).unwrap();
    assert!(holder.store.is_tail_damaged(start).unwrap());
}

#[test]
fn spares_have_the_size_of_one_tail_at_most_and_last_until_the_next_round() {
    let mut holder = Holder::new();
    let most = TAIL_BYTES / SEGMENT_BYTES;
    (0..=most).for_each(|_| holder.rotate_at(SEGMENT_BYTES));

    assert_eq!(holder.prune(Some(holder.tails.segment)) as u64, most);
    assert_eq!(holder.store.segments().unwrap(), [holder.tails.segment]);
    assert_eq!(holder.prune(Some(holder.tails.segment)), 0);
}

#[test]
fn only_segments_of_the_same_session_and_a_fitting_size_become_spares() {
    let other = Segment::first(TemporaryId::new(8)).next();
    for (bytes, start) in [
        (SEGMENT_BYTES, None),
        (SEGMENT_BYTES, Some(other)),
        (SPARE_BYTES.start() - 1, Some(FIRST.next())),
        (SPARE_BYTES.end() + 1, Some(FIRST.next())),
    ] {
        let mut holder = Holder::new();
        holder.rotate_at(bytes);

        assert_eq!(holder.prune(start), 0, "{bytes} {start:?}");
        assert!(!holder.store.has_tail(FIRST));
    }
}
