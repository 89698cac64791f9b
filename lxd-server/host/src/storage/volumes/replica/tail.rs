//! Tails: the writes of a guest since a point, which the holder of a synchronous replica appends to files.
//!
//! A tail begins before its point was captured. Repeating the earlier writes in their order does no harm, so the two need
//! no common moment. All functions block.

use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom, Write as _};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;

use base::id::{PointId, Segment};
use base::limits::TAIL_BYTES_MAX;
use machines::writes::{BATCH_BYTES_MAX, Contents, Write};

use super::{Store, exists, names};
use crate::path::Directory;
use crate::storage::volumes::tree::holes;
use crate::storage::volumes::{Claim, block, flush};
use crate::storage::{Error, dir};

/// The start of the names of segments.
const PREFIX: &str = "tail-";

/// The bytes before each batch in a segment: its length, and then its digest.
const LENGTH_BYTES: usize = 4;
const HEADER_BYTES: usize = LENGTH_BYTES + blake3::OUT_LEN;

/// The open segments for all disks of a machine.
pub struct Tails {
    segment: Segment,
    disks: Vec<Appender>,
}

struct Appender {
    store: Store,
    file: File,
    /// The size of all segments in the store, unless some were deleted since it was measured.
    bytes: u64,
}

/// The progress of applying a tail to a disk.
pub struct Replay {
    store: Store,
    segment: Segment,
    /// The bytes of the segment that were applied.
    offset: u64,
    disk: File,
}

impl Tails {
    /// Creates a segment in each store durably. The position of a store is that of its disk in the batches.
    pub fn create(stores: Vec<Store>, segment: Segment) -> Result<Self, Error> {
        let disks = stores.into_iter().map(|store| Appender::create(store, segment));
        Ok(Self { segment, disks: disks.collect::<Result<_, _>>()? })
    }

    /// Continues with the next segment.
    pub fn rotate(&mut self) -> Result<(), Error> {
        let stores = self.disks.iter().map(|disk| disk.store.clone()).collect();
        *self = Self::create(stores, self.segment.next())?;
        Ok(())
    }

    /// Stores a batch durably. After an error, nothing may be added.
    pub fn append(&mut self, batch: &[u8]) -> Result<(), Error> {
        let mut entries = vec![vec![0; HEADER_BYTES]; self.disks.len()];
        for write in Write::parse_all(batch).map_err(|_| Error::Interrupted)? {
            write.append_to(entries.get_mut(usize::from(write.disk)).ok_or(Error::Interrupted)?);
        }

        for (disk, entry) in self.disks.iter_mut().zip(entries) {
            if entry.len() > HEADER_BYTES {
                let path = disk.store.segment(self.segment);
                disk.append(entry).map_err(Error::host("write", &path))?;
            }
        }
        Ok(())
    }
}

impl Appender {
    fn create(store: Store, segment: Segment) -> Result<Self, Error> {
        store.create_folder()?;

        let path = store.segment(segment);
        let file = File::options().append(true).create_new(true).mode(0o600).open(&path);
        let file = file.map_err(Error::host("create", &path))?;
        flush::entry(&path)?;
        flush::entry(&store.folder)?;

        Ok(Self { bytes: store.tail_bytes(), store, file })
    }

    /// Fills in the header of an entry, and writes it to disk.
    fn append(&mut self, mut entry: Vec<u8>) -> io::Result<()> {
        if self.bytes > TAIL_BYTES_MAX {
            self.bytes = self.store.tail_bytes();
        }
        if self.bytes > TAIL_BYTES_MAX {
            return Err(io::Error::other("The guest writes faster than rounds can follow"));
        }

        let (header, batch) = entry.split_at_mut(HEADER_BYTES);
        let length = u32::try_from(batch.len()).map_err(io::Error::other)?;
        header[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
        header[LENGTH_BYTES..].copy_from_slice(blake3::hash(batch).as_bytes());

        self.bytes += entry.len() as u64;
        self.file.write_all(&entry)?;
        self.file.sync_data()
    }
}

impl Store {
    /// Returns whether the store has the first segment of a tail.
    pub fn has_tail(&self, start: Segment) -> bool {
        exists(&self.segment(start))
    }

    /// Deletes all segments except those of the tail from `start` on.
    pub fn prune_tails(&self, start: Option<Segment>) -> Result<(), Error> {
        for segment in self.segments()? {
            let is_kept =
                |start: Segment| segment.session == start.session && segment.number >= start.number;
            if !start.is_some_and(is_kept) {
                let path = self.segment(segment);
                dir::gone(fs::remove_file(&path), &path)?;
            }
        }
        Ok(())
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
        Ok(Replay { store: self.clone(), segment: start, offset: 0, disk })
    }

    fn segment(&self, Segment { session, number }: Segment) -> PathBuf {
        self.folder.entry(&format!("{PREFIX}{session}-{number}"))
    }

    fn segments(&self) -> Result<Vec<Segment>, Error> {
        Ok(names(&self.folder)?.iter().filter_map(|name| segment_of(name)).collect())
    }

