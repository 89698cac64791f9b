//! Labels, with which the replicas on this member describe themselves.
//!
//! A restored database does not know the points that were committed after its backup. A label names the database that
//! has recorded its point, so the holder can distinguish such an *unrecorded* replica from one that is no longer wanted.

use super::activation::Activation;
use super::store_error;
use base::clock;
use base::id::{InstanceId, MemberId};
use host::storage::Pool;
use host::storage::volumes::points;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::replicas::{self, PointContents, Replica, Replicated};
use lxd_member::error::{ErrorContext, Result};
use lxd_resources::pools::{available_on_host, problem};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The description of a complete replica, in the pool of its root volume.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Label {
    pub instance: InstanceId,
    /// The directory of this member's database, which gets a new name when the database is replaced.
    database: String,
    /// The name of the member that has sent the point.
    pub owner: String,
    taken: Timestamp,
    pub contents: PointContents,
    /// The root volume comes first.
    pub volumes: Vec<Activation>,
}

/// Labels a locked replica of this member, unless it is incomplete or has its label.
pub(super) async fn record(ctx: &Context, replica: &Replica) -> Result<()> {
    let database = ctx.node.replica().directory.clone();
    let Some(new) = ctx.db.read_local(|tx| Label::of(tx, replica, &database)).await? else {
        return Ok(());
    };

    let root = new.contents.volumes.first().context("read the replica")?;
    let pool = super::pool(ctx, root).await?;
    let old = read(&pool, new.instance).await?;
    if old.is_some_and(|old| old.database == database && old.contents == new.contents) {
        return Ok(());
    }

    let text = serde_json::to_string(&new).context("encode a label")?;
    points::label::write(&pool, new.instance, text).await.map_err(store_error)
}

/// Deletes the label of a locked replica from a pool.
pub(crate) async fn remove(pool: &Pool, id: InstanceId) -> Result<()> {
    points::label::remove(pool, id).await.map_err(store_error)
}

/// Returns the label of an instance's replica on this member, if it is unrecorded.
pub(crate) async fn unrecorded(ctx: &Context, id: InstanceId) -> Result<Option<Label>> {
    unrecorded_among(ctx, &available_on_host(ctx).await?, id).await
}

/// Like [`unrecorded`], for work on these volumes, which the outage of another remote pool must not delay.
pub(super) async fn unrecorded_for(
    ctx: &Context,
    id: InstanceId,
    volumes: &[Replicated],
) -> Result<Option<Label>> {
    let mut pools = available_on_host(ctx).await?;
    pools.retain(|pool| {
        !pool.capabilities().is_remote
            || volumes.iter().any(|volume| volume.pool == pool.name.as_str())
    });
    unrecorded_among(ctx, &pools, id).await
}

/// Like [`unrecorded`], for these pools.
pub(super) async fn unrecorded_among(
    ctx: &Context,
    pools: &[Pool],
    id: InstanceId,
) -> Result<Option<Label>> {
    for pool in pools {
        if let Some(label) = unrecorded_in(ctx, pool, id).await? {
            return Ok(Some(label));
        }
    }
    Ok(None)
}

/// Returns the labels of all unrecorded replicas in these pools.
pub(crate) async fn all_unrecorded(ctx: &Context, pools: &[Pool]) -> Result<Vec<Label>> {
    let mut labels = Vec::new();
    let is_read =
        |pool: &&Pool| pool.capabilities().holds_instances && problem(ctx, pool).is_none();
    for pool in Vec::from_iter(pools.iter().filter(is_read)) {
        for id in points::instances(pool).await.map_err(store_error)? {
            labels.extend(unrecorded_in(ctx, pool, id).await?);
        }
    }
    Ok(labels)
}

/// Describes the unrecorded replicas of this member for operators.
pub async fn describe_unrecorded(ctx: &Context) -> Result<Vec<String>> {
    let labels = all_unrecorded(ctx, &available_on_host(ctx).await?).await?;
    Ok(labels.iter().map(Label::to_string).collect())
}

/// Like [`unrecorded`], for one pool.
async fn unrecorded_in(ctx: &Context, pool: &Pool, id: InstanceId) -> Result<Option<Label>> {
    if !pool.capabilities().holds_instances {
        return Ok(None);
    }

    let label = read(pool, id).await?;
    let Some(label) = label.filter(|label| label.database != ctx.node.replica().directory) else {
        return Ok(None);
    };

    let node = ctx.node.id();
    let started = clock::now() - ctx.started.elapsed();
    let is_known = ctx.db.read_local(|tx| label.is_known(tx, node, started)).await?;
    Ok((!is_known).then_some(label))
}

async fn read(pool: &Pool, id: InstanceId) -> Result<Option<Label>> {
    let text = points::label::read(pool, id).await.map_err(store_error)?;
    text.map(|text| serde_json::from_str(&text).context("read the label of a replica")).transpose()
}

impl Label {
    /// Describes a replica, unless it is incomplete or its instance was deleted.
    fn of(tx: &mut Tx<'_>, replica: &Replica, database: &str) -> Result<Option<Self>> {
        let instance = replica.instance;
        let Some((held, taken)) = replica.complete().zip(replica.taken) else { return Ok(None) };
        let Some(row) = instances::by_id(tx, instance)? else { return Ok(None) };

        let volumes = held.volumes.iter().map(|volume| Activation::of(tx, instance, held, volume));
        Ok(Some(Self {
            instance,
            database: database.to_owned(),
            owner: row.member,
            taken,
            contents: held.clone(),
            volumes: volumes.collect::<Result<_>>()?,
        }))
    }

    /// Returns whether the database has this replica of the member `node`, or one that the same owner has confirmed
    /// since `started`. Earlier rows can come from the backup, and prove nothing about the owner's data.
    fn is_known(&self, tx: &mut Tx<'_>, node: MemberId, started: Timestamp) -> Result<bool> {
        let row = instances::by_id(tx, self.instance)?;
        let has_same_owner = row.is_some_and(|row| row.member == self.owner);
        let all = replicas::of_instance(tx, self.instance)?;

        let is_same =
            |replica: &Replica| replica.node == node && replica.complete() == Some(&self.contents);
        let is_newer =
            |replica: &Replica| has_same_owner && replica.taken > Some(started.max(self.taken));
        Ok(all.iter().any(|replica| is_same(replica) || is_newer(replica)))
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let root = self.contents.volumes.first().ok_or(fmt::Error)?;
        let noun = if root.length.is_some() { "virtual machine" } else { "container" };
        write!(
            f,
            "Replica of {noun} \"{}\" on pool \"{}\" in project \"{}\" (sent by \"{}\" at {})",
            root.name.name,
            root.pool,
            root.name.project,
            self.owner,
            self.taken.strftime("%Y-%m-%d %H:%M:%S UTC")
        )
    }
}
