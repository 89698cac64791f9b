//! The headers of tarballs, as far as they are needed to find the name and the end of an entry.

/// The unit of headers, to which data is padded.
pub(super) const BLOCK: usize = 512;

const SIZE: std::ops::Range<usize> = 124..136;
const CHECKSUM: std::ops::Range<usize> = 148..156;
const KIND: usize = 156;
const MAGIC: std::ops::Range<usize> = 257..265;
/// The magic of POSIX, whose headers can contain the beginning of a long name.
const POSIX: &[u8] = b"ustar\x0000";
/// The name of the headers that [`comment`] writes.
const COMMENT: &[u8] = b"comment\0";
/// The digits of the length of a record that [`record`] writes.
const DIGITS: usize = 10;

/// A block with a valid checksum.
pub(super) struct Header {
    /// The type, such as `0` for a regular file or `x` for pax records of the next entry.
    pub(super) kind: u8,
    pub(super) name: Vec<u8>,
    pub(super) size: u64,
}

impl Header {
    pub(super) fn parse(block: &[u8]) -> Option<Self> {
        if number(&block[CHECKSUM])? != checksum(block) {
            return None;
        }
        let name = text(&block[..100]);
        let prefix = text(&block[345..500]);
        let has_prefix = block[MAGIC].starts_with(&POSIX[..6]) && !prefix.is_empty();
        let name = if has_prefix { [prefix, b"/", name].concat() } else { name.to_vec() };
        Some(Self { kind: block[KIND], name, size: number(&block[SIZE])? })
    }
}

/// Returns the keywords and values of pax records, each of which is `LENGTH KEYWORD=VALUE` and a line break.
pub(super) fn records(mut data: &[u8]) -> Option<Vec<(&[u8], &[u8])>> {
    let mut records = Vec::new();
    while data.first().is_some_and(|byte| *byte != 0) {
        let space = data.iter().position(|byte| *byte == b' ')?;
        let record;
        (record, data) = data.split_at_checked(decimal(&data[..space])?.try_into().ok()?)?;
        let record = record.get(space + 1..)?.strip_suffix(b"\n")?;
        let equals = record.iter().position(|byte| *byte == b'=')?;
        records.push((&record[..equals], &record[equals + 1..]));
    }
    Some(records)
}

/// Returns one of the [`records`].
pub(super) fn record(keyword: &[u8], value: &[u8]) -> Vec<u8> {
    let length = DIGITS + " =\n".len() + keyword.len() + value.len();
    [format!("{length:0DIGITS$} ").as_bytes(), keyword, b"=", value, b"\n"].concat()
}

/// Returns the block of a header with other data, followed by that data.
pub(super) fn with_data(header: &[u8], data: &[u8]) -> Vec<u8> {
    let mut blocks = [&header[..BLOCK], data].concat();
    blocks[SIZE].copy_from_slice(format!("{:011o}\0", data.len()).as_bytes());
    let sum = checksum(&blocks);
    blocks[CHECKSUM].copy_from_slice(format!("{sum:07o}\0").as_bytes());
    blocks.resize(blocks.len().next_multiple_of(BLOCK), 0);
    blocks
}

/// Returns blocks with a comment that can precede a tarball. Tar ignores them.
pub(crate) fn comment(text: &[u8]) -> Vec<u8> {
    let mut header = [0; BLOCK];
    header[..COMMENT.len()].copy_from_slice(COMMENT);
    header[KIND] = b'g';
    header[MAGIC].copy_from_slice(POSIX);
    with_data(&header, &record(b"comment", text))
}

/// Returns the text in the result of [`comment`], or `None` for other data.
pub(crate) fn parse_comment(blocks: &[u8]) -> Option<&[u8]> {
    let data = blocks.get(BLOCK..).filter(|_| blocks.starts_with(COMMENT))?;
    records(data)?.first().map(|(_, text)| *text)
}

pub(super) fn decimal(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Returns a field up to its first zero.
pub(super) fn text(field: &[u8]) -> &[u8] {
    field.split(|byte| *byte == 0).next().unwrap_or(field)
}

/// Parses a field that is octal, or binary after a mark.
fn number(field: &[u8]) -> Option<u64> {
    if let [0x80, bytes @ ..] = field {
        let add = |sum: u64, byte: &u8| sum.checked_mul(256)?.checked_add((*byte).into());
        return bytes.iter().try_fold(0, add);
    }
    match str::from_utf8(text(field)).ok()?.trim() {
        "" => Some(0),
        digits => u64::from_str_radix(digits, 8).ok(),
    }
}

/// Returns the sum of a header's bytes, in which the checksum itself counts as spaces.
fn checksum(block: &[u8]) -> u64 {
    let sum = |bytes: &[u8]| bytes.iter().map(|byte| u64::from(*byte)).sum::<u64>();
    sum(&block[..BLOCK]) - sum(&block[CHECKSUM]) + sum(&[b' '; 8])
}
