//! The contents of a file while they arrive. The file only changes once they are complete.
//!
//! An existing file is then overwritten in place. A rename would part it from its hard links, its mounts and its extended
//! attributes, and does not work in `/proc`.

use std::fs::File;
use std::io::{self, ErrorKind, Result, Seek, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;

use rustix::fs::{AtFlags, FallocateFlags, Mode, OFlags, fallocate, linkat, openat, unlinkat};
use rustix::io::Errno;

use crate::file_server::Files;
use crate::files::{Modify, NewFile};
use crate::flush;

/// The size up to which contents wait in memory, and need no space on a disk.
const MEMORY_BYTES_MAX: usize = 1 << 20;
/// The places for larger contents if the directory of the file is not writable, as for a mounted file.
const OTHER_DIRECTORIES: [&str; 3] = ["/", "/var/tmp", "/tmp"];

/// The set-uid and set-gid bits.
const SET_ID: u32 = 0o6000;

/// The received contents of a file.
pub(crate) struct Upload<'a> {
    files: &'a Files,
    path: &'a str,
    memory: Vec<u8>,
    /// A file without a name that replaces `memory`. It disappears with the helper.
    spool: Option<File>,
}

impl<'a> Upload<'a> {
    /// Checks that the file or its directory exists, and that an existing file can be written.
    pub(crate) fn begin(files: &'a Files, path: &'a str) -> Result<Self> {
        match files.resolve(path, OFlags::PATH) {
            Err(error) if error.kind() == ErrorKind::NotFound => drop(files.parent(path)?),
            found => drop(files.reopen(&found?, OFlags::WRONLY)?),
        }
        Ok(Self { files, path, memory: Vec::new(), spool: None })
    }

    /// Appends a part of the contents.
    pub(crate) fn add(&mut self, data: &[u8]) -> Result<()> {
        if let Some(spool) = &mut self.spool {
            return spool.write_all(data);
        }

        self.memory.extend_from_slice(data);
        if self.memory.len() > MEMORY_BYTES_MAX {
            let mut spool = self.create_spool()?;
            spool.write_all(&std::mem::take(&mut self.memory))?;
            self.spool = Some(spool);
        }
        Ok(())
    }

    /// Writes the contents to the file, and the file to disk.
    pub(crate) fn complete(self, new: NewFile, append: bool, modify: Modify) -> Result<()> {
        if self.link(new)? {
            return Ok(());
        }

        let mut file = self.files.write(self.path, new, append, modify)?;
        let former = file.metadata()?.len();
        let permissions = file.metadata()?.permissions();
        let length = match &self.spool {
            Some(spool) => spool.metadata()?.len(),
            None => self.memory.len() as u64,
        };
        // A full disk must not cost the former contents. Not all file systems can reserve space.
        let start = if append { former } else { 0 };
        let reserved = fallocate(&file, FallocateFlags::KEEP_SIZE, start, length);
        if let Err(error @ (Errno::NOSPC | Errno::DQUOT)) = reserved {
            // This releases the space that was reserved before the failure.
            file.set_len(former)?;
            return Err(error.into());
        }

        match self.spool {
            Some(mut spool) => {
                spool.rewind()?;
                io::copy(&mut spool, &mut file)?;
            }
            None => file.write_all(&self.memory)?,
        }
        if !append && former > length {
            file.set_len(length)?;
        }

        // The kernel clears these bits in each write by the root of a container.
        if permissions.mode() & SET_ID != 0 {
            file.set_permissions(permissions)?;
        }
        flush::file(file)
    }

    /// Turns the spool into a new file, which saves its copy. Returns whether that was possible.
    fn link(&self, new: NewFile) -> Result<bool> {
        let Some(spool) = &self.spool else { return Ok(false) };
        if self.path.ends_with('/') || self.files.resolve(self.path, OFlags::PATH).is_ok() {
            return Ok(false);
        }

        self.files.set_owner(spool, new)?;
        flush::file(spool)?;
        let (parent, name) = self.files.parent(self.path)?;
        let source = format!("self/fd/{}", spool.as_raw_fd());
        match linkat(&self.files.proc, source, &parent, name, AtFlags::SYMLINK_FOLLOW) {
            Ok(()) => flush::names(parent).map(|()| true),
            // The name may be a broken link, or the spool on another file system.
            Err(_) => Ok(false),
        }
    }

