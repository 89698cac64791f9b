//! Moving volumes to other members, pools and projects.
//!
//! The new member creates a copy. One write makes the copy available and gives up the original, which its member then deletes.
//! So after a crash of either, exactly one of them is ready, and the other one is deleted.

use super::change::rename;
use super::copy::{VolumeCopy, create_copy};
use super::create::{Draft, announce};
use super::data::VolumeData;
use super::users::require_unused;
use super::{RENAMED, Subject, given_or, reload, task};
use crate::app::data::claims;
use crate::app::model::locks::volume_lock;
use crate::app::model::names::located;
use crate::context::Context;
use crate::db::tables::instances::State;
use crate::db::tables::volumes::{self as table, Volume};
use crate::error::Result;
use crate::jobs::Undo;
use crate::operations::Progress;
use crate::peers::lookup::{self, OtherMember};
use crate::peers::reconnect::delegate;
use base::failpoint::reached;
use base::id::VolumeId;
use serde::{Deserialize, Serialize};
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::volumes::{CUSTOM, VolumePost};

/// Moves a volume of this member. `target` is the new member, or `None` if that does not change.
pub async fn relocate(
    ctx: &Context,
    subject: Subject<'_>,
    target: Option<&str>,
    request: VolumePost,
) -> Result<Operation> {
    let row = subject.custom(ctx, RENAMED).await?;
    let member = match target {
        Some(target) => lookup::by_target(ctx, target).await?,
        None => None,
    };
    let (name, pool) =
        (given_or(&request.name, subject.name), given_or(&request.pool, subject.pool));
    let project = given_or(&request.project, subject.project);
    let new = Subject { pool: &pool, project: &project, name: &name, ..subject };
    let node = member.as_ref().map_or(ctx.node.id(), |member| member.id);
    let project = ctx.db.read(|tx| Draft::place(tx, new, node)).await?;
    let is_renamed = member.is_none() && pool == row.pool && project == row.project;
    let Volume { description, config, is_block, .. } = row.clone();
    let draft =
        Draft { id: VolumeId::random(), pool, project, name, description, config, is_block };
    let mut task = task("Moving storage volume", subject.project);
    task.may_cancel = true;
    let (ctx, who, operations) = (ctx.clone(), subject.who.clone(), ctx.operations.clone());
    operations.spawn(task, move |progress| async move {
        if is_renamed {
            return rename(&ctx, &row, &draft.name).await;
        }
        let has_snapshots = !request.volume_only;
        let (source, snapshot, is_move) = (row.id, None, true);
        let copy = VolumeCopy { draft: draft.clone(), source, snapshot, has_snapshots, is_move };
        transfer(&ctx, copy, member.as_ref(), progress).await?;
        let location = member.map_or(row.member.clone(), |member| member.name);
        announce(&ctx, &who, &draft, &location);
        let old = paths::storage_volume(&row.pool, CUSTOM, &row.name);
        let source = located(old, &row.project, &row.member);
        ctx.events.lifecycle_in(&row.project, "storage-volume-deleted", source, &who, None);
        Ok(())
    })
}

async fn transfer(
    ctx: &Context,
    copy: VolumeCopy,
    member: Option<&OtherMember>,
    progress: Progress,
) -> Result<()> {
    let id = copy.source;
    let moved = ctx.jobs.run(ctx, "Moving storage volume", [volume_lock(id)], async |job| {
        reload(ctx, id).await?;
        ctx.db.read(|tx| require_unused(tx, id)).await?;
        if copy.has_snapshots {
            claims::require_known(ctx, id).await?;
        }
        let end = EndMove { source: id, copy: copy.draft.id };
        job.undo(&end).await?;
        let received = match member {
            None => create_copy(ctx, copy, progress).await,
            Some(member) => {
                delegate(ctx, member, (paths::INTERNAL_VOLUMES, &copy), &progress).await
            }
        };
        reached("volume: moved");
        // The answer may have been lost after the volume had moved.
        match (received, end.settle(ctx).await?) {
            (Err(error), false) => Err(error),
            _ => Ok(()),
        }
    });
    moved.await
}

/// Ends a move: deletes the original if the copy has replaced it, and cancels the copy otherwise.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct EndMove {
    source: VolumeId,
    copy: VolumeId,
}

impl Undo for EndMove {
    const NAME: &'static str = "end move of storage volume";

    async fn undo(self, ctx: &Context) -> Result<()> {
        self.settle(ctx).await.map(drop)
    }
}

impl EndMove {
    /// Returns whether the volume has moved.
    async fn settle(self, ctx: &Context) -> Result<bool> {
        let settled = ctx.db.write_idempotent(|tx| {
            let source = table::by_id(tx, self.source)?;
            if source.is_none_or(|source| source.state != State::Ready) {
                return Ok(true);
            }
            // Its member deletes it when it notices that, or when it starts.
            table::set_state(tx, self.copy, State::Deleting).map(|()| false)
        });
        let has_moved = settled.await?;
        if has_moved {
            VolumeData(self.source).delete(ctx).await?;
        }
        Ok(has_moved)
    }
}
