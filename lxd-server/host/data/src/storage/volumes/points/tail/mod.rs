//! Tails: the writes of a guest since a point, which the holder of a synchronous replica appends to files.
//!
//! A tail begins before its point was captured. Repeating the earlier writes in their order does no harm, so the two need
//! no common moment. All functions block.

mod replay;
mod segments;
#[cfg(test)]
mod tests;

pub use replay::Replay;

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::FileExt;

use base::id::Segment;
use base::limits::TAIL_BYTES_MAX;
use machines::writes::{BATCH_BYTES_MAX, Write};

use super::Store;
use crate::storage::Error;

/// The bytes of writes after which the owner begins the next segment.
pub const SEGMENT_BYTES: u64 = 32 << 20;
/// The most bytes that follow the last confirmed batch of a tail: a torn batch, a padding, or the rest of a spare.
const UNUSED_BYTES_MAX: u64 = SEGMENT_BYTES + BATCH_BYTES_MAX as u64;

const MARK_BYTES: usize = size_of::<i64>();
/// The bytes before each batch in a segment: the mark of the segment, and the length and digest of the batch.
const HEADER_BYTES: usize = MARK_BYTES + size_of::<u32>() + blake3::OUT_LEN;

/// The zeros that are written ahead of a series of small batches. Overwriting them does not extend the file, so a flush
/// on ext4 needs no commit of the journal. Only the last segment ends with such zeros.
const PADDING_BYTES: usize = 256 << 10;
/// The size from which a batch would use up the zeros too soon.
const SMALL_BATCH_BYTES: usize = PADDING_BYTES / 8;
/// The small batches that make a series. Guests split large writes, and the zeros would be wasted on the remainders.
const SERIES: usize = 4;

/// The open segments for all disks of a machine.
pub struct Tails {
    segment: Segment,
    disks: Vec<Appender>,
}

struct Appender {
    store: Store,
    file: BufWriter<File>,
    /// The end of the last batch.
    end: u64,
    /// The hasher that has read the writes of the next batch so far.
    pending: blake3::Hasher,
    /// The end of the last padding.
    padded: u64,
    /// The number of batches since the last large one.
    small_batches: usize,
    /// The size of all segments in the store, unless some were deleted since it was measured.
    bytes: u64,
}

impl Tails {
    /// Creates a segment in each store durably. The position of a store is that of its disk in the batches.
    pub fn create(stores: Vec<Store>, segment: Segment) -> Result<Self, Error> {
        let disks = stores.into_iter().map(|store| Appender::create(store, segment));
        Ok(Self { segment, disks: disks.collect::<Result<_, _>>()? })
    }

    /// Continues with the next segment.
    pub fn rotate(&mut self) -> Result<(), Error> {
        for disk in &self.disks {
            disk.close().map_err(Error::host("close", &disk.store.segment(self.segment)))?;
        }

        let stores = self.disks.iter().map(|disk| disk.store.clone()).collect();
        *self = Self::create(stores, self.segment.next())?;
        Ok(())
    }

    /// Adds writes to a batch that continues, and lets the disks begin to store them. After an error, nothing may be added.
    pub fn add(&mut self, writes: &[u8]) -> Result<(), Error> {
        self.distribute(writes)?;
        self.for_pending(|disk, _| containers::start_writeback(disk.file.get_ref()))
    }

    /// Adds the last writes to a batch, and stores it durably. After an error, nothing may be added.
    pub fn complete(&mut self, writes: &[u8]) -> Result<(), Error> {
        self.distribute(writes)?;
        self.for_pending(Appender::complete)
    }

    fn distribute(&mut self, writes: &[u8]) -> Result<(), Error> {
        let segment = self.segment;
        for write in Write::parse_all(writes).map_err(|_| Error::Interrupted)? {
            let disk = self.disks.get_mut(usize::from(write.disk)).ok_or(Error::Interrupted)?;
            disk.add(segment, &write).map_err(|error| disk.failed(segment, error))?;
        }
        self.for_pending(|disk, _| disk.file.flush())
    }

    /// Calls a function for each disk that has writes in the present batch.
    fn for_pending(
        &mut self,
        work: impl Fn(&mut Appender, Segment) -> io::Result<()>,
    ) -> Result<(), Error> {
        for disk in self.disks.iter_mut().filter(|disk| disk.pending.count() > 0) {
            work(disk, self.segment).map_err(|error| disk.failed(self.segment, error))?;
        }
        Ok(())
    }
}

impl Appender {
    fn create(store: Store, segment: Segment) -> Result<Self, Error> {
        let bytes = store.tail_bytes();
        let file = BufWriter::new(store.create_segment(segment)?);
        let pending = blake3::Hasher::new();
        Ok(Self { store, file, end: 0, pending, padded: 0, small_batches: 0, bytes })
    }

    fn add(&mut self, segment: Segment, write: &Write) -> io::Result<()> {
        if self.pending.count() == 0 {
            self.begin(segment)?;
        }

        write.append_to(&mut self.pending)?;
        if self.pending.count() > BATCH_BYTES_MAX as u64 {
            return Err(io::Error::other("The batch is too large"));
        }
        write.append_to(&mut self.file)
    }

    /// Writes a header that only has its mark, so that readers find the batch incomplete.
    fn begin(&mut self, segment: Segment) -> io::Result<()> {
        if self.bytes > TAIL_BYTES_MAX {
            self.bytes = self.store.tail_bytes();
        }
        if self.bytes > TAIL_BYTES_MAX {
            return Err(io::Error::other("The guest writes faster than rounds can follow"));
        }

        self.file.write_all(&mark(segment))?;
        self.file.write_all(&[0; HEADER_BYTES - MARK_BYTES])
    }

    /// Writes the header of the pending batch, and the batch to disk.
    fn complete(&mut self, segment: Segment) -> io::Result<()> {
        let file = self.file.get_ref();
        let start = self.end;
        file.write_all_at(&header(segment, &self.pending)?, start)?;

        let bytes = HEADER_BYTES as u64 + self.pending.count();
        self.pending.reset();
        self.bytes += bytes;
        self.end += bytes;

        let is_small = bytes < SMALL_BATCH_BYTES as u64;
        self.small_batches = if is_small { self.small_batches + 1 } else { 0 };
        if self.end > self.padded && self.small_batches >= SERIES {
            file.write_all_at(&vec![0; PADDING_BYTES], self.end)?;
            self.padded = self.end + PADDING_BYTES as u64;
        }
        file.sync_data()
    }

    fn failed(&self, segment: Segment, error: io::Error) -> Error {
        Error::host("write", &self.store.segment(segment))(error)
    }

    /// Removes the padding, or the rest of a spare, durably.
    fn close(&self) -> io::Result<()> {
        self.file.get_ref().set_len(self.end)?;
        self.file.get_ref().sync_data()
    }
}

/// Returns the header for the batch that a hasher has read.
fn header(segment: Segment, batch: &blake3::Hasher) -> io::Result<Vec<u8>> {
    let length = u32::try_from(batch.count()).map_err(io::Error::other)?;
    Ok([&mark(segment)[..], &length.to_be_bytes(), batch.finalize().as_bytes()].concat())
}

/// Returns the first bytes of each header in a segment. The session is random, so they do not occur in a guest's data.
fn mark(segment: Segment) -> [u8; MARK_BYTES] {
    (segment.session.get() ^ i64::from(segment.number)).to_be_bytes()
}
