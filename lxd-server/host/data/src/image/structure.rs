//! Checks of disk files that `qemu-img` lacks. Without them, it would convert a part of a disk as if it were the whole.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use shared_api::disks::{DiskFormat, SECTOR_BYTES, VHD_MAGIC};

use super::Error;

const SECTOR: usize = 512;
/// The four entries of an MBR, of 16 bytes each.
const PARTITIONS: std::ops::Range<usize> = 446..510;
/// The type of the MBR entry that stands for a GPT.
const PROTECTIVE: u8 = 0xee;
/// The type in the footer of a VHD file that only has the changes of another one.
const DIFFERENCING: [u8; 4] = [0, 0, 0, 4];
/// The bytes at the start of a VMDK descriptor that contain its `createType`.
const DESCRIPTOR_BYTES: usize = 4096;

/// Returns the format of a file that has a whole disk, as far as its first and last sectors show.
pub(super) fn format(path: &Path) -> Result<DiskFormat, Error> {
    let file = File::open(path).map_err(Error::file("open", path))?;
    let length = file.metadata().map_err(Error::file("read", path))?.len();
    let read = |offset, bytes| read_at(&file, offset, bytes).map_err(Error::file("read", path));

    let head = read(0, SECTOR)?;
    let tail = read(length.saturating_sub(SECTOR_BYTES), SECTOR)?;
    let is_fixed_vhd = tail.starts_with(VHD_MAGIC);

    // A raw disk of any length is recognised, so that the error for a cut one names the cause.
    match DiskFormat::of(&head, SECTOR_BYTES) {
        None | Some(DiskFormat::Raw) if is_fixed_vhd => Ok(DiskFormat::Vhd),
        None => Err(Error::UnknownDisk),
        Some(DiskFormat::VmdkDescriptor) => Err(Error::DiskDescriptor),
        Some(DiskFormat::Vhd) if head[60..64] == DIFFERENCING => Err(Error::DiskPart),
        Some(DiskFormat::Vmdk) => {
            let offset = number::<8>(&head, 28).saturating_mul(SECTOR_BYTES).min(length);
            let is_whole = offset > 0 && is_monolithic(&read(offset, DESCRIPTOR_BYTES)?);
            if is_whole { Ok(DiskFormat::Vmdk) } else { Err(Error::DiskPart) }
        }
        Some(DiskFormat::Raw) => {
            let sectors = partitioned_sectors(&head, &read(SECTOR_BYTES, SECTOR)?);
            let needed = sectors.max(length.div_ceil(SECTOR_BYTES)).saturating_mul(SECTOR_BYTES);
            require_length(length, needed).map(|()| DiskFormat::Raw)
        }
        Some(format) => Ok(format),
    }
}

/// Rejects a file that is shorter than its tables require.
pub(super) fn require_length(length: u64, needed: u64) -> Result<(), Error> {
    if length < needed { Err(Error::IncompleteDisk { length, needed }) } else { Ok(()) }
}

/// Returns whether the descriptor in a sparse VMDK file describes a single file. An extent of several has none.
fn is_monolithic(descriptor: &[u8]) -> bool {
    let text = String::from_utf8_lossy(descriptor);
    text.contains("createType") && !text.contains("twoGbMaxExtent")
}

/// Returns the sectors that the partition table in the first two sectors covers.
fn partitioned_sectors(first: &[u8], second: &[u8]) -> u64 {
    let entries = || first[PARTITIONS].chunks(16);
    // The boot sector of a file system has code in this place.
    if entries().any(|entry| ![0, 0x80].contains(&entry[0])) {
        return 0;
    }

    if entries().any(|entry| entry[4] == PROTECTIVE) {
        // Some images omit the copy of the GPT that follows the last usable sector.
        let last_usable = second.starts_with(b"EFI PART").then(|| number::<8>(second, 48));
        return last_usable.map_or(0, |last| last.saturating_add(1));
    }

    let used = entries().filter(|entry| entry[4] != 0);
    used.map(|entry| number::<4>(entry, 8) + number::<4>(entry, 12)).max().unwrap_or(0)
}

/// Reads a little-endian number of `N` bytes.
fn number<const N: usize>(data: &[u8], offset: usize) -> u64 {
    data[offset..offset + N].iter().rfold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

/// Reads a part of a file, with zeros beyond its end.
fn read_at(file: &File, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
    let mut data = vec![0; bytes];
    file.read_at(&mut data, offset).map(|_| data)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIGNATURE: (usize, &[u8]) = (510, b"\x55\xaa");

    /// Returns the format or the error for a file of zeros with these parts.
    fn checked(length: usize, parts: &[(usize, &[u8])]) -> String {
        let mut data = vec![0; length];
        for (offset, part) in parts {
            data[*offset..offset + part.len()].copy_from_slice(part);
        }

        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, data).unwrap();
        format(file.path()).map_or_else(|error| error.to_string(), |found| found.name().to_owned())
    }

    #[test]
    fn raw_disks_must_cover_their_partitions() {
        let mbr = [SIGNATURE, (450, &[0x83]), (454, &[2]), (458, &[6])];
        let gpt =
            [SIGNATURE, (450, &[PROTECTIVE]), (458, &[0xff; 4]), (512, b"EFI PART"), (560, &[7])];
        for table in [&mbr[..], &gpt[..]] {
            assert_eq!(checked(4096, table), "raw");
            assert!(checked(2048, table).contains("has 2048 bytes, but needs 4096"));
        }

        assert_eq!(checked(1024, &[SIGNATURE, (446, &[b'x'; 64])]), "raw");
        assert!(checked(1000, &[SIGNATURE]).contains("incomplete"));
    }

    #[test]
    fn files_with_a_part_of_a_disk_are_rejected() {
        let header: [(usize, &[u8]); 2] = [(0, b"KDMV"), (28, &[1])];
        let whole = [header[0], header[1], (512, b"createType=\"monolithicSparse\"")];
        assert_eq!(checked(1024, &whole), "vmdk");
        assert_eq!(checked(1024, &[SIGNATURE, (512, VHD_MAGIC)]), "vhd");

        for parts in [&header[..1], &header[..], &[(0, VHD_MAGIC), (60, &DIFFERENCING[..])][..]] {
            assert!(checked(1024, parts).contains("only one part"));
        }
    }
}
