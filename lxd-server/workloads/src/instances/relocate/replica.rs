//! Moves to a member that holds replicas of the instances. They only send the last changes, as a round.

use super::restart::stop_group;
use super::{Leg, MovingData};
use crate::data::moves::OldPlace;
use crate::replicas::activation::Activation;
use crate::replicas::round::{Occasion, Outcome, Round};
use crate::replicas::scope::{self, Scope};
use crate::replicas::{attributes, holder, live_move_lock, replica_lock, replica_locks};
use crate::volumes::moving::Arriving;
use base::id::{InstanceId, MemberId, PointId};
use futures::FutureExt;
use host::storage::volumes::Claim;
use host::storage::volumes::points::Replay;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::replicas::{self, Replica};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Locked, Undo};
use lxd_member::operations::Progress;
use lxd_member::peers::lookup::OtherMember;
use lxd_resources::model::placement::Together;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The pause between two attempts to end the rounds of a cancelled move.
const CANCEL_INTERVAL: Duration = Duration::from_millis(200);

/// The replicas on the receiver of a move, which get no other rounds in the meantime.
pub(super) struct Holder<'a> {
    ctx: &'a Context,
    group: &'a Together,
    member: &'a OtherMember,
    /// The point whose tail gets the writes of a machine that keeps running.
    mirrored: Option<PointId>,
    _locked: Locked,
}

impl<'a> Holder<'a> {
    /// Returns an error if the receiver still has data of the group from before a failover.
    pub(super) async fn require_no_remains(
        ctx: &Context,
        group: &Together,
        member: &OtherMember,
    ) -> Result<()> {
        require_no_remains(&ctx.db.read_local(|tx| scope::by_id(tx, group.first())).await?, member)
    }

    /// Updates the replica of a single instance on the receiver. Returns `None` if it has none that works.
    pub(super) async fn existing(
        ctx: &'a Context,
        group: &'a Together,
        member: &'a OtherMember,
        progress: &Progress,
    ) -> Result<Option<Self>> {
        let id = group.first();
        let replica = ctx.db.read_local(|tx| replicas::get(tx, id, member.id)).await?;
        if replica.as_ref().and_then(Replica::complete).is_none() {
            return Ok(None);
        }

        let _locked =
            progress.unless_cancelled(ctx.jobs.lock([replica_lock(id, member.id)])).await?;
        let scopes = [ctx.db.read_local(|tx| scope::by_id(tx, id)).await?];
        let round = Round::new(ctx, &group.ids, member, Occasion::Regular);
        let updated = round.run(&scopes).boxed().await;
        progress.check_cancelled()?;

        // A replica that lacks extended attributes has an error after a successful round.
        let replica = ctx.db.read(|tx| replicas::get(tx, id, member.id)).await?;
        let works = updated.is_ok() && replica.is_some_and(|replica| replica.error.is_empty());
        Ok(works.then_some(Self { ctx, group, member, mirrored: None, _locked }))
    }

    /// Creates or updates the replicas on the receiver. If the instances need none there, they are deleted after the move
    /// like any other.
    pub(super) async fn create(
        ctx: &'a Context,
        group: &'a Together,
        member: &'a OtherMember,
        occasion: Occasion,
        progress: &Progress,
    ) -> Result<Self> {
        let mut locks = replica_locks(&group.ids, member.id);
        locks.extend(group.ids.iter().copied().map(live_move_lock));
        let _locked = progress.unless_cancelled(ctx.jobs.lock(locks)).await?;

        let outcome = Box::pin(fill(ctx, &group.ids, member, occasion, progress)).await?;
        let mirrored = (occasion == Occasion::LiveMove).then_some(outcome.point);
        Ok(Self { ctx, group, member, mirrored, _locked })
    }

    pub(super) fn is_mirrored(&self) -> bool {
        self.mirrored.is_some()
    }

    /// Returns whether the replicas have exactly the data that the move would send. The caller has locked the instances.
    pub(super) async fn suits(&self, legs: &[Leg]) -> Result<bool> {
        let scopes = self.ctx.db.read(|tx| scope::with_group(tx, self.group.first())).await?;

        let suits = |(scope, Leg { new, .. }): (&Scope, &Leg)| {
            let [root, customs @ ..] = &scope.volumes[..] else { return false };
            let moved = new.volumes.iter().map(|volume| volume.original);
            new.keeps_data(&root.pool) && customs.iter().map(|custom| custom.id).eq(moved)
        };
        Ok(scopes.len() == legs.len() && scopes.iter().zip(legs).all(suits))
    }

    /// Stops the locked instances, sends their last changes, and returns their point. A mirrored machine keeps running.
    pub(super) async fn finish(&self) -> Result<PointId> {
        let Self { ctx, group, member, .. } = *self;
        if let Some(point) = self.mirrored {
            return Ok(point);
        }

        stop_group(ctx, group).await?;
        let scopes = ctx.db.read(|tx| scope::with_group(tx, group.first())).await?;
        Ok(Round::new(ctx, &group.ids, member, Occasion::Last).run(&scopes).boxed().await?.point)
    }
}

