//! The backups of virtual machines of Proxmox VE, as `vma_spec.txt` of pve-qemu describes them.
//!
//! A header with the configuration is followed by extents, which have the clusters of all disks in any order. Checksums
//! only cover the headers. The format has no end marker, but a complete backup lists every cluster once, even if it is zero.

use std::collections::BTreeMap;
use std::ops::Range;

use base::limits;
use md5::{Digest, Md5};
use shared_api::disks::VMA_MAGIC;

use super::Staging;
use super::input::Input;
use crate::allowance::Writer;
use crate::image::Error;

/// The name of the configuration.
pub(super) const CONFIG: &str = "qemu-server.conf";

/// The bytes of the header that precede its blobs.
const FIXED_BYTES: usize = 12288;
/// The limit for the whole header. A blob has at most 64 KiB, and Proxmox writes two that are not names.
const HEADER_BYTES_MAX: usize = 1 << 20;
const VERSION: Range<usize> = 4..8;
/// The UUID of the archive, in its header and in those of extents.
const UUID: Range<usize> = 8..24;
const HEADER_SUM: Range<usize> = 32..48;
const BLOBS_OFFSET: Range<usize> = 48..52;
const HEADER_BYTES: Range<usize> = 56..60;
const CONFIG_NAMES: Range<usize> = 2044..3068;
const CONFIG_DATA: Range<usize> = 3068..4092;
/// The devices by their ids, with 32 bytes each.
const DEVICES: Range<usize> = 4096..FIXED_BYTES;

const EXTENT_BYTES: usize = 512;
const EXTENT_MAGIC: &[u8] = b"VMAE";
const EXTENT_SUM: Range<usize> = 24..40;
/// The clusters of an extent, with 8 bytes each.
const CLUSTERS: Range<usize> = 40..EXTENT_BYTES;

const BLOCK_BYTES: usize = 4 << 10;
const CLUSTER_BYTES: usize = 64 << 10;

/// A backup whose header has been read.
pub(super) struct Reader {
    input: Input,
    header: Header,
}

struct Header {
    uuid: Vec<u8>,
    config: Vec<u8>,
    devices: BTreeMap<u8, Device>,
}

struct Device {
    name: String,
    bytes: u64,
}

/// The file of a device.
struct Target {
    device: Device,
    file: Writer,
    /// A bit for each cluster that has arrived.
    received: Vec<u64>,
}

impl Reader {
    pub(super) async fn open(mut input: Input) -> Result<Self, Error> {
        let mut data = input.read(FIXED_BYTES).await?;
        if !data.starts_with(VMA_MAGIC) {
            return Err(invalid("it is not a VMA file"));
        }
        if data.len() < FIXED_BYTES {
            return Err(Error::Damaged);
        }
        if number(&data[VERSION]) != 1 {
            return Err(invalid("it has another version of VMA than 1"));
        }

        let length = index(&data[HEADER_BYTES]);
        if !(FIXED_BYTES..=HEADER_BYTES_MAX).contains(&length) {
            return Err(invalid("its header has an invalid size"));
        }
        data.extend(read_exactly(&mut input, length - FIXED_BYTES).await?);
        verify(&mut data, HEADER_SUM, "its header")?;

        Ok(Self { input, header: Header::parse(&data)? })
    }

    pub(super) fn config(&self) -> &[u8] {
        &self.header.config
    }

    /// Returns the bytes of each device, by name.
    pub(super) fn sizes(&self) -> BTreeMap<String, u64> {
        self.header.devices.values().map(|device| (device.name.clone(), device.bytes)).collect()
    }

    /// Writes each device to a raw file with its name.
    pub(super) async fn store(self, staging: &mut Staging) -> Result<(), Error> {
        let Self { mut input, header } = self;
        let mut targets = BTreeMap::new();
        for (id, device) in header.devices {
            targets.insert(id, Target::create(device, staging).await?);
        }

        while let Some(extent) = read_extent(&mut input, &header.uuid).await? {
            for entry in extent[CLUSTERS].chunks(8) {
                // The id 0 marks unused entries.
                if entry[3] == 0 {
                    continue;
                }

                let unknown = || invalid("an extent belongs to an unknown disk");
                let target = targets.get_mut(&entry[3]).ok_or_else(unknown)?;

                let data = read_cluster(&mut input, number(&entry[..2])).await?;
                target.write(index(&entry[4..]), &data).await?;
            }
        }

        for target in targets.into_values() {
            target.finish().await?;
        }
        Ok(())
    }
}

