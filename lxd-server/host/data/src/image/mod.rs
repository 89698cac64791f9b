//! Images: the formats of their files, and the servers that offer them. Takes and returns plain values.

mod assembly;
mod disk;
pub mod download;
pub mod foreign;
pub mod form;
mod layout;
pub mod lxd;
mod machine;
mod pack;
mod reach;
pub mod simplestreams;
mod structure;
mod unpack;

pub use super::tar::{Blocks, Entry as TarEntry, Room};
pub use assembly::Assembly;
pub use disk::Disk;
pub(crate) use layout::check_data_in_root;
pub use layout::{DEVICE_LAYOUT, EXIT_CODE, FORMER_VOLUMES};
pub use layout::{check, check_types, has_root};
pub use pack::{metadata, pack};
pub use reach::{Reach, names_this_host};
pub(super) use unpack::{Unpacker, compressor_of};
pub use unpack::{decompressor, extension, kind, unpack};

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use ::foreign::InvalidMachine;
use sha2::{Digest, Sha256};
use shared_api::images::ImageMetadata;
use shared_api::instances::InstanceKind;

use base::limits;
use host_system::programs::Failed;

/// The directory of unfinished files, below that of the images. Each start of the daemon deletes it.
pub const NEW: &str = ".new";

/// The exit status of a worker whose program is missing.
pub(crate) const NOT_INSTALLED: i32 = 127;

/// The bytes of an image's file that are hashed at once.
const CHUNK_BYTES: usize = 256 << 10;

/// The files of an image in `LXD_DIR/images`: `FINGERPRINT` and, for split images, `FINGERPRINT.rootfs` (mode 0600).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// A tarball with `metadata.yaml` and `templates/`. That of a unified image also contains `rootfs/` or `rootfs.img`.
    pub metadata: PathBuf,
    /// The root of a split image: a tarball, a squashfs or a disk.
    pub rootfs: Option<PathBuf>,
}

/// An image, as its files describe it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspected {
    /// The contents of `metadata.yaml`.
    pub metadata: ImageMetadata,
    pub kind: InstanceKind,
    /// Bytes of all files.
    pub size: u64,
    /// The SHA-256 of all files in a row, in hex.
    pub fingerprint: String,
}

