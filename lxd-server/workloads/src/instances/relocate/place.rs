//! The data of a moving instance at one of its places, and the end of the move there.

use super::{Move, live, receive};
use crate::data::delete::delete_volumes;
use crate::data::moves::{Location, OldPlace, settle};
use crate::instances::delete::forget;
use crate::volumes::moving::MovingVolume;
use base::failpoint::reached;
use base::id::{InstanceId, MemberId, MoveId};
use lxd_member::context::Context;
use lxd_member::db::tables::failovers;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::moves::{self, Place};
use lxd_member::error::Result;
use lxd_member::jobs::{Job, Undo};
use lxd_member::operations::Progress;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::host_parts::OnHost;
use serde::{Deserialize, Serialize};

/// The data of a moving instance at one of its two places, which is on this host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MovingData {
    id: MoveId,
    /// The id of the move that returns the instance if it does not start.
    #[serde(default)]
    return_id: MoveId,
    instance: InstanceId,
    project: String,
    pub(super) pool: String,
    name: String,
    #[serde(default)]
    volumes: Vec<MovingVolume>,
}

impl MovingData {
    /// Returns the data at the place of `row`.
    pub(super) fn new(new: &Move, row: &Instance) -> Self {
        let Instance { id: instance, project, pool, name, .. } = row.clone();
        let volumes = new.volumes.clone();
        Self { id: new.id, return_id: new.return_id, instance, project, pool, name, volumes }
    }
}

impl Undo for MovingData {
    const NAME: &'static str = "end move";

    async fn undo(self, ctx: &Context) -> Result<()> {
        settle(ctx, &self).await.map(drop)
    }
}

impl OldPlace for MovingData {
    type Request = Move;

    const ANSWERED: &'static str = "move: answered";

    async fn begin(&self, ctx: &Context, new: &Move, node: MemberId) -> Result<()> {
        let project = new.overrides.project.as_ref().unwrap_or(&self.project);
        let to = Place { node, pool: &new.pool, project, name: &new.name };
        ctx.db.write_idempotent(|tx| moves::begin(tx, self.id, &to)).await?;
        reached("move: begun");
        ctx.runtime().close_files(self.instance).await;
        Ok(())
    }

    async fn receive_here(
        &self,
        ctx: &Context,
        job: &mut Job,
        new: &Move,
        progress: &Progress,
    ) -> Result<()> {
        receive::receive(ctx, job, self.instance, new, progress).await
    }

    /// Also continues a machine that the move has paused, or else ends it. The records and backups of an instance that
    /// belongs to another member are deleted.
    async fn close(&self, ctx: &Context) -> Result<Location> {
        let Self { id, return_id, instance, project, pool, name, .. } = self;
        let place = Place { node: ctx.node.id(), pool, project, name };
        let closed = ctx.db.write_idempotent(|tx| {
            moves::cancel(tx, *id)?;
            moves::cancel(tx, *return_id)?;
            let owner = instances::by_id(tx, *instance)?.map(|row| row.node);
            // After a failover, the data stays until it has been delivered.
            let is_here =
                moves::is_at(tx, &place)? || failovers::is_pending(tx, *instance, place.node)?;
            Ok((if is_here { Location::Here } else { Location::Elsewhere }, owner))
        });
        let (location, owner) = closed.await?;
        if location == Location::Here && owner == Some(place.node) {
            live::stay(ctx, *instance).await?;
        }
        if location == Location::Elsewhere && owner != Some(place.node) {
            live::discard(ctx, *instance).await?;
            ctx.runtime().close_files(*instance).await;
            forget(ctx, *instance).await?;
        }
        Ok(location)
    }

    async fn delete(&self, ctx: &Context) -> Result<()> {
        let volume = instance_volume(&self.project, &self.name);
        delete_volumes(ctx, &self.pool, &volume, self.instance.volume()).await?;
        for volume in &self.volumes {
            volume.delete_original(ctx).await?;
        }
        Ok(())
    }
}
