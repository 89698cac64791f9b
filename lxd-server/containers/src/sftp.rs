//! The helper that serves the files of a container over SFTP, the protocol with which sshfs mounts them.

use std::collections::HashMap;
use std::fs::File;
use std::io::{Error, ErrorKind, Read as _, Result, Write as _};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use russh_sftp::protocol::{
    Attrs, Data, Extended, File as Entry, FileAttributes, Handle, Name, Open, OpenFlags, Packet,
    Read, StatusCode, Version, Write,
};
use rustix::fs::{
    AtFlags, Gid, Mode, OFlags, RenameFlags, Timespec, Timestamps, Uid, chmodat, chownat,
    fcntl_getfl, fstat, readlinkat, renameat_with, unlinkat, utimensat,
};
use rustix::stdio::{stdin, stdout};

use crate::file_server::{Files, entries};
use crate::files::NewFile;
use crate::flush;
use crate::helper::report;

/// The largest packet of a client in bytes, as in OpenSSH.
const PACKET_BYTES_MAX: u32 = 256 << 10;
/// The most bytes that are read from a file at once, and the most entries of a directory.
const READ_BYTES_MAX: u32 = 128 << 10;
const ENTRIES_MAX: usize = 100;
/// The request of OpenSSH that replaces an existing file, which `rename` does not.
const REPLACE: &str = "posix-rename@openssh.com";

/// Serves the files of a [`FileTree`](crate::FileTree), and returns the exit code.
pub(crate) fn run(tree: &str) -> i32 {
    let Err(error) = serve(tree) else { return 0 };
    report(format_args!("cannot serve the files of the container: {error}"));
    1
}

fn serve(tree: &str) -> Result<()> {
    let mut input = File::from(stdin().try_clone_to_owned()?);
    let mut output = File::from(stdout().try_clone_to_owned()?);
    let files = Files::open(&serde_json::from_str(tree)?)?;
    let mut session = Session { files, open: HashMap::new(), last: 0 };
    let mut length = [0; 4];
    loop {
        match input.read_exact(&mut length) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(()),
            read => read?,
        }
        let length = u32::from_be_bytes(length);
        if length > PACKET_BYTES_MAX {
            return Err(Error::new(ErrorKind::InvalidData, "a packet of the client is too long"));
        }
        let mut packet = vec![0; usize::try_from(length).map_err(Error::other)?];
        input.read_exact(&mut packet)?;
        let answer = match Packet::try_from(&mut Bytes::from(packet)) {
            Ok(request) => session.answer(request),
            Err(_) => Packet::error(0, StatusCode::BadMessage),
        };
        let answer = Bytes::try_from(answer).map_err(|error| Error::other(error.to_string()))?;
        output.write_all(&answer)?;
    }
}

/// A client with its open files.
struct Session {
    files: Files,
    open: HashMap<String, Opened>,
    last: u64,
}

enum Opened {
    File(File),
    /// The path of a directory, and the names that were not sent yet.
    Directory(String, Vec<String>),
}

impl Session {
    fn answer(&mut self, request: Packet) -> Packet {
        let id = request.get_request_id();
        self.perform(request).unwrap_or_else(|error| {
            let code = match error.kind() {
                ErrorKind::UnexpectedEof => StatusCode::Eof,
                ErrorKind::NotFound => StatusCode::NoSuchFile,
                ErrorKind::PermissionDenied => StatusCode::PermissionDenied,
                ErrorKind::Unsupported => StatusCode::OpUnsupported,
                _ => StatusCode::Failure,
            };
            Packet::status(id, code, &error.to_string(), "en")
        })
    }

