//! Points as read-only btrfs snapshots. A section has a frame with the name of the snapshot, and the output of `btrfs send`.
//!
//! Streams identify their base by the UUID of the original snapshot, which its received copies also record. A base therefore
//! works in both directions.

use std::io;
use std::path::Path;

use tokio::io::{AsyncRead, AsyncWrite};

use super::{SectionHeader, Store, point_of};
use crate::storage::Error;
use crate::storage::volumes::changes::btrfs;
use crate::storage::volumes::frames::{Reader, Writer};
use crate::storage::volumes::{flush, rename, subvolume};
use host_system::path::Directory;
use host_system::programs::Failed;

/// The messages of `btrfs receive` if the base is missing or differs from the sender's.
const NO_BASE: [&str; 3] = ["cannot find parent", "did not find source", "No such file"];

/// Returns whether a path is a snapshot that can be the base of a stream.
pub(super) fn is_base(path: &Path) -> bool {
    subvolume::exists(path) && subvolume::state(path).is_ok_and(|state| state.is_read_only)
}

/// Returns whether a volume has not changed since `base` was taken of it. Blocks.
pub(super) fn is_unchanged(volume: &Path, base: &Path) -> Result<bool, Error> {
    let base = subvolume::state(base).map_err(Error::host("read", base))?;
    let is_same = || {
        let state = subvolume::state(volume)?;
        let is_same = base.parent == state.uuid && base.changed == state.changed;
        io::Result::Ok(is_same && subvolume::list(volume)?.is_empty())
    };

    // The state only shows committed transactions, but a visible change makes the commit unnecessary.
    if !is_same().map_err(Error::host("read", volume))? {
        return Ok(false);
    }
    flush::file_system(volume)?;
    is_same().map_err(Error::host("read", volume))
}

/// Sends a snapshot as the changes since another.
pub(super) async fn send(
    snapshot: &Path,
    base: Option<&Path>,
    to: impl AsyncWrite + Unpin,
) -> Result<(), Error> {
    let mut frames = Writer::new(to);
    frames.send_value(snapshot.file_name().unwrap_or_default().to_string_lossy()).await?;
    btrfs::send(snapshot, base, &mut frames).await?;

    frames.close().await;
    Ok(())
}

/// Creates the subvolume of a point.
pub(super) async fn receive(
    store: &Store,
    header: SectionHeader,
    from: impl AsyncRead + Unpin,
) -> Result<(), Error> {
    if header.base.is_some_and(|base| !is_base(&store.tree(base))) {
        return Err(Error::NoBase);
    }

    let mut frames = Reader::new(from);
    let name = frames.next_value::<String>().await?;
    let name =
        name.filter(|name| point_of(name) == Some(header.point)).ok_or(Error::Interrupted)?;

    let lacks_base = |failed: &Failed| NO_BASE.iter().any(|text| failed.stderr.contains(text));
    match btrfs::receive(&store.folder, &mut frames).await {
        Err(Error::Program(failed)) if header.base.is_some() && lacks_base(&failed) => {
            return Err(Error::NoBase);
        }
        received => received?,
    }

    let received = store.folder.entry(&name);
    let target = store.tree(header.point);
    if received == target { Ok(()) } else { rename(&received, &target).await }
}