/// Brings the locked replicas of a group on a member up to date, and adds those that are missing.
async fn fill(
    ctx: &Context,
    ids: &[InstanceId],
    member: &OtherMember,
    occasion: Occasion,
    progress: &Progress,
) -> Result<Outcome> {
    let added = ctx.db.write_idempotent(|tx| {
        for &id in ids {
            let scope = scope::by_id(tx, id)?;
            require_no_remains(&scope, member)?;
            if scope.instance.row.node != ctx.node.id() {
                return Err(Error::not_found("Instance not found"));
            }

            if scope.replica_on(member.id).is_none() {
                replicas::store(tx, &Replica::new(id, member.id))?;
            }
        }
        scope::with_group(tx, ids[0])
    });
    let scopes = added.await?;

    let round = Round::new(ctx, ids, member, occasion).with_progress(progress);
    let outcome = tokio::select! {
        outcome = round.run(&scopes).boxed() => outcome,
        never = cancel_rounds(ctx, ids, member.id, progress) => never,
    };
    progress.check_cancelled()?;
    outcome
}

/// A moving instance whose volumes are created from the replica on this member.
pub(super) struct Arrival<'a> {
    pub(super) place: MovingData,
    /// The point that the replica must have.
    pub(super) point: PointId,
    pub(super) instance: InstanceId,
    pub(super) claim: &'a Claim,
    pub(super) attached: &'a [Arriving],
}

impl Arrival<'_> {
    /// Creates the claimed volumes, and returns the positions in their tails.
    pub(super) async fn activate(self, ctx: &Context, job: &mut Job) -> Result<Vec<Replay>> {
        let Self { place, point, instance: id, claim, attached } = self;
        let node = ctx.node.id();
        let _locked = ctx.jobs.lock([replica_lock(id, node)]).await;
        let read = ctx.db.read(|tx| {
            let scope = scope::by_id(tx, id)?;
            let replica = replicas::get(tx, id, node)?.ok_or_else(outdated)?;
            let held = scope.current(&replica).filter(|held| held.point == point);
            let held =
                held.filter(|_| scope.volumes.len() == 1 + attached.len()).ok_or_else(outdated)?;
            let activation = |volume| Activation::of(tx, id, held, volume);
            let all = scope.volumes.iter().map(activation).collect::<Result<Vec<_>>>()?;
            let has_snapshots = all
                .iter()
                .zip(&scope.volumes)
                .all(|(held, volume)| held.volume.snapshots == volume.snapshots);
            if has_snapshots { Ok((all, replica)) } else { Err(outdated()) }
        });
        let (activations, replica) = read.await?;

        holder::settle(ctx, &replica).await?;
        if let Some(loss) = attributes::lost(ctx, &replica).await? {
            return Err(Error::invalid(loss));
        }

        let claims =
            std::iter::once(claim).chain(attached.iter().map(|volume| &volume.claim)).cloned();
        let used = UsedReplica {
            place,
            instance: id,
            point,
            volumes: activations.into_iter().zip(claims).collect(),
        };
        job.undo(&used).await?;

        let mut replays = Vec::new();
        for (activation, claim) in &used.volumes {
            replays.extend(activation.run(ctx, claim).await?);
        }
        Ok(replays)
    }
}

/// The volumes that a move has created from the replica. They become the replica again if the instance never arrives.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UsedReplica {
    place: MovingData,
    instance: InstanceId,
    point: PointId,
    volumes: Vec<(Activation, Claim)>,
}

impl Undo for UsedReplica {
    const NAME: &'static str = "restore replica";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let id = self.instance;
        let node = ctx.node.id();
        self.place.close(ctx).await?;

        let _locked = ctx.jobs.lock([replica_lock(id, node)]).await;
        // After a handover, the replica is no longer complete, even if the instance has returned.
        let replica = ctx.db.read(|tx| replicas::get(tx, id, node)).await?;
        if replica.as_ref().and_then(Replica::complete).is_some_and(|held| held.point == self.point)
        {
            for (activation, claim) in &self.volumes {
                activation.undo(ctx, claim).await?;
            }
        }
        Ok(())
    }
}

/// Returns an error unless the replica on the member `node` has every write of a running machine since this point.
pub(super) fn require_in_sync(
    tx: &mut Tx<'_>,
    id: InstanceId,
    node: MemberId,
    point: Option<PointId>,
) -> Result<()> {
    let replica = replicas::get(tx, id, node)?.filter(Replica::is_in_sync);
    let held = replica.as_ref().and_then(Replica::complete).filter(|held| held.tail.is_some());

    match held.is_some_and(|held| Some(held.point) == point) {
        true => Ok(()),
        false => Err(Error::conflict("The new member has missed writes of the machine")),
    }
}

fn require_no_remains(scope: &Scope, member: &OtherMember) -> Result<()> {
    if scope.has_remains_on(member.id) {
        return Err(Error::conflict(format_args!(
            "Member \"{}\" has not delivered its data from before the failover yet",
            member.name
        )));
    }
    Ok(())
}

/// Ends the rounds for a holder once the client has cancelled the move. A round must not be dropped, because it may have
/// paused its instance.
async fn cancel_rounds(
    ctx: &Context,
    ids: &[InstanceId],
    holder: MemberId,
    progress: &Progress,
) -> ! {
    progress.cancelled().await;
    loop {
        let cancelled = ctx.db.write_idempotent(|tx| {
            for &id in ids {
                let pending = replicas::get(tx, id, holder)?.and_then(|replica| replica.pending);
                pending.map_or(Ok(()), |round| replicas::cancel(tx, id, holder, round))?;
            }
            Ok(())
        });
        // The next attempt follows in any case, because the move can begin another round.
        let _ = cancelled.await;
        tokio::time::sleep(CANCEL_INTERVAL).await;
    }
}

fn outdated() -> Error {
    Error::conflict("The replica was changed in the meantime")
}
