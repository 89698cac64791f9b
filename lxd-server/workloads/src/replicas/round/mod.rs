//! The round with which the owner of a group of instances brings their replicas on one holder up to date.

mod point;
mod snapshots;

use super::holder::{Share, replaced};
use super::mirror::{self, tails};
use super::scope::{self, Scope};
use super::sender::{Base, Sender};
use super::{group, retention, shared, store, store_error};
use crate::data::tracking;
use base::clock;
use base::id::{InstanceId, MemberId, PointId, SnapshotId};
use base::limits::{FIRST_ROUNDS_MAX, ROUNDS_MAX};
use futures::FutureExt;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::replicas::{self, PointContents, Replica};
use lxd_member::error::{Error, Result};
use lxd_member::operations::Progress;
use lxd_member::peers::lookup::OtherMember;
use lxd_resources::model::locks::instance_lock;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{Semaphore, SemaphorePermit};

/// A round whose caller holds the `replica_locks` of its holder.
pub(crate) struct Round<'a> {
    ctx: &'a Context,
    /// The instances of the group, the oldest first.
    ids: &'a [InstanceId],
    holder: &'a OtherMember,
    occasion: Occasion,
    bytes: Arc<AtomicU64>,
    progress: Option<&'a Progress>,
}

/// The reason for a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The instance is in use.
    Regular,
    /// The host shuts down, so no limit applies.
    Shutdown,
    /// The caller has locked the instances and their volumes, and stopped them for a move. No limit applies.
    Last,
    /// A live move needs the replica in sync. No limit applies.
    LiveMove,
}

/// The writes that a replica gets after its point.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LaterWrites {
    /// They wait for the next round.
    None,
    /// The guest waits until the holder has them.
    Mirrored,
}

/// The result of a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outcome {
    /// The node id of the holder.
    pub holder: MemberId,
    pub point: PointId,
    /// The time at which the instance had the data of the point. The database lacks it until [`Self::confirm`].
    pub taken: Timestamp,
    pub bytes: u64,
}

/// A transfer that is pending in the row of a replica.
struct Pending<'a> {
    sender: Sender<'a>,
    /// The instance as the write of that row has read it.
    scope: Scope,
}

/// A point that the holder has committed.
struct Committed {
    /// The share of each instance.
    shares: Vec<Share>,
    /// The time at which the instances had this data.
    taken: Timestamp,
}

/// The limits for concurrent rounds of this member. Those without a base take long, so they have their own.
pub(super) struct Turns {
    first: Semaphore,
    later: Semaphore,
    /// For the search for changes.
    checks: Semaphore,
    /// For the capture of a point, during which an instance is locked and may be paused.
    captures: Semaphore,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            first: Semaphore::new(FIRST_ROUNDS_MAX),
            later: Semaphore::new(ROUNDS_MAX),
            checks: Semaphore::new(ROUNDS_MAX),
            captures: Semaphore::new(ROUNDS_MAX),
        }
    }
}

impl Outcome {
    /// Records the time for an instance, if its replica still has the point and the member `owner` the instance.
    pub(crate) fn confirm(&self, tx: &mut Tx<'_>, id: InstanceId, owner: MemberId) -> Result<()> {
        let is_owner = instances::is_on_member(tx, id, owner)?;
        let has_point =
            |replica: &Replica| replica.complete().is_some_and(|held| held.point == self.point);

        match replicas::get(tx, id, self.holder)?.filter(has_point) {
            Some(replica) if is_owner => {
                let taken = replica.taken.max(Some(self.taken));
                replicas::store(tx, &Replica { taken, ..replica })
            }
            _ => Ok(()),
        }
    }
}

impl<'a> Round<'a> {
    pub(crate) fn new(
        ctx: &'a Context,
        ids: &'a [InstanceId],
        holder: &'a OtherMember,
        occasion: Occasion,
    ) -> Self {
        Self { ctx, ids, holder, occasion, bytes: Arc::default(), progress: None }
    }

