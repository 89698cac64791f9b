//! The side of a round that receives and commits the data.

use super::mirror::tails;
use super::shared;
use super::{attributes, labels, replica_locks, store, store_error};
use base::failpoint::reached;
use base::id::{InstanceId, MemberId, PointId, SnapshotId, TemporaryId};
use futures::StreamExt;
use host::storage::volumes::points::{Format, SectionHeader};
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::replicas::{self, PointContents, Replica, Replicated};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::peers::bandwidth::{self, Data};
use lxd_member::peers::{lookup, streams};
use parking_lot::MutexGuard;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use tokio_util::io::{ReaderStream, StreamReader};

/// The error of a replica whose holder has other data than the database says.
pub(super) const UNRECORDED: &str =
    "The holder has a replica that is newer than the database; see \"lxd recover\"";

/// A step of a transfer into the stores of an instance on this member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    pub(super) instance: InstanceId,
    /// The node id of the sender.
    pub(super) sender: MemberId,
    /// The round that is pending in the row of the replica, or `None` for the data of a former owner.
    pub(super) round: Option<PointId>,
    pub(super) step: Step,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Step {
    /// Deletes what an earlier attempt has left of `point`, and asks for a [`Stock`] of each volume.
    Begin { volumes: Vec<Replicated>, point: PointId, base: Option<PointId> },
    /// Fetches a section of a point.
    Data { volume: Replicated, part: SectionHeader, stream: TemporaryId, is_compressed: bool },
    /// Makes `contents` those of the replica, and does the same for the `rest_of_group` in the same write. Without `taken`, only
    /// their snapshots have changed.
    Commit {
        contents: PointContents,
        taken: Option<Timestamp>,
        #[serde(rename = "mates", default, skip_serializing_if = "Vec::is_empty")]
        rest_of_group: Vec<Share>,
    },
}

/// The part of a point that belongs to one instance.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Share {
    pub(super) instance: InstanceId,
    pub(super) contents: PointContents,
}

/// The data of a volume that the receiver has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stock {
    pub(super) has_base: bool,
    pub(super) snapshots: Vec<SnapshotId>,
    /// The best format that the store accepts.
    pub(super) format: Format,
}

/// Begins, continues or commits a transfer into this member's stores of an instance.
///
/// `Step::Begin` returns the data that this member already has of each volume. The other steps return an empty list.
pub async fn serve(ctx: &Context, request: Request) -> Result<Vec<Stock>> {
    if !*ctx.ready.borrow() {
        return Err(Error::unavailable("Storage has not been started yet"));
    }

    let Request { instance, sender, round, step } = request;
    let receiver = Receiver { ctx, instance, round };

    let mut ids = vec![instance];
    if let Step::Commit { rest_of_group, .. } = &step {
        ids.extend(rest_of_group.iter().map(|other| other.instance));
    }
    let _locked = ctx.jobs.lock(replica_locks(&ids, ctx.node.id())).await;
    let replica = ctx.db.read(|tx| receiver.replica(tx)).await?;

    match step {
        Step::Begin { volumes, point, base } => {
            let mut kept = Vec::new();
            if let Some(replica) = &replica {
                receiver.settle(replica).await?;
                kept = receiver.unrecorded_points(sender, &volumes).await?;
            }
            begun(ctx).insert(instance, point);
            return receiver.stock(&volumes, point, base, &kept).await;
        }
        Step::Data { volume, part, stream, is_compressed } => {
            require_begun(ctx, instance, part.point)?;
            let sender = lookup::existing(ctx, sender).await?;
            let data = receiver.until_replaced(Box::new(streams::receive(ctx, &sender, stream)));
            let data = if is_compressed { bandwidth::decompress(data) } else { data };
            store(ctx, instance, &volume).await?.receive(part, data).await.map_err(store_error)?;
        }
        Step::Commit { contents, taken, mut rest_of_group } => {
            rest_of_group.insert(0, Share { instance, contents });
            Box::pin(receiver.commit(rest_of_group, taken)).await?;
        }
    }
    Ok(Vec::new())
}