/// Errors of images and image servers. Those about the contents of files have LXD's texts.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file is neither a tarball nor a squashfs.
    #[error("Unsupported compression")]
    UnknownFormat,
    /// The program for the compression of a backup cannot be started.
    #[error("{0}; install the program on the member, or decompress the file first")]
    NoDecompressor(Failed),
    /// The file is a disk or a machine of another hypervisor, with this type of upload.
    #[error(
        "The file is not a tarball, but comes from another hypervisor; use \"lxc import --type {0}\""
    )]
    OtherType(&'static str),
    /// The first file has no metadata.
    #[error("Metadata tarball is missing metadata.yaml")]
    NoMetadata,
    /// The file is not a backup.
    #[error("Backup is missing index.yaml")]
    NoIndex,
    /// The index of a backup is malformed.
    #[error("Could not parse index.yaml: {0}")]
    InvalidIndex(serde_yaml::Error),
    /// The metadata is malformed.
    #[error("Could not parse metadata.yaml: {0}")]
    InvalidMetadata(serde_yaml::Error),
    /// A part of the image is missing or has the wrong type. A link could lead to files of the host.
    #[error("Invalid image: {0:?} is missing or has the wrong type")]
    InvalidPart(PathBuf),
    /// The tarball of a machine's image contains a file that only instances have.
    #[error("Invalid image: the tarball of a virtual machine must not contain {0:?}")]
    ReservedPart(PathBuf),
    /// The host has no `qemu-img`.
    #[error("Images of virtual machines need qemu-img; install qemu-utils on the member")]
    NoConverter,
    /// The disk of an image has another format.
    #[error(
        "Unsupported disk format; use qcow2, VMDK, VHDX, VHD, VDI, or a raw disk with a partition table"
    )]
    UnknownDisk,
    /// The disk is only a list of other files.
    #[error(
        "The disk is a VMDK descriptor, whose extents are other files; import its \"-flat.vmdk\" file, \
         or combine the files with \"qemu-img convert\""
    )]
    DiskDescriptor,
    /// The file is an extent of a split disk, or only has the changes of another disk.
    #[error("The file is only one part of a disk; combine the files with \"qemu-img convert\"")]
    DiskPart,
    /// The tables of a disk, or its partitions, reach beyond its file.
    #[error("The disk is incomplete: its file has {length} bytes, but needs {needed}")]
    IncompleteDisk { length: u64, needed: u64 },
    /// The upload of a disk has no data.
    #[error("The disk is empty")]
    EmptyDisk,
    /// An OVA or VMA file has failed a check for this reason.
    #[error("The archive is damaged or unsupported: {0}")]
    InvalidArchive(String),
    /// The machine in such a file has no equivalent.
    #[error(transparent)]
    InvalidMachine(#[from] InvalidMachine),
    /// A disk in such a file is unusable.
    #[error("{name:?}: {cause}")]
    InFile { name: String, cause: Box<Self> },
    /// The disk depends on another file.
    #[error("The disk names the {role} {name:?}; combine the files with \"qemu-img convert\"")]
    DiskReference { role: &'static str, name: String },
    /// The disk is empty or too large.
    #[error("The disk has {0} bytes, but must have between 1 and {max}", max = limits::IMAGE_DISK_BYTES_MAX)]
    DiskSize(u64),
    /// The disk has failed a check for this reason.
    #[error("The disk is damaged or unsupported: {0}")]
    InvalidDisk(String),
    /// The data of a disk could not be read or written for this reason.
    #[error("Failed to convert the disk: {0}")]
    Conversion(String),
    /// A tarball ends too early, or has an invalid header.
    #[error("The archive is damaged or incomplete")]
    Damaged,
    /// An archive contains more data than a limit allows.
    #[error("The unpacked archive exceeds {limit} ({bytes} bytes)")]
    TooLarge { limit: &'static str, bytes: u64 },
    /// An archive contains more files than a limit allows.
    #[error("The archive contains too many files for {limit} (at most {files})")]
    TooManyFiles { limit: &'static str, files: u64 },
    /// A backup has more snapshots than any may have.
    #[error("The backup contains more than {} snapshots", limits::BACKUP_SNAPSHOTS_MAX)]
    TooManySnapshots,
    /// Other files are between those of a volume or snapshot in a backup.
    #[error("The files of {0:?} are not consecutive in the backup")]
    Scattered(String),
    /// The disk of a virtual machine is not at its place in a backup.
    #[error("The disk {0:?} is missing in the backup, or does not directly follow its directory")]
    MisplacedDisk(String),
    /// The operation was cancelled.
    #[error("The operation was cancelled")]
    Cancelled,
    /// No image of the server has this alias or fingerprint.
    #[error("The requested image couldn't be found")]
    NotFound,
    /// The server of a URL does not name the image.
    #[error("Missing {0} header")]
    MissingHeader(&'static str),
    /// The given certificate of an image server is malformed, or the system has no certificates of authorities.
    #[error("Failed to load the certificates for image servers: {0}")]
    InvalidCertificate(String),
    /// The URL of a proxy is malformed.
    #[error(transparent)]
    InvalidProxy(#[from] host_system::https::InvalidProxy),
    /// An image server did not send a file.
    #[error("Failed to download {url}: {reason}")]
    Server {
        /// The URL of the file.
        url: String,
        /// The cause, such as "404 Not Found".
        reason: String,
    },
    /// The downloaded files have another hash than the server's index.
    #[error("Image fingerprint doesn't match. Got {found} expected {expected}")]
    WrongFingerprint {
        /// The fingerprint of the files.
        found: String,
        /// The fingerprint in the index.
        expected: String,
    },
    /// A new file has exceeded a limit, or could not be written.
    #[error(transparent)]
    Allowance(#[from] crate::allowance::Error),
    /// A program failed.
    #[error(transparent)]
    Program(#[from] Failed),
    /// A file could not be accessed.
    #[error("Failed to {action} {path:?}")]
    File {
        /// The failed action, such as "read".
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The error of the host.
        #[source]
        source: io::Error,
    },
}

impl Error {
    pub(super) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::File { action, path, source }
    }

    fn of_decompressor(failed: Failed) -> Self {
        if failed.code() == Some(NOT_INSTALLED) {
            Self::NoDecompressor(failed)
        } else {
            failed.into()
        }
    }

    /// Adds the name of a file in an archive, unless the cause lies in the host.
    fn in_file(self, name: &str) -> Self {
        match std::error::Error::source(&self) {
            None => Self::InFile { name: name.to_owned(), cause: Box::new(self) },
            Some(_) => self,
        }
    }
}

/// Reads and checks files that were uploaded or downloaded to temporary names. `hashed` is their fingerprint, if it was
/// computed while they arrived.
pub async fn inspect(files: &Files, hashed: Option<String>) -> Result<Inspected, Error> {
    let metadata = unpack::read_metadata(&files.metadata).await?;
    let kind = kind(files).await?;
    // The disk of a unified image is only checked when it is unpacked, because that needs a pass over its data.
    if files.rootfs.is_some() {
        Unpacker::open(files, &[]).await?;
    }

    let mut size = 0;
    for path in std::iter::once(&files.metadata).chain(&files.rootfs) {
        size += path.metadata().map_err(Error::file("read", path))?.len();
    }

    let files = files.clone();
    let hashed = tokio::task::spawn_blocking(move || hashed.map_or_else(|| hash(&files), Ok)).await;
    let fingerprint = hashed.expect("hashing does not panic and is not cancelled")?;
    Ok(Inspected { metadata, kind, size, fingerprint })
}

/// Returns the fingerprint of an image.
fn hash(files: &Files) -> Result<String, Error> {
    let mut hash = Sha256::new();
    for path in std::iter::once(&files.metadata).chain(&files.rootfs) {
        let file = File::open(path).map(|file| BufReader::with_capacity(CHUNK_BYTES, file));
        let read = file.and_then(|mut file| io::copy(&mut file, &mut hash));
        read.map_err(Error::file("read", path))?;
    }
    Ok(format!("{:x}", hash.finalize()))
}
