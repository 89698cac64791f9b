//! The system calls that are performed for containers: harmless device files, and opaque directories of overlayfs.

use std::ffi::CStr;
use std::fs::File;
use std::io::{ErrorKind, Result};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;

use rustix::fs::{
    Access, AtFlags, CWD, FileType, Mode, OFlags, ResolveFlags, XattrFlags, accessat, fsetxattr,
    makedev, mknodat, openat2,
};
use rustix::thread::CapabilitySet;

use crate::seccomp::Call;

/// The character devices that containers may create: null, zero, full, random, urandom, tty and console. The kernel
/// itself allows the whiteouts of overlayfs, 0:0.
const DEVICES: [(u32, u32); 7] = [(1, 3), (1, 5), (1, 7), (1, 8), (1, 9), (5, 0), (5, 1)];
/// The attribute that containers may set, and its value.
const OPAQUE: &CStr = c"trusted.overlay.opaque";
const YES: [u8; 1] = *b"y";
/// The kernel's limit for a path with its NUL, in bytes.
const PATH_MAX: usize = 4096;

/// A harmless call. Its arguments are copied once, because other threads can change the memory of the caller.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Request {
    start: Start,
    /// The path of the directory that is changed.
    directory: Vec<u8>,
    change: Change,
}

/// The directory at which a path starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Root,
    WorkingDirectory,
    Descriptor(i32),
}

#[derive(Debug, PartialEq, Eq)]
enum Change {
    CreateDevice { name: Vec<u8>, mode: Mode, device: u64 },
    MakeOpaque { flags: XattrFlags, follows_link: bool },
}

impl Request {
    /// Reads the arguments of a call. Returns `None` if it is not one of the harmless ones.
    pub(super) fn read(call: &libc::seccomp_notif) -> Result<Option<Self>> {
        let Some(kind) = Call::of(call.data.arch, call.data.nr) else { return Ok(None) };
        let memory = Memory(File::open(format!("/proc/{}/mem", call.pid))?);
        let [first, second, third, fourth, ..] = call.data.args;
        match kind {
            Call::Mknod => Self::device(&memory, Start::WorkingDirectory, [first, second, third]),
            Call::Mknodat => Self::device(&memory, Start::at(first), [second, third, fourth]),
            Call::Setxattr | Call::Lsetxattr | Call::Fsetxattr => {
                Self::attribute(&memory, kind, call.data.args)
            }
        }
    }

    pub(super) fn start(&self) -> Start {
        if self.directory.starts_with(b"/") { Start::Root } else { self.start }
    }

    /// Returns the capability that the caller needs in its container.
    pub(super) fn capability(&self) -> CapabilitySet {
        match self.change {
            Change::CreateDevice { .. } => CapabilitySet::MKNOD,
            Change::MakeOpaque { .. } => CapabilitySet::SYS_ADMIN,
        }
    }

    /// Returns the capabilities of the host that [`perform`](Self::perform) needs.
    pub(super) fn privileges(&self) -> CapabilitySet {
        match self.change {
            Change::CreateDevice { .. } => CapabilitySet::MKNOD | CapabilitySet::DAC_OVERRIDE,
            Change::MakeOpaque { .. } => CapabilitySet::SYS_ADMIN,
        }
    }

    /// Opens the directory if this process may change it. The process must have the caller's rights and directories.
    pub(super) fn open_directory(&self) -> Result<OwnedFd> {
        let flags = match self.change {
            Change::CreateDevice { .. } => OFlags::PATH,
            // The kernel only accepts NOATIME from those who have the rights of the owner.
            Change::MakeOpaque { follows_link: true, .. } => OFlags::NOATIME,
            Change::MakeOpaque { follows_link: false, .. } => OFlags::NOATIME | OFlags::NOFOLLOW,
        };
        let flags = flags | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let path = self.directory.as_slice();
        let directory = openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_MAGICLINKS)?;
        accessat(&directory, ".", Access::WRITE_OK | Access::EXEC_OK, AtFlags::EACCESS)?;
        Ok(directory)
    }

    /// Changes the directory of [`open_directory`](Self::open_directory). No path is resolved and no link is followed.
    pub(super) fn perform(&self, directory: &OwnedFd) -> Result<()> {
        Ok(match &self.change {
            Change::CreateDevice { name, mode, device } => {
                mknodat(directory, name.as_slice(), FileType::CharacterDevice, *mode, *device)
            }
            Change::MakeOpaque { flags, .. } => fsetxattr(directory, OPAQUE, &YES, *flags),
        }?)
    }

    fn device(memory: &Memory, start: Start, arguments: [u64; 3]) -> Result<Option<Self>> {
        let [path, mode, device] = arguments;
        let mode = lower_half(mode);
        let device = u64::from(lower_half(device));
        let is_harmless = DEVICES.iter().any(|(major, minor)| makedev(*major, *minor) == device);
        if !is_harmless || mode & libc::S_IFMT != libc::S_IFCHR {
            return Ok(None);
        }
        let mut directory = memory.text(path)?;
        let name = match directory.iter().rposition(|byte| *byte == b'/') {
            Some(slash) => directory.split_off(slash + 1),
            None => std::mem::replace(&mut directory, b".".to_vec()),
        };
        let change = Change::CreateDevice { name, mode: Mode::from_raw_mode(mode & 0o777), device };
        Ok(Some(Self { start, directory, change }))
    }

    fn attribute(memory: &Memory, call: Call, arguments: [u64; 6]) -> Result<Option<Self>> {
        let [file, name, value, size, flags, _] = arguments;
        if size != 1 || memory.text(name)? != OPAQUE.to_bytes() || [memory.byte(value)?] != YES {
            return Ok(None);
        }
        let (start, directory) = match call {
            Call::Fsetxattr => (Start::Descriptor(lower_half(file).cast_signed()), b".".to_vec()),
            _ => (Start::WorkingDirectory, memory.text(file)?),
        };
        let flags = XattrFlags::from_bits_retain(lower_half(flags));
        let change = Change::MakeOpaque { flags, follows_link: call != Call::Lsetxattr };
        Ok(Some(Self { start, directory, change }))
    }
}

impl Start {
    /// Returns the start for the first argument of a call such as `mknodat`.
    fn at(argument: u64) -> Self {
        match lower_half(argument).cast_signed() {
            libc::AT_FDCWD => Self::WorkingDirectory,
            number => Self::Descriptor(number),
        }
    }
}

/// The memory of the caller.
struct Memory(File);

impl Memory {
    /// Reads a string without its NUL.
    fn text(&self, address: u64) -> Result<Vec<u8>> {
        let mut bytes = [0; PATH_MAX];
        // A read ends early at a page that is not mapped.
        let length = self.0.read_at(&mut bytes, address)?;
        let text = CStr::from_bytes_until_nul(&bytes[..length]);
        Ok(text.map_err(|_| ErrorKind::InvalidInput)?.to_bytes().to_vec())
    }

    fn byte(&self, address: u64) -> Result<u8> {
        let mut byte = [0];
        self.0.read_exact_at(&mut byte, address)?;
        Ok(byte[0])
    }
}

/// Returns an argument of type `int`, whose upper half the kernel ignores.
#[allow(clippy::cast_possible_truncation, reason = "the kernel truncates it, too")]
fn lower_half(argument: u64) -> u32 {
    argument as u32
}
