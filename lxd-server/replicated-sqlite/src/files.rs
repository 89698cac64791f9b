//! A member's files: their names, and writing them so that they are complete or absent, also after a power cut.

use crate::error::io;
use crate::sqlite::connection::{Connection, OpenOptions, blocking};
use std::io::{Read, Result};
use std::path::{Path, PathBuf};

/// Size to which SQLite truncates a -wal after a checkpoint, in bytes.
pub(crate) const WAL_MAX: &str = "4194304";

/// Returns the path of the state database of a generation.
pub(crate) fn state(dir: &Path, generation: u64) -> PathBuf {
    dir.join(format!("state-{generation}.db"))
}

/// Returns the path of the newest snapshot.
pub(crate) fn snapshot(dir: &Path) -> PathBuf {
    dir.join("snapshot.db")
}

/// Returns the path of the log.
pub(crate) fn log(dir: &Path) -> PathBuf {
    dir.join("raft.db")
}

/// Returns the path of the file with the log's high-water mark.
pub(crate) fn high_water_mark(dir: &Path) -> PathBuf {
    dir.join("raft.mark")
}

/// Returns the path with a suffix.
pub(crate) fn sibling(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.to_owned().into_os_string();
    name.push(suffix);
    name.into()
}

/// Returns whether a directory holds files of a member besides the log.
pub(crate) fn has_member_files(dir: &Path) -> Result<bool> {
    let is_states = |name: &str| name.starts_with("state-") && !name.contains(".part");
    for entry in std::fs::read_dir(dir)? {
        let name = entry?.file_name();
        let name = name.to_string_lossy();
        if name == "snapshot.db" || name == "raft.mark" || is_states(&name) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes the leftovers of a crash: other generations of the state, unfinished snapshots.
pub(crate) fn sweep(dir: &Path, generation: u64) -> Result<()> {
    let live = format!("state-{generation}.db");
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let old = name.starts_with("state-") && !name.starts_with(&live);
        let part = name == "snapshot.part" || name.starts_with("raft.db.part");
        if old || part || name.starts_with("incoming-") {
            std::fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Creates a database with this schema, unless the file exists. Nothing is synced until it is complete, which
/// takes two syncs instead of a dozen: they are most of the time that a new member needs to start.
///
/// # Errors
/// SQLite's, or the disk's.
pub async fn create(path: &Path, schema: &str) -> Result<()> {
    if path.exists() {
        return Ok(());
    }
    let part = sibling(path, ".part");
    remove(&part);
    let mut connection = Connection::open(&OpenOptions::new(&part).create()).map_err(io)?;
    connection.execute("PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL").map_err(io)?;
    connection.execute(schema).map_err(io)?;
    // Moves the content of the -wal into the file.
    connection.close().map_err(io)?;
    rename_durably(&part, path).await
}

/// Renames a complete file to its final name, durably.
pub(crate) async fn rename_durably(from: &Path, to: &Path) -> Result<()> {
    let source = from.to_owned();
    let target = to.to_owned();
    blocking(move || {
        std::fs::File::open(&source)?.sync_all()?;
        std::fs::rename(source, target)
    })
    .await?;
    sync_dir(to).await
}

/// Makes the name of a file durable.
pub(crate) async fn sync_dir(file: &Path) -> Result<()> {
    let Some(dir) = file.parent().map(Path::to_owned) else { return Ok(()) };
    blocking(move || std::fs::File::open(dir)?.sync_all()).await
}

/// Removes a database and its additional files.
pub(crate) fn remove(database: &Path) {
    for suffix in ["", "-wal", "-shm", "-journal"] {
        // Files that do not exist are ignored.
        let _ = std::fs::remove_file(sibling(database, suffix));
    }
}

/// Computes the digest of a file's first `size` bytes, or of all bytes of a shorter file.
pub(crate) fn digest(path: &Path, size: u64) -> Result<[u8; 32]> {
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(std::fs::File::open(path)?.take(size))?;
    Ok(hasher.finalize().into())
}
