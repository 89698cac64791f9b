//! Turns unrecorded replicas into volumes, which the recovery then adopts like all unknown data.

use crate::data::claims;
use crate::replicas::activation::Activation;
use crate::replicas::labels::{self, Label};
use crate::replicas::{pool, replica_lock};
use base::id::{InstanceId, MemberId};
use host::storage::volumes::Claim;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::volumes::{self, Kind, Name};
use lxd_member::db::tables::{instances, places};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::{Job, Undo};
use lxd_resources::model::locks::{name_lock, place_lock};
use serde::{Deserialize, Serialize};

/// Returns the line of a recovery's report for a replica.
pub(super) async fn describe(ctx: &Context, label: &Label) -> Result<String> {
    let root = ctx.db.read_local(|tx| root_name(tx, label)).await?;
    Ok(format!("{label}, as instance \"{}\"", root.name))
}

/// Creates the volumes of a replica, unless its owner has replaced it in the meantime.
pub(super) async fn activate(ctx: &Context, id: InstanceId) -> Result<()> {
    let node = ctx.node.id();
    let _locked = ctx.jobs.lock([replica_lock(id, node)]).await;
    let Some(label) = labels::unrecorded(ctx, id).await? else { return Ok(()) };
    let names = ctx.db.read(|tx| names(tx, &label, node)).await?;

    let steps = async |job: &mut Job| {
        let mut volumes = Vec::new();
        for (activation, name) in label.volumes.iter().zip(&names) {
            let pool = pool(ctx, &activation.volume).await?;
            let claim = Claim::volume(&pool, &name.on_host()).map_err(claims::error)?;
            volumes.push((activation.clone(), claim));
        }

        job.undo(&RecoveredReplica { instance: id, volumes: volumes.clone() }).await?;
        for (activation, claim) in &volumes {
            activation.run(ctx, claim).await?;
        }

        let root = label.contents.volumes.first().context("read the replica")?;
        labels::remove(&pool(ctx, root).await?, id).await
    };
    let mut locks = Vec::from_iter(names.iter().map(|name| name_lock(&name.on_host())));
    locks.push(place_lock(id));
    ctx.jobs.run(ctx, "Recovering replica", locks, steps).await
}

/// The volumes that a recovery has created from a replica. They become the replica again while it has its label.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecoveredReplica {
    instance: InstanceId,
    volumes: Vec<(Activation, Claim)>,
}

impl Undo for RecoveredReplica {
    const NAME: &'static str = "end recovery of replica";

    async fn undo(self, ctx: &Context) -> Result<()> {
        // The label of an unavailable pool would seem to be missing.
        for (activation, _) in &self.volumes {
            pool(ctx, &activation.volume).await?;
        }
        if labels::unrecorded(ctx, self.instance).await?.is_none() {
            return Ok(());
        }

        for (activation, claim) in &self.volumes {
            activation.undo(ctx, claim).await?;
            claims::discard(ctx, &activation.volume.pool, claim).await?;
        }
        Ok(())
    }
}

/// Returns the names that the volumes of a replica get on the member `node`.
fn names(tx: &mut Tx<'_>, label: &Label, node: MemberId) -> Result<Vec<Name>> {
    let mut names = vec![root_name(tx, label)?];
    for volume in label.contents.volumes.iter().skip(1) {
        let Name { project, name, .. } = &volume.name;
        let namesakes = volumes::by_name(tx, Kind::Custom, &volume.pool, project, name)?;
        if namesakes.iter().any(|other| other.node == node) {
            return Err(Error::conflict(format_args!(
                "This member has another volume \"{name}\". Rename or delete that one and recover again"
            )));
        }
        names.push(volume.name.clone());
    }
    Ok(names)
}

/// Returns the name of the recovered instance. It is a new one if the database still has the original.
fn root_name(tx: &mut Tx<'_>, label: &Label) -> Result<Name> {
    let name = &label.contents.volumes.first().context("read the replica")?.name;
    let has_original = places::is_id_used(tx, label.instance.volume())?;
    name.or_free(|other| {
        Ok(has_original && other == name.name || instances::has_row(tx, &name.project, other)?)
    })
}
