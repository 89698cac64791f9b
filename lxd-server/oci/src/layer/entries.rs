//! Reads the entries of a layer's tarball, with the attributes that their files get.

use std::ffi::OsStr;
use std::io::{self, BufRead, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::str::FromStr;

use futures::FutureExt;
use host::image::{self, Blocks, TarEntry};
use rustix::fs::Timespec;
use tar::{EntryType, Header};

use crate::error::excerpt;

const BLOCK: u64 = 512;
/// The beginning of the keywords of extended attributes.
const ATTRIBUTE: &[u8] = b"SCHILY.xattr.";

/// A tarball. Reading from it returns the data of the present entry.
pub(super) struct Entries<R> {
    input: R,
    /// The unread bytes of the present entry.
    rest: u64,
    padding: u64,
}

/// The description of a file.
pub(super) struct Entry {
    pub(super) kind: EntryType,
    pub(super) path: PathBuf,
    /// The target of a link.
    pub(super) target: PathBuf,
    pub(super) mode: u32,
    pub(super) uid: u32,
    pub(super) gid: u32,
    pub(super) modified: Timespec,
    pub(super) size: u64,
    pub(super) attributes: Vec<Attribute>,
    /// The bytes of its extended headers.
    pub(super) header_bytes: u64,
}

/// An extended attribute.
pub(super) struct Attribute {
    pub(super) name: Vec<u8>,
    pub(super) value: Vec<u8>,
}

impl<R: BufRead> Entries<R> {
    pub(super) fn new(input: R) -> Self {
        Self { input, rest: 0, padding: 0 }
    }

    /// Skips the rest of the present entry, and returns the next one.
    pub(super) fn next_entry(&mut self) -> io::Result<Option<Entry>> {
        io::copy(self, &mut io::sink())?;

        // Some tools omit the last padding and the empty blocks after it.
        io::copy(&mut (&mut self.input).take(self.padding), &mut io::sink())?;
        if self.input.fill_buf()?.is_empty() {
            return Ok(None);
        }

        let read =
            TarEntry::read(self).now_or_never().expect("the input blocks instead of waiting");
        let Some(entry) = read.map_err(io::Error::other)? else { return Ok(None) };
        self.rest = entry.size;
        self.padding = (BLOCK - entry.size % BLOCK) % BLOCK;
        Entry::new(&entry).map(Some)
    }
}

impl<R: Read> Blocks for Entries<R> {
    async fn read_to(&mut self, bytes: u64, to: &mut Vec<u8>) -> Result<(), image::Error> {
        match (&mut self.input).take(bytes).read_to_end(to) {
            Ok(length) if length as u64 == bytes => Ok(()),
            _ => Err(image::Error::Damaged),
        }
    }
}

impl<R: Read> Read for Entries<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.rest == 0 || buffer.is_empty() {
            return Ok(0);
        }

        let length = (&mut self.input).take(self.rest).read(buffer)?;
        self.rest -= length as u64;
        if length == 0 { Err(damaged()) } else { Ok(length) }
    }
}

impl Entry {
    /// Adds the name of the entry to an error.
    pub(super) fn explain(&self, error: &io::Error) -> io::Error {
        io::Error::other(format!("{:?}: {error}", excerpt(&self.path.to_string_lossy())))
    }

    fn new(stored: &TarEntry) -> io::Result<Self> {
        let header = Header::from_byte_slice(stored.header());
        let short_target = header.link_name_bytes().unwrap_or_default();

        // Some tools leave fields empty, or move their values to pax records.
        let id = |field: io::Result<u64>| u32::try_from(field.unwrap_or(0)).map_err(|_| damaged());
        let seconds = header.mtime().unwrap_or(0).try_into().unwrap_or(0);
        let mut entry = Self {
            kind: header.entry_type(),
            path: path(&stored.name),
            target: path(stored.long_target.as_deref().unwrap_or(&short_target)),
            mode: header.mode().unwrap_or(0) & 0o7777,
            uid: id(header.uid())?,
            gid: id(header.gid())?,
            modified: Timespec { tv_sec: seconds, tv_nsec: 0 },
            size: stored.size,
            attributes: Vec::new(),
            header_bytes: stored.headers.len() as u64 - BLOCK,
        };

        for (keyword, value) in &stored.records {
            entry.set(keyword, value).ok_or_else(damaged)?;
        }

        // The oldest format marks directories with a slash.
        if entry.kind.is_file() && entry.path.as_os_str().as_bytes().ends_with(b"/") {
            entry.kind = EntryType::Directory;
        }
        Ok(entry)
    }

