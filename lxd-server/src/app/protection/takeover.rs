//! The side of a failover that becomes the owner. It creates the volumes first, and one write then hands over the instance.

use super::guarding::set_mark;
use super::plan::seconds_since;
use crate::access::Caller;
use crate::app::data::claims;
use crate::app::instances as app_instances;
use crate::app::model::locks::{data_lock, instance_lock, name_lock, place_lock};
use crate::app::model::names::instance_url;
use crate::app::replicas::activation::Activation;
use crate::app::replicas::scope::{self, Scope};
use crate::app::replicas::{self as app_replicas, holder, replica_lock};
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::failovers::{self, Failover, Remainder};
use crate::db::tables::replicas::{self, Replica, Replicated};
use crate::db::tables::snapshots::{self, Saved, SavedVolume, Snapshot};
use crate::db::tables::{instances, members, volumes};
use crate::error::{Error, ErrorContext, Result};
use crate::jobs::{Job, Object, Undo};
use base::clock;
use base::failpoint::reached;
use base::id::{FailoverId, InstanceId, PointId, SnapshotId};
use futures::FutureExt;
use host::instance::Mark;
use host::storage::volumes::Claim;
use jiff::Timestamp;
use replicated_sqlite::leases::ExpiredFence;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shared_api::protection;

/// A request to take over an instance.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Takeover {
    pub(super) instance: InstanceId,
    /// The fence of its owner.
    pub(super) fence: ExpiredFence,
    /// Whether no operator has vouched that the owner's host is off, so that the instance has to be guarded.
    pub(super) is_automatic: bool,
}

/// Takes over an instance from its replica or from remote pools, and starts it if it ran. That continues if the future is dropped.
pub async fn take_over(ctx: &Context, request: Takeover) -> Result<()> {
    if !*ctx.ready.borrow() {
        return Err(Error::unavailable("Storage and networks have not been started yet"));
    }
    let ctx = ctx.clone();
    tokio::spawn(async move { request.run(&ctx).await }.boxed())
        .await
        .context("take over the instance")?
}

impl Takeover {
    async fn run(self, ctx: &Context) -> Result<()> {
        let (id, node, attempt) = (self.instance, ctx.node.id(), PointId::random());
        if ctx.db.read(|tx| self.check_owner(tx)).await?.is_remote {
            return self.run_remote(ctx).boxed().await;
        }
        // This ends a round that still waits for the owner's data.
        let begun = ctx.db.write_idempotent(|tx| {
            let (scope, replica) = self.check(tx, node)?;
            let replica = Replica { pending: Some(attempt), ..replica };
            replicas::store(tx, &replica).map(|()| (scope, replica))
        });
        let (scope, replica) = begun.await?;
        let _locked = ctx.jobs.lock([instance_lock(id), replica_lock(id, node)]).await;
        let steps = async |job: &mut Job| self.activate(ctx, job, &scope, &replica).await;
        let failover = ctx.jobs.run(ctx, "Taking over instance", job_locks(&scope), steps).await?;
        announce(ctx, &scope, failover).await
    }

    /// Returns the instance, if its owner is still fenced.
    pub(super) fn check_owner(self, tx: &mut Tx<'_>) -> Result<Scope> {
        let scope = scope::by_id(tx, self.instance)?;
        let is_guarded = scope.report.is_some_and(|report| report.is_guarded);
        if !self.fence.holds(tx)? || self.is_automatic && !is_guarded {
            return Err(Error::conflict("The member of the instance has returned"));
        }
        if scope.instance.row.node != self.fence.node() {
            return Err(Error::conflict("The instance has already failed over"));
        }
        Ok(scope)
    }

    /// Returns the instance and its replica on the member `node`, if that member may take over.
    fn check(self, tx: &mut Tx<'_>, node: u64) -> Result<(Scope, Replica)> {
        let scope = self.check_owner(tx)?;
        let replica =
            replicas::get(tx, self.instance, node)?.filter(|one| scope.usable(one).is_some());
        Ok((scope, replica.ok_or_else(|| Error::conflict("The replica is incomplete"))?))
    }

    async fn activate(
        self,
        ctx: &Context,
        job: &mut Job,
        scope: &Scope,
        replica: &Replica,
    ) -> Result<Failover> {
        let (id, node) = (self.instance, ctx.node.id());
        let (held, attempt) =
            replica.complete().zip(replica.pending).context("read the replica")?;
        holder::settle(ctx, replica).await?;
        let mut volumes = Vec::new();
        for volume in &scope.volumes {
            let activation = ctx.db.read_local(|tx| Activation::of(tx, id, held, volume)).await?;
            let pool = app_replicas::pool(ctx, volume).await?;
            volumes.push((
                activation,
                Claim::volume(&pool, &volume.name.on_host()).map_err(claims::error)?,
            ));
        }
        job.undo(&ActivatedReplica { instance: id, attempt, volumes: volumes.clone() }).await?;
        for (activation, claim) in &volumes {
            activation.run(ctx, claim).await?;
        }
        prepare_start(ctx, scope).await?;
        reached("failover: activated");
        let new = New { id: FailoverId::random(), date: clock::now(), node };
        let written = ctx.db.write_idempotent(|tx| {
            let (present, row) = self.check(tx, node)?;
            if row.pending != Some(attempt)
                || present.volumes != scope.volumes
                || present.report != scope.report
            {
                return Err(Error::conflict("The instance was changed in the meantime"));
            }
            new.write(tx, &present, Some(&row))
        });
        let failover = written.await?;
        reached("failover: taken over");
        Ok(failover)
    }
}

