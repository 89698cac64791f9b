//! The disk with the database: its space, and whether it accepts writes.

use rustix::fs::StatVfs;
use rustix::io::Errno;
use shared_api::storage::Usage;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::Path;

/// Number of bytes that the disk must accept, enough for a few batches of transactions.
const PROBE: usize = 1 << 20;

/// Returns the space of the disk in bytes, without the part that is reserved for the system.
pub fn usage(dir: &Path) -> io::Result<Usage> {
    Ok(space(&rustix::fs::statvfs(dir)?))
}

/// Like [`usage`], for the disk of an open file.
pub fn usage_at(file: impl AsFd) -> io::Result<Usage> {
    Ok(space(&rustix::fs::fstatvfs(file)?))
}

/// Returns the reason why the disk does not accept writes, for the operator. Blocks until the disk has answered.
pub fn problem(dir: &Path) -> Option<String> {
    probe(dir).err().map(|error| describe(&error))
}

fn space(disk: &StatVfs) -> Usage {
    let used = disk.f_blocks.saturating_sub(disk.f_bfree).saturating_mul(disk.f_frsize);
    Usage { used, total: used.saturating_add(disk.f_bavail.saturating_mul(disk.f_frsize)) }
}

/// Writes a file of [`PROBE`] bytes and removes it.
fn probe(dir: &Path) -> io::Result<()> {
    let path = dir.join("probe");
    let written = File::create(&path).and_then(|mut file| {
        file.write_all(&vec![0xa5; PROBE])?;
        file.sync_all()
    });
    let removed = std::fs::remove_file(&path);
    written.and(removed)
}

fn describe(error: &io::Error) -> String {
    match Errno::from_io_error(error) {
        Some(Errno::NOSPC | Errno::DQUOT) => "the disk of the database is full".to_owned(),
        Some(Errno::ROFS) => "the disk of the database is read-only".to_owned(),
        _ => format!("the disk of the database fails: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_errors_are_described() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(problem(dir.path()), None);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        for (errno, text) in [
            (Errno::NOSPC, "the disk of the database is full"),
            (Errno::ROFS, "the disk of the database is read-only"),
            (Errno::IO, "the disk of the database fails: Input/output error (os error 5)"),
        ] {
            assert_eq!(describe(&errno.into()), text);
        }
    }
}
