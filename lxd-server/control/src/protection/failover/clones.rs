//! The takeover of an instance in remote pools. The new owner cuts the former host off from the volumes, and clones them.

use super::guarding::set_mark;
use super::new_owner::{Taken, Takeover, announce, job_locks, prepare_start};
use super::owner_change::Handover;
use super::point_contents::Arrival;
use base::id::{InstanceId, MemberId};
use host::storage::volumes::Claim;
use host::storage::{Pool, Stranded};
use lxd_member::context::Context;
use lxd_member::db::tables::failovers::{self, Failover};
use lxd_member::db::tables::objects::POOLS;
use lxd_member::db::tables::replicas::Replicated;
use lxd_member::db::tables::reports::{self, Report};
use lxd_member::db::tables::{instances, snapshots};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Undo};
use lxd_resources::model::locks::instance_lock;
use lxd_resources::pools::no_pool;
use lxd_workloads::data::claims;
use lxd_workloads::replicas::pool;
use lxd_workloads::replicas::scope::Scope;
use serde::{Deserialize, Serialize};

/// A volume of the former owner, and its place on this member.
struct Arriving {
    pool: Pool,
    claim: Claim,
    images: Stranded,
    snapshots: Vec<String>,
}

impl Takeover {
    /// Takes over an instance in remote pools, and starts it if it ran.
    pub(crate) async fn run_remote(self, ctx: &Context) -> Result<Taken> {
        let _locked = ctx.jobs.lock([instance_lock(self.instance)]).await;
        let scope = ctx.db.read(|tx| self.check_owner(tx)).await?;

        let steps = async |job: &mut Job| self.clone_volumes(ctx, job, &scope).await;
        let locks = job_locks(&scope, &Arrival::unchanged(&scope));
        let failover = ctx.jobs.run(ctx, "Taking over instance", locks, steps).await?;

        announce(ctx, &scope, failover).await
    }

    /// Clones the volumes of the former owner, and then makes this member the owner.
    async fn clone_volumes(self, ctx: &Context, job: &mut Job, scope: &Scope) -> Result<Failover> {
        let mut all = Vec::new();
        for volume in &scope.volumes {
            all.push(Arriving::find(ctx, scope.instance.row.node, volume).await?);
        }

        let unchanged = |tx: &mut Tx<'_>| {
            let present = self.check_owner(tx)?;
            match present.volumes == scope.volumes && present.report == scope.report {
                true => Ok(present),
                false => Err(Error::conflict("The instance was changed in the meantime")),
            }
        };

        let claims = all.iter().map(|one| (one.pool.name.to_string(), one.claim.clone())).collect();
        job.undo(&ClonedVolumes { instance: self.instance, report: scope.report, claims }).await?;

        // The search can take long. An owner that has returned meanwhile must keep its access.
        ctx.db.read(unchanged).await?;
        for Arriving { pool, claim, images, snapshots } in &all {
            images.take(pool, claim, snapshots).await.map_err(claims::error)?;
        }

        // The mark precedes the write, because the leader relies on the guard as soon as this member is the owner.
        prepare_start(ctx, scope).await?;

        // If the answer to this write is lost, the rollback reads the outcome before it deletes the clones.
        let new = Handover::to(ctx.node.id());
        let written = ctx.db.write_idempotent(|tx| {
            let present = unchanged(tx)?;
            new.write(tx, &present, &Arrival::unchanged(&present), None)
        });
        written.await
    }
}

impl Arriving {
    /// Finds a volume of the member `owner`.
    async fn find(ctx: &Context, owner: MemberId, volume: &Replicated) -> Result<Self> {
        let pool = pool(ctx, volume).await?;
        let claim = Claim::volume(&pool, &volume.name.on_host()).map_err(claims::error)?;

        let read = ctx.db.read_local(|tx| {
            let object = POOLS.by_name(tx, &volume.pool)?.ok_or_else(no_pool)?;
            Ok((object.config_on(owner), snapshots::names(tx, volume.id)?))
        });
        let (config, snapshots) = read.await?;

        let former = Pool { config, ..pool.clone() };
        let images =
            Stranded::find(&pool, &former, &volume.name.on_host()).await.map_err(claims::error)?;
        Ok(Self { pool, claim, images, snapshots })
    }
}

/// The clones that a takeover has created. They are deleted unless it is complete.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClonedVolumes {
    instance: InstanceId,
    /// The report that the write of the takeover requires.
    report: Option<Report>,
    /// The claims with the names of their pools.
    claims: Vec<(String, Claim)>,
}

impl Undo for ClonedVolumes {
    const NAME: &'static str = "end takeover of clones";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let id = self.instance;
        let node = ctx.node.id();
        let version = new_id();

        let closed = ctx.db.write_idempotent(|tx| {
            let owner = instances::by_id(tx, id)?.map(|row| row.node);
            // The instance may already have failed over from this member.
            let is_taken = owner == Some(node) || failovers::is_pending(tx, id, node)?;
            if !is_taken && owner.is_some() && reports::get(tx, id)? == self.report {
                // With another version, the write of the takeover can no longer take effect.
                reports::store(tx, id, Report { version, ..self.report.unwrap_or_default() })?;
            }
            Ok(is_taken)
        });
        if closed.await? {
            return Ok(());
        }

        for (pool, claim) in &self.claims {
            claims::discard(ctx, pool, claim).await?;
        }

        ctx.local.forget_instance(id).await?;
        set_mark(ctx, id, None).await
    }
}
