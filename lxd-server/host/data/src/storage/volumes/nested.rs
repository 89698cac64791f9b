//! The subvolumes of a btrfs volume in streams with tarballs.
//!
//! The tarball contains their files. Before it, each subvolume has a frame with a comment, which a btrfs pool uses to create
//! the subvolume. Other pools create a directory.
//! `btrfs send` would need a stream and a parent for each subvolume, and a second mechanism for refreshes.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path};

use tokio::io::{AsyncRead, AsyncWrite};

use super::btrfs;
use super::flagged::Flagged;
use super::frames::{Reader, Writer};
use super::subvolume::{self, Nested};
use crate::storage::driver::Kind;
use crate::storage::{Error, blocking};
use crate::tar;

/// The beginnings of the comments, which the path follows.
const WRITABLE: &[u8] = b"subvolume ";
const READ_ONLY: &[u8] = b"read-only subvolume ";

/// Returns an error if `btrfs send` would silently lose data of a subvolume.
pub(super) async fn require_sendable(volume: &Path) -> Result<(), Error> {
    if let Some(nested) = list(&Kind::Btrfs, volume).await?.pop() {
        return Err(Error::NestedSubvolume(nested.path));
    }
    if has_flags(&Kind::Btrfs, volume).await? { Err(Error::FlaggedFiles) } else { Ok(()) }
}

/// Returns whether a btrfs volume has files with flags.
pub(super) async fn has_flags(driver: &Kind, volume: &Path) -> Result<bool, Error> {
    match on_btrfs(driver, volume, subvolume::has_flags).await {
        // A daemon in a container may not search the metadata.
        Err(Error::Host { source, .. }) if source.kind() == io::ErrorKind::PermissionDenied => {
            Ok(!Flagged::find(volume).await?.is_empty())
        }
        found => found,
    }
}

/// Returns the subvolumes in a volume.
pub(super) async fn list(driver: &Kind, volume: &Path) -> Result<Vec<Nested>, Error> {
    on_btrfs(driver, volume, subvolume::list).await
}

/// Sends the comments for the subvolumes in a volume.
pub(super) async fn send(
    driver: &Kind,
    volume: &Path,
    frames: &mut Writer<impl AsyncWrite + Unpin>,
) -> Result<(), Error> {
    for Nested { path, is_read_only } in list(driver, volume).await? {
        let kind = if is_read_only { READ_ONLY } else { WRITABLE };
        frames.send(tar::comment(&[kind, path.as_os_str().as_bytes()].concat()).into()).await?;
    }
    Ok(())
}

/// Reads the comments of a stream, and creates these subvolumes in an empty volume, all writable.
pub(super) async fn receive(
    driver: &Kind,
    volume: &Path,
    frames: &mut Reader<impl AsyncRead + Unpin>,
) -> Result<Vec<Nested>, Error> {
    let mut wanted = Vec::new();
    while let Some(nested) = frames.next_if(parse).await? {
        wanted.push(nested);
    }
    if !matches!(driver, Kind::Btrfs) {
        return Ok(Vec::new());
    }

    // A subvolume precedes those in it.
    for nested in &wanted {
        let path = volume.join(&nested.path);
        let parent = path.parent().unwrap_or(volume);
        fs::create_dir_all(parent).map_err(Error::host("create", parent))?;
        btrfs::create(&path).await?;
    }
    Ok(wanted)
}

/// Makes the subvolumes in a volume writable.
pub(super) async fn unlock(driver: &Kind, volume: &Path) -> Result<(), Error> {
    on_btrfs(driver, volume, subvolume::unlock).await.map(drop)
}

/// Makes the received subvolumes read-only whose originals are.
pub(super) async fn lock(driver: &Kind, volume: &Path, nested: Vec<Nested>) -> Result<(), Error> {
    on_btrfs(driver, volume, move |volume| subvolume::lock(volume, &nested)).await
}

fn parse(frame: &[u8]) -> Option<Nested> {
    let comment = tar::parse_comment(frame)?;
    let path = comment.strip_prefix(WRITABLE).or_else(|| comment.strip_prefix(READ_ONLY))?;
    let path = Path::new(OsStr::from_bytes(path));
    let is_inside = path.components().all(|part| matches!(part, Component::Normal(_)));
    let is_read_only = comment.starts_with(READ_ONLY);
    is_inside.then(|| Nested { path: path.to_owned(), is_read_only })
}

async fn on_btrfs<T: Default + Send + 'static>(
    driver: &Kind,
    volume: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    if !matches!(driver, Kind::Btrfs) {
        return Ok(T::default());
    }
    let volume = volume.to_owned();
    blocking(move || work(&volume).map_err(Error::host("access the subvolumes of", &volume))).await
}