    fn perform(&mut self, request: Packet) -> Result<Packet> {
        let id = request.get_request_id();
        let done = Packet::error(id, StatusCode::Ok);
        let named = |name: String| Packet::from(Name { id, files: vec![Entry::dummy(name)] });
        Ok(match request {
            Packet::Init(_) => {
                let extensions = HashMap::from([(REPLACE.to_owned(), "1".to_owned())]);
                Version { extensions, ..Version::new() }.into()
            }
            Packet::Open(open) => self.open_file(&open)?,
            Packet::OpenDir(open) => self.open_directory(id, open.path)?,
            Packet::Close(close) => self.close(&close.handle).map(|()| done)?,
            Packet::Read(read) => self.read(&read)?,
            Packet::Write(write) => self.write(&write).map(|()| done)?,
            Packet::ReadDir(read) => self.read_directory(id, &read.handle)?,
            Packet::Lstat(found) => {
                let file = self.files.resolve(&found.path, OFlags::PATH | OFlags::NOFOLLOW)?;
                self.describe(id, &file)?
            }
            Packet::Stat(found) => {
                self.describe(id, &self.files.resolve(&found.path, OFlags::PATH)?)?
            }
            Packet::Fstat(found) => self.describe(id, self.file(&found.handle)?)?,
            Packet::SetStat(set) => {
                let file = self.files.resolve(&set.path, OFlags::PATH)?;
                self.set_attributes(file.as_fd(), &set.attrs).map(|()| done)?
            }
            Packet::FSetStat(set) => {
                self.set_attributes(self.file(&set.handle)?.as_fd(), &set.attrs).map(|()| done)?
            }
            Packet::MkDir(new) => {
                let new_file = new_file(&new.attrs, 0o755);
                self.files.create_directory(&new.path, new_file).map(|()| done)?
            }
            Packet::Remove(file) => self.unlink(&file.filename, AtFlags::empty()).map(|()| done)?,
            Packet::RmDir(directory) => {
                self.unlink(&directory.path, AtFlags::REMOVEDIR).map(|()| done)?
            }
            Packet::Rename(rename) => {
                let [old, new] = [&*rename.oldpath, &rename.newpath];
                self.rename(old, new, RenameFlags::NOREPLACE).map(|()| done)?
            }
            Packet::Extended(request) => self.replace(&request).map(|()| done)?,
            Packet::ReadLink(link) => {
                let file = self.files.resolve(&link.path, OFlags::PATH | OFlags::NOFOLLOW)?;
                let target = readlinkat(&file, "", Vec::new())?;
                named(target.to_string_lossy().into_owned())
            }
            // OpenSSH and its clients send the target first, unlike the specification.
            Packet::Symlink(new) => {
                let target = &new.linkpath;
                let path = &new.targetpath;
                let link = new_file(&FileAttributes::empty(), 0o777);
                self.files.create_link(path, target, link).map(|()| done)?
            }
            Packet::RealPath(path) => named(normalize(&path.path)),
            _ => return Err(ErrorKind::Unsupported.into()),
        })
    }

    fn open_file(&mut self, open: &Open) -> Result<Packet> {
        let Open { id, filename, pflags, attrs } = open;
        let has = |flag| pflags.contains(flag);
        let is_exclusive = has(OpenFlags::EXCLUDE);
        let found = match self.files.resolve(filename, OFlags::PATH) {
            Err(error) if error.kind() == ErrorKind::NotFound && has(OpenFlags::CREATE) => {
                match self.files.create(filename, new_file(attrs, 0o644)) {
                    // The container has created it in the meantime.
                    Err(error) if error.kind() == ErrorKind::AlreadyExists && !is_exclusive => {}
                    created => created?,
                }
                self.files.resolve(filename, OFlags::PATH)?
            }
            Ok(_) if is_exclusive => return Err(ErrorKind::AlreadyExists.into()),
            found => found?,
        };
        let mut flags = match (has(OpenFlags::READ), has(OpenFlags::WRITE)) {
            (true, true) => OFlags::RDWR,
            (false, true) => OFlags::WRONLY,
            _ => OFlags::RDONLY,
        };
        flags.set(OFlags::APPEND, has(OpenFlags::APPEND));
        flags.set(OFlags::TRUNC, has(OpenFlags::TRUNCATE));
        let file = self.files.reopen(&found, flags)?;
        Ok(self.keep(*id, Opened::File(file)))
    }

    fn open_directory(&mut self, id: u32, path: String) -> Result<Packet> {
        let names = entries(&self.files.resolve(&path, OFlags::PATH | OFlags::DIRECTORY)?)?;
        Ok(self.keep(id, Opened::Directory(path, names)))
    }

    fn keep(&mut self, id: u32, opened: Opened) -> Packet {
        self.last += 1;
        let handle = self.last.to_string();
        self.open.insert(handle.clone(), opened);
        Handle { id, handle }.into()
    }

    fn close(&mut self, handle: &str) -> Result<()> {
        match self.open.remove(handle).ok_or_else(closed)? {
            Opened::File(file) if fcntl_getfl(&file)?.intersects(OFlags::WRONLY | OFlags::RDWR) => {
                flush::file(file)
            }
            _ => Ok(()),
        }
    }

    fn file(&self, handle: &str) -> Result<&File> {
        match self.open.get(handle) {
            Some(Opened::File(file)) => Ok(file),
            _ => Err(closed()),
        }
    }

    fn read(&self, read: &Read) -> Result<Packet> {
        let length = read.len.min(READ_BYTES_MAX);
        let mut data = vec![0; usize::try_from(length).map_err(Error::other)?];
        let length = self.file(&read.handle)?.read_at(&mut data, read.offset)?;
        if length == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        data.truncate(length);
        Ok(Data { id: read.id, data }.into())
    }

    fn write(&self, write: &Write) -> Result<()> {
        // The offset has no effect on files that were opened for appending.
        self.file(&write.handle)?.write_all_at(&write.data, write.offset)
    }

