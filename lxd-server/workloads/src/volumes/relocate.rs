//! Moving volumes to other members, pools and projects, with the protocol of `data/moves.rs`.
//!
//! The receiver creates a copy with a new id. The write that makes the copy ready also gives up the original.

use super::change::rename;
use super::copy::{VolumeCopy, create_copy, gone};
use super::create::{Draft, announce_arrival};
use super::data::VolumeData;
use super::users::require_unused;
use super::{NamedVolume, RENAMED, given_or, reload, task};
use crate::data::moves::{Departure, Location, OldPlace, settle};
use base::id::{MemberId, MoveId, VolumeId};
use lxd_member::access::{Action, authorize, authorize_move};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::State;
use lxd_member::db::tables::volumes::{self as table, Volume};
use lxd_member::error::Result;
use lxd_member::history::Entry;
use lxd_member::jobs::{Job, Undo};
use lxd_member::operations::Progress;
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_resources::model::links;
use lxd_resources::model::locks::volume_lock;
use lxd_resources::model::names::located;
use serde::{Deserialize, Serialize};
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::volumes::{CUSTOM, VolumePost};
use tokio_util::sync::CancellationToken;

/// Moves a volume of this member. `target` is the new member, or `None` if that does not change.
pub async fn relocate(
    ctx: &Context,
    subject: NamedVolume<'_>,
    target: Option<&str>,
    request: VolumePost,
) -> Result<Operation> {
    let row = subject.custom(ctx, RENAMED).await?;
    let member = match target {
        Some(target) => lookup::by_target(ctx, target).await?,
        None => None,
    };
    let name = given_or(&request.name, subject.name);
    let pool = given_or(&request.pool, subject.pool);
    let project = given_or(&request.project, subject.project);
    let new = NamedVolume { pool: &pool, project: &project, name: &name, ..subject };
    let node = member.as_ref().map_or(ctx.node.id(), |member| member.id);
    let project = ctx.db.read(|tx| Draft::place(tx, new, node)).await?;
    let object = super::object(&row);
    authorize_move(subject.who, &object, &project)?;
    if request.volume_only {
        authorize(subject.who, Action::ManageSnapshots, &object)?;
    }

    let is_renamed = member.is_none() && pool == row.pool && project == row.project;
    let Volume { description, config, is_block, is_iso, .. } = row.clone();
    let draft = Draft {
        id: VolumeId::random(),
        pool,
        project,
        name,
        description,
        config,
        is_block,
        is_iso,
    };
    let mut task = task("Moving storage volume", subject.project);
    task.may_cancel = true;
    let who = subject.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |progress| async move {
        if is_renamed {
            rename(&ctx, &row, &draft.name).await?;

            let path = paths::storage_volume(&row.pool, CUSTOM, &draft.name);
            let source = located(path, &row.project, &row.member);
            let entry = Entry::new("storage-volume-renamed", source, &who);
            ctx.events.record(entry.detail(format!("formerly {}", row.name)));
            return Ok(());
        }
        let has_snapshots = !request.volume_only;
        let source = row.id;
        let snapshot = None;
        let is_move = true;
        let copy =
            VolumeCopy { draft, source, snapshot, has_snapshots, is_move, has_backups: false };
        transfer(&ctx, &copy, member.as_ref(), &progress).await?;
        let location = member.map_or(row.member.clone(), |member| member.name);
        let arrived = announce_arrival(&ctx, &who, &copy.draft, &location);
        let old = paths::storage_volume(&row.pool, CUSTOM, &row.name);
        let source = located(old, &row.project, &row.member);
        ctx.events.lifecycle_only(&row.project, "storage-volume-deleted", &source, &who, None);

        let moved = |url: &str| Entry::new("storage-volume-moved", url, &who);
        ctx.events.record(moved(&arrived).detail(format!("from {source}")));
        if copy.draft.project != row.project {
            ctx.events.record(moved(&source).detail(format!("to {arrived}")));
        }
        Ok(())
    })
}

/// Gives up the original of a move, in the write that makes its copy ready. Its member deletes it then.
pub(super) fn give_up(tx: &mut Tx<'_>, id: VolumeId, copy: VolumeId) -> Result<()> {
    let original = table::by_id(tx, id)?.filter(|present| present.state == State::Ready);
    let original = original.ok_or_else(gone)?;
    require_unused(tx, id)?;

    let copy = table::by_id(tx, copy)?.ok_or_else(gone)?;
    links::volumes::follow(tx, &original, &copy)?;
    table::supersede(tx, id, copy.id)
}

async fn transfer(
    ctx: &Context,
    copy: &VolumeCopy,
    receiver: Option<&OtherMember>,
    progress: &Progress,
) -> Result<()> {
    let id = copy.source;
    let moved = ctx.jobs.run(ctx, "Moving storage volume", [volume_lock(id)], async |job| {
        reload(ctx, id).await?;
        ctx.db.read(|tx| require_unused(tx, id)).await?;
        let departure = Departure {
            id: MoveId::to(copy.draft.id),
            volume: id,
            has_snapshots: copy.has_snapshots,
            old: EndMove { source: id, copy: copy.draft.id },
            receiver,
            path: paths::INTERNAL_VOLUMES,
            request: copy,
            progress,
            urgent: &CancellationToken::new(),
        };
        departure.run(ctx, job).await.map(drop)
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
        settle(ctx, &self).await.map(drop)
    }
}

impl OldPlace for EndMove {
    type Request = VolumeCopy;

    const ANSWERED: &'static str = "volume: moved";

    /// The receiver reserves the new place, by the row of its copy.
    async fn begin(&self, _: &Context, _: &VolumeCopy, _: MemberId) -> Result<()> {
        Ok(())
    }

    async fn receive_here(
        &self,
        ctx: &Context,
        _: &mut Job,
        copy: &VolumeCopy,
        progress: &Progress,
    ) -> Result<()> {
        create_copy(ctx, copy, progress).await
    }

    async fn close(&self, ctx: &Context) -> Result<Location> {
        let closed = ctx.db.write_idempotent(|tx| {
            let source = table::by_id(tx, self.source)?;
            if source.is_none_or(|source| source.state != State::Ready) {
                return Ok(Location::Elsewhere);
            }
            // The receiver deletes the copy when it notices that state, or when it starts.
            table::set_state(tx, self.copy, State::Deleting).map(|()| Location::Here)
        });
        closed.await
    }

    async fn delete(&self, ctx: &Context) -> Result<()> {
        VolumeData(self.source).delete(ctx).await
    }
}