    /// Shows the transfer to the client of an operation.
    pub(crate) fn with_progress(self, progress: &'a Progress) -> Self {
        Self { progress: Some(progress), ..self }
    }

    /// Sends the changes of the volumes, and then the missing snapshots. The `scopes` of the instances may be outdated.
    pub(crate) async fn run(&self, scopes: &[Scope]) -> Result<Outcome> {
        let mut is_intact = true;
        for scope in scopes {
            let replica = self.replica(scope)?;
            self.require_originals(scope, replica).await?;
            // After an error, only a round that reaches the holder shows that its replica is intact.
            is_intact &= replica.error.is_empty();
        }

        let mut current = group::current(scopes, self.holder.id).filter(|_| is_intact);
        let mut later = LaterWrites::None;
        if let [scope] = scopes
            && (scope.is_synchronous() || self.occasion == Occasion::LiveMove)
        {
            let is_ready = mirror::is_ready(self.ctx, scope.id(), self.holder.id).await?;
            if !is_ready || self.replica(scope)?.complete().is_none() {
                // A replica catches up before the guest has to wait for it.
                self.update(scopes, current.take(), LaterWrites::None).boxed().await?;
            }
            current = current.filter(|all| all.iter().all(|held| held.is_in_sync));
            later = LaterWrites::Mirrored;
        }

        let Committed { shares, taken } = self.update(scopes, current, later).boxed().await?;
        let point = shares.first().ok_or_else(replaced)?.contents.point;
        for (scope, share) in scopes.iter().zip(shares) {
            self.send_snapshots(scope, share.contents).boxed().await?;
        }

        let bytes = self.bytes.load(Ordering::Relaxed);
        Ok(Outcome { holder: self.holder.id, point, taken, bytes })
    }

    /// Sends a new point, unless the volumes still have the data of the `current` one.
    async fn update(
        &self,
        scopes: &[Scope],
        current: Option<Vec<&PointContents>>,
        later: LaterWrites,
    ) -> Result<Committed> {
        // The time precedes the search for changes, so an unchanged replica has all writes up to it.
        let now = clock::now();
        if let Some(held) = current
            && self.is_unchanged(scopes, held[0].point).await?
        {
            let share = |(scope, held): (&Scope, &PointContents)| Share {
                instance: scope.id(),
                contents: held.clone(),
            };
            return Ok(Committed {
                shares: scopes.iter().zip(held).map(share).collect(),
                taken: now,
            });
        }

        let instance = &scopes.first().ok_or_else(replaced)?.instance.row.name;
        let send = |usage| self.send_point(usage, later).boxed();
        let sent = Base::with_fallback(instance, &self.holder.name, send).await;

        // The point of a failed round stays pending until the next one.
        for scope in scopes {
            self.prune(scope).await?;
        }
        sent
    }