impl Header {
    fn parse(data: &[u8]) -> Result<Self, Error> {
        let blobs = data.get(index(&data[BLOBS_OFFSET])..).unwrap_or_default();
        let name = |offset: &[u8]| blob(blobs, offset)?.strip_suffix(b"\0");

        let mut files = data[CONFIG_NAMES].chunks(4).zip(data[CONFIG_DATA].chunks(4));
        let config = files.find(|(offset, _)| name(offset) == Some(CONFIG.as_bytes()));
        let config = config.and_then(|(_, offset)| blob(blobs, offset));
        let config = config.ok_or_else(|| invalid(&format!("it lacks {CONFIG}")))?;

        let entries = (0..=u8::MAX).zip(data[DEVICES].chunks(32)).skip(1);
        let devices = BTreeMap::from_iter(entries.filter_map(|(id, entry)| {
            let name = String::from_utf8_lossy(name(&entry[..4])?).into_owned();
            Some((id, Device { name, bytes: number(&entry[8..16]) }))
        }));

        let total = devices.values().map(|device| device.bytes).fold(0, u64::saturating_add);
        if total > limits::IMAGE_DISK_BYTES_MAX {
            return Err(Error::DiskSize(total));
        }
        Ok(Self { uuid: data[UUID].to_vec(), config: config.to_vec(), devices })
    }
}

impl Device {
    fn clusters(&self) -> usize {
        usize::try_from(self.bytes.div_ceil(CLUSTER_BYTES as u64)).expect("the size has a limit")
    }
}

impl Target {
    async fn create(device: Device, staging: &mut Staging) -> Result<Self, Error> {
        let file = staging.create(&device.name).await?;
        Ok(Self { received: vec![0; device.clusters().div_ceil(64)], device, file })
    }

    async fn write(&mut self, cluster: usize, data: &[u8]) -> Result<(), Error> {
        let bit = 1 << (cluster % 64);
        if cluster >= self.device.clusters() || self.received[cluster / 64] & bit != 0 {
            let name = &self.device.name;
            return Err(invalid(&format!(
                "cluster {cluster} of {name:?} is repeated or beyond its end"
            )));
        }
        self.received[cluster / 64] |= bit;

        if !data.is_empty() {
            self.file.write_sparse(cluster as u64 * CLUSTER_BYTES as u64, data).await?;
        }
        Ok(())
    }

    async fn finish(self) -> Result<(), Error> {
        let received: usize = self.received.iter().map(|word| word.count_ones() as usize).sum();
        if received < self.device.clusters() {
            return Err(invalid(&format!("it ends before all data of {:?}", self.device.name)));
        }

        // The last cluster can reach beyond the disk.
        Ok(self.file.end_at(self.device.bytes).await?)
    }
}

/// Returns the header of the next extent, or `None` at the end of the archive.
async fn read_extent(input: &mut Input, uuid: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    let mut extent = input.read(EXTENT_BYTES).await?;
    if extent.is_empty() {
        return Ok(None);
    }
    if extent.len() < EXTENT_BYTES || !extent.starts_with(EXTENT_MAGIC) {
        return Err(Error::Damaged);
    }

    verify(&mut extent, EXTENT_SUM, "an extent")?;
    if extent[UUID] != *uuid {
        return Err(invalid("an extent belongs to another backup"));
    }
    Ok(Some(extent))
}

/// Returns a cluster up to its last stored block. `mask` has a bit for each block that is not zero.
async fn read_cluster(input: &mut Input, mask: u64) -> Result<Vec<u8>, Error> {
    let stored = read_exactly(input, mask.count_ones() as usize * BLOCK_BYTES).await?;
    let places = (0..CLUSTER_BYTES / BLOCK_BYTES).filter(|place| mask >> place & 1 == 1);

    let mut cluster = Vec::new();
    for (place, block) in places.zip(stored.chunks(BLOCK_BYTES)) {
        cluster.resize(place * BLOCK_BYTES, 0);
        cluster.extend_from_slice(block);
    }
    Ok(cluster)
}

async fn read_exactly(input: &mut Input, bytes: usize) -> Result<Vec<u8>, Error> {
    Some(input.read(bytes).await?).filter(|data| data.len() == bytes).ok_or(Error::Damaged)
}

/// Checks the MD5 sum in a header, which was computed with zeros in its place.
fn verify(header: &mut [u8], place: Range<usize>, noun: &str) -> Result<(), Error> {
    let expected = header[place.clone()].to_vec();
    header[place].fill(0);

    if Md5::digest(header)[..] != expected[..] {
        return Err(invalid(&format!("{noun} does not match its checksum")));
    }
    Ok(())
}

/// Returns the blob at an offset, of which 0 means none. Unlike all other numbers, its length is little-endian.
fn blob<'a>(blobs: &'a [u8], offset: &[u8]) -> Option<&'a [u8]> {
    let offset = Some(index(offset)).filter(|offset| *offset > 0)?;
    let (length, rest) = blobs.get(offset..)?.split_first_chunk()?;
    rest.get(..usize::from(u16::from_le_bytes(*length)))
}

/// Reads a big-endian number.
fn number(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

fn index(bytes: &[u8]) -> usize {
    usize::try_from(number(bytes)).unwrap_or(usize::MAX)
}

fn invalid(cause: &str) -> Error {
    Error::InvalidArchive(cause.to_owned())
}