    fn create_spool(&self) -> Result<File> {
        let in_other = |path: &str| {
            let directory = self.files.resolve(path, OFlags::PATH | OFlags::DIRECTORY).ok()?;
            nameless(&directory).ok()
        };
        let (parent, _) = self.files.parent(self.path)?;
        nameless(&parent)
            .or_else(|error| OTHER_DIRECTORIES.into_iter().find_map(in_other).ok_or(error))
    }
}

/// Creates a file without a name on the file system of a directory.
fn nameless(directory: &OwnedFd) -> Result<File> {
    let flags = OFlags::RDWR | OFlags::CLOEXEC;
    let mode = Mode::RUSR | Mode::WUSR;
    match openat(directory, ".", flags | OFlags::TMPFILE, mode) {
        // NFS and CephFS need a name for a moment.
        Err(Errno::OPNOTSUPP) => {}
        created => return Ok(created?.into()),
    }

    let name = format!(".lxd-upload-{}", std::process::id());
    let file = openat(directory, &name, flags | OFlags::CREATE | OFlags::EXCL, mode)?;
    unlinkat(directory, &name, AtFlags::empty())?;
    Ok(file.into())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt, symlink};
    use std::path::Path;

    use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

    use super::*;
    use crate::files::FileTree;

    const SIZES: [usize; 3] = [1, MEMORY_BYTES_MAX, 3 * MEMORY_BYTES_MAX];

    fn files(root: &Path) -> Files {
        Files::open(&FileTree::Stopped { root: root.into(), shift: 0, identity: (0, 0) }).unwrap()
    }

    fn receive<'a>(files: &'a Files, path: &'a str, size: usize) -> Upload<'a> {
        let mut upload = Upload::begin(files, path).unwrap();
        vec![b'n'; size].chunks(100_000).for_each(|part| upload.add(part).unwrap());
        upload
    }

    #[test]
    fn an_interrupted_upload_changes_nothing() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("old"), "old").unwrap();
        let files = files(root.path());

        for size in SIZES {
            let _unfinished = ["/old", "/new"].map(|path| receive(&files, path, size));
            assert_eq!(fs::read_to_string(root.path().join("old")).unwrap(), "old");
            assert_eq!(fs::read_dir(&root).unwrap().count(), 1);
        }
    }

    #[test]
    fn an_upload_keeps_the_set_uid_and_set_gid_bits() {
        let mut own = capabilities(None).unwrap();
        own.effective.remove(CapabilitySet::FSETID);
        set_capabilities(None, own).unwrap();

        for size in SIZES {
            let root = tempfile::tempdir().unwrap();
            let owner = fs::metadata(&root).unwrap();
            let new = NewFile { uid: owner.uid(), gid: owner.gid(), mode: 0o6755 };
            let files = files(root.path());

            for state in ["new", "existing"] {
                receive(&files, "/su", size).complete(new, false, Modify::default()).unwrap();
                let mode = fs::metadata(root.path().join("su")).unwrap().mode();
                assert_eq!(mode, 0o106_755, "{state} {size}");
            }
        }
    }

    #[test]
    fn a_complete_upload_keeps_links_and_modes() {
        for size in SIZES {
            let root = tempfile::tempdir().unwrap();
            let path = |name: &str| root.path().join(name);
            fs::write(path("old"), "old").unwrap();
            fs::write(path("log"), "nn").unwrap();
            fs::hard_link(path("old"), path("hard")).unwrap();
            symlink("target", path("broken")).unwrap();
            let old = fs::metadata(path("old")).unwrap();
            let new = NewFile { uid: old.uid(), gid: old.gid(), mode: 0o604 };

            let files = files(root.path());
            for name in ["/old", "/new", "/broken", "/log"] {
                receive(&files, name, size)
                    .complete(new, name == "/log", Modify::default())
                    .unwrap();
            }

            for (name, size, mode) in [
                ("hard", size, old.mode()),
                ("new", size, 0o100_604),
                ("target", size, 0o100_604),
                ("log", size + 2, old.mode()),
            ] {
                assert!(fs::read(path(name)).unwrap() == vec![b'n'; size], "{name} {size}");
                assert_eq!(fs::metadata(path(name)).unwrap().mode(), mode, "{name} {size}");
            }
        }
    }
}
