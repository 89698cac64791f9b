//! Turning the replica on this member into the volumes of its instance.

use super::mirror::tails;
use super::{pool, store, store_error};
use base::id::{InstanceId, MemberId, PointId, Segment, SnapshotId, VolumeId};
use host::storage::volumes::points::Replay;
use host::storage::volumes::{self, Claim, block};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::replicas::{PointContents, Replicated};
use lxd_member::db::tables::snapshots::{self, Snapshot};
use lxd_member::db::tables::volumes::{self as table, Volume};
use lxd_member::error::{Error, ErrorContext, Result};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::ops::RangeFrom;

/// The points from which one volume and its snapshots are created.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Activation {
    instance: InstanceId,
    /// The copy in the replica, with the present size.
    pub volume: Replicated,
    /// The points with the names of their snapshots, and last that of the volume.
    points: Vec<(PointId, Option<String>)>,
    /// The first segment with the writes since the last of the points.
    #[serde(default)]
    tail: Option<Segment>,
}

impl Activation {
    /// Returns the activation of a volume, with those of its snapshots that a replica has.
    pub fn of(
        tx: &mut Tx<'_>,
        id: InstanceId,
        held: &PointContents,
        volume: &Replicated,
    ) -> Result<Self> {
        let copy =
            held.copy_of(volume.id).ok_or_else(|| Error::conflict("The replica lacks a volume"))?;
        let mut rows = snapshots::of::<Value>(tx, volume.id)?;
        rows.retain(|row| copy.snapshots.contains(&row.id));

        let snapshots = rows.iter().map(|row| row.id).collect();
        let points = rows.into_iter().map(|row| (row.id.point(), Some(row.name)));
        let volume =
            Replicated { size: volume.size, length: volume.length, snapshots, ..copy.clone() };
        let points = points.chain([(held.point, None)]).collect();
        Ok(Self { instance: id, volume, points, tail: held.tail })
    }

    /// Leaves out the snapshots that the store has lost.
    pub(super) async fn without_lost_snapshots(mut self, ctx: &Context) -> Result<Self> {
        let store = store(ctx, self.instance, &self.volume).await?;

        self.volume.snapshots.retain(|id| !store.has_lost(id.point()));
        self.points.retain(|(point, snapshot)| snapshot.is_none() || !store.has_lost(*point));
        Ok(self)
    }

    /// Creates the claimed volume and its snapshots. The caller has locked and settled the replica.
    ///
    /// The result can apply the writes that arrive later in the tail, if there is one.
    pub async fn run(&self, ctx: &Context, claim: &Claim) -> Result<Option<Replay>> {
        let store = store(ctx, self.instance, &self.volume).await?;
        for (point, snapshot) in &self.points {
            store.activate(*point, claim, snapshot.as_deref()).await.map_err(store_error)?;
        }

        let pool = pool(ctx, &self.volume).await?;
        let volume = claim.volume_name();
        let sized = match (self.volume.length, self.volume.size) {
            // The disk may have grown since the last round.
            (Some(length), _) if block::size(&pool, volume).is_some() => {
                block::extend(&pool, volume, length).await.map(drop)
            }
            (None, Some(size)) => volumes::set_initial_size(&pool, volume, Some(size)).await,
            _ => Ok(()),
        };
        if let Err(error) = sized {
            // A service with another size is better than none.
            tracing::warn!(?volume, %error, "The size of a volume was not applied");
        }

        let (Some(start), Some(&(point, _))) = (self.tail, self.points.last()) else {
            return Ok(None);
        };
        let claim = claim.clone();
        let replayed = tails::blocking(move || {
            let mut replay = store.replay(point, start, &claim)?;
            replay.catch_up().map(|()| Some(replay))
        });
        replayed.await
    }

    /// Returns the data to the replica, if the pool has moved it instead of copying it. The call can be repeated.
    pub async fn undo(&self, ctx: &Context, claim: &Claim) -> Result<()> {
        let store = store(ctx, self.instance, &self.volume).await?;
        for (point, snapshot) in &self.points {
            store.deactivate(*point, claim, snapshot.as_deref()).await.map_err(store_error)?;
        }
        Ok(())
    }
}

/// Stores the replica of a custom volume as a new volume of the member `node`, which gets the first of the `ids`.
pub fn insert_copy(
    tx: &mut Tx<'_>,
    new: &Replicated,
    node: MemberId,
    ids: &mut RangeFrom<i64>,
) -> Result<()> {
    let mut next = || ids.next().context("choose an id");
    let original = table::by_id(tx, new.id)?.context("read a volume")?;
    let copy = Volume {
        id: VolumeId::new(next()?),
        node,
        pool: new.pool.clone(),
        name: new.name.name.clone(),
        ..original
    };
    table::insert(tx, &copy)?;

    let all = snapshots::of::<Value>(tx, new.id)?;
    for snapshot in all.into_iter().filter(|snapshot| new.snapshots.contains(&snapshot.id)) {
        let id = SnapshotId::new(next()?);
        snapshots::insert(tx, &Snapshot { id, volume: copy.id, ..snapshot })?;
    }
    Ok(())
}