/// Returns what the job of a takeover locks.
pub(super) fn job_locks(scope: &Scope) -> Vec<Object> {
    let names = scope.volumes.iter().map(|volume| name_lock(&volume.name.on_host()));
    names.chain([data_lock(scope.id().volume()), place_lock(scope.id())]).collect()
}

/// Writes the records that start the instance after a crash, if the write of the takeover has taken effect.
pub(super) async fn prepare_start(ctx: &Context, scope: &Scope) -> Result<()> {
    let (id, report) = (scope.id(), scope.report.unwrap_or_default());
    set_mark(ctx, id, report.is_guarded.then_some(Mark::Guarded)).await?;
    ctx.local.set_running(id, report.is_running && scope.obstacle.is_none()).await
}

/// Reports a completed takeover, and starts the instance if it ran.
pub(super) async fn announce(ctx: &Context, scope: &Scope, failover: Failover) -> Result<()> {
    let (row, protection::Failover { from, to, loss, problem, .. }) =
        (&scope.instance.row, failover.summary);
    tracing::warn!(instance = row.name, from, loss, "An instance has failed over");
    if !problem.is_empty() {
        tracing::warn!(instance = row.name, "{problem}");
    }
    let context = json!({"from": from, "to": to, "loss": loss}).as_object().cloned();
    let source = instance_url(&row.project, &row.name);
    ctx.events.lifecycle_in(&row.project, "instance-failed-over", source, &Caller::Daemon, context);
    if ctx.local.is_running(row.id).await? {
        app_instances::start_unattended(ctx, &scope.instance).await;
    }
    Ok(())
}

/// A failover to the member `node`.
pub(super) struct New {
    pub id: FailoverId,
    pub date: Timestamp,
    pub node: u64,
}

impl New {
    /// Hands over the instance. Without a replica, the new owner has all its data.
    pub(super) fn write(
        &self,
        tx: &mut Tx<'_>,
        scope: &Scope,
        replica: Option<&Replica>,
    ) -> Result<Failover> {
        let held = replica.map(|one| one.complete().context("read the replica")).transpose()?;
        let (row, point) = (&scope.instance.row, held.map(|held| held.point));
        let mut remains = Vec::new();
        for (number, volume) in (0..).zip(&scope.volumes) {
            let copy =
                held.map_or(Some(volume), |held| held.find(volume)).context("read the replica")?;
            let mut snapshots = snapshots::of::<Value>(tx, volume.id)?;
            snapshots.retain(|snapshot| !copy.snapshots.contains(&snapshot.id));
            snapshots.iter().try_for_each(|snapshot| snapshots::delete(tx, snapshot.id))?;
            let lost =
                self.lost_snapshot(tx, scope, volume, SnapshotId::new(self.id.get() + number))?;
            let Replicated { id, pool, name, .. } = volume.clone();
            remains.push(Remainder { id, pool, name, point, snapshots, lost });
        }
        let summary = protection::Failover {
            date: self.date,
            from: row.member.clone(),
            to: members::get(tx, self.node)?.context("read this member")?.name,
            loss: replica
                .and_then(|one| one.taken)
                .map_or(0, |taken| seconds_since(taken, self.date)),
            snapshot: String::new(),
            pending: true,
            // The data is worth more than the address, which a later move provides.
            problem: app_instances::shortage_on(tx, &scope.instance, self.node)?
                .unwrap_or_default(),
        };
        let failover = Failover { id: self.id, instance: row.id, node: row.node, summary, remains };
        failovers::take_over(tx, &failover, self.node)?;
        app_instances::follow_move(tx, row.id, &row.config).map(|()| failover)
    }

    /// Describes the snapshot that will have the newer contents of a volume.
    fn lost_snapshot(
        &self,
        tx: &mut Tx<'_>,
        scope: &Scope,
        volume: &Replicated,
        id: SnapshotId,
    ) -> Result<Snapshot<Value>> {
        let row = &scope.instance.row;
        let saved = if volume.id == row.id.volume() {
            serde_json::to_value(Saved::of(row, String::new()))
        } else {
            let config = volumes::by_id(tx, volume.id)?.context("read a volume")?.config;
            serde_json::to_value(SavedVolume::new(String::new(), config))
        };
        Ok(Snapshot {
            id,
            volume: volume.id,
            name: self.date.strftime("lost-%Y%m%d-%H%M%S").to_string(),
            created: self.date.to_string(),
            expires: String::new(),
            saved: saved.context("write a snapshot")?,
        })
    }
}

/// The volumes that a takeover has created from the replica. They become the replica again unless it is complete.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ActivatedReplica {
    instance: InstanceId,
    attempt: PointId,
    volumes: Vec<(Activation, Claim)>,
}

impl Undo for ActivatedReplica {
    const NAME: &'static str = "end takeover";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let (id, node) = (self.instance, ctx.node.id());
        // After this write, that of the takeover can no longer take effect.
        let closed = ctx.db.write_idempotent(|tx| {
            if let Some(replica) =
                replicas::get(tx, id, node)?.filter(|one| one.pending == Some(self.attempt))
            {
                replicas::store(tx, &Replica { pending: None, ..replica })?;
            }
            let is_owner = instances::is_on_member(tx, id, node)?;
            // The instance may already have failed over from this member.
            Ok(is_owner || failovers::is_pending(tx, id, node)?)
        });
        if closed.await? {
            return Ok(());
        }
        for (activation, claim) in &self.volumes {
            activation.undo(ctx, claim).await?;
            claims::discard(ctx, &activation.volume.pool, claim).await?;
        }
        ctx.local.forget_instance(id).await?;
        set_mark(ctx, id, None).await
    }
}