/// Completes the committed point of a locked replica on this member, and deletes all other data in its stores.
pub async fn settle(ctx: &Context, replica: &Replica) -> Result<()> {
    let Some(PointContents { point, volumes, tail, .. }) = &replica.contents else { return Ok(()) };
    if labels::unrecorded_for(ctx, replica.instance, volumes).await?.is_some() {
        return Err(Error::new(Kind::Stale, UNRECORDED));
    }

    for volume in volumes {
        let store = store(ctx, replica.instance, volume).await?;
        store.settle(*point).await.map_err(store_error)?;
        let kept = Vec::from_iter(volume.snapshots.iter().map(|id| id.point()).chain([*point]));
        store.prune(&kept, &store.points().map_err(store_error)?).await.map_err(store_error)?;

        let tail = *tail;
        tails::blocking(move || store.prune_tails(tail, &store.segments()?)).await?;
    }
    Ok(())
}

/// Returns an error unless this daemon has received all sections of a point. A power failure can have damaged earlier ones.
pub fn require_begun(ctx: &Context, id: InstanceId, point: PointId) -> Result<()> {
    if begun(ctx).get(&id) == Some(&point) { Ok(()) } else { Err(replaced()) }
}

/// Returns the latest point of each instance whose transfer has begun.
fn begun(ctx: &Context) -> MutexGuard<'_, HashMap<InstanceId, PointId>> {
    shared::state(ctx).begun.lock()
}

/// Returns the error for a round that a later one, a move or a failover has ended.
pub(super) fn replaced() -> Error {
    Error::conflict("The round was cancelled")
}

#[derive(Clone, Copy)]
struct Receiver<'a> {
    ctx: &'a Context,
    instance: InstanceId,
    round: Option<PointId>,
}

