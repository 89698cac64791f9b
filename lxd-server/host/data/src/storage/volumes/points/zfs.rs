//! Points as snapshots of ZFS. A section has a frame with the GUID of the base, and the output of `zfs send`.
//!
//! On both sides, a point is a volume that is never mounted and has a [state](Dataset::state). A stream is received as a clone
//! of its base, which therefore never changes. The GUID is the same on both sides, so a base works in both directions.

use std::path::Path;

use base::id::PointId;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{SectionHeader, Store};
use crate::storage::managed;
use crate::storage::volumes::flush;
use crate::storage::volumes::frames::{Reader, Writer};
use crate::storage::zfs::Dataset;
use crate::storage::{Error, blocking};

/// Returns whether a volume has not changed since it had the state of `base`. Blocks.
pub(super) fn is_unchanged(store: &Store, volume: &Path, base: PointId) -> Result<bool, Error> {
    // Only committed transactions count, but a visible change makes the commit unnecessary.
    if written(store, volume, base)? != Some(0) {
        return Ok(false);
    }
    flush::file_system(volume)?;
    dataset(store).commit()?;
    Ok(written(store, volume, base)? == Some(0))
}

/// Returns whether a volume once had the state of `base`, which a stream requires. A restore ends that.
pub(super) async fn descends(store: &Store, volume: &Path, base: PointId) -> Result<bool, Error> {
    let store = store.clone();
    let volume = volume.to_owned();
    blocking(move || Ok(written(&store, &volume, base)?.is_some())).await
}

/// Creates a point with the present state of a volume.
pub(super) async fn capture(store: &Store, from: &Path, point: PointId) -> Result<(), Error> {
    let store = store.clone();
    let from = id(from)?;
    blocking(move || {
        let new = managed::reserve(&store.pool, &store.tree(point))?;
        Ok(dataset(&store).capture(&from, &new)?)
    })
    .await
}

/// Sends a point as the changes since its base.
pub(super) async fn send(
    store: &Store,
    header: SectionHeader,
    to: impl AsyncWrite + Unpin,
) -> Result<(), Error> {
    let base = header.base.map(|base| id(&store.tree(base))).transpose()?;
    let program = dataset(store).send(&id(&store.tree(header.point))?, base.as_deref());

    let mut frames = Writer::new(to);
    frames.send_value(guid(store, base).await?).await?;
    frames.send_output(program).await?;
    frames.end().await?;

    frames.close().await;
    Ok(())
}

/// Creates the volume of a point.
pub(super) async fn receive(
    store: &Store,
    header: SectionHeader,
    from: impl AsyncRead + Unpin,
) -> Result<(), Error> {
    let base = header.base.map(|base| id(&store.tree(base))).transpose()?;
    let mut frames = Reader::new(from);
    let expected = frames.next_value::<Option<u64>>().await?.ok_or(Error::Interrupted)?;
    if guid(store, base.clone()).await? != expected {
        return Err(Error::NoBase);
    }
    let new = managed::reserve(&store.pool, &store.tree(header.point))?;
    frames.feed(dataset(store).receive(&new, base.as_deref())).await
}

fn written(store: &Store, volume: &Path, base: PointId) -> Result<Option<u64>, Error> {
    Ok(dataset(store).written(&id(volume)?, &id(&store.tree(base))?)?)
}

async fn guid(store: &Store, base: Option<String>) -> Result<Option<u64>, Error> {
    let (dataset, Some(base)) = (dataset(store), base) else { return Ok(None) };
    blocking(move || Ok(dataset.guid(&base)?)).await
}

fn id(volume: &Path) -> Result<String, Error> {
    Ok(managed::volume(volume)?.0)
}

fn dataset(store: &Store) -> Dataset {
    Dataset(store.pool.clone())
}
