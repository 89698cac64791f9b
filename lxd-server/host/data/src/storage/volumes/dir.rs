//! Volumes that are directories. A new one is a full copy, unless the file system can share data between files.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use containers::ProjectQuota;
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

use super::flagged::Flagged;
use super::tree;
use crate::storage::{Error, blocking, dir};
use base::limits;
use host_system::programs::Program;

pub(in crate::storage) fn create(path: &Path) -> Result<(), Error> {
    dir::make(path, 0o700)
}

/// Copies a tree with its owners, modes, extended attributes, capabilities, flags, devices and links.
pub(in crate::storage) async fn copy(from: &Path, to: &Path) -> Result<(), Error> {
    let cp = Program::worker("cp").args(["--archive", "--reflink=auto", "--no-target-directory"]);
    let cp = cp.arg("--").arg(from).arg(to).limit(limits::VOLUME_TIMEOUT);
    let (copied, flagged) = tokio::join!(cp.run(), Flagged::find(from));

    copied?;
    flagged?.apply(to).await
}

/// Like [`copy`], for some entries of a directory, into an existing one, and without their flags.
pub(super) async fn copy_entries(entries: &[PathBuf], to: &Path) -> Result<(), Error> {
    if entries.is_empty() {
        return Ok(());
    }

    let cp = Program::worker("cp").args(["--archive", "--reflink=auto", "--target-directory"]);
    cp.arg(to).arg("--").args(entries).limit(limits::VOLUME_TIMEOUT).run().await?;
    Ok(())
}

/// Creates a tree with hard links to the files of another one, or copies that if its files cannot get further links.
pub(super) async fn link(from: &Path, to: &Path) -> Result<(), Error> {
    let cp = Program::worker("cp").args(["--archive", "--link", "--no-target-directory"]);
    if let Err(error) = cp.arg("--").arg(from).arg(to).limit(limits::VOLUME_TIMEOUT).run().await {
        tracing::info!(%error, "The files are copied instead of linked");
        delete(to).await?;
        return copy(from, to).await;
    }

    // Directories are not linked.
    Flagged::find(from).await?.apply(to).await
}

/// Returns the bytes that the files of a tree occupy.
pub(in crate::storage) async fn count_bytes(path: &Path) -> Result<u64, Error> {
    let du = Program::new("du").args(["--summarize", "--block-size=1"]).arg(path);
    let mut counted = String::new();
    let text = &mut counted;
    let ended = du.drain(|mut output| async move { output.read_to_string(text).await.map(drop) });
    let ended = timeout(limits::VOLUME_TIMEOUT, ended).await;
    let ended = ended.map_err(|_| Error::host("measure", path)(ErrorKind::TimedOut.into()))?;
    // The program also fails if an instance deletes a file meanwhile, but still prints the sum.
    if counted.is_empty() {
        ended?;
    }

    let bytes = counted.split_whitespace().next().and_then(|bytes| bytes.parse().ok());
    bytes.ok_or_else(|| Error::host("measure", path)(ErrorKind::InvalidData.into()))
}

pub(in crate::storage) async fn delete(path: &Path) -> Result<(), Error> {
    let path = path.to_owned();
    blocking(move || dir::gone(tree::delete::all(&path), &path)).await
}

/// Limits a volume, if its file system has project quotas. Blocks.
pub(in crate::storage) fn limit(path: &Path, bytes: Option<u64>) -> Result<(), Error> {
    let Some(quota) = ProjectQuota::open(path) else { return Ok(()) };
    if bytes.is_some() {
        quota.assign().map_err(Error::host("set the project of", path))?;
        Error::check_size(usage(path)?.unwrap_or(0), bytes)?;
    }
    quota.limit(bytes).map_err(Error::host("limit", path))
}

/// Returns the bytes that a volume uses, if it has a project quota. Blocks.
pub(in crate::storage) fn usage(path: &Path) -> Result<Option<u64>, Error> {
    let Some(quota) = ProjectQuota::open(path) else { return Ok(None) };
    quota.usage().map_err(Error::host("measure", path))
}