    fn tail_bytes(&self) -> u64 {
        let segments = self.segments().unwrap_or_default().into_iter();
        segments.filter_map(|one| Some(fs::metadata(self.segment(one)).ok()?.len())).sum()
    }
}

impl Replay {
    /// Applies the batches that have arrived since the last call, and writes the disk durably.
    ///
    /// An incomplete batch at the end is left for the next call. It was not confirmed, so no guest relies on it.
    pub fn catch_up(&mut self) -> Result<(), Error> {
        loop {
            // A segment no longer grows once the next one exists.
            let is_closed = self.store.has_tail(self.segment.next());
            let path = self.store.segment(self.segment);
            let failed = Error::host("apply", &path);

            match File::open(&path).and_then(|file| self.apply_rest(&file)) {
                Err(error) => return Err(failed(error)),
                Ok(_) if !is_closed => return self.disk.sync_data().map_err(failed),
                Ok(length) if length > self.offset => {
                    return Err(failed(ErrorKind::InvalidData.into()));
                }
                Ok(_) => {}
            }

            self.segment = self.segment.next();
            self.offset = 0;
        }
    }

    /// Applies the intact batches up to the present length of a segment, and returns that length.
    fn apply_rest(&mut self, mut segment: &File) -> io::Result<u64> {
        let length = segment.metadata()?.len();
        let size = self.disk.metadata()?.len();
        segment.seek(SeekFrom::Start(self.offset))?;

        let mut rest = BufReader::new(segment.take(length.saturating_sub(self.offset)));
        while let Some(batch) = read_batch(&mut rest)? {
            for write in Write::parse_all(&batch)? {
                if write.offset.saturating_add(write.length().into()) > size {
                    return Err(io::Error::other("A write is beyond the end of the disk"));
                }
                match write.contents {
                    Contents::Data(data) => self.disk.write_all_at(data, write.offset)?,
                    Contents::Zeros(bytes) => holes::clear(&self.disk, write.offset, bytes.into())?,
                }
            }
            self.offset += (HEADER_BYTES + batch.len()) as u64;
        }
        Ok(length)
    }
}

/// Returns the segment that has this name in a store.
fn segment_of(name: &str) -> Option<Segment> {
    let (session, number) = name.strip_prefix(PREFIX)?.rsplit_once('-')?;
    Some(Segment { session: session.parse().ok()?, number: number.parse().ok()? })
}

/// Returns the next batch, or `None` if it is incomplete or damaged.
fn read_batch(from: &mut impl Read) -> io::Result<Option<Vec<u8>>> {
    let mut header = Vec::new();
    from.take(HEADER_BYTES as u64).read_to_end(&mut header)?;
    let Some((length, digest)) = header.split_first_chunk::<LENGTH_BYTES>() else {
        return Ok(None);
    };

    let length = (u32::from_be_bytes(*length) as usize).min(BATCH_BYTES_MAX);
    let mut batch = Vec::with_capacity(length);
    from.take(length as u64).read_to_end(&mut batch)?;
    Ok((blake3::hash(&batch).as_bytes() == digest).then_some(batch))
}

#[cfg(test)]
mod tests {
    use base::id::{InstanceId, TemporaryId};

    use super::*;
    use crate::storage::Pool;
    use crate::storage::volumes::Volume;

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

        fn append(&mut self, offset: u64, contents: Contents) {
            let mut batch = Vec::new();
            Write { disk: 0, offset, contents }.append_to(&mut batch);
            self.tails.append(&batch).unwrap();
        }

        /// Returns a disk of six letters after the tail from a segment on.
        fn replayed(&self, segment: Segment) -> Result<String, Error> {
            let path = self.directory.path().join("disk");
            fs::write(&path, "abcdef").unwrap();
            let disk = block::open(&path).unwrap();

            Replay { store: self.store.clone(), segment, offset: 0, disk }.catch_up()?;
            Ok(fs::read_to_string(path).unwrap())
        }
    }

    #[test]
    fn segments_are_applied_in_order_from_the_first_kept_one() {
        let mut holder = Holder::new();
        holder.append(0, Contents::Data(b"111"));
        holder.tails.rotate().unwrap();
        holder.append(2, Contents::Data(b"222"));
        holder.append(3, Contents::Zeros(1));
        assert_eq!(holder.replayed(FIRST).unwrap(), "112\x002f");

        holder.store.prune_tails(Some(FIRST.next())).unwrap();
        assert_eq!(holder.replayed(FIRST.next()).unwrap(), "ab2\x002f");
        assert!(holder.replayed(FIRST).is_err());
    }

    #[test]
    fn only_the_last_segment_may_end_with_a_torn_batch() {
        let mut holder = Holder::new();
        holder.append(0, Contents::Data(b"11"));
        let path = holder.store.segment(FIRST);
        let confirmed = fs::read(&path).unwrap().len();
        holder.append(1, Contents::Data(b"22"));
        let whole = fs::read(&path).unwrap();

        for length in confirmed..whole.len() {
            let zeros = vec![0; whole.len() - length];
            for torn in [whole[..length].to_vec(), [&whole[..length], &zeros].concat()] {
                fs::write(&path, torn).unwrap();
                assert_eq!(holder.replayed(FIRST).unwrap(), "11cdef", "{length}");
            }
        }

        holder.tails.rotate().unwrap();
        assert!(holder.replayed(FIRST).is_err());
    }

    #[test]
    fn a_write_beyond_the_disk_is_an_error() {
        let mut holder = Holder::new();
        holder.append(5, Contents::Data(b"11"));
        assert!(holder.replayed(FIRST).is_err());
    }
}
