//! Folders of test runs in /tmp. A successful run removes its folder, and a failed one moves it to the target
//! directory. The folders of killed runs are removed by the next run.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
    process,
    sync::atomic::{AtomicU32, Ordering},
};

use anyhow::{Context, Result};

use crate::{flavour, program};

const PREFIX: &str = "lxd-rack-";

/// Creates a folder that belongs to this process. Its path is short because it contains unix sockets.
pub fn create() -> Result<PathBuf> {
    static NEXT: AtomicU32 = AtomicU32::new(1);
    remove_stale();
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let id = process::id();
    let start = started(process::id()).context("read own start time")?;
    let path = env::temp_dir().join(format!("{PREFIX}{id}-{start}-{number}"));
    fs::create_dir_all(&path).with_context(|| format!("create {}", path.display()))?;
    Ok(path)
}

/// Moves the folder of a failed run to `target/failed/NAME` and prints its new path.
#[allow(clippy::print_stderr, reason = "developers need the path next to the failure")]
pub fn keep(folder: &Path, name: &str) -> Result<()> {
    let target = flavour::built()?.join("../failed");
    fs::create_dir_all(&target).with_context(|| format!("create {}", target.display()))?;
    let target = target.canonicalize()?.join(name);
    remove(&target)?;
    // `cp -a` copies sockets and device nodes as such.
    program::stdout(program::command("cp").arg("-a").arg(folder).arg(&target), "")?;
    remove(folder)?;
    eprintln!("logs and databases are kept in {}", target.display());
    Ok(())
}

/// Removes a folder with its contents, if it exists.
pub fn remove(folder: &Path) -> Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("remove {}", folder.display()))
        }
        _ => Ok(()),
    }
}

/// Returns the start time of a running process, in clock ticks since boot. Process ids are reused, so id and
/// start time identify a process.
#[must_use]
pub fn started(id: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    // The second field is the program's name in brackets, which may contain anything. The start time is the
    // 20th field after it.
    stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()
}

fn remove_stale() {
    for entry in fs::read_dir(env::temp_dir()).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let Some(owner) = name.to_str().and_then(|name| name.strip_prefix(PREFIX)) else {
            continue;
        };
        let mut parts = owner.split('-').map_while(|part| part.parse::<u64>().ok());
        let (Some(id), Some(start)) = (parts.next(), parts.next()) else { continue };
        if u32::try_from(id).ok().and_then(started) != Some(start) {
            let _ = remove(&entry.path());
        }
    }
}
