//! The reading of tails, which distinguishes an unconfirmed end from damage.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;

use base::id::{PointId, Segment};
use machines::writes::{BATCH_BYTES_MAX, RangeData, Write};
use memchr::memmem;
use rustix::io::Errno;

use super::{HEADER_BYTES, MARK_BYTES, Store, UNUSED_BYTES_MAX, header, mark};
use crate::storage::Error;
use crate::storage::volumes::tree::holes;
use crate::storage::volumes::{Claim, block, flush};

/// The progress of applying a tail to a disk.
pub struct Replay {
    pub(super) cursor: Cursor,
    pub(super) disk: File,
}

/// A position in a tail.
pub(super) struct Cursor {
    store: Store,
    segment: Segment,
    /// The bytes of the segment that were read.
    offset: u64,
}

impl Store {
    /// Reads a whole tail, and returns whether a confirmed batch in it is missing or damaged.
    pub fn is_tail_damaged(&self, start: Segment) -> Result<bool, Error> {
        let mut cursor = Cursor::new(self, start);
        let Err(error) = cursor.advance(|_| Ok(())) else { return Ok(false) };

        // File systems with checksums report damage as an error of the disk.
        let is_damage = matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::NotFound)
            || Errno::from_io_error(&error) == Some(Errno::IO);
        if is_damage { Ok(true) } else { Err(cursor.failed("read", error)) }
    }

    /// Begins to apply a tail to the volume that [`Self::activate`] has created from its point.
    pub fn replay(&self, point: PointId, start: Segment, claim: &Claim) -> Result<Replay, Error> {
        // A rollback returns these files to the store. With the tail they are still the replica, but the owner's
        // manifest no longer describes them.
        if self.is_dir() {
            let mark = self.alteration(point);
            File::create(&mark).map_err(Error::host("create", &mark))?;
            flush::entry(&self.folder)?;
        }

        let path = claim.path(&self.pool, None)?.join(block::FILE);
        let disk = block::open(&path).map_err(Error::host("open", &path))?;
        Ok(Replay { cursor: Cursor::new(self, start), disk })
    }
}

impl Replay {
    /// Applies the batches that have arrived since the last call, and writes the disk durably.
    ///
    /// An incomplete batch at the end is left for the next call. It was not confirmed, so no guest relies on it.
    pub fn catch_up(&mut self) -> Result<(), Error> {
        let Self { cursor, disk } = self;
        let applied = cursor.advance(|batch| apply(batch, disk)).and_then(|()| disk.sync_data());
        applied.map_err(|error| cursor.failed("apply", error))
    }
}

impl Cursor {
    pub(super) fn new(store: &Store, start: Segment) -> Self {
        Self { store: store.clone(), segment: start, offset: 0 }
    }

    /// Passes all further batches to a function.
    pub(super) fn advance(
        &mut self,
        mut each: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        loop {
            // A segment no longer grows once a later one exists.
            let Segment { session, number } = self.segment;
            let all = self.store.segments().map_err(io::Error::other)?;
            let is_closed =
                all.iter().any(|segment| segment.session == session && segment.number > number);

            let file = File::open(self.store.segment(self.segment))?;
            let length = file.metadata()?.len();
            self.read_intact(&file, length, &mut each)?;
            if self.offset < length && (is_closed || self.has_successor(&file, length)?) {
                // The batch may have replaced the padding since it was read.
                let offset = self.offset;
                self.read_intact(&file, length, &mut each)?;
                if self.offset > offset {
                    continue;
                }
                return Err(io::Error::new(ErrorKind::InvalidData, "Confirmed writes are damaged"));
            }

            if !is_closed {
                return Ok(());
            }
            self.segment = self.segment.next();
            self.offset = 0;
        }
    }

    /// Passes the intact batches up to a length of the segment to a function.
    fn read_intact(
        &mut self,
        mut file: &File,
        length: u64,
        each: &mut impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        file.seek(SeekFrom::Start(self.offset))?;
        let mut rest = BufReader::new(file.take(length.saturating_sub(self.offset)));

        while let Some(batch) = read_batch(&mut rest, self.segment)? {
            each(&batch)?;
            self.offset += (HEADER_BYTES + batch.len()) as u64;
        }
        Ok(())
    }

    /// Returns whether another batch was begun after the present one, which proves that the present one was confirmed.
    fn has_successor(&self, mut file: &File, length: u64) -> io::Result<bool> {
        let bytes = length - self.offset;
        if bytes > UNUSED_BYTES_MAX {
            return Ok(true);
        }

        let mut rest = Vec::new();
        file.seek(SeekFrom::Start(self.offset))?;
        file.take(bytes).read_to_end(&mut rest)?;

        Ok(memmem::find_iter(&rest, &mark(self.segment)).any(|position| position > 0))
    }

    fn failed(&self, action: &'static str, error: io::Error) -> Error {
        Error::host(action, &self.store.segment(self.segment))(error)
    }
}

/// Returns the next batch, or `None` if it is incomplete or damaged.
fn read_batch(from: &mut impl Read, segment: Segment) -> io::Result<Option<Vec<u8>>> {
    let mut found = Vec::new();
    from.take(HEADER_BYTES as u64).read_to_end(&mut found)?;
    let Some(length) = found.get(MARK_BYTES..).and_then(<[u8]>::first_chunk) else {
        return Ok(None);
    };

    let length = (u32::from_be_bytes(*length) as usize).min(BATCH_BYTES_MAX);
    let mut batch = Vec::with_capacity(length);
    from.take(length as u64).read_to_end(&mut batch)?;
    Ok((header(segment, blake3::Hasher::new().update(&batch))? == found).then_some(batch))
}

fn apply(batch: &[u8], disk: &File) -> io::Result<()> {
    let size = disk.metadata()?.len();
    for write in Write::parse_all(batch)? {
        if write.offset.saturating_add(write.length().into()) > size {
            return Err(io::Error::other("A write is beyond the end of the disk"));
        }

        match write.contents {
            RangeData::Data(data) => disk.write_all_at(data, write.offset)?,
            RangeData::Zeros(bytes) => holes::clear(disk, write.offset, bytes.into())?,
        }
    }
    Ok(())
}