    /// Returns the holder's replica, or an error if this member may no longer send this round to it.
    fn replica<'s>(&self, scope: &'s Scope) -> Result<&'s Replica> {
        let is_own = scope.instance.row.node == self.ctx.node.id() && scope.group.ids == self.ids;
        let replica = scope.replica_on(self.holder.id);
        replica.filter(|_| is_own && !scope.has_remains_on(self.holder.id)).ok_or_else(replaced)
    }

    /// Returns an error if this member lacks data that the round would send, replace or drop.
    async fn require_originals(&self, scope: &Scope, replica: &Replica) -> Result<()> {
        let mut ids = replica.volume_ids();
        ids.extend(scope.volumes.iter().map(|volume| volume.id));
        ids.sort_unstable();
        ids.dedup();

        match retention::last_copy(self.ctx, &ids, &[]).await? {
            // A job may be renaming the data.
            Some(_) if self.ctx.jobs.is_locked(&instance_lock(scope.id())) => Err(replaced()),
            Some(reason) => Err(Error::invalid(reason)),
            None => Ok(()),
        }
    }

    /// Returns whether all volumes still have the data of a point.
    async fn is_unchanged(&self, scopes: &[Scope], point: PointId) -> Result<bool> {
        let _turn = self.wait_for(&shared::state(self.ctx).turns.checks).await;

        for scope in scopes {
            for volume in &scope.volumes {
                let store = store(self.ctx, scope.id(), volume).await?;
                let name = volume.name.on_host();
                if !store.can_send_from(point)
                    || !store.is_unchanged(&name, point).await.map_err(store_error)?
                {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Makes `round` the pending one in the replicas of these instances, which ends all earlier ones.
    async fn begin(&self, ids: &[InstanceId], round: PointId) -> Result<Vec<Pending<'a>>> {
        let round = Some(round);
        let begun = self.ctx.db.write_idempotent(|tx| {
            let mut scopes = self.read(tx)?;
            scopes.retain(|scope| ids.contains(&scope.id()));
            for scope in &scopes {
                replicas::store(tx, &Replica { pending: round, ..self.replica(scope)?.clone() })?;
            }
            Ok(scopes)
        });

        let pending = |scope: Scope| {
            let sender = Sender {
                ctx: self.ctx,
                instance: scope.id(),
                receiver: self.holder,
                round,
                is_urgent: self.occasion != Occasion::Regular,
                bytes: Arc::clone(&self.bytes),
                progress: self.progress,
            };
            Pending { sender, scope }
        };
        Ok(begun.await?.into_iter().map(pending).collect())
    }

    /// Reads the instances, and returns an error if one of them no longer belongs to the round.
    fn read(&self, tx: &mut Tx<'_>) -> Result<Vec<Scope>> {
        let scopes = scope::with_group(tx, *self.ids.first().ok_or_else(replaced)?)?;
        scopes.iter().try_for_each(|scope| self.replica(scope).map(drop))?;
        Ok(scopes)
    }

    /// Waits for a turn under one of the limits, which only apply to regular rounds.
    async fn wait_for<'t>(&self, turns: &'t Semaphore) -> Option<SemaphorePermit<'t>> {
        if self.occasion == Occasion::Regular { turns.acquire().await.ok() } else { None }
    }

    /// Deletes the points of this member that no holder has or receives.
    async fn prune(&self, scope: &Scope) -> Result<()> {
        let id = scope.id();
        for volume in &scope.volumes {
            let store = store(self.ctx, id, volume).await?;
            // A point is in the database before it has files, so the files are listed first. Likewise, this member
            // only gets a new tail after its database names another owner.
            let present = store.points().map_err(store_error)?;
            let segments = store.segments().map_err(store_error)?;
            let scope = self.ctx.db.read_local(|tx| scope::by_id(tx, id)).await?;

            if scope.instance.row.node == self.ctx.node.id() {
                let needed = needed_points(&scope);
                store.prune(&needed, &present).await.map_err(store_error)?;
                tracking::forget_unused(self.ctx, id).await;

                // This member may have been a holder before.
                tails::blocking(move || store.prune_tails(None, &segments)).await?;
            }
        }
        Ok(())
    }
}

/// Waits until no round pauses an instance. None begins after the daemon was asked to stop.
pub async fn end_pauses(ctx: &Context) {
    for _ in 0..ROUNDS_MAX {
        if let Ok(turn) = shared::state(ctx).turns.captures.acquire().await {
            turn.forget();
        }
    }
}

/// Returns the points that the owner of an instance keeps: the bases of its holders, and everything that may be on its way.
fn needed_points(scope: &Scope) -> Vec<PointId> {
    let own = scope.volumes.iter().flat_map(|volume| volume.snapshots.iter().copied());
    let remains = scope.failovers.iter().flat_map(|failover| &failover.remains);
    let expected =
        remains.flat_map(|remainder| remainder.snapshots.iter().chain([&remainder.lost]));
    let snapshots = own.chain(expected.map(|snapshot| snapshot.id));

    scope
        .replicas
        .iter()
        .flat_map(Replica::points)
        .chain(snapshots.map(SnapshotId::point))
        .collect()
}