impl Receiver<'_> {
    /// Returns the replica for which the round is pending, or `None` without a round.
    fn replica(&self, tx: &mut Tx<'_>) -> Result<Option<Replica>> {
        if self.round.is_none() {
            return Ok(None);
        }
        let replica = replicas::get(tx, self.instance, self.ctx.node.id())?;
        replica.filter(|replica| replica.pending == self.round).map(Some).ok_or_else(replaced)
    }

    /// Like [`settle`], but gives up a replica whose changes do not fit its base, so that all data is sent again.
    async fn settle(&self, replica: &Replica) -> Result<()> {
        match settle(self.ctx, replica).await {
            Err(error) if error.kind == Kind::Stale => {
                let empty = Replica::new(replica.instance, replica.node);
                let reset = |tx: &mut Tx<'_>| match replicas::get(tx, empty.instance, empty.node)? {
                    Some(row) if row.contents == replica.contents => replicas::store(tx, &empty),
                    _ => Ok(()),
                };
                self.ctx.db.write_idempotent(reset).await.and(Err(error))
            }
            settled => settled,
        }
    }

    /// Returns the points of an unrecorded replica, which stay until the round is committed.
    ///
    /// # Errors
    /// The replica comes from another member than `sender`, whose data may therefore be older.
    async fn unrecorded_points(
        &self,
        sender: MemberId,
        volumes: &[Replicated],
    ) -> Result<Vec<PointId>> {
        let Some(label) = labels::unrecorded_for(self.ctx, self.instance, volumes).await? else {
            return Ok(Vec::new());
        };
        if lookup::existing(self.ctx, sender).await?.name != label.owner {
            return Err(Error::invalid(UNRECORDED));
        }

        let snapshots = label.contents.volumes.iter().flat_map(|volume| &volume.snapshots);
        Ok(snapshots.map(|id| id.point()).chain([label.contents.point]).collect())
    }

    async fn stock(
        &self,
        volumes: &[Replicated],
        point: PointId,
        base: Option<PointId>,
        unrecorded: &[PointId],
    ) -> Result<Vec<Stock>> {
        let id = self.instance;
        let node = self.ctx.node.id();
        let mut all = Vec::new();
        let replica = self.ctx.db.read_local(|tx| replicas::get(tx, id, node)).await?;
        let held = replica.as_ref().and_then(Replica::complete);

        for volume in volumes {
            let store = store(self.ctx, id, volume).await?;
            let copy = held.and_then(|held| held.find(volume));
            let mut snapshots = copy.map(|copy| copy.snapshots.clone()).unwrap_or_default();
            snapshots.retain(|id| store.has(id.point()));

            // A store without a committed point is not covered by `settle`.
            let is_new = self.round.is_some() && !base.is_some_and(|base| store.has(base));
            let unused = if is_new { store.points().map_err(store_error)? } else { vec![point] };
            let mut kept = Vec::from_iter(snapshots.iter().map(|id| id.point()));
            kept.extend(unrecorded);
            store.prune(&kept, &unused).await.map_err(store_error)?;

            let has_base = base.is_some_and(|base| store.can_receive_onto(base));
            all.push(Stock { has_base, snapshots, format: store.best_format() });
        }
        Ok(all)
    }

    /// Ends a stream when its round is no longer pending. It would otherwise wait for a lost owner, and delay the failover.
    fn until_replaced(&self, data: Data) -> Data {
        let ctx = self.ctx.clone();
        let instance = self.instance;
        let round = self.round;
        let replaced = async move {
            let receiver = Receiver { ctx: &ctx, instance, round };
            let mut changes = ctx.db.changes();
            while changes
                .follow(Box::pin(ctx.db.read_local(|tx| receiver.replica(tx))))
                .await
                .is_ok()
            {
                changes.next().await;
            }
        };

        let chunks = ReaderStream::with_capacity(data, streams::CHUNK_BYTES).take_until(replaced);
        Box::new(StreamReader::new(chunks.boxed()))
    }

    /// Commits the shares of a point in one write.
    async fn commit(&self, shares: Vec<Share>, taken: Option<Timestamp>) -> Result<()> {
        let receiver = |instance| Self { instance, ..*self };
        let mut rows = Vec::new();
        for Share { instance, contents } in shares {
            rows.push(receiver(instance).seal(contents, taken).await?);
        }
        reached("round: received");

        // The points are sealed before the rows name them, so a takeover only finds complete data.
        let committed = self.ctx.db.write_idempotent(|tx| {
            for new in &rows {
                receiver(new.instance).replica(tx)?;
                replicas::store(tx, new)?;
            }
            Ok(())
        });
        committed.await?;
        reached("round: committed");

        let mut result = Ok(());
        for new in &rows {
            result = result.and(receiver(new.instance).complete(new).await);
        }
        result
    }

    /// Seals the received points of an instance, and returns the row that names them.
    async fn seal(&self, new: PointContents, taken: Option<Timestamp>) -> Result<Replica> {
        let old = &self.ctx.db.read_local(|tx| self.replica(tx)).await?.ok_or_else(replaced)?;
        for volume in &new.volumes {
            let store = store(self.ctx, self.instance, volume).await?;
            let known = old.complete().and_then(|old| old.find(volume));
            let is_new = |id: &&SnapshotId| known.is_none_or(|known| !known.snapshots.contains(id));
            let snapshots =
                Vec::from_iter(volume.snapshots.iter().filter(is_new).map(|id| id.point()));
            for point in snapshots.into_iter().chain(taken.map(|_| new.point)) {
                require_begun(self.ctx, self.instance, point)?;
                store.seal(point).await.map_err(store_error)?;
            }
            if new.tail.is_some_and(|start| !store.has_tail(start)) {
                return Err(replaced());
            }
        }

        // The sender of snapshots does not know whether the replica has become stale since its point.
        let is_in_sync = new.is_in_sync && (taken.is_some() || old.is_in_sync());
        let contents = Some(PointContents { is_in_sync, ..new });
        let taken = taken.or(old.taken);

        // The attributes that the former point lacks count as missing until the new one is settled.
        let error = attributes::lost(self.ctx, old).await?.unwrap_or_default();
        Ok(Replica { contents, taken, error, ..Replica::new(old.instance, old.node) })
    }

    /// Labels and settles a committed replica.
    async fn complete(&self, new: &Replica) -> Result<()> {
        // The former point is also deleted if the pool has no room for the label.
        let labelled = labels::record(self.ctx, new).await;
        self.settle(new).await?;
        attributes::record(self.ctx, new).await.and(labelled)
    }
}
