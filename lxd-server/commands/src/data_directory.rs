//! The daemon's data directory. It is created at the first start, and only one daemon uses it at a time.

use host::instance::GUEST_API;
use host::storage::identity;
use lxd_member::error::{Error, ErrorContext, Result};
use std::fs::{DirBuilder, File, TryLockError};
use std::io::{Write, read_to_string};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::Duration;

/// The file that the running daemon locks. It contains the process id, for the error of a second daemon.
const LOCK: &str = "lxd.pid";
/// The number of repeated attempts to get the lock, and the time before each.
const LOCK_RETRIES: u32 = 50;
const LOCK_PAUSE: Duration = Duration::from_millis(20);
/// The directories and their modes.
const LAYOUT: [(&str, u32); 8] = [
    ("backups", 0o700),
    ("database", 0o700),
    ("networks", 0o711),
    ("run", 0o711),
    ("storage-pools", 0o711),
    (identity::RECORDS, 0o700),
    (GUEST_API, 0o755),
    ("images", 0o700),
];

/// Reserves the data directory for this process until the returned file is closed.
///
/// # Errors
/// The directory belongs to LXD, or another daemon uses it. Nothing is changed then.
pub fn reserve(dir: &Path) -> Result<File> {
    if dir.join("database/global").exists() {
        return Err(Error::conflict(format_args!(
            "{} contains data of LXD, which this daemon cannot use; nothing was changed. To move the server, follow \
             \"Moving in\" in the manual (man lxd-moving-in)",
            dir.display()
        )));
    }
    create_directory(dir, 0o711)?;
    let path = dir.join(LOCK);
    let action = format!("lock {}", path.display());
    let file = File::options().create(true).truncate(false).read(true).write(true).open(&path);
    let mut file = file.context(&action)?;
    match lock(&file, || std::thread::sleep(LOCK_PAUSE)) {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let process = read_to_string(&file).unwrap_or_default();
            return Err(Error::conflict(format_args!("lxd already runs here (process {process})")));
        }
        Err(TryLockError::Error(error)) => return Err(error).context(&action),
    }
    // The lock does not depend on the content, which cannot be written to a full disk.
    let _ = file.set_len(0).and_then(|()| write!(file, "{}", std::process::id()));
    Ok(file)
}

/// Locks a file, and calls `pause` between the attempts. The lock of a killed daemon can outlive it briefly, because a
/// child shares it until that child executes its program.
fn lock(file: &File, mut pause: impl FnMut()) -> std::result::Result<(), TryLockError> {
    for _ in 0..LOCK_RETRIES {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => pause(),
            result => return result,
        }
    }
    file.try_lock()
}

/// Creates the missing directories.
pub fn create(dir: &Path) -> Result<()> {
    create_directory(dir, 0o711)?;
    // A link may lead into a storage pool that is not mounted yet.
    let mut own = LAYOUT.iter().filter(|(name, _)| !dir.join(name).is_symlink());
    own.try_for_each(|(name, mode)| create_directory(&dir.join(name), *mode))
}

fn create_directory(path: &Path, mode: u32) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(mode).create(path);
    created.context(format_args!("create {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_second_daemon_is_rejected_with_the_process_id_of_the_first() {
        let dir = tempfile::tempdir().unwrap();
        let first = reserve(dir.path()).unwrap();
        let text = format!("lxd already runs here (process {})", std::process::id());
        assert_eq!(reserve(dir.path()).unwrap_err().message, text);
        drop(first);
        reserve(dir.path()).unwrap();
    }

    #[test]
    fn a_child_of_a_killed_daemon_does_not_prevent_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        let mut inherited = Some(reserve(dir.path()).unwrap());
        let file = File::open(dir.path().join(LOCK)).unwrap();

        lock(&file, || inherited = None).unwrap();
        assert!(inherited.is_none());
    }

    #[test]
    fn a_data_directory_of_lxd_is_not_changed() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("database/global")).unwrap();
        fs::write(dir.path().join("database/local.db"), "LXD").unwrap();
        let error = reserve(dir.path()).unwrap_err().message;
        assert!(error.contains("Moving in"), "{error}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        assert_eq!(fs::read(dir.path().join("database/local.db")).unwrap(), b"LXD");
    }
}