    fn read_directory(&mut self, id: u32, handle: &str) -> Result<Packet> {
        let Some(Opened::Directory(path, names)) = self.open.get_mut(handle) else {
            return Err(closed());
        };
        if names.is_empty() {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let path = path.clone();
        let names = names.split_off(names.len().saturating_sub(ENTRIES_MAX));
        let entry = |name: String| {
            let flags = OFlags::PATH | OFlags::NOFOLLOW;
            // The entry may have been deleted in the meantime.
            let file = self.files.resolve(&format!("{path}/{name}"), flags).ok()?;
            Some(Entry::new(name, self.attributes(&file).ok()?))
        };
        Ok(Name { id, files: names.into_iter().filter_map(entry).collect() }.into())
    }

    fn describe(&self, id: u32, file: &impl AsFd) -> Result<Packet> {
        Ok(Attrs { id, attrs: self.attributes(file)? }.into())
    }

    fn attributes(&self, file: &impl AsFd) -> Result<FileAttributes> {
        let found = fstat(file)?;
        // The protocol has 32 bits for times.
        let seconds = |time: i64| u32::try_from(time).unwrap_or_default();
        Ok(FileAttributes {
            size: u64::try_from(found.st_size).ok(),
            uid: Some(self.files.inside(found.st_uid)),
            gid: Some(self.files.inside(found.st_gid)),
            permissions: Some(found.st_mode),
            atime: Some(seconds(found.st_atime)),
            mtime: Some(seconds(found.st_mtime)),
            ..FileAttributes::empty()
        })
    }

    fn set_attributes(&self, file: BorrowedFd<'_>, new: &FileAttributes) -> Result<()> {
        if let Some(size) = new.size {
            self.files.reopen(&file, OFlags::WRONLY)?.set_len(size)?;
        }
        let proc = &self.files.proc;
        let path = format!("self/fd/{}", file.as_raw_fd());
        if let (Some(uid), Some(gid)) = (new.uid, new.gid) {
            // sshfs sends -1 for the id that stays.
            let outside = |id: u32| {
                (id != u32::MAX).then(|| self.files.outside(NewFile { uid: id, gid: id, mode: 0 }))
            };
            let uid = outside(uid).map(|(uid, _)| uid);
            let gid = outside(gid).map(|(_, gid)| gid);
            chownat(proc, &path, uid, gid, AtFlags::empty())?;
        }
        if let Some(mode) = new.permissions {
            chmodat(proc, &path, Mode::from_raw_mode(mode & 0o7777), AtFlags::empty())?;
        }
        if let (Some(accessed), Some(modified)) = (new.atime, new.mtime) {
            let time = |seconds: u32| Timespec { tv_sec: seconds.into(), tv_nsec: 0 };
            let times =
                Timestamps { last_access: time(accessed), last_modification: time(modified) };
            utimensat(proc, &path, &times, AtFlags::empty())?;
        }
        Ok(())
    }

    fn unlink(&self, path: &str, flags: AtFlags) -> Result<()> {
        let (parent, name) = self.files.parent(path)?;
        unlinkat(&parent, name, flags)?;
        flush::names(parent)
    }

    fn rename(&self, old: &str, new: &str, flags: RenameFlags) -> Result<()> {
        let old = self.files.parent(old)?;
        let new = self.files.parent(new)?;
        renameat_with(&old.0, old.1, &new.0, new.1, flags)?;
        flush::names(new.0)
    }

    /// Performs [`REPLACE`]. Its data are two strings, each after its length.
    fn replace(&self, request: &Extended) -> Result<()> {
        if request.request != REPLACE {
            return Err(ErrorKind::Unsupported.into());
        }
        let string = |data: &[u8]| -> Option<(String, usize)> {
            let length = u32::from_be_bytes(data.get(..4)?.try_into().ok()?);
            let end = usize::try_from(length).ok()?.checked_add(4)?;
            Some((String::from_utf8(data.get(4..end)?.to_vec()).ok()?, end))
        };
        let (old, end) = string(&request.data).ok_or(ErrorKind::InvalidData)?;
        let (new, _) = string(&request.data[end..]).ok_or(ErrorKind::InvalidData)?;
        self.rename(&old, &new, RenameFlags::empty())
    }
}

/// Returns owner and mode of a file that a client creates. It belongs to root, as in LXD.
fn new_file(attributes: &FileAttributes, default: u32) -> NewFile {
    let mode = attributes.permissions.unwrap_or(default) & 0o7777;
    NewFile { uid: Uid::ROOT.as_raw(), gid: Gid::ROOT.as_raw(), mode }
}

/// Returns an absolute path without `.` and `..`. Sessions begin in the root directory.
fn normalize(path: &str) -> String {
    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            name => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}

fn closed() -> Error {
    Error::new(ErrorKind::InvalidInput, "the file is not open")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_become_absolute() {
        for (path, expected) in
            [(".", "/"), ("", "/"), ("/etc/../srv/./a/", "/srv/a"), ("../../x", "/x")]
        {
            assert_eq!(normalize(path), expected);
        }
    }
}
