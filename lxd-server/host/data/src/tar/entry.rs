//! The headers before the data of an entry, read in the way in which GNU tar reads them.
//!
//! The archives of the crate `tar` read extended headers of any size, and lose pax records with a line break, such as
//! some sets of capabilities.

use super::header::{self, BLOCK, Header};
use super::{Room, acls, explain};
use crate::image::Error;
use base::limits;

/// An uncompressed tarball.
pub trait Blocks {
    /// Appends exactly this many bytes.
    fn read_to(&mut self, bytes: u64, to: &mut Vec<u8>) -> impl Future<Output = Result<(), Error>>;
}

/// The description of a file in a tarball.
#[derive(Default)]
pub struct Entry {
    /// All blocks before the data.
    pub headers: Vec<u8>,
    /// The position of the header of the file among them.
    start: usize,
    pub name: Vec<u8>,
    /// The target of a link, if GNU tar has stored it outside of the header.
    pub long_target: Option<Vec<u8>>,
    /// The keywords and values of its pax records.
    pub records: Vec<(Vec<u8>, Vec<u8>)>,
    /// The bytes of the data, without holes and padding.
    pub size: u64,
    pub is_sparse: bool,
}

impl Entry {
    /// Reads up to the data of the next entry. Returns `None` at the end.
    pub async fn read(from: &mut impl Blocks) -> Result<Option<Self>, Error> {
        let mut entry = Self::default();
        let mut long_name = None;
        let header = loop {
            entry.start = entry.headers.len();
            let block = entry.append(from, BLOCK as u64).await?;
            if block == [0; BLOCK] {
                return Ok(None);
            }
            let header = Header::parse(block).ok_or_else(|| explain(block, Error::Damaged))?;
            if !b"xXgLK".contains(&header.kind) {
                break header;
            }

            let data = entry.append(from, padded(header.size)?).await?.to_vec();
            match header.kind {
                b'L' => long_name = Some(header::text(&data).to_vec()),
                b'K' => entry.long_target = Some(header::text(&data).to_vec()),
                b'x' | b'X' => entry.add_records(&data)?,
                _ => {}
            }
        };

        // In GNU's format, each block with the map of a sparse file says whether another one follows.
        let mut has_more = header.kind == b'S' && entry.header()[482] != 0;
        while has_more {
            has_more = entry.append(from, BLOCK as u64).await?[504] != 0;
        }

        let size = entry.record(b"size").map_or(Some(header.size), header::decimal);
        let size = size.ok_or(Error::Damaged)?;
        // Links, devices and directories have no data, whatever their size says.
        entry.size = if b"123456".contains(&header.kind) { 0 } else { size };

        let sparse_name = entry.record(b"GNU.sparse.name");
        let is_sparse = header.kind == b'S' || sparse_name.is_some();
        let name = sparse_name.or(entry.record(b"path")).map(<[u8]>::to_vec);
        Ok(Some(Self { name: name.or(long_name).unwrap_or(header.name), is_sparse, ..entry }))
    }

    /// Returns the block with the header of the file.
    pub fn header(&self) -> &[u8] {
        &self.headers[self.start..][..BLOCK]
    }

    fn record(&self, wanted: &[u8]) -> Option<&[u8]> {
        self.records.iter().rfind(|(keyword, _)| keyword == wanted).map(|(_, value)| &value[..])
    }

    /// Parses the data of the latest header, and corrects the access control lists in it.
    fn add_records(&mut self, data: &[u8]) -> Result<(), Error> {
        let records = header::records(data).ok_or(Error::Damaged)?;
        if let Some(data) = acls::with_ids(&records) {
            let blocks = header::with_data(self.header(), &data);
            self.headers.truncate(self.start);
            self.headers.extend(blocks);
        }

        self.records.extend(records.into_iter().map(|(key, value)| (key.into(), value.into())));
        Ok(())
    }

    /// Adds bytes to the headers, and returns them.
    async fn append(&mut self, from: &mut impl Blocks, bytes: u64) -> Result<&[u8], Error> {
        let start = self.headers.len();
        let room =
            Room::new("the limit for the attributes of a file", limits::ENTRY_HEADER_BYTES_MAX);
        Room::take(&mut [room], 0, bytes.saturating_add(start as u64))?;

        from.read_to(bytes, &mut self.headers).await?;
        Ok(&self.headers[start..])
    }
}

pub(super) fn padded(size: u64) -> Result<u64, Error> {
    size.checked_next_multiple_of(BLOCK as u64).ok_or(Error::Damaged)
}