    /// Applies a pax record. Returns `None` if its value is invalid.
    fn set(&mut self, keyword: &[u8], value: &[u8]) -> Option<()> {
        match keyword {
            b"linkpath" => self.target = path(value),
            b"uid" => self.uid = number(value)?,
            b"gid" => self.gid = number(value)?,
            b"mtime" => self.modified = time(str::from_utf8(value).ok()?)?,
            _ if keyword.starts_with(b"GNU.sparse.") => self.kind = EntryType::GNUSparse,
            _ => {
                let attribute = |name: &[u8]| Attribute { name: name.into(), value: value.into() };
                self.attributes.extend(keyword.strip_prefix(ATTRIBUTE).map(attribute));
            }
        }
        Some(())
    }
}

fn damaged() -> io::Error {
    io::Error::other("the archive is damaged or incomplete")
}

/// Returns a field up to its first zero.
fn path(field: &[u8]) -> PathBuf {
    OsStr::from_bytes(field.split(|byte| *byte == 0).next().unwrap_or(field)).into()
}

fn number<T: FromStr>(digits: &[u8]) -> Option<T> {
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Parses Unix seconds with an optional fraction.
fn time(text: &str) -> Option<Timespec> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let nanoseconds = format!("{fraction:0<9.9}").parse::<u32>().ok()?;
    Some(Timespec { tv_sec: seconds.parse().ok()?, tv_nsec: nanoseconds.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a tarball with one file of four bytes, after these pax records.
    fn tarball(name: &str, records: &[(&str, &[u8])]) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        builder.append_pax_extensions(records.iter().copied()).unwrap();

        let mut header = Header::new_gnu();
        header.set_size(4);
        builder.append_data(&mut header, name, &b"data"[..]).unwrap();
        builder.into_inner().unwrap()
    }

    fn count(data: &[u8]) -> io::Result<usize> {
        let mut entries = Entries::new(data);
        std::iter::from_fn(|| entries.next_entry().transpose())
            .try_fold(0, |count, entry| entry.map(|_| count + 1))
    }

    #[test]
    fn extended_headers_override_the_fields_and_may_contain_line_breaks() {
        let name = "a".repeat(200);
        let records: [(&str, &[u8]); 3] =
            [("SCHILY.xattr.user.a", b"1\n2"), ("uid", b"3000000"), ("mtime", b"17.25")];
        let data = tarball(&name, &records);
        let mut entries = Entries::new(&data[..]);

        let entry = entries.next_entry().unwrap().unwrap();
        assert_eq!(entry.path, PathBuf::from(name));
        assert_eq!(entry.uid, 3_000_000);
        assert_eq!(entry.modified, Timespec { tv_sec: 17, tv_nsec: 250_000_000 });
        assert_eq!(entry.attributes[0].value, b"1\n2");
        assert_eq!(io::read_to_string(&mut entries).unwrap(), "data");
        assert!(entries.next_entry().unwrap().is_none());
    }

    #[test]
    fn only_the_padding_at_the_end_may_be_missing() {
        let mut data = tarball("a", &[]);
        assert_eq!(count(&data[..516]).unwrap(), 1);
        let is_damaged = |data: &[u8]| count(data).unwrap_err().to_string().contains("is damaged");
        assert!(is_damaged(&data[..515]));
        assert!(is_damaged(&data[..100]));

        data[0] ^= 1;
        assert!(is_damaged(&data));
    }

    #[test]
    fn a_huge_extended_header_is_rejected_before_it_is_read() {
        let mut header = Header::new_ustar();
        header.set_entry_type(EntryType::XHeader);
        header.set_size(1 << 32);
        header.set_cksum();
        assert!(
            count(header.as_bytes())
                .unwrap_err()
                .to_string()
                .contains("the limit for the attributes")
        );
    }
}
