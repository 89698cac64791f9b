//! The file formats of the disks of virtual machines.

/// The name of the disk in a unified image, and of its field in the form of a split one.
pub const IMAGE_FILE: &str = "rootfs.img";

/// The value of the header `X-LXD-type` in the upload of a disk that becomes a virtual machine.
pub const UPLOAD_TYPE: &str = "disk";

/// The number of bytes at the start of a file that show its format.
pub const SECTOR_BYTES: u64 = 512;
/// The end of the first sector of a disk with an MBR or a GPT.
const BOOT_SIGNATURE: &[u8] = b"\x55\xaa";

/// The format of a disk file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFormat {
    Qcow2,
    Vmdk,
    /// A text that names the files with the data of a VMDK disk.
    VmdkDescriptor,
    Vhdx,
    Raw,
}

impl DiskFormat {
    /// Returns the format of a file with this first sector and length, or `None` if it is not a disk. Raw disks need a
    /// partition table or boot sector.
    pub fn of(head: &[u8], length: u64) -> Option<Self> {
        let magics: [(&[u8], Self); 4] = [
            (b"QFI\xfb", Self::Qcow2),
            (b"KDMV", Self::Vmdk),
            (b"# Disk DescriptorFile", Self::VmdkDescriptor),
            (b"vhdxfile", Self::Vhdx),
        ];
        let known = magics.into_iter().find(|(magic, _)| head.starts_with(magic));
        let is_raw = length.is_multiple_of(SECTOR_BYTES) && head.ends_with(BOOT_SIGNATURE);
        known.map(|(_, format)| format).or(is_raw.then_some(Self::Raw))
    }

    /// Returns QEMU's name of the format, which is also the usual extension of its files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Qcow2 => "qcow2",
            Self::Vmdk | Self::VmdkDescriptor => "vmdk",
            Self::Vhdx => "vhdx",
            Self::Raw => "raw",
        }
    }
}
